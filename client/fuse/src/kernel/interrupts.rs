//! What becomes of a request when the process that waits for it gets a signal.
//!
//! The kernel sends an INTERRUPT for any signal, also for one that the process handles. A system
//! call like `stat` must not fail because of those, so a request ends early only if the process is
//! being killed: then no program sees the answer. Only a wait for a lock ends at any signal.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use fuser::{Request, RequestId};
use futures::future;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::kernel::process;

/// Requests under way that a signal may end. Each has the thread that has to be dying for that, or
/// `None` if any signal counts.
#[derive(Clone, Default)]
pub struct RequestInterrupts(Arc<Mutex<HashMap<RequestId, WaitingRequest>>>);

type WaitingRequest = (Option<u32>, CancellationToken);

/// Watches a request until it is dropped.
pub struct InterruptWatch {
    interrupts: RequestInterrupts,
    request: RequestId,
    pub(crate) signal: CancellationToken,
}

impl RequestInterrupts {
    /// Drops `work`, and with it the reply, if the process that waits for it is killed. `work` must
    /// only read.
    pub fn until_killed<W: Future<Output = ()>>(
        &self,
        request: &Request,
        work: W,
    ) -> impl Future<Output = ()> + use<W> {
        let (interrupts, id, thread) = (self.clone(), request.request_id(), request.pid());
        async move {
            let mut work = pin!(work);
            if future::poll_immediate(&mut work).await.is_none() {
                let watch = interrupts.watch_request(id, Some(thread));
                if watch.signal.run_until_cancelled(work).await.is_none() {
                    tracing::debug!(thread, "a process was killed while it waited");
                }
            }
        }
    }

    /// Watches a request for the end of a thread, or with `None` for any signal.
    pub fn watch_request(&self, request: RequestId, thread: Option<u32>) -> InterruptWatch {
        let signal = CancellationToken::new();
        self.0.lock().insert(request, (thread, signal.clone()));
        InterruptWatch {
            interrupts: self.clone(),
            request,
            signal,
        }
    }

    /// INTERRUPT. `EAGAIN` makes the kernel ask again, because the process may be killed later.
    pub fn interrupt(&self, request: RequestId) -> Result<(), fuser::Errno> {
        let waiting = self.0.lock().get(&request).cloned();
        let ended = waiting.filter(|(thread, _)| thread.is_none_or(process::is_being_killed));
        ended.ok_or(fuser::Errno::EAGAIN)?.1.cancel();
        Ok(())
    }
}

impl Drop for InterruptWatch {
    fn drop(&mut self) {
        self.interrupts.0.lock().remove(&self.request);
    }
}
