//! Reports the results of log writes to their tasks, a batch at a time.
//!
//! A wake-up from another thread costs a system call, and a batch holds changes of many groups. So
//! the writer wakes one task, which reports all results on the runtime.
//!
//! **Invariant:** each result is reported once, in the order of the writes, also when the log is
//! closed.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::batch::Completion;

pub(crate) type WriteResult = Result<(), String>;

/// Results that are not reported yet. Their number is limited by the changes in flight.
#[derive(Default)]
pub(crate) struct CompletionQueue {
    waiting: Mutex<Vec<(Vec<Completion>, WriteResult)>>,
    more: Notify,
}

impl CompletionQueue {
    pub(super) fn add_result(&self, done: Vec<Completion>, outcome: WriteResult) {
        let mut waiting = self.waiting.lock();
        waiting.push((done, outcome));
        self.more.notify_one();
    }

    /// Reports all queued results. The lock keeps their order.
    pub(super) fn deliver_results(&self) {
        let mut waiting = self.waiting.lock();
        for (done, outcome) in waiting.drain(..) {
            for one in done {
                one.complete(&outcome);
            }
        }
    }

    /// Reports results as they arrive. Runs until it is aborted.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            self.more.notified().await;
            self.deliver_results();
        }
    }
}
