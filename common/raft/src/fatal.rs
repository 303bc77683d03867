//! Reports faults that must end the process.
//!
//! **Invariant:** the first fault is kept. Nothing is retried after it.

use tokio::sync::watch;

/// Reports faults, and lets the process wait for the first one.
#[derive(Clone, Debug)]
pub(crate) struct FaultReporter {
    first: watch::Sender<Option<String>>,
}

impl FaultReporter {
    pub(crate) fn new() -> Self {
        Self {
            first: watch::Sender::new(None),
        }
    }

    /// Reports a fault; only the first is kept.
    pub(crate) fn report_fault(&self, what: impl Into<String>) {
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

    /// True if a fault was reported.
    pub(crate) fn is_set(&self) -> bool {
        self.first.borrow().is_some()
    }

    /// Resolves with the first fault.
    pub(crate) async fn wait(&self) -> String {
        let mut watch = self.first.subscribe();
        let first = watch.wait_for(Option::is_some).await;
        let first = first.expect("this reporter keeps the sender");
        first.clone().unwrap_or_default()
    }
}
