//! Ends the process after a fault, because its disk can no longer be trusted.

use std::sync::Arc;

use eggs_machine::Fault;
use eggs_proto::CallError;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Holds the first fault. All clones share it.
#[derive(Clone, Default)]
pub(crate) struct FaultBox {
    first: Arc<Mutex<Option<String>>>,
    met: Arc<Notify>,
}

impl FaultBox {
    /// Reports a fault. Returns the error for the client.
    pub fn report_fault(&self, fault: &Fault) -> CallError {
        self.report_fatal(fault.to_string());
        CallError::Unavailable("this server stops because of a storage fault".into())
    }

    /// Ends the process for another reason.
    pub fn report_fatal(&self, why: String) {
        let mut first = self.first.lock();
        first.get_or_insert(why);
        self.met.notify_one();
    }

    /// Waits for the first fault.
    pub async fn wait_for_fault(&self) -> String {
        loop {
            let first = self.first.lock().clone();
            if let Some(first) = first {
                return first;
            }
            self.met.notified().await;
        }
    }
}
