//! A request on its way through the leader, and the drafts and delegations that it has met.

use std::time::{Duration, Instant};

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    Alteration, ChangeInput, ChangeRequest, CommitContent, DelegationStage, QueryInput,
    QueryRequest, QueryRoute, RecallRequest, SetLocks, ShardChange as C, ShardQuery as Q,
    ShardReply, Touched, WalkedPath,
};
use eggs_proto::{InodeId, Name, ShardId, Time};

use super::grant::LONG_LEASE;
use super::recalls::WaitReason;
use super::{RequestTicket, Turn};
use crate::delegations::excluded_by;
use crate::state::{KeyRange, StateReader};
use crate::{DraftSubject, draft_owners, draft_terms, keys};

/// The state of a shard at the moment when a request arrives.
#[derive(Clone, Copy)]
pub struct ShardView<'a> {
    pub shard: ShardId,
    pub store: &'a dyn StoreRead,
    /// Its steady time. An earlier time is safe: it only makes a request wait for an expired
    /// delegation.
    pub steady: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuerySender {
    Peer(PeerRole),
    /// The client that holds delegations under this number.
    Holder(u64),
    /// A client for which recalls may be waiting.
    Recalled,
}

impl QuerySender {
    pub const fn of_route(route: QueryRoute, origin: PeerRole) -> Self {
        match route {
            QueryRoute::Leader | QueryRoute::AnyReplica => Self::Peer(origin),
            QueryRoute::DelegationHolder(holder) => Self::Holder(holder),
            QueryRoute::Unrecalled => Self::Recalled,
        }
    }
}

/// A request that may have to wait. The caller passes it to [`ShardLeader`](super::ShardLeader).
#[derive(Debug)]
#[must_use]
pub struct PendingRequest {
    pub(super) kind: RequestKind,
    pub(super) met: MetDrafts,
    /// Set by its first step.
    pub(super) arrival: Option<(RequestTicket, Instant)>,
    pub(super) parked: Option<WaitReason>,
}

#[derive(Debug)]
pub(super) enum RequestKind {
    Query,
    Change(PendingChange),
    /// A poll, and how long it waits.
    Poll(RecallRequest, Duration),
}

#[derive(Debug)]
pub(super) struct PendingChange {
    pub client: u64,
    pub touched: Touched,
    /// The file whose attributes it may alter.
    pub file: Option<InodeId>,
    pub news: Option<DraftNews>,
    /// The steady time of its arrival.
    pub steady: Time,
    /// Since when this replica leads.
    pub leads_since: Instant,
    /// Set after the recalls of drafts.
    pub begun: Option<BegunChange>,
}

/// A change that only waits for leases.
#[derive(Debug)]
pub(super) struct BegunChange {
    pub turn: Turn,
    /// The same in the table of path leases.
    pub path_turn: Turn,
    /// A number after those of all leases that it waits for.
    pub ticket: RequestTicket,
    /// The end of the long leases that earlier leaders may have granted.
    pub inherited_until: Option<Instant>,
}

/// What a change does to the drafts of an owner.
#[derive(Clone, Copy, Debug)]
pub(super) enum DraftNews {
    /// The owner has closed a file or acquired a directory.
    Saved(u64),
    /// A draft ends, or may leave its subject.
    Left(u64),
    /// The owner has set its locks. It may have ended them, and then answers no recall.
    Locked(u64),
}

/// The drafts of other clients that a request waits for.
#[derive(Debug, Default)]
pub(super) struct MetDrafts {
    subjects: Vec<DraftSubject>,
    pub owners: Vec<u64>,
}

impl PendingRequest {
    /// Returns `None` if the caller may send the answer that it has just read from `store`. `reply`
    /// is that answer, unless it is a refusal.
    ///
    /// Queries of servers never wait: the collector must not be held up, and a server that checks a
    /// request may be what the owner waits for.
    pub fn for_query(
        view: ShardView<'_>,
        sender: QuerySender,
        query: &Q,
        reply: Option<&ShardReply>,
    ) -> Result<Option<Self>, Fault> {
        let holder = match sender {
            QuerySender::Peer(PeerRole::Server) | QuerySender::Recalled => return Ok(None),
            QuerySender::Peer(PeerRole::Client) => None,
            QuerySender::Holder(holder) => Some(holder),
        };
        let input = query.footprint().input;
        let subject = subject_of(input, reply, view.steady);
        let dir = match (&subject, input) {
            (Some(DraftSubject::Name(dir, _) | DraftSubject::Directory(dir)), _) => Some(*dir),
            (_, QueryInput::Attributes(inode)) => Some(inode).filter(|inode| inode.is_directory()),
            (_, _) => None,
        };
        let subjects = [subject, delegation_subject(view, dir, holder)?];
        let met = MetDrafts::find(view.shard, view.store, subjects, None)?;
        Ok((!met.owners.is_empty()).then(|| Self::new(RequestKind::Query, met)))
    }

