//! Answers when another host meets a lock of this mount (ADR 128).
//!
//! **Invariant:** the mount answers a recall only after it has returned the ranges that no process
//! holds. That includes the locks of files that were closed before the recall came.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{Recall, RecallRequest, SetLocks};
use eggs_proto::{InodeId, LOCK_RENEW_MS, ShardId};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{MountLocks, file_of};
use crate::bugs::{MountBug, planted};
use crate::delegations::recalls::RETRY_PAUSE;
use crate::files::node::FileNode;
use crate::tables::publish_barrier::{ClosedGate, PublishBarrier};

/// After two hosts have wanted the same range, the mount keeps none of that file for this time.
const CONTENDED: Duration = Duration::from_millis(LOCK_RENEW_MS);

#[derive(Default)]
pub(super) struct LockRecalls {
    /// The shards whose recalls a task awaits.
    awaited: Mutex<HashSet<ShardId>>,
    /// When each file was last wanted by two hosts.
    contended: Mutex<HashMap<InodeId, Instant>>,
    /// The closed files whose locks have not ended yet.
    releases: PublishBarrier,
}

impl LockRecalls {
    pub(super) fn note_contention(&self, file: InodeId) {
        let mut all = self.contended.lock();
        if all.len() == all.capacity() {
            all.retain(|_, at| at.elapsed() < CONTENDED);
        }
        all.insert(file, Instant::now());
    }

    pub(super) fn is_contended(&self, file: InodeId) -> bool {
        let since = self.contended.lock().get(&file).copied();
        since.is_some_and(|it| it.elapsed() < CONTENDED)
    }
}

impl MountLocks {
    /// Delays the answers to recalls of a file that the kernel releases, until this is dropped.
    pub(crate) fn begin_release(&self, node: &FileNode) -> Option<ClosedGate> {
        let file = file_of(node).ok().filter(|it| self.table.contains(*it))?;
        Some(self.recalls.releases.block_inodes([file]))
    }

    /// Awaits the recalls of a shard for as long as the mount has locks there.
    pub(super) fn await_recalls(self: &Arc<Self>, shard: ShardId) {
        if self.recalls.awaited.lock().insert(shard) {
            tokio::spawn(self.clone().answer_recalls(shard));
        }
    }

    fn locked_files_on(&self, shard: ShardId) -> Vec<InodeId> {
        let mut files = self.table.locked_files();
        files.retain(|file| file.shard() == shard);
        files
    }

    fn answer_recalls(self: Arc<Self>, shard: ShardId) -> futures::future::BoxFuture<'static, ()> {
        let (owner, mut answered) = (SetLocks::recall_owner(self.files.lock_client()), None);
        Box::pin(async move {
            loop {
                let request = RecallRequest { owner, answered };
                match self.mount.client.await_recall(shard, request).await {
                    Ok(Some(recall)) => {
                        self.answer_recall(shard, &recall).await;
                        answered = Some(recall.id);
                        continue;
                    }
                    Ok(None) => {}
                    Err(error) => {
                        tracing::debug!(%shard, %error, "cannot wait for recalls of locks");
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
                let mut awaited = self.recalls.awaited.lock();
                if self.locked_files_on(shard).is_empty() {
                    awaited.remove(&shard);
                    return;
                }
            }
        })
    }

    async fn answer_recall(self: &Arc<Self>, shard: ShardId, recall: &Recall) {
        let mut files = self.locked_files_on(shard);
        files.retain(|file| recall.covers(*file) && !planted(MountBug::KeptLockNotReturned));
        (files.iter()).for_each(|file| self.recalls.note_contention(*file));
        self.mount.kernel.read_queue().await;
        self.recalls.releases.pending_for(&files).await;
        futures::future::join_all(files.into_iter().map(|file| self.return_unused(file))).await;
    }
}
