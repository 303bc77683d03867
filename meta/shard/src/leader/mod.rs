//! What the leader of a shard decides from its memory: when a request is served, and which client
//! gets a lease. The server and the simulators only execute these decisions.
//!
//! The module does no I/O. The caller passes the time and the state, and does the waiting. A
//! process keeps one [`ShardLeader`] for each shard, whether it leads or not.
//!
//! A request takes these steps:
//!
//! 1. The caller makes a [`PendingRequest`] from the leader's current state. Most queries need
//!    none. A follower that gets one for a query sends the client to the leader.
//! 2. It calls [`ShardLeader::step_request`] until the result is no [`LeaderStep::Wait`].
//! 3. It serves the request: it answers a query anew, or proposes a change if [`admit`] agrees.
//! 4. It calls [`ShardLeader::finish_request`] before it replies, and also if it gives up at any
//!    step.
//!
//! After `step` and `finish`, [`ShardLeader::take_woken`] names the requests whose wait ends early.
//! An extra call of `step` does no harm, so a simulator may step all waiting requests instead.
//!
//! A request for a lease never waits: see [`ShardLeader::grant_lease`]. Quotas and the rights of
//! restricted clients depend on other shards: see `eggs-authorize`.
//!
//! **Invariant:** a request waits for drafts for at most [`RECALL_MS`], and then for leases for at
//! most [`LONG_LEASE_MS`].
//! **Invariant:** a long lease ends before the time in the record of its directory.
//! **Invariant:** no client gets a lease of a directory in which another client has a draft or
//! a delegation. A path lease covers no file, so only the delegation prevents it.
//! **Invariant:** a lease covers a file only while its dentry caches its attributes. A change of
//! the file waits for the leases of the directory with that dentry.

mod admission;
pub(crate) mod grant;
mod leases;
mod pending;
mod recalls;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::{Duration, Instant};

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{
    AllowLongLeases, LeaseDetail, LeaseRequest, Recall, RecallId, RecallRequest, ShardReply,
    Touched,
};
use eggs_proto::{FileTime, InodeId, LONG_LEASE_MS, RECALL_MS, Refusal, ShardId, Time};

pub use admission::{Admission, DuringBarrier, admit_change, during_barrier};
pub use grant::LEASE_MAX;
use grant::{LONG_LEASE, LONG_LEASE_TOLD};
pub use leases::{ChangeOutcome, LeadershipWindow, Leases, Turn};
use pending::{BegunChange, DraftNews, PendingChange, RequestKind};
pub use pending::{PendingRequest, QuerySender, ShardView};
use recalls::{RecallTable, WaitReason};

use crate::records::InodeRecord;
use crate::result::{OpReply, split_refusal};
use crate::state::StateReader;
use crate::{DraftSubject, draft_owners};

const RECALL: Duration = Duration::from_millis(RECALL_MS);
/// A directory gets long leases if it has not changed for this time.
const UNCHANGED_MS: u64 = 10_000;
/// The duration of a path lease that cannot be recalled. It is meant for one step of one path.
const PASSAGE: Duration = Duration::from_millis(20);

/// The leases and recalls of one shard.
#[derive(Debug)]
pub struct ShardLeader {
    shard: ShardId,
    leases: Leases,
    paths: Leases,
    /// The number of changes under way, by the file that they name.
    changing: BTreeMap<InodeId, u32>,
    recalls: RecallTable,
    /// Requests, recalls and leases take their numbers from one sequence, which starts after this.
    first: u64,
    last: u64,
}

/// Identifies a waiting request at its [`ShardLeader`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestTicket(u64);

/// What the caller does next with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderStep {
    /// It steps again at this time, or when the ticket is woken.
    Wait(RequestTicket, Instant),
    /// It answers the query from the current state, or proposes the change.
    Serve,
    /// It answers the poll with `ShardReply::Recall`.
    Recall(Option<Recall>),
}

impl ShardLeader {
    /// `entropy` must be random for each start of a process. It keeps the numbers of different
    /// leaders apart.
    pub fn new(shard: ShardId, entropy: u64) -> Self {
        let first = entropy >> 1; // leaves room to count
        Self {
            shard,
            leases: Leases::default(),
            paths: Leases::of_paths(),
            changing: BTreeMap::new(),
            recalls: RecallTable::default(),
            first,
            last: first,
        }
    }

