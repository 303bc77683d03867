//! Which owners of drafts, delegations, leases and locks the leader has recalled, and which
//! requests wait for them (ADR 67).
//!
//! A recall gets its number when the leader sends it. Requests take their tickets from the same
//! sequence. So an answer counts for exactly the requests with a lower number: they arrived before
//! the owner heard of the recall.
//!
//! **Invariant:** an owner that keeps requests waiting for [`RECALL`] is silent. No request waits
//! for it until it polls or saves a draft. A client that gives up and asks again does not restart
//! this time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_proto::shard::RecallId;
use eggs_proto::{DRAFT_MS, InodeId};

use super::{RECALL, RequestTicket};

/// Most recalled owners. Requests do not wait for further ones.
pub(super) const OWNERS_MAX: usize = 16_384;
/// Most requests that can be woken. Further ones look again after [`RECHECK`].
const PARKED_MAX: usize = 65_536;
/// A recall names at most so many directories. Beyond that, it is for all of them.
const NAMED_MAX: usize = 64;
const RECHECK: Duration = Duration::from_millis(50);
/// The leader forgets an owner whose drafts no request has met for this time.
const REMEMBERED: Duration = Duration::from_millis(2 * DRAFT_MS);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WaitReason {
    /// This owner answers, or ends a draft.
    Answer(u64),
    /// A request meets a draft of this owner.
    Recall(u64),
}

#[derive(Debug, Default)]
pub(super) struct RecallTable {
    owners: BTreeMap<u64, RecalledOwner>,
    /// When owners were last forgotten.
    pruned: Option<Instant>,
    parked: BTreeSet<(WaitReason, RequestTicket)>,
    woken: BTreeSet<RequestTicket>,
}

#[derive(Debug)]
struct RecalledOwner {
    /// The highest ticket of a request that has met its drafts.
    wanted: u64,
    /// The directories whose delegations and leases requests wait for, each with the highest
    /// ticket. `None` stands for all directories.
    directories: BTreeMap<Option<InodeId>, u64>,
    /// The highest recall that it has answered.
    answered: u64,
    /// Since when it keeps requests waiting.
    owes_since: Option<Instant>,
    /// When a request last met its drafts.
    met: Instant,
}

impl RecallTable {
    /// Recalls an owner for a request. Returns until when the request waits, if it has to.
    pub fn recall_owner(
        &mut self,
        now: Instant,
        owner: u64,
        ticket: RequestTicket,
        directories: &[InodeId],
    ) -> Option<Instant> {
        self.prune_owners(now);
        if self.owners.len() >= OWNERS_MAX && !self.owners.contains_key(&owner) {
            return None;
        }
        let known = self.owners.entry(owner).or_insert(RecalledOwner {
            wanted: 0,
            directories: BTreeMap::new(),
            answered: 0,
            owes_since: None,
            met: now,
        });
        known.met = now;
        if known.answered > ticket.0 {
            known.owes_since = None;
            return None;
        }
        known.wanted = known.wanted.max(ticket.0);
        for dir in directories {
            let dir = (known.directories.len() < NAMED_MAX).then_some(*dir);
            let highest = known.directories.entry(dir).or_default();
            *highest = ticket.0.max(*highest);
        }
        let until = *known.owes_since.get_or_insert(now) + RECALL;
        self.wake_waiters(WaitReason::Recall(owner));
        (now < until).then_some(until)
    }

    /// Notes that an owner polls. `answered` is a recall of this leader.
    pub fn note_poll(&mut self, now: Instant, owner: u64, answered: Option<RecallId>) {
        let Some(known) = self.owners.get_mut(&owner) else {
            return;
        };
        known.answered = known.answered.max(answered.map_or(0, |id| id.0));
        known
            .directories
            .retain(|_, ticket| *ticket > known.answered);
        let was_silent = known.owes_since.is_some_and(|since| now >= since + RECALL);
        if was_silent || known.answered > known.wanted {
            known.owes_since = None;
        }
        self.wake_waiters(WaitReason::Answer(owner));
    }

    /// Returns true if the owner has answered a recall that it got after this ticket was taken.
    pub fn has_answered(&self, owner: u64, ticket: RequestTicket) -> bool {
        let known = self.owners.get(&owner);
        known.is_some_and(|known| known.answered > ticket.0)
    }

    /// Returns true if a request has met a draft of the owner since its last answered recall.
    pub fn is_wanted(&self, owner: u64) -> bool {
        let known = self.owners.get(&owner);
        known.is_some_and(|known| known.wanted > known.answered)
    }

    /// The directories for the next recall of an owner; `None` for all.
    pub fn wanted_directories(&self, owner: u64) -> Option<Vec<InodeId>> {
        self.owners
            .get(&owner)?
            .directories
            .keys()
            .copied()
            .collect()
    }

    /// Notes that an owner has saved a draft. Requests wait for it again.
    pub fn end_silence(&mut self, owner: u64) {
        if let Some(known) = self.owners.get_mut(&owner) {
            known.owes_since = None;
        }
    }

    /// Notes that a request waits. Returns when it looks again unless it is woken.
    pub fn park_request(
        &mut self,
        now: Instant,
        ticket: RequestTicket,
        reason: WaitReason,
        until: Instant,
    ) -> Instant {
        if self.parked.len() >= PARKED_MAX {
            return until.min(now + RECHECK);
        }
        self.parked.insert((reason, ticket));
        until
    }

    /// Notes that a request no longer waits.
    pub fn unpark_request(&mut self, ticket: RequestTicket, reason: Option<WaitReason>) {
        if let Some(reason) = reason {
            self.parked.remove(&(reason, ticket));
            self.woken.remove(&ticket);
        }
    }

    pub fn wake_waiters(&mut self, reason: WaitReason) {
        let all = (reason, RequestTicket(0))..=(reason, RequestTicket(u64::MAX));
        let tickets = self.parked.range(all).map(|(_, ticket)| *ticket);
        self.woken.extend(tickets);
    }

    pub fn take_woken(&mut self) -> Vec<RequestTicket> {
        std::mem::take(&mut self.woken).into_iter().collect()
    }

    fn prune_owners(&mut self, now: Instant) {
        if self.pruned.is_none_or(|pruned| now >= pruned + RECALL) {
            self.pruned = Some(now);
            self.owners.retain(|_, known| now < known.met + REMEMBERED);
        }
    }
}
