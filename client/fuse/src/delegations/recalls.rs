//! Answers when another host meets a draft or a delegation of this mount (ADR 67).
//!
//! **Invariant:** the mount answers a recall only after it has ended the drafts of all files that
//! were closed before the recall came. Linux queues RELEASE before `close` returns, so reading the
//! kernel's queue to its end finds them all, without a timer.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::ShardId;
use eggs_proto::shard::RecallRequest;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::MountDelegations;
use crate::bugs::{MountBug, planted};

/// The pause after a shard has not answered.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(crate) type RecallListener = AbortOnDropHandle<()>;

/// The tasks that wait for recalls, by shard and owner. Each lives as long as a draft or delegation
/// needs it.
#[derive(Default)]
pub(crate) struct RecallListeners {
    tasks: Mutex<HashMap<(ShardId, u64), Weak<RecallListener>>>,
    received: AtomicU64,
    answered: AtomicU64,
}

impl RecallListeners {
    /// The number of recalls that have come so far.
    pub(crate) fn received(&self) -> u64 {
        self.received.load(Ordering::Acquire)
    }

    /// The number of those that the mount has answered.
    pub(crate) fn answered(&self) -> u64 {
        self.answered.load(Ordering::Acquire)
    }
}

impl MountDelegations {
    /// Answers the recalls of a shard, at least until the result is dropped.
    pub(crate) fn recall_listener(
        self: &Arc<Self>,
        shard: ShardId,
        owner: u64,
    ) -> Arc<RecallListener> {
        let mut listeners = self.recalls.tasks.lock();
        listeners.retain(|_, listener| listener.strong_count() > 0);
        if let Some(listener) = listeners.get(&(shard, owner)).and_then(Weak::upgrade) {
            return listener;
        }
        let task = tokio::spawn(self.clone().answer_recalls(shard, owner));
        let listener = Arc::new(AbortOnDropHandle::new(task));
        listeners.insert((shard, owner), Arc::downgrade(&listener));
        listener
    }

    async fn answer_recalls(self: Arc<Self>, shard: ShardId, owner: u64) {
        let mut answered = None;
        loop {
            let request = RecallRequest { owner, answered };
            match self.mount.client.await_recall(shard, request).await {
                Ok(None) => {}
                Ok(Some(recall)) => {
                    self.recalls.received.fetch_add(1, Ordering::AcqRel);
                    if !planted(MountBug::RecallAnsweredEarly) {
                        self.mount.kernel.read_queue().await;
                    }
                    self.mount.gates.all_pending().await;
                    self.answer_recall(shard, &recall).await;
                    self.recalls.answered.fetch_add(1, Ordering::AcqRel);
                    answered = Some(recall.id);
                }
                Err(error) => {
                    tracing::debug!(%shard, %error, "cannot wait for recalls");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}
