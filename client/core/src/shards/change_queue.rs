//! A mount that acquires directories queues its changes (ADR 85). A request that the cache cannot
//! answer first waits for the queued changes that it depends on.
//!
//! **Invariant:** all calls of the client see the queued changes, unless those are lost.

use eggs_proto::shard::{ChangeRequest, DelegatedChange, QueryInput, ShardChange};
use eggs_proto::{InodeId, Name, ShardId};
use futures::future::BoxFuture;

use super::ShardClient;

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

impl ShardClient {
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
