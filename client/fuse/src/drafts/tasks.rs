//! The tasks that renew a draft and answer the recalls of a shard.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use eggs_client::{ClientError, SavedDraft};
use eggs_proto::shard::RecallRequest;
use eggs_proto::{DRAFT_RENEW_MS, ShardId};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{KeptDraft, RecallListener};
use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;

/// Most drafts end within this time, so they need no listener for recalls.
const LISTEN_AFTER: Duration = Duration::from_millis(20);
/// The pause after a shard has not answered.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl FileSystem {
    /// Keeps a draft that was just saved.
    pub(crate) fn keep_draft(self: &Arc<Self>, draft: SavedDraft) -> KeptDraft {
        self.renew_after(Duration::from_millis(DRAFT_RENEW_MS), draft)
    }

    /// Keeps the draft of an earlier daemon.
    pub(crate) fn resume_draft(self: &Arc<Self>, draft: SavedDraft) -> KeptDraft {
        self.renew_after(Duration::ZERO, draft)
    }

    fn renew_after(self: &Arc<Self>, mut pause: Duration, draft: SavedDraft) -> KeptDraft {
        let (file, cookie, owner) = (draft.file, draft.cookie, draft.terms.owner);
        let saved = Arc::new(tokio::sync::Mutex::new(draft));
        let (fs, renewed) = (self.clone(), saved.clone());
        let keeper = tokio::spawn(eggs_trace::inherit(async move {
            sleep(LISTEN_AFTER).await;
            let _listener = fs.recall_listener(file.shard(), owner);
            loop {
                sleep(pause).await;
                pause = Duration::from_millis(DRAFT_RENEW_MS);
                let draft = renewed.lock().await;
                match fs.cluster.client.renew_draft(draft.clone()).await {
                    Ok(()) => {}
                    // The next store finds out what has become of it.
                    Err(ClientError::Refused(_)) => return,
                    Err(error) => tracing::debug!(%file, %error, "cannot renew a draft"),
                }
            }
        }));
        KeptDraft {
            file,
            cookie,
            client: self.cluster.client.clone(),
            saved,
            last_save: (Instant::now(), u64::MAX),
            _keeper: AbortOnDropHandle::new(keeper),
        }
    }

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
            match self.cluster.client.await_recall(shard, request).await {
                Ok(None) => {}
                Ok(recall) => {
                    if !planted(MountBug::RecallAnsweredEarly) {
                        self.read_kernel_queue().await;
                    }
                    self.gates.all_pending().wait().await;
                    self.loans.recall_shard(shard).await;
                    self.recalls.answered.fetch_add(1, Ordering::AcqRel);
                    answered = recall;
                }
                Err(error) => {
                    tracing::debug!(%shard, %error, "cannot wait for recalls");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}
