//! Directory leases: the client answers lookups from its cache while it holds a lease
//! (`docs/design/decisions/0049-lease-directories-to-clients.md`).
//!
//! Every change passes [`Inner::begin_change`], so that the cache knows its effect on names. If the
//! client does not learn the outcome, the change may still happen at any time. Then the client
//! takes a new client id. The servers treat the late change as that of another client, and delay it
//! until the leases of this client have ended.

mod directory_cache;
#[cfg(test)]
mod tests;

use std::time::Duration;

use eggs_cluster::{Deadline, GroupCall};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    AddName, CreateFile, CreateSymlink, Dentry, DiscardVersion, EndDraft, LeaseRequest,
    MarkDeleted, NewDentry, Publish, PublishTarget, RenameDentry, ShardCall, ShardChange,
    ShardReply, ShardRequest, Touched, UndeleteFile, UnlinkFile,
};
use eggs_proto::{Attributes, InodeId, Name, Time};
use parking_lot::Mutex;
use rand::TryRng as _;
use rand::rngs::SysRng;
use rustix::time::{ClockId, clock_gettime};

use crate::client::Inner;
use crate::error::ClientError;
use crate::raw::QUERY_ATTEMPT;
use directory_cache::{DirectoryCache, NameState, QueryStamp, RemovedDirectory};

/// The cached directories, and the client id of changes.
#[derive(Debug)]
pub(crate) struct DirectoryLeases(Mutex<LeaseState>);

#[derive(Debug)]
struct LeaseState {
    client: u64,
    cache: DirectoryCache,
}

/// Returns the time of a clock that also runs while the machine sleeps, because leases expire then.
fn now() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(
        u64::try_from(time.tv_sec).unwrap_or(0),
        u32::try_from(time.tv_nsec).unwrap_or(0),
    )
}

/// A number that no other client has. From the operating system: the generators of a thread go on
/// twice after fork(2), and the servers would take two children for one client.
fn unused_number() -> u64 {
    SysRng
        .try_next_u64()
        .expect("the operating system has random numbers")
}

impl DirectoryLeases {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LeaseState {
            client: unused_number(),
            cache: DirectoryCache::default(),
        }))
    }

    /// Returns the current client id.
    pub(crate) fn client(&self) -> u64 {
        self.0.lock().client
    }

    /// Drops all cached directories and takes a new client id.
    fn reset_identity(&self) {
        let mut state = self.0.lock();
        state.client = unused_number();
        state.cache = DirectoryCache::default();
    }
}

/// The names of one directory that a change affects.
#[derive(Debug)]
struct DirectoryChange {
    dir: InodeId,
    names: Vec<Name>,
    begun: QueryStamp,
}

/// A change in progress that may affect directories. Dropped without an outcome, it may still
/// happen.
#[derive(Debug)]
pub(crate) struct PendingChange<'a> {
    leases: &'a DirectoryLeases,
    /// The client id of the change.
    pub(crate) client: u64,
    parts: Vec<DirectoryChange>,
    gone: RemovedDirectory,
    is_over: bool,
}

impl PendingChange<'_> {
    /// Updates the cache after a known outcome.
    fn end(&mut self, tell: impl Fn(&Name) -> NameState, at: Option<Time>) {
        self.is_over = true;
        let mut state = self.leases.0.lock();
        if state.client != self.client {
            return; // the cache was dropped since then
        }
        for part in &self.parts {
            let names = part.names.iter().map(|name| (name.clone(), tell(name)));
            let about = (part.dir, part.begun);
            state.cache.end(about, &names.collect::<Vec<_>>(), at);
        }
        if let RemovedDirectory::One(dir) = self.gone {
            state.cache.forget(dir);
        }
    }

    /// Records the outcome of a change by a shard.
    pub(crate) fn answered(
        mut self,
        change: &ShardChange,
        answer: &Result<ShardReply, ClientError>,
    ) {
        match answer {
            _ if self.gone == RemovedDirectory::Any => {} // the drop below clears the whole cache
            // The reply names the marker, which is not what the name stands for.
            Ok(_) if matches!(change, ShardChange::MarkDeleted(_)) => {
                self.end(|_| NameState::Unknown, None);
            }
            Ok(ShardReply::Linked(NewDentry { inode, created })) => {
                let stands = NameState::Inode(*inode, *created);
                self.end(|_| stands, Some(*created));
            }
            Ok(_) => {
                let stands = match change {
                    ShardChange::Unlink { .. } => NameState::Free,
                    _ => NameState::Unknown,
                };
                self.end(|_| stands, None);
            }
            Err(ClientError::Refused(_)) => self.end(|_| NameState::Unknown, None),
            Err(_) => {}
        }
    }

    /// Records the outcome of a transaction.
    pub(crate) fn settled<T>(mut self, answer: &Result<T, ClientError>) {
        let is_known = matches!(answer, Ok(_) | Err(ClientError::Refused(_)));
        if is_known && self.gone != RemovedDirectory::Any {
            self.end(|_| NameState::Unknown, None);
        }
    }
}

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            self.leases.reset_identity();
        }
    }
}

