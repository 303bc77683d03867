//! Runs blocking disk work on its own threads. In simulations it runs as a task, so that a seed
//! repeats exactly.

use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// Runs `work` where it may block.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    if cfg!(feature = "sim") {
        return tokio::spawn(async move { work() });
    }
    tokio::task::spawn_blocking(work)
}

/// A channel for the results of blocking work. The work blocks while `capacity` items wait. In
/// simulations the channel has room for all.
pub(crate) fn channel<T>(capacity: usize) -> (BlockingSender<T>, mpsc::Receiver<T>) {
    let capacity = if cfg!(feature = "sim") {
        1 << 16
    } else {
        capacity
    };
    let (sender, receiver) = mpsc::channel(capacity);
    (BlockingSender(sender), receiver)
}

/// The sending end, for blocking code.
pub(crate) struct BlockingSender<T>(mpsc::Sender<T>);

impl<T> BlockingSender<T> {
    /// Blocks until there is room. Returns false if the receiver was dropped.
    pub(crate) fn send(&self, item: T) -> bool {
        if cfg!(feature = "sim") {
            self.0.try_send(item).is_ok()
        } else {
            self.0.blocking_send(item).is_ok()
        }
    }
}
