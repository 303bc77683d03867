//! Clients that wait for the outcome of their transaction.

use std::collections::HashMap;

use eggs_cdc::TransactionOutcome;
use eggs_proto::RequestId;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Waiting clients by request id. A client that retries while it waits has several entries.
#[derive(Default)]
pub(super) struct OutcomeWaiters {
    waiting: Mutex<HashMap<RequestId, Vec<oneshot::Sender<TransactionOutcome>>>>,
}

/// One waiting client. Dropping it ends the wait.
pub(super) struct PendingOutcome<'a> {
    waiters: &'a OutcomeWaiters,
    request: RequestId,
    outcome: oneshot::Receiver<TransactionOutcome>,
}

impl OutcomeWaiters {
    /// Adds a waiting client. This must happen before the transaction can end.
    pub fn add_waiter(&self, request: RequestId) -> PendingOutcome<'_> {
        let (sender, outcome) = oneshot::channel();
        self.waiting.lock().entry(request).or_default().push(sender);
        PendingOutcome {
            waiters: self,
            request,
            outcome,
        }
    }

    /// Sends the outcome to all clients that wait for it.
    pub fn send_outcome(&self, request: RequestId, outcome: &TransactionOutcome) {
        for sender in self.waiting.lock().remove(&request).unwrap_or_default() {
            let _ = sender.send(outcome.clone()); // a client that has left will ask again
        }
    }

    /// Ends all waits, because another server leads now.
    pub fn dismiss_all(&self) {
        self.waiting.lock().clear();
    }
}

impl PendingOutcome<'_> {
    /// The outcome, or `None` if this server no longer leads.
    pub async fn outcome(&mut self) -> Option<TransactionOutcome> {
        (&mut self.outcome).await.ok()
    }
}

impl Drop for PendingOutcome<'_> {
    fn drop(&mut self) {
        self.outcome.close();
        let mut waiting = self.waiters.waiting.lock();
        if let Some(senders) = waiting.get_mut(&self.request) {
            senders.retain(|sender| !sender.is_closed());
            if senders.is_empty() {
                waiting.remove(&self.request);
            }
        }
    }
}