    /// See [`Leases::limit_holders`].
    pub const fn limit_holders(&mut self, most: usize) {
        self.leases.limit_holders(most);
        self.paths.limit_holders(most);
    }

    /// Decides whether a request still waits. `store` must contain all finished changes. Only a
    /// change of a file and a request that has met a draft read it.
    pub fn step_request(
        &mut self,
        now: Instant,
        store: &dyn StoreRead,
        request: &mut PendingRequest,
    ) -> Result<LeaderStep, Fault> {
        let (ticket, arrived) = match request.arrival {
            Some(arrival) => arrival,
            None => self.register_request(now, request),
        };
        self.recalls.unpark_request(ticket, request.parked.take());
        if let Some(until) = self.recall_drafts(now, store, request, ticket, arrived)? {
            return Ok(LeaderStep::Wait(ticket, until));
        }
        Ok(match &mut request.kind {
            RequestKind::Query => LeaderStep::Serve,
            RequestKind::Change(change) => {
                let begun = match change.begun.take() {
                    Some(begun) => begun,
                    None => self.begin_change(now, store, change)?,
                };
                let (until, awaited) = self.recall_leases(now, change.begun.insert(begun));
                let until = until.filter(|until| now < *until && !planted(Bug::LeaseNotAwaited));
                match (until, awaited.map(WaitReason::Answer)) {
                    (Some(until), Some(reason)) => {
                        request.parked = Some(reason);
                        LeaderStep::Wait(
                            ticket,
                            self.recalls.park_request(now, ticket, reason, until),
                        )
                    }
                    (Some(until), None) => LeaderStep::Wait(ticket, until),
                    (None, _) => LeaderStep::Serve,
                }
            }
            RequestKind::Poll(RecallRequest { owner, .. }, timeout) => {
                let (reason, until) = (WaitReason::Recall(*owner), arrived + *timeout);
                if self.recalls.is_wanted(*owner) {
                    LeaderStep::Recall(Some(Recall {
                        id: RecallId(self.next_number()),
                        directories: self.recalls.wanted_directories(*owner),
                    }))
                } else if now >= until {
                    LeaderStep::Recall(None)
                } else {
                    request.parked = Some(reason);
                    LeaderStep::Wait(
                        ticket,
                        self.recalls.park_request(now, ticket, reason, until),
                    )
                }
            }
        })
    }

