//! Ends the process after a fault, because its disk can no longer be trusted.

use eggs_machine::Fault;
use eggs_proto::CallError;
use eggs_raft::{FatalFault, FaultReporter};

/// Keeps the first fault. All clones share it.
#[derive(Clone, Default)]
pub(crate) struct FaultBox(pub FaultReporter);

impl FaultBox {
    /// Reports a fault. Returns the error for the client.
    pub fn report_fault(&self, fault: &Fault) -> CallError {
        self.0
            .report_fault(FatalFault::of_store("a request", fault));
        CallError::Unavailable("this server stops because of a storage fault".into())
    }
}
