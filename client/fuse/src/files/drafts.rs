//! Keeps the drafts of this mount alive (ADR 67).

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError, SavedDraft};
use eggs_proto::shard::DraftEnding;
use eggs_proto::{Attributes, DRAFT_RENEW_MS};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::OpenFiles;
use crate::delegations::recalls::RecallListeners;

/// The kernel releases a file within this time after its last close.
const RELEASE_DELAY_MAX: Duration = Duration::from_millis(250);
/// The time between two renewals of a draft.
pub(crate) const RENEW_PAUSE: Duration = Duration::from_millis(DRAFT_RENEW_MS);
/// Most drafts end within this time, so they need no listener for recalls.
const LISTEN_AFTER: Duration = Duration::from_millis(2 * eggs_proto::DEFERRAL_MS);

/// A draft that is renewed until this is dropped.
pub(crate) struct KeptDraft {
    /// As it was first saved.
    pub(crate) saved: SavedDraft,
    client: Client,
    /// Held during a renewal, so that an older ending never overtakes a newer one.
    renewed: Arc<tokio::sync::Mutex<SavedDraft>>,
    /// When its content was last saved, and the number of answered recalls then.
    last_save: (Instant, u64),
    /// When this daemon asked to save it first, and the number of recalls that it had got by then.
    pub(crate) first_save: Option<(Instant, u64)>,
    _keeper: AbortOnDropHandle<()>,
}

impl KeptDraft {
    pub(crate) fn note_save(&mut self, recalls: &RecallListeners) {
        self.last_save = (Instant::now(), recalls.answered());
    }

    /// Returns true if the time of the last save is no longer that at which the content appears:
    /// another host may have been given the old content since.
    pub(crate) fn is_published_late(&self, recalls: &RecallListeners) -> bool {
        let (at, answered) = self.last_save;
        at.elapsed() > RELEASE_DELAY_MAX || answered != recalls.answered()
    }

    /// Returns true if no other host can have been told that the file is still open.
    pub(crate) fn is_unrecalled(&self, recalls: &RecallListeners) -> bool {
        self.first_save.is_some_and(|(at, received)| {
            at.elapsed() < Duration::from_millis(eggs_proto::RECALL_MS / 2)
                && received == recalls.received()
        })
    }

    /// Ends the draft, after a renewal that is under way. See [`Client::end_draft`].
    pub(crate) async fn end_with(
        &self,
        ending: DraftEnding,
        wanted: Option<&CancellationToken>,
    ) -> Result<Attributes, ClientError> {
        let draft = self.renewed.lock().await.clone();
        self.client.end_draft(draft, ending, wanted).await
    }

    /// Sets what the shard does when the draft expires. The next renewal sends it.
    pub(crate) async fn set_ending(&self, ending: DraftEnding) {
        self.renewed.lock().await.terms.at_deadline = ending;
    }

    /// Like [`KeptDraft::set_ending`], and renews the draft at once.
    pub(crate) async fn renew_with(&self, ending: DraftEnding) -> Result<(), ClientError> {
        let mut saved = self.renewed.lock().await;
        saved.terms.at_deadline = ending;
        self.client.renew_draft(saved.clone()).await
    }
}

impl OpenFiles {
    /// Keeps a draft. Its first renewal comes after `pause`.
    pub(crate) fn keep_draft(self: &Arc<Self>, saved: SavedDraft, pause: Duration) -> KeptDraft {
        let (file, owner) = (saved.file, saved.terms.owner);
        let renewed = Arc::new(tokio::sync::Mutex::new(saved.clone()));
        let (files, shared) = (self.clone(), renewed.clone());
        let keeper = tokio::spawn(eggs_trace::inherit(async move {
            sleep(LISTEN_AFTER).await;
            let _listener = files.delegations.recall_listener(file.shard(), owner);
            for pause in std::iter::successors(Some(pause), |_| Some(RENEW_PAUSE)) {
                sleep(pause).await;
                let draft = shared.lock().await;
                match files.mount.client.renew_draft(draft.clone()).await {
                    Ok(()) => {}
                    // The next store finds out what has become of it.
                    Err(ClientError::Refused(_)) => return,
                    Err(error) => tracing::debug!(%file, %error, "cannot renew a draft"),
                }
            }
        }));
        KeptDraft {
            renewed,
            client: self.mount.client.clone(),
            saved,
            last_save: (Instant::now(), u64::MAX),
            first_save: None,
            _keeper: AbortOnDropHandle::new(keeper),
        }
    }
}
