//! Reports faults that must end the process.
//!
//! **Invariant:** the first fault is kept. Nothing is retried after it.

use crate::storage::kv;
use eggs_machine::Fault;
use tokio::sync::watch;

/// Why the replicas of a process have ended. Each variant has the sentence for the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FatalFault {
    /// The store is an older copy of itself.
    #[error("{0}")]
    Reset(String),
    /// The store is corrupt, or differs from a majority. It has to be rebuilt.
    #[error("{0}")]
    Corrupt(String),
    /// A restart may help.
    #[error("{0}")]
    Other(String),
}

impl FatalFault {
    /// The fault of a store or a state machine. `place` says where it has happened.
    pub fn of_store(place: impl std::fmt::Display, fault: &Fault) -> Self {
        let sentence = format!("{place}: {fault}");
        match fault {
            Fault::Corrupt(_) => Self::Corrupt(sentence),
            Fault::Store(_) | Fault::Damaged(_) | Fault::Newer(_) | Fault::Entry(_) => {
                Self::Other(sentence)
            }
        }
    }
}

impl From<String> for FatalFault {
    fn from(sentence: String) -> Self {
        Self::Other(sentence)
    }
}

/// Reports faults, and lets the process wait for the first one.
#[derive(Clone, Debug, Default)]
pub struct FaultReporter {
    first: watch::Sender<Option<FatalFault>>,
}

impl FaultReporter {
    /// Reports a fault; only the first is kept.
    pub fn report_fault(&self, what: impl Into<FatalFault>) {
        let what = what.into();
        tracing::error!(fault = %what, "replicas of this process must stop");
        self.first.send_if_modified(|first| {
            let fresh = first.is_none();
            if fresh {
                *first = Some(what);
            }
            fresh
        });
    }

    /// Reports a corrupt log at once, because consensus passes on only the text of an error.
    pub(crate) fn check_log_error(&self, cause: kv::Error) -> std::io::Error {
        if kv::is_corruption(&cause) {
            self.report_fault(FatalFault::Corrupt(format!("the log is corrupt: {cause}")));
        }
        std::io::Error::other(cause)
    }

    pub fn is_set(&self) -> bool {
        self.first.borrow().is_some()
    }

    /// Resolves with the first fault.
    pub async fn wait(&self) -> FatalFault {
        let mut watch = self.first.subscribe();
        let first = watch.wait_for(Option::is_some).await;
        let first = first.expect("this reporter keeps the sender");
        first.clone().expect("the wait has seen a fault")
    }
}
