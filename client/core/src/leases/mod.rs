//! Directory leases: the client answers lookups from its cache while it holds a lease
//! (`docs/design/decisions/0049-lease-directories-to-clients.md`).
//!
//! Every change passes [`Inner::begin_change`], so that the cache knows its effect on names. If the
//! client does not learn the outcome, the change may still happen at any time. Then the client
//! takes a new client id. The servers treat the late change as that of another client, and delay it
//! until the leases of this client have ended.

mod directory_cache;
mod file_cache;
mod queries;
mod recalls;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::time::Duration;

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CreateFile, CreateSymlink, DiscardVersion, EndDraft, HardLink, MarkDeleted, NewDentry, Publish,
    PublishTarget, RenameDentry, ShardChange, ShardReply, Touched, UndeleteFile, UnlinkFile,
};
use eggs_proto::{InodeId, Name, ShardId, Time};
pub use eggs_rpc::clock::boot_time;
use parking_lot::Mutex;
use rand::TryRng as _;
use rand::rngs::SysRng;

use crate::client::Inner;
use crate::error::ClientError;
pub(crate) use directory_cache::KnownContent;
use directory_cache::{DirectoryCache, NameState, QueryStamp, RemovedDirectory};

/// The cached directories, and the client id of changes.
#[derive(Debug)]
pub(crate) struct DirectoryLeases(Mutex<LeaseState>);

#[derive(Debug)]
struct LeaseState {
    client: u64,
    cache: DirectoryCache,
    /// The number under which the client awaits recalls. Unlike `client`, it never changes.
    recall_owner: u64,
    /// The shards whose recalls a task awaits, each with the end of its last long lease.
    recallable: HashMap<ShardId, Duration>,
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
            recall_owner: unused_number(),
            recallable: HashMap::new(),
        }))
    }

    /// Returns the current client id.
    pub(crate) fn client_id(&self) -> u64 {
        self.0.lock().client
    }

    /// Drops all cached directories and takes a new client id.
    fn reset_client_id(&self) {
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
    /// The file whose attributes it may alter.
    file: Option<InodeId>,
    gone: RemovedDirectory,
    is_over: bool,
}

impl PendingChange<'_> {
    /// Updates the cache after a known outcome.
    fn update_cache(&mut self, tell: impl Fn(&Name) -> NameState, at: Option<Time>) {
        self.is_over = true;
        let mut state = self.leases.0.lock();
        if state.client != self.client {
            return; // the cache was dropped since then
        }
        for part in &self.parts {
            let names = Vec::from_iter(part.names.iter().map(|name| (name.clone(), tell(name))));
            state.cache.end_change(part.dir, part.begun, &names, at);
        }
        if let Some(file) = self.file {
            state.cache.end_file(file);
        }
        if let RemovedDirectory::One(dir) = self.gone {
            state.cache.forget_dir(dir);
        }
    }

    /// Records the outcome of a change by a shard.
    pub(crate) fn record_answer(
        mut self,
        change: &ShardChange,
        answer: &Result<ShardReply, ClientError>,
    ) {
        match answer {
            _ if self.gone == RemovedDirectory::Any => {} // the drop below clears the whole cache
            // The reply names the marker, which is not what the name refers to.
            Ok(_) if matches!(change, ShardChange::MarkDeleted(_)) => {
                self.update_cache(|_| NameState::Unknown, None);
            }
            Ok(ShardReply::Lent(applied)) => {
                let states = states_after(change, &applied.times);
                let state = |name: &Name| states.get(name).copied().unwrap_or(NameState::Unknown);
                self.update_cache(state, applied.times.last().copied());
            }
            Ok(ShardReply::Published(NewDentry { inode, created })) => {
                let stands = NameState::Inode(*inode, *created);
                self.update_cache(|_| stands, Some(*created));
            }
            Ok(_) => {
                let stands = match change {
                    ShardChange::Unlink { .. } => NameState::Free,
                    _ => NameState::Unknown,
                };
                self.update_cache(|_| stands, None);
            }
            Err(ClientError::Refused(_)) => self.update_cache(|_| NameState::Unknown, None),
            Err(_) => {}
        }
    }

    /// Records the outcome of a transaction.
    pub(crate) fn record_outcome<T>(mut self, answer: &Result<T, ClientError>) {
        let is_known = matches!(answer, Ok(_) | Err(ClientError::Refused(_)));
        if is_known && self.gone != RemovedDirectory::Any {
            self.update_cache(|_| NameState::Unknown, None);
        }
    }
}

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            self.leases.reset_client_id();
        }
    }
}

/// Returns what the names of a batch refer to after it. `times` has one for each change.
fn states_after<'a>(change: &'a ShardChange, times: &[Time]) -> HashMap<&'a Name, NameState> {
    let ShardChange::Loan(batch) = change else {
        return HashMap::new();
    };
    let mut states = HashMap::new();
    for (change, time) in batch.changes.iter().zip(times) {
        for (name, inode) in change.names() {
            let state = inode.map_or(NameState::Free, |inode| NameState::Inode(inode, *time));
            states.insert(name, state);
        }
    }
    states
}

/// Returns the names that a change affects.
fn affected_names(change: &ShardChange) -> Vec<Name> {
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
        | ShardChange::HardLink(HardLink { name, .. })
        | ShardChange::MarkDeleted(MarkDeleted { name, .. })
        | ShardChange::DiscardVersion(DiscardVersion { name, .. })
        | ShardChange::Undelete(UndeleteFile { name, .. }) => vec![name.clone()],
        ShardChange::Rename(RenameDentry { source, target, .. }) => {
            vec![source.clone(), target.clone()]
        }
        ShardChange::Loan(batch) => {
            let names = batch.changes.iter().flat_map(|change| change.names());
            names.map(|(name, _)| name.clone()).collect()
        }
        _ => Vec::new(),
    }
}

impl Inner {
    /// Registers a change before it is sent. Returns `None` if no lease covers what it affects.
    pub(crate) fn begin_change(&self, change: &ShardChange) -> Option<PendingChange<'_>> {
        let (names, file) = (affected_names(change), change.footprint().file);
        let touched = match change {
            // No name changes before the draft ends.
            ShardChange::SaveDraft(_) | ShardChange::RenewDraft(_) => Touched::None,
            ShardChange::Loan(_) if names.is_empty() => Touched::None,
            _ => change.footprint().touched,
        };
        let (part, obscure) = match touched {
            Touched::None if file.is_none() => return None,
            Touched::None => (None, false),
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
        Some(self.register_change(part.into_iter().collect(), file, gone))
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
            state
                .cache
                .directory_at(boot_time(), entry.dir, &entry.name)
        });
        let file = match operation {
            CdcOperation::Link { file, .. } => Some(*file),
            _ => None,
        };
        self.register_change(parts, file, gone)
    }

    fn register_change(
        &self,
        parts: Vec<(InodeId, Vec<Name>)>,
        file: Option<InodeId>,
        gone: RemovedDirectory,
    ) -> PendingChange<'_> {
        let mut state = self.leases.0.lock();
        if let Some(file) = file {
            state.cache.begin_file(file);
        }
        let parts = parts.into_iter().map(|(dir, names)| DirectoryChange {
            begun: state.cache.begin_change(dir, &names),
            dir,
            names,
        });
        let parts = parts.collect();
        PendingChange {
            leases: &self.leases,
            client: state.client,
            parts,
            file,
            gone,
            is_over: false,
        }
    }
}