/// Returns the names that a change affects.
fn names(change: &ShardChange) -> Vec<Name> {
    match change {
        ShardChange::Publish(Publish { target, .. }) => match target {
            PublishTarget::Name { name, .. } | PublishTarget::Version { name, .. } => {
                vec![name.clone()]
            }
        },
        ShardChange::EndDraft(EndDraft { new_name, .. }) => {
            new_name.iter().map(|place| place.name.clone()).collect()
        }
        ShardChange::CreateFile(CreateFile { name, .. })
        | ShardChange::Symlink(CreateSymlink { name, .. })
        | ShardChange::Unlink(UnlinkFile { name, .. })
        | ShardChange::AddName(AddName { name, .. })
        | ShardChange::MarkDeleted(MarkDeleted { name, .. })
        | ShardChange::DiscardVersion(DiscardVersion { name, .. })
        | ShardChange::Undelete(UndeleteFile { name, .. }) => vec![name.clone()],
        ShardChange::Rename(RenameDentry { source, target, .. }) => {
            vec![source.clone(), target.clone()]
        }
        _ => Vec::new(),
    }
}

impl crate::Client {
    /// Returns for how long no other client can change the names or attributes of a directory. An
    /// answer that this client gets after the call stays true that long, but for its own changes.
    pub fn lease_left(&self, dir: InodeId) -> Duration {
        self.inner.leases.0.lock().cache.lease_left(now(), dir)
    }
}

