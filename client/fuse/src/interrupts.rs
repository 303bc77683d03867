//! What becomes of a request when the process that waits for it gets a signal.
//!
//! The kernel sends an INTERRUPT for any signal, also for one that the process handles. A system
//! call like `stat` must not fail because of those, so a request ends early only if the process is
//! being killed: then no program sees the answer. Only a wait for a lock ends at any signal.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use crate::process;
use fuser::{Request, RequestId};
use futures::future::{self, Either};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Requests under way that a signal may end.
#[derive(Clone, Debug, Default)]
pub struct RequestInterrupts(Arc<Mutex<HashMap<RequestId, WaitingRequest>>>);

#[derive(Debug)]
struct WaitingRequest {
    /// The thread that has to be dying; `None` if any signal counts.
    thread: Option<u32>,
    interrupted: oneshot::Sender<()>,
}

/// Resolves when the request is interrupted; forgets the request when dropped.
#[derive(Debug)]
pub struct InterruptWatch {
    interrupts: RequestInterrupts,
    request: RequestId,
    interrupted: oneshot::Receiver<()>,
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
            if future::poll_immediate(&mut work).await.is_some() {
                return;
            }
            let mut killed = pin!(interrupts.watch_request(id, Some(thread)).wait());
            match future::select(work, &mut killed).await {
                Either::Left(((), _)) => {}
                Either::Right(((), _)) => {
                    tracing::debug!(thread, "a process was killed while it waited")
                }
            }
        }
    }

    /// Watches a request for any signal. Has to be called before the handler of the request
    /// returns.
    pub fn watch_signals(&self, request: &Request) -> InterruptWatch {
        self.watch_request(request.request_id(), None)
    }

    fn watch_request(&self, request: RequestId, thread: Option<u32>) -> InterruptWatch {
        let (sender, receiver) = oneshot::channel();
        let waiting = WaitingRequest {
            thread,
            interrupted: sender,
        };
        self.0.lock().insert(request, waiting);
        InterruptWatch {
            interrupts: self.clone(),
            request,
            interrupted: receiver,
        }
    }

    /// INTERRUPT. Returns false if the process goes on waiting, and may be killed later.
    pub fn interrupt(&self, request: RequestId) -> bool {
        let thread = match self.0.lock().get(&request) {
            Some(waiting) => waiting.thread,
            None => return false,
        };
        let ends = thread.is_none_or(process::is_being_killed);
        if ends && let Some(waiting) = self.0.lock().remove(&request) {
            // The request may have been answered meanwhile.
            let _ = waiting.interrupted.send(());
        }
        ends
    }
}

impl InterruptWatch {
    /// Waits until the request is interrupted.
    pub async fn wait(mut self) {
        if (&mut self.interrupted).await.is_err() {
            future::pending::<()>().await;
        }
    }
}

impl Drop for InterruptWatch {
    fn drop(&mut self) {
        self.interrupts.0.lock().remove(&self.request);
    }
}