    /// A wait for all drafts and delegations of a shard before it is pinned. `None` if it has none.
    pub fn for_pin(view: ShardView<'_>) -> Result<Option<Self>, Fault> {
        let read = StateReader::new(view.shard, view.store);
        let list = |table| {
            KeyRange::all(table).read_rows(view.store, usize::MAX, |key, _| keys::parse_inode(key))
        };
        let with_drafts = list(keys::DRAFTS)?.into_iter();
        let mut subjects = Vec::from_iter(with_drafts.map(|id| Some(DraftSubject::File(id))));
        for dir in list(keys::DELEGATIONS)? {
            let is_delegated = read.delegate(dir, view.steady)?.is_some();
            subjects.push(is_delegated.then_some(DraftSubject::Delegation(dir)));
        }
        let met = MetDrafts::find(view.shard, view.store, subjects, None)?;
        Ok((!met.owners.is_empty()).then(|| Self::new(RequestKind::Query, met)))
    }

    /// Returns true if the request waits for a draft or delegation of another client.
    pub const fn has_met_draft(&self) -> bool {
        !self.met.owners.is_empty()
    }

    /// Returns true if the request has met a delegation. A query that still meets one after its
    /// wait is refused with `Locked`, so that its client asks again.
    pub fn has_met_delegation(&self) -> bool {
        self.met.recalled_inodes().any(InodeId::is_directory)
    }

    /// A change for `client`: the one in its request id, or the one for which the CDC acts.
    ///
    /// `leads_since` must not be earlier than the election of this leader.
    pub fn for_change(
        view: ShardView<'_>,
        leads_since: Instant,
        client: u64,
        change: &C,
    ) -> Result<Self, Fault> {
        let ShardView { shard, store, .. } = view;
        let mut delegated = excluded_by(change);
        let footprint = change.footprint();
        let mut touched = footprint.touched();
        let (mut news, mut locks) = (None, None);
        if let C::SaveDraft(_) | C::Commit(CommitContent { draft: Some(_), .. }) = change {
            news = Some(DraftNews::Saved(client));
        } else if let C::RenewDraft(_) | C::EndDraft(_) = change {
            news = Some(DraftNews::Left(client));
        } else if let C::Delegate(request) = change {
            delegated = request.directories.iter().copied().take(1).collect();
            news = Some(DraftNews::Saved(request.holder));
        } else if let C::SettleDirectory(settle) = change {
            delegated = Touched::One(settle.dir); // the holder has to learn that it has moved
        } else if let C::Delegation(batch) = change {
            news = (batch.stage == DelegationStage::End).then_some(DraftNews::Left(batch.holder));
        } else if let C::SetLocks(request) = change {
            news = Some(DraftNews::Locked(SetLocks::recall_owner(request.client)));
            locks = (!request.is_recallable()).then(|| DraftSubject::Locks {
                file: request.file,
                client: request.client,
                wanted: request.locks.clone(),
                now: view.steady,
            });
        } else if let Alteration::Catalog(tree) = footprint.alteration {
            if !planted(Bug::CatalogLeaseNotAwaited) {
                touched = Touched::One(tree);
            }
        } else if let C::DestroyTransient(expired) = change
            && let Some(terms) = draft_terms(shard, store, expired.file)?
        {
            news = Some(DraftNews::Left(terms.owner));
            if terms.replaces.is_none() {
                touched = Touched::One(terms.place.dir); // the draft may get its name
            }
        }
        let [first, second] = match footprint.input {
            ChangeInput::Nothing => [None, None],
            ChangeInput::Entry(dir, name) => [name_subject(dir, name), None],
            ChangeInput::Entries(names) => names.map(|(dir, name)| name_subject(dir, name)),
            ChangeInput::Listing(dir) => [Some(DraftSubject::Directory(dir)), None],
            ChangeInput::File(inode) => [file_subject(inode), None],
        };
        let mut subjects = vec![first, second, locks];
        for dir in delegated.named() {
            subjects.push(delegation_subject(view, Some(*dir), Some(client))?);
        }
        let met = MetDrafts::find(shard, store, subjects, Some(client))?;
        let pending = PendingChange {
            client,
            touched,
            file: footprint.file,
            news,
            steady: view.steady,
            leads_since,
            begun: None,
        };
        Ok(Self::new(RequestKind::Change(pending), met))
    }

