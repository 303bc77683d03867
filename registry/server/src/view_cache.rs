//! The view of the whole state, shared by all requests that need it (ADR 88).
//!
//! Reading it takes about a millisecond for each thousand disks. So callers run on blocking
//! threads, never on that of Raft, and share each view for up to a second.
//!
//! **Invariant:** a view has the current epoch.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_machine::Fault;
use eggs_proto::CallError;
use eggs_registry_state::{ClusterView, map_version};
use parking_lot::Mutex;

use crate::replica::{Replica, unreadable_state};

/// A view is used for about fifty times as long as reading it takes.
const KEPT_PER_DISK: Duration = Duration::from_micros(50);
const KEPT_MAX: Duration = Duration::from_secs(1);

/// The last view, and when it expires.
#[derive(Default)]
pub(crate) struct ViewCache(Mutex<Option<(Arc<SharedView>, Instant)>>);

/// A view, with the answers that were encoded from it.
pub(crate) struct SharedView {
    pub view: ClusterView,
    pub map_reply: OnceLock<Bytes>,
    pub status_page: OnceLock<Bytes>,
}

impl Replica {
    /// Returns the state that this replica has applied. It blocks while another thread reads it.
    pub(crate) fn shared_view(&self) -> Result<Arc<SharedView>, Fault> {
        let mut cached = self.views.0.lock();
        let (epoch, _) = self.group.read_local(map_version)?;
        cached
            .take_if(|(known, expiry)| known.view.map.epoch != epoch || Instant::now() >= *expiry);
        if let Some((known, _)) = &*cached {
            return Ok(known.clone());
        }
        let shared = Arc::new(SharedView {
            view: self.group.read_local(|store| self.read_view(store))?,
            map_reply: OnceLock::new(),
            status_page: OnceLock::new(),
        });
        let kept = KEPT_MAX.min(KEPT_PER_DISK * shared.view.map.disks.len() as u32);
        *cached = Some((shared.clone(), Instant::now() + kept));
        Ok(shared)
    }

    /// Derives an answer from [`Replica::shared_view`], on a blocking thread.
    pub(crate) async fn answer_from_view<T: Send + 'static>(
        self: &Arc<Self>,
        answer: impl FnOnce(&SharedView) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let replica = self.clone();
        let read = tokio::task::spawn_blocking(move || replica.shared_view().map(|it| answer(&it)));
        let read = read
            .await
            .map_err(|_| CallError::Unavailable("stopping".into()))?;
        read.map_err(unreadable_state)
    }
}
