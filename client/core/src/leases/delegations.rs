//! What a client does for a mount that acquires directories (ADR 85).
//!
//! The cache takes a change when the mount queues it. A request that the cache cannot answer first
//! waits for the queued changes that it depends on.
//!
//! **Invariant:** all calls of the client see the queued changes, unless those are lost.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{ChangeRequest, DelegatedAction, DelegatedChange, QueryInput, ShardChange};
use eggs_proto::{Attributes, FileTime, InodeId, Name, ShardId, Time};
use futures::future::BoxFuture;

use super::boot_time;
use super::directory_cache::{DirectoryEffect, NameState};
use crate::client::{Client, Inner};

/// The changes that the holder of delegations has not sent yet.
pub trait ChangeQueue: Send + Sync {
    /// The number under which it acquires directories of a shard, if it does.
    fn holder(&self, shard: ShardId) -> Option<u64>;

    /// Sends the changes that a request needs. The future ends when they are applied or lost.
    fn send_needed(&self, need: QueueNeed<'_>) -> Option<BoxFuture<'_, ()>>;
}

/// What a request depends on.
#[derive(Clone, Copy, Debug)]
pub enum QueueNeed<'a> {
    /// A directory exists.
    Existence(InodeId),
    /// One name of a directory.
    Name(InodeId, &'a Name),
    /// All names and attributes of a directory.
    Directory(InodeId),
    /// The same for a request after which the shard may refuse to remove the empty directory.
    Occupation(InodeId),
}

impl QueueNeed<'_> {
    /// The directory.
    pub const fn dir(self) -> InodeId {
        let (Self::Existence(dir)
        | Self::Name(dir, _)
        | Self::Directory(dir)
        | Self::Occupation(dir)) = self;
        dir
    }

    /// Returns true if the request has to wait for this change.
    pub fn includes(self, change: &DelegatedChange) -> bool {
        let dir = self.dir();
        match self {
            _ if change.dir != dir => change.directories().any(|other| other == dir),
            Self::Existence(_) => false,
            Self::Name(_, wanted) => change.names().any(|(name, _)| name == wanted),
            Self::Directory(_) | Self::Occupation(_) => true,
        }
    }
}

impl Client {
    /// Makes all later requests wait for this queue. Only the first call has an effect.
    pub fn set_change_queue(&self, queue: Arc<dyn ChangeQueue>) {
        self.inner.queue.get_or_init(|| queue);
    }

    /// Notes that no other client changes these directories before `until`, a [`boot_time`]. After
    /// `None`, the holder waits for [`LEASE_MS`](eggs_proto::LEASE_MS) before it returns them.
    pub fn note_delegations(
        &self,
        directories: impl Iterator<Item = InodeId>,
        until: Option<Duration>,
    ) {
        let (cache, now) = (&mut self.inner.leases.0.lock().cache, boot_time());
        directories.for_each(|dir| cache.set_delegation(now, dir, until));
    }

    /// Lets the cache answer as if a change were applied. Raises its time above that of the last
    /// change of the directory. The queue must have the change before it answers another request.
    pub fn note_queued(&self, change: &mut DelegatedChange) {
        let (cache, dir) = (&mut self.inner.leases.0.lock().cache, change.dir);
        let known = cache.attributes(boot_time(), dir);
        let time = known.map_or(change.time, |it| {
            change.time.max(FileTime(it.ctime.0.saturating_add(1)))
        });
        change.time = time;
        let mut effect = DirectoryEffect::at(time);
        match &change.action {
            DelegatedAction::SetAttributes(new) => {
                effect = known.map_or(DirectoryEffect::Unknown, |it| {
                    DirectoryEffect::Attributes(it.with_change(*new, time))
                })
            }
            DelegatedAction::MakeDirectory {
                reserved,
                attributes,
                ..
            } => {
                let made = reserved.file.to_subdirectory();
                cache.add_delegated_directory(dir, Attributes::of_new(made, *attributes, time));
            }
            DelegatedAction::RemoveDirectory { inode, .. } => cache.forget_dir(*inode),
            DelegatedAction::Publish { .. }
            | DelegatedAction::Unlink { .. }
            | DelegatedAction::Rename { .. } => {}
        }
        let created = Time(u64::try_from(time.0 / 1_000_000).unwrap_or(0));
        let state =
            |inode: Option<_>| inode.map_or(NameState::Free, |it| NameState::Inode(it, created));
        let states = Vec::from_iter(change.names().map(|(name, it)| (name.clone(), state(it))));
        let names = Vec::from_iter(change.names().map(|(name, _)| name.clone()));
        let begun = cache.begin_change(dir, &names);
        cache.end_change(dir, begun, &states, effect);
    }

    /// Empties the cache, because queued changes are lost or may be applied at any time.
    pub fn note_lost_changes(&self) {
        self.inner.leases.reset_client_id();
    }
}

impl Inner {
    /// The number with which a query does not recall this client's own delegations.
    pub(crate) fn delegation_holder(&self, shard: ShardId) -> Option<u64> {
        self.queue.get()?.holder(shard)
    }

    /// The directory to name in a request for transient files. Queued changes wait for such a
    /// request, so it must not wait for a queued `mkdir`. Only restricted clients need the true
    /// one.
    pub(crate) fn existing_directory(&self, dir: InodeId) -> InodeId {
        self.delegation_holder(dir.shard())
            .map_or(dir, |_| InodeId::ROOT)
    }

    pub(crate) async fn await_queue(&self, need: QueueNeed<'_>) {
        if let Some(sent) = self.queue.get().and_then(|queue| queue.send_needed(need)) {
            sent.await;
        }
    }

    /// Waits for the changes that a query has to see. Only those of directories are queued.
    pub(crate) async fn await_queue_for_query(&self, input: QueryInput<'_>) {
        let need = match input {
            QueryInput::Entry(dir, name) => QueueNeed::Name(dir, name),
            QueryInput::Policies(dir) | QueryInput::Content(dir) => QueueNeed::Existence(dir),
            QueryInput::Path(dir, _)
            | QueryInput::Listing(dir)
            | QueryInput::OldVersions(dir)
            | QueryInput::Attributes(dir)
            | QueryInput::Record(dir) => QueueNeed::Directory(dir),
            QueryInput::Locks(_) | QueryInput::Shard | QueryInput::Check => return,
        };
        if need.dir().is_directory() {
            self.await_queue(need).await;
        }
    }

    /// Waits for the changes that have to come before this one.
    pub(crate) async fn await_queue_for_change(&self, change: &ShardChange) {
        match change {
            ShardChange::Delegate(_) | ShardChange::Delegation(_) => {}
            ShardChange::ReserveName(it) => self.await_queue(QueueNeed::Occupation(it.dir)).await,
            ShardChange::SaveDraft(it) => {
                self.await_queue(QueueNeed::Occupation(it.terms.place.dir))
                    .await
            }
            other => {
                for dir in other.footprint().touched().named() {
                    self.await_queue(QueueNeed::Directory(*dir)).await;
                }
            }
        }
    }
}