    /// An `AwaitRecall` whose sender waits for `timeout`. The poll ends well before that.
    pub fn for_poll(request: RecallRequest, timeout: Duration) -> Self {
        let wait_max = LONG_LEASE.min(timeout / 2);
        Self::new(RequestKind::Poll(request, wait_max), MetDrafts::default())
    }

    const fn new(kind: RequestKind, met: MetDrafts) -> Self {
        Self {
            kind,
            met,
            arrival: None,
            parked: None,
        }
    }
}

impl MetDrafts {
    fn find(
        shard: ShardId,
        store: &dyn StoreRead,
        subjects: impl IntoIterator<Item = Option<DraftSubject>>,
        client: Option<u64>,
    ) -> Result<Self, Fault> {
        let mut met = Self::default();
        for subject in subjects.into_iter().flatten() {
            let mut owners = draft_owners(shard, store, &subject)?;
            owners.retain(|owner| Some(*owner) != client);
            if !owners.is_empty() {
                met.owners.append(&mut owners);
                met.subjects.push(subject);
            }
        }
        met.owners.sort_unstable();
        met.owners.dedup();
        Ok(met)
    }

    /// The directories whose delegations the request has met, and the file whose locks it has.
    pub fn recalled_inodes(&self) -> impl Iterator<Item = InodeId> {
        self.subjects.iter().filter_map(|subject| match subject {
            DraftSubject::Delegation(dir) => Some(*dir),
            DraftSubject::Locks { file, .. } => Some(*file),
            DraftSubject::Name(..) | DraftSubject::Directory(_) | DraftSubject::File(_) => None,
        })
    }

    /// Forgets the owners whose drafts have ended. Owners of later drafts do not count.
    pub fn forget_ended(&mut self, shard: ShardId, store: &dyn StoreRead) -> Result<(), Fault> {
        if self.owners.is_empty() {
            return Ok(());
        }
        let mut current = Vec::new();
        for subject in &self.subjects {
            current.append(&mut draft_owners(shard, store, subject)?);
        }
        current.sort_unstable();
        self.owners
            .retain(|owner| current.binary_search(owner).is_ok());
        Ok(())
    }
}

/// The delegation of a directory, if it keeps this client out.
fn delegation_subject(
    view: ShardView<'_>,
    dir: Option<InodeId>,
    client: Option<u64>,
) -> Result<Option<DraftSubject>, Fault> {
    let Some(dir) = dir else { return Ok(None) };
    let holder = StateReader::new(view.shard, view.store).delegate(dir, view.steady)?;
    Ok((holder.is_some() && holder != client).then_some(DraftSubject::Delegation(dir)))
}

fn name_subject(dir: InodeId, name: &Name) -> Option<DraftSubject> {
    Some(DraftSubject::Name(dir, name.clone()))
}

/// The attributes of a directory do not wait for the drafts in it.
fn file_subject(inode: InodeId) -> Option<DraftSubject> {
    (!inode.is_directory()).then_some(DraftSubject::File(inode))
}

/// The last name that a walk has looked up. All earlier ones are directories.
fn walked_to(dir: InodeId, names: &[Name], reply: Option<&ShardReply>) -> Option<DraftSubject> {
    let Some(ShardReply::Walked(WalkedPath { dentries, refusal })) = reply else {
        return name_subject(dir, names.first()?);
    };
    let entered = match refusal {
        Some(_) => dentries.as_slice(),
        None => dentries.split_last()?.1,
    };
    let dir = entered.last().map_or(dir, |dentry| dentry.inode);
    name_subject(dir, names.get(entered.len())?)
}

/// What a draft could change in the answer to a query.
fn subject_of(
    input: QueryInput<'_>,
    reply: Option<&ShardReply>,
    now: Time,
) -> Option<DraftSubject> {
    match input {
        QueryInput::Entry(dir, name) => name_subject(dir, name),
        QueryInput::Path(dir, names) => walked_to(dir, names, reply),
        QueryInput::Listing(dir) | QueryInput::OldVersions(dir) => {
            Some(DraftSubject::Directory(dir))
        }
        QueryInput::Attributes(inode) | QueryInput::Content(inode) => file_subject(inode),
        QueryInput::Locks(test) => Some(DraftSubject::Locks {
            file: test.file,
            client: test.client,
            wanted: vec![test.wanted],
            now,
        }),
        QueryInput::Policies(_) | QueryInput::Record(_) | QueryInput::Shard | QueryInput::Check => {
            None
        }
    }
}