    /// Ends a request. `ending` only matters for a change that was served: see
    /// [`ChangeOutcome::from_answer`].
    pub fn finish_request(&mut self, now: Instant, request: PendingRequest, ending: ChangeOutcome) {
        if let Some((ticket, _)) = request.arrival {
            self.recalls.unpark_request(ticket, request.parked);
        }
        let RequestKind::Change(change) = request.kind else {
            return;
        };
        if let Some(begun) = change.begun {
            self.leases.end_change(now, begun.turn, ending);
            self.paths.end_change(now, begun.path_turn, ending);
            if let Some(Entry::Occupied(mut count)) = change.file.map(|id| self.changing.entry(id))
            {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
        match (change.news, ending) {
            (None, _) | (_, ChangeOutcome::Dropped) => {}
            (Some(DraftNews::Saved(owner)), _) => self.recalls.end_silence(owner),
            (Some(DraftNews::Left(owner)), _) => {
                self.recalls.wake_waiters(WaitReason::Answer(owner))
            }
            (Some(DraftNews::Locked(owner)), _) => {
                self.recalls.end_silence(owner);
                self.recalls.wake_waiters(WaitReason::Answer(owner));
            }
        }
    }

    /// Returns the waiting requests that the caller has to step now. Some may have ended by now.
    pub fn take_woken(&mut self) -> Vec<RequestTicket> {
        self.recalls.take_woken()
    }

    /// Grants or extends a lease if it can, and returns the reply.
    ///
    /// `window` ends at most [`LEASE_MAX`] from now. `store` must contain all finished changes.
    pub fn grant_lease(
        &mut self,
        now: Instant,
        ShardView { store, steady, .. }: ShardView<'_>,
        window: LeadershipWindow,
        wanted: &LeaseRequest,
    ) -> Result<Result<ShardReply, Refusal>, Fault> {
        let read = StateReader::new(self.shard, store);
        if wanted.dir.is_frozen() {
            return split_refusal(grant::frozen_reply(read, wanted));
        }
        let delegate = read.delegate(wanted.dir, steady)?;
        if wanted.dir.is_read_only() || delegate.is_some_and(|holder| holder != wanted.client) {
            return Ok(Ok(ShardReply::Leased(None)));
        }
        if wanted.detail == LeaseDetail::Path {
            return split_refusal(self.grant_path_lease(now, read, window, wanted));
        }
        if delegate.is_some() {
            self.leases.end_quiet_time(wanted.dir); // other clients have to wait in any case
        }
        // The client would answer lookups itself, and so never recall the draft.
        let owners = draft_owners(self.shard, store, &DraftSubject::Directory(wanted.dir))?;
        if owners.iter().any(|owner| *owner != wanted.client) {
            return Ok(Ok(ShardReply::Leased(None)));
        }
        let fresh = self.next_number();
        let Some(id) = (self.leases).grant_lease(now, window, wanted.client, wanted.dir, fresh)
        else {
            return Ok(Ok(ShardReply::Leased(None)));
        };
        let left = match wanted.recall_owner {
            Some(owner)
                if allows_long_lease(read, wanted.dir, steady)?
                    && (self.leases).make_long(now, wanted.client, wanted.dir, owner) =>
            {
                LONG_LEASE_TOLD
            }
            Some(_) | None => window.until - now,
        };
        let is_changing = |file| self.changing.contains_key(&file);
        split_refusal(grant::lease_reply(read, wanted, id, left, is_changing))
    }

    fn grant_path_lease(
        &mut self,
        now: Instant,
        read: StateReader<'_>,
        mut window: LeadershipWindow,
        wanted: &LeaseRequest,
    ) -> OpReply {
        let (client, dir, fresh) = (wanted.client, wanted.dir, self.next_number());
        if wanted.recall_owner.is_none() {
            if self.paths.is_quiet(now, dir) {
                return Ok(ShardReply::Leased(None));
            }
            window.until = window.until.min(now + PASSAGE);
        }
        let Some(id) = self.paths.grant_lease(now, window, client, dir, fresh) else {
            return Ok(ShardReply::Leased(None));
        };
        if let Some(owner) = wanted.recall_owner {
            self.paths.make_recallable(client, dir, owner);
        }
        grant::lease_reply(read, wanted, id, window.until - now, |_| true)
    }

    /// Returns the record that the caller should propose, without waiting for it. Call this after
    /// a client that accepts long leases has got an ordinary one. `date` is the current date.
    pub fn wanted_record(
        &mut self,
        ShardView { store, steady, .. }: ShardView<'_>,
        date: Time,
        dir: InodeId,
    ) -> Result<Option<AllowLongLeases>, Fault> {
        let read = StateReader::new(self.shard, store);
        let Some(InodeRecord::Directory(record)) = read.inode(dir)? else {
            return Ok(None);
        };
        let is_old =
            record.attributes.ctime <= FileTime::from(Time(date.0.saturating_sub(UNCHANGED_MS)));
        let is_wanted = is_old && !allows_long_lease(read, dir, steady)?;
        Ok((is_wanted && self.leases.count_request(dir)).then_some(AllowLongLeases { dir }))
    }

    /// Begins a change. From now on, other clients get no lease that it would have to wait for.
    fn begin_change(
        &mut self,
        now: Instant,
        store: &dyn StoreRead,
        change: &PendingChange,
    ) -> Result<BegunChange, Fault> {
        let read = StateReader::new(self.shard, store);
        let touched = with_directory_of(read, change.touched.clone(), change.file)?;
        let until = change.leads_since + LONG_LEASE;
        let mut may_inherit = now < until && touched == Touched::Any;
        for &dir in touched.named().iter().filter(|_| now < until) {
            // Readers wait for the end of a draft only briefly, so its owner must not wait here.
            may_inherit |= change.steady < long_leases_until(read, dir)?
                && !has_new_draft(read, dir, change.client)?
                && read.delegate(dir, change.steady)? != Some(change.client);
        }
        if let Some(file) = change.file {
            *self.changing.entry(file).or_default() += 1;
        }
        Ok(BegunChange {
            turn: self.leases.begin_change(now, change.client, touched),
            path_turn: (self.paths).begin_change(now, change.client, change.touched.clone()),
            ticket: RequestTicket(self.next_number()),
            inherited_until: (may_inherit && !planted(Bug::LongLeaseForgotten)).then_some(until),
        })
    }

    /// Returns until when a change waits for leases, and an owner whose answer may end that sooner.
    fn recall_leases(
        &mut self,
        now: Instant,
        change: &BegunChange,
    ) -> (Option<Instant>, Option<u64>) {
        let mut awaited = None;
        let mut recall = |owner, dir| {
            self.recalls.recall_owner(now, owner, change.ticket, &[dir]);
            let has_answered = self.recalls.has_answered(owner, change.ticket);
            awaited = awaited.or((!has_answered).then_some(owner));
            has_answered
        };
        let until = self.leases.recall_long(now, &change.turn, &mut recall);
        let of_paths = self.paths.recall_long(now, &change.path_turn, &mut recall);
        let of_paths = of_paths.filter(|_| !planted(Bug::PathLeaseNotAwaited));
        (until.max(of_paths).max(change.inherited_until), awaited)
    }

    fn register_request(
        &mut self,
        now: Instant,
        request: &mut PendingRequest,
    ) -> (RequestTicket, Instant) {
        if let RequestKind::Poll(poll, _) = &request.kind {
            let is_ours = |id: &RecallId| self.first < id.0 && id.0 <= self.last;
            let answered = poll.answered.filter(is_ours);
            self.recalls.note_poll(now, poll.owner, answered);
        }
        *request
            .arrival
            .insert((RequestTicket(self.next_number()), now))
    }

    /// Recalls the drafts that a request has met, and that still exist. Returns until when it
    /// waits.
    fn recall_drafts(
        &mut self,
        now: Instant,
        store: &dyn StoreRead,
        request: &mut PendingRequest,
        ticket: RequestTicket,
        arrived: Instant,
    ) -> Result<Option<Instant>, Fault> {
        if now >= arrived + RECALL || planted(Bug::DraftNotRecalled) {
            request.met.owners.clear();
        }
        request.met.forget_ended(self.shard, store)?;
        // All owners are recalled at once. The request sleeps until one of them answers.
        let (mut first, named) = (None, Vec::from_iter(request.met.recalled_inodes()));
        request.met.owners.retain(|owner| {
            let until = self.recalls.recall_owner(now, *owner, ticket, &named);
            first = first.or(until.map(|until| (WaitReason::Answer(*owner), until)));
            until.is_some()
        });
        Ok(first.map(|(reason, until)| {
            request.parked = Some(reason);
            (self.recalls).park_request(now, ticket, reason, until.min(arrived + RECALL))
        }))
    }

    const fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

/// Returns true if a client has the draft of a new file in a directory. No other client has a lease
/// of it then: saving the draft has waited for them, and no leader has granted one since.
fn has_new_draft(read: StateReader<'_>, dir: InodeId, client: u64) -> Result<bool, Fault> {
    for own in read.drafts(dir)?.iter().filter(|it| it.owner == client) {
        let terms = crate::draft_terms(read.shard, read.store, own.draft)?;
        if terms.is_some_and(|terms| terms.replaces.is_none()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The steady time by which all long leases of a directory have ended.
fn long_leases_until(read: StateReader<'_>, dir: InodeId) -> Result<Time, Fault> {
    Ok(match read.inode(dir)? {
        Some(InodeRecord::Directory(record)) => record.long_leases_until,
        Some(InodeRecord::File(_)) | None => Time(0),
    })
}

/// Returns true if the record of a directory covers a long lease from now, with time to spare.
fn allows_long_lease(read: StateReader<'_>, dir: InodeId, steady: Time) -> Result<bool, Fault> {
    Ok(steady.plus_ms(2 * LONG_LEASE_MS) < long_leases_until(read, dir)?)
}

/// Adds the directory whose leases may cover a file.
pub(crate) fn with_directory_of(
    read: StateReader<'_>,
    touched: Touched,
    file: Option<InodeId>,
) -> Result<Touched, Fault> {
    let file = file.filter(|_| !planted(Bug::FileLeaseNotAwaited));
    let dir = match file.map(|file| read.inode(file)).transpose()?.flatten() {
        Some(InodeRecord::File(record)) => record.cache_owner.map(|owner| owner.dir),
        Some(InodeRecord::Directory(_)) | None => None,
    };
    Ok(match (touched, dir) {
        (touched @ Touched::Any, _) | (touched, None) => touched,
        (touched, Some(dir)) => touched.named().iter().copied().chain([dir]).collect(),
    })
}
