//! Queue of one group's commands that wait for a log entry.

use std::collections::VecDeque;
use std::time::Duration;

use eggs_machine::Command;
use eggs_proto::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX};
use eggs_trace::OpenStep;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use crate::ProposeError;
use crate::counters::{EntryCause, LOG_COUNTERS};

/// Maximum encoding overhead per command, in bytes.
const COMMAND_OVERHEAD: usize = 64;
/// Maximum size of all waiting commands, in bytes.
const WAITING_BYTES_MAX: usize = 4 * BATCH_BYTES_MAX;

pub(super) type ProposeResult = Result<Vec<u8>, ProposeError>;

/// A command and the channel for its reply.
pub(super) struct QueuedCommand {
    pub(super) command: Command,
    pub(super) deadline: Instant,
    /// Ends when an entry takes the command.
    pub(super) waiting: Option<OpenStep>,
    pub(super) reply: oneshot::Sender<ProposeResult>,
}

impl QueuedCommand {
    fn size(&self) -> usize {
        self.command.body.len() + COMMAND_OVERHEAD
    }

    pub(super) fn send_reply(self, answer: ProposeResult) {
        let _ = self.reply.send(answer); // the client may have given up
    }
}

#[derive(Default)]
struct QueueState {
    waiting: VecDeque<QueuedCommand>,
    bytes: usize,
    /// Why the waiting commands need an entry now; `None` if all of them are deferred.
    cause: Option<EntryCause>,
    /// True if a task is proposing.
    is_running: bool,
    /// Number of commands that the proposing task waits for; 0 if it does not wait.
    wanted: usize,
}

pub(super) struct CommandQueue {
    waiting_max: usize,
    state: Mutex<QueueState>,
    /// Signals that `wanted` commands are in the queue.
    arrived: Notify,
}

impl CommandQueue {
    pub(super) fn new(waiting_max: usize) -> Self {
        Self {
            waiting_max,
            state: Mutex::default(),
            arrived: Notify::new(),
        }
    }

    /// Adds a command. It waits for [`CommandQueue::demand_entry`].
    pub(super) fn push(&self, waiting: QueuedCommand) -> Result<(), ProposeError> {
        let size = waiting.size();
        if size > BATCH_BYTES_MAX {
            return Err(ProposeError::TooLarge);
        }
        let mut state = self.state.lock();
        if state.waiting.len() >= self.waiting_max || state.bytes + size > WAITING_BYTES_MAX {
            return Err(ProposeError::Overloaded);
        }
        state.bytes += size;
        state.waiting.push_back(waiting);
        if state.waiting.len() == state.wanted {
            self.arrived.notify_one();
        }
        Ok(())
    }

    /// Ends the deferral of all waiting commands. Returns true if the caller must start the task
    /// that proposes them.
    pub(super) fn demand_entry(&self, cause: EntryCause) -> bool {
        let mut state = self.state.lock();
        if state.waiting.is_empty() {
            return false;
        }
        state.cause = state.cause.max(Some(cause));
        !std::mem::replace(&mut state.is_running, true)
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.state.lock().waiting.len()
    }

    /// The commands of the next entry. `None` if none is due; the proposing task must then end.
    pub(super) fn next_batch(&self) -> Option<Vec<QueuedCommand>> {
        let mut state = self.state.lock();
        let Some(cause) = state.cause else {
            state.is_running = false;
            return None;
        };
        let mut batch: Vec<QueuedCommand> = Vec::new();
        let (mut bytes, now) = (0, Instant::now());
        while let Some(next) = state.waiting.front() {
            let size = next.size();
            if batch.len() == BATCH_COMMANDS_MAX || bytes + size > BATCH_BYTES_MAX {
                break;
            }
            let Some(mut next) = state.waiting.pop_front() else {
                break;
            };
            state.bytes -= size;
            if next.deadline <= now {
                next.send_reply(Err(ProposeError::Deadline));
                continue;
            }
            bytes += size;
            if let Some(step) = next.waiting.take() {
                step.end();
            }
            batch.push(next);
        }
        state.cause = (!state.waiting.is_empty()).then_some(cause);
        state.is_running = !batch.is_empty();
        if state.is_running {
            LOG_COUNTERS.count_entry(cause, batch.len());
        }
        state.is_running.then_some(batch)
    }

    /// Waits until the queue has `wanted` commands, at most for `time_max`. Returns false after a
    /// timeout.
    pub(super) async fn wait_for(&self, wanted: usize, time_max: Duration) -> bool {
        self.state.lock().wanted = wanted;
        let arrived = async {
            // The signal may be left over from an earlier call.
            while self.waiting_count() < wanted {
                self.arrived.notified().await;
            }
        };
        let came = timeout(time_max, arrived).await.is_ok();
        self.state.lock().wanted = 0;
        came
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use eggs_machine::CommandHeader;
    use eggs_proto::Time;

    use super::*;

    fn push(queue: &CommandQueue) -> bool {
        defer(queue);
        queue.demand_entry(EntryCause::Request)
    }

    fn defer(queue: &CommandQueue) {
        let header = CommandHeader::at(Time(0), None);
        let command = Command {
            header,
            body: vec![1],
        };
        let (reply, _) = oneshot::channel();
        let deadline = Instant::now() + Duration::from_secs(10);
        let waiting = QueuedCommand {
            command,
            deadline,
            waiting: None,
            reply,
        };
        queue.push(waiting).unwrap();
    }

    #[test]
    fn a_deferred_command_waits_for_the_next_entry() {
        let queue = CommandQueue::new(100);
        defer(&queue);
        assert!(push(&queue));
        assert_eq!(queue.next_batch().unwrap().len(), 2);
        defer(&queue);
        assert!(queue.next_batch().is_none());
        assert!(queue.demand_entry(EntryCause::Timer));
        assert_eq!(queue.next_batch().unwrap().len(), 1);
    }

    #[tokio::test]
    async fn batching_ends_at_the_wanted_count_or_the_timeout() {
        const LONG: Duration = Duration::from_secs(60);
        let queue = Arc::new(CommandQueue::new(100));
        assert!(push(&queue), "the first one proposes");
        assert!(!push(&queue));
        assert!(queue.wait_for(2, LONG).await, "they are there");
        let others = Arc::clone(&queue);
        let coming = tokio::spawn(async move {
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_millis(2)).await;
                assert!(!push(&others));
            }
        });
        assert!(queue.wait_for(5, LONG).await);
        coming.await.unwrap();
        assert!(!queue.wait_for(6, Duration::from_millis(1)).await);
        assert_eq!(queue.next_batch().unwrap().len(), 5);
        assert!(queue.next_batch().is_none());
        assert!(push(&queue), "nobody proposes any more");
    }
}
