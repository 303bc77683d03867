//! Keeps the drafts of this mount alive, and answers when another host meets one (ADR 67).
//!
//! **Invariant:** the mount answers a recall only after it has ended the drafts of all files that
//! were closed before the recall came. Linux queues RELEASE before `close` returns, so reading the
//! kernel's queue to its end finds them all, without a timer.

mod tasks;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError, SavedDraft};
use eggs_proto::shard::DraftFate;
use eggs_proto::{Cookie, InodeId, ShardId};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

/// The kernel releases a file within this time after its last close.
const RELEASE_DELAY_MAX: Duration = Duration::from_millis(250);

/// A draft that is renewed until this is dropped.
pub(crate) struct KeptDraft {
    pub(crate) file: InodeId,
    pub(crate) cookie: Cookie,
    client: Client,
    /// Held during a renewal, so that an older fate never overtakes a newer one.
    saved: Arc<tokio::sync::Mutex<SavedDraft>>,
    /// When its content was last saved, and the number of answered recalls then.
    last_save: (Instant, u64),
    _keeper: AbortOnDropHandle<()>,
}

/// The tasks that wait for recalls, by shard and owner. Each lives as long as a draft or loan needs
/// it.
#[derive(Default)]
pub(crate) struct RecallListeners {
    tasks: Mutex<HashMap<(ShardId, u64), Weak<RecallListener>>>,
    /// The number of recalls that they have answered.
    answered: AtomicU64,
}

pub(crate) type RecallListener = AbortOnDropHandle<()>;

impl KeptDraft {
    pub(crate) fn note_save(&mut self, recalls: &RecallListeners) {
        self.last_save = (Instant::now(), recalls.answered.load(Ordering::Acquire));
    }

    /// Returns true if the time of the last save is no longer that at which the content appears:
    /// another host may have been given the old content since.
    pub(crate) fn is_shown_late(&self, recalls: &RecallListeners) -> bool {
        let (at, answered) = self.last_save;
        at.elapsed() > RELEASE_DELAY_MAX || answered != recalls.answered.load(Ordering::Acquire)
    }

    pub(crate) async fn saved(&self) -> SavedDraft {
        self.saved.lock().await.clone()
    }

    /// Sets what the shard does when the draft expires. The next renewal sends it.
    pub(crate) async fn set_fate(&self, fate: DraftFate) {
        self.saved.lock().await.terms.at_deadline = fate;
    }

    /// Like [`KeptDraft::set_fate`], and renews the draft at once.
    pub(crate) async fn renew_with(&self, fate: DraftFate) -> Result<(), ClientError> {
        let mut saved = self.saved.lock().await;
        saved.terms.at_deadline = fate;
        self.client.renew_draft(saved.clone()).await
    }
}