impl Inner {
    /// Registers a change before it is sent. Returns `None` if it affects no directory.
    pub(crate) fn begin_change(&self, change: &ShardChange) -> Option<PendingChange<'_>> {
        if let ShardChange::SaveDraft(_) | ShardChange::RenewDraft(_) = change {
            return None; // no name changes before the draft ends
        }
        let names = names(change);
        let (part, obscure) = match Touched::by(change) {
            Touched::None => return None,
            Touched::One(dir) => {
                // These changes affect only attributes of the directory. Other changes without a
                // name come from servers and collectors.
                let is_plain = matches!(
                    change,
                    ShardChange::SetAttributes { .. }
                        | ShardChange::SetXattr { .. }
                        | ShardChange::RemoveXattr { .. }
                        | ShardChange::SetPolicy { .. }
                        | ShardChange::ClearPolicy { .. }
                );
                let obscure = names.is_empty() && !is_plain;
                (Some((dir, names)), obscure)
            }
            Touched::Any => (None, true),
        };
        let gone = if obscure {
            RemovedDirectory::Any
        } else {
            RemovedDirectory::None
        };
        Some(self.begin(part.into_iter().collect(), gone))
    }

    /// Registers a transaction before it is sent.
    pub(crate) fn begin_transaction(&self, operation: &CdcOperation) -> PendingChange<'_> {
        let part = |entry: &EntryName| (entry.dir, vec![entry.name.clone()]);
        let (parts, removed) = match operation {
            CdcOperation::MakeDirectory { entry, .. }
            | CdcOperation::UndeleteDirectory { entry, .. } => (vec![part(entry)], None),
            CdcOperation::RemoveDirectory { entry, .. } => (vec![part(entry)], Some(entry)),
            CdcOperation::Rename { source, target, .. } => {
                (vec![part(source), part(target)], Some(target))
            }
            CdcOperation::Link { target, .. } => (vec![part(target)], None),
            CdcOperation::SetAside { place, .. } => (vec![part(place)], None),
        };
        let gone = removed.map_or(RemovedDirectory::None, |entry| {
            let state = self.leases.0.lock();
            state.cache.directory_at(now(), entry.dir, &entry.name)
        });
        self.begin(parts, gone)
    }

    fn begin(&self, parts: Vec<(InodeId, Vec<Name>)>, gone: RemovedDirectory) -> PendingChange<'_> {
        let mut state = self.leases.0.lock();
        let parts = parts.into_iter().map(|(dir, names)| DirectoryChange {
            begun: state.cache.begin(dir, &names),
            dir,
            names,
        });
        let parts = parts.collect();
        PendingChange {
            leases: &self.leases,
            client: state.client,
            parts,
            gone,
            is_over: false,
        }
    }

    /// Returns the cached dentry of a name, or `Some(None)` if the name is free.
    ///
    /// Returns `None` if the client must ask the shard. That includes files, because other clients
    /// may change their attributes.
    pub(crate) async fn known_name(
        &self,
        dir: InodeId,
        name: &Name,
        deadline: Deadline,
    ) -> Option<Option<Dentry>> {
        self.need(dir, deadline).await;
        let stands = self.leases.0.lock().cache.name(now(), dir, name);
        match stands {
            NameState::Free => Some(None),
            NameState::Inode(inode, created) if inode.is_directory() => {
                let attributes = self.known_attributes(inode, deadline).await?;
                Some(Some(Dentry {
                    inode,
                    created,
                    attributes: Some(attributes),
                }))
            }
            NameState::Inode(..) | NameState::Unknown => None,
        }
    }

    /// Returns the cached attributes of a directory.
    pub(crate) async fn known_attributes(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Option<Attributes> {
        self.need(dir, deadline).await;
        self.leases.0.lock().cache.attributes(now(), dir)
    }

    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&self) -> QueryStamp {
        self.leases.0.lock().cache.query_stamp()
    }

    /// Caches the dentry that the shard returned for a name.
    pub(crate) fn learn_name(
        &self,
        place: (InodeId, &Name),
        query_stamp: QueryStamp,
        found: Option<&Dentry>,
    ) {
        let stands = found.map_or(NameState::Free, |dentry| {
            NameState::Inode(dentry.inode, dentry.created)
        });
        let mut state = self.leases.0.lock();
        state.cache.learn_name(now(), place, query_stamp, stands);
    }

    /// Caches the attributes that the shard returned for a directory.
    pub(crate) fn learn_attributes(&self, query_stamp: QueryStamp, attributes: &Attributes) {
        let mut state = self.leases.0.lock();
        state
            .cache
            .learn_attributes(now(), query_stamp, *attributes);
    }

    /// Acquires or renews the lease of a directory that the client uses often.
    async fn need(&self, dir: InodeId, deadline: Deadline) {
        let asked = now();
        let (client, wanted) = {
            let mut state = self.leases.0.lock();
            let wanted = state.cache.need(asked, dir);
            (state.client, wanted)
        };
        let Some(wanted) = wanted else {
            return;
        };
        let mut asking = LeaseAttempt {
            leases: &self.leases,
            client,
            asked,
            about: (dir, wanted.query_stamp),
            lease: None,
        };
        let shard = dir.shard();
        let request = ShardRequest::Lease(LeaseRequest {
            client,
            dir,
            known: wanted.known,
        });
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        // Without a leader there is no lease. Then the caller sends its own query and waits for
        // that.
        let deadline = deadline.sooner(QUERY_ATTEMPT);
        if let Ok(ShardReply::Leased(lease)) = self.cluster.call_group(&call, deadline).await {
            asking.lease = lease;
        }
    }
}

/// An attempt to get a lease. Dropped without one, it counts as refused.
struct LeaseAttempt<'a> {
    leases: &'a DirectoryLeases,
    client: u64,
    asked: Duration,
    about: (InodeId, QueryStamp),
    lease: Option<eggs_proto::shard::Lease>,
}

impl Drop for LeaseAttempt<'_> {
    fn drop(&mut self) {
        let mut state = self.leases.0.lock();
        if state.client == self.client {
            let times = (self.asked, now());
            state.cache.answered(times, self.about, self.lease.take());
        }
    }
}
