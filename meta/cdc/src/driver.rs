//! Drives one transaction on the leader: sends its steps to shards, and their results into the log.
//!
//! [`TransactionDriver`] decides. The server executes each action and passes on its result. The
//! simulation does the same with its own clock and network.
//!
//! **Invariant:** each step is read from the state, and the log ignores a repeated report. So a
//! driver can be dropped at any point, and the next one continues, on this leader or another.

use std::time::Duration;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{ClockReading, CommandHeader, Fault, StoreRead};
use eggs_proto::shard::{AttachDirectory, ShardCall, ShardChange};
use eggs_proto::{Refusal, RequestId, Time, TransactionId};

use crate::next::{locked_delay_ms, next_step, step_at};
use crate::{
    CdcAnswer, CdcCommand, LOCK_WAIT_MS, NextStep, StepOutcome, TransactionOutcome, views,
};

/// The shortest and the longest pause before a step without a definite reply is sent again.
const SEND_PAUSE_MIN: Duration = Duration::from_millis(10);
const SEND_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The pause before a failed proposal is repeated.
const PROPOSE_PAUSE: Duration = Duration::from_millis(20);
/// The longest wait for a locked name, by the monotonic clock.
const LOCK_WAIT: Duration = Duration::from_millis(LOCK_WAIT_MS);

#[derive(Clone, Copy, Debug)]
pub struct DriverClocks {
    pub group: ClockReading,
    /// The monotonic clock, as the time since any fixed moment.
    pub monotonic: Duration,
}

/// The result of the last action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverEvent {
    /// The pause has ended. Also the first event of each driver.
    Resumed,
    /// The shard gave a definite reply.
    Answered(StepOutcome),
    /// No replica of the shard gave a definite reply.
    NotAnswered,
    /// The command was applied, with this reply.
    Applied(Vec<u8>),
    /// The command may have been lost.
    NotApplied,
}

/// What the server does next for a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // executed at once
pub enum DriverAction {
    /// Ask the replicas of a shard once: [`DriverEvent::Answered`] or [`DriverEvent::NotAnswered`].
    Ask(ShardCall),
    /// Wait: [`DriverEvent::Resumed`].
    Pause(Duration),
    /// Propose a command: [`DriverEvent::Applied`] or [`DriverEvent::NotApplied`]. A server that no
    /// longer leads drops the driver instead.
    Propose(CommandHeader, CdcCommand),
    /// Send this outcome to the clients that wait for the request: [`DriverEvent::Resumed`].
    Tell(RequestId, TransactionOutcome),
    End(DriverEnd),
}

/// Why a driver has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverEnd {
    /// The transaction has ended. The server sends the outcome to waiting clients.
    Finished {
        request: RequestId,
        outcome: TransactionOutcome,
    },
    /// The transaction had ended before the driver saw one of its steps.
    Unknown,
    /// The state machine sent an unexpected reply. This is a bug.
    UnexpectedReply,
}

#[derive(Debug)]
pub struct TransactionDriver {
    transaction: TransactionId,
    /// The client's request id, once a step is known.
    request: Option<RequestId>,
    task: DriverTask,
    send_pause: Duration,
    lock_wait: LockWait,
}

/// What the driver is doing. It repeats this after a pause.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // there is one per driver
enum DriverTask {
    ReadStep,
    Send(NextStep),
    Report {
        done: CdcCommand,
        /// The earliest time for the log entry. It matters if the wall clock was set back: the
        /// monotonic clock then ends the wait for a locked name, and steady time must agree.
        not_before: Time,
    },
}

/// How long the transaction has been waiting for a locked name.
#[derive(Debug, Default)]
struct LockWait {
    since: Option<Duration>,
    /// The number of attempts so far.
    attempts: u16,
}

impl TransactionDriver {
    /// Creates a driver. Its first event is [`DriverEvent::Resumed`].
    pub const fn new(transaction: TransactionId) -> Self {
        Self {
            transaction,
            request: None,
            task: DriverTask::ReadStep,
            send_pause: SEND_PAUSE_MIN,
            lock_wait: LockWait {
                since: None,
                attempts: 0,
            },
        }
    }

    /// Decides what to do after an event. `store` is the applied state of the leader.
    pub fn next_action(
        &mut self,
        event: DriverEvent,
        clocks: DriverClocks,
        store: &dyn StoreRead,
    ) -> Result<DriverAction, Fault> {
        let event =
            match planted(Bug::UnansweredStepDone) && matches!(event, DriverEvent::NotAnswered) {
                false => event,
                true => DriverEvent::Answered(StepOutcome::Done),
            };
        match event {
            DriverEvent::Resumed => {}
            DriverEvent::Answered(outcome) => {
                if let Some(action) = self.take_outcome(outcome, clocks, store)? {
                    return Ok(action);
                }
            }
            DriverEvent::NotAnswered => {
                let pause = self.send_pause;
                self.send_pause = (pause * 2).min(SEND_PAUSE_MAX);
                return Ok(DriverAction::Pause(pause));
            }
            DriverEvent::Applied(reply) => {
                if let Some(end) = self.take_reply(&reply) {
                    return Ok(DriverAction::End(end));
                }
            }
            DriverEvent::NotApplied => return Ok(DriverAction::Pause(PROPOSE_PAUSE)),
        }
        self.perform_task(clocks, store)
    }

    /// Starts or repeats the current task.
    fn perform_task(
        &mut self,
        clocks: DriverClocks,
        store: &dyn StoreRead,
    ) -> Result<DriverAction, Fault> {
        if let DriverTask::ReadStep = self.task {
            let Some(step) = next_step(store, self.transaction)? else {
                return self.find_outcome(store).map(DriverAction::End);
            };
            self.request = Some(step.request);
            self.send_pause = SEND_PAUSE_MIN;
            self.task = DriverTask::Send(step);
        }
        Ok(match &self.task {
            DriverTask::ReadStep => DriverAction::End(DriverEnd::Unknown), // replaced above
            DriverTask::Send(step) => DriverAction::Ask(step.shard_call()),
            DriverTask::Report { done, not_before } => {
                let header = CommandHeader {
                    clock: ClockReading {
                        steady: clocks.group.steady.max(*not_before),
                        ..clocks.group
                    },
                    request: None, // the serial identifies a second copy
                };
                DriverAction::Propose(header, done.clone())
            }
        })
    }

    /// Reports the result of a step next, unless the log need not have it. Returns what comes
    /// before that.
    fn take_outcome(
        &mut self,
        outcome: StepOutcome,
        clocks: DriverClocks,
        store: &dyn StoreRead,
    ) -> Result<Option<DriverAction>, Fault> {
        let DriverTask::Send(step) = &self.task else {
            return Ok(None);
        };
        let (mut first, mut not_before) = (None, Time(0));
        if outcome == StepOutcome::Done {
            if let Some(next) = step_at(store, self.transaction, step.serial.saturating_add(1))? {
                (self.task, self.send_pause) = (DriverTask::Send(next), SEND_PAUSE_MIN);
                return Ok(None);
            }
            // Attaching is the commit point of a new directory, and its last step.
            if let ShardChange::AttachDirectory(AttachDirectory { dir, .. }) = step.change {
                first = Some(DriverAction::Tell(
                    step.request,
                    TransactionOutcome::Made { dir },
                ));
            }
        }
        match (&outcome, step.retry_deadline) {
            (StepOutcome::Refused(Refusal::Locked), Some(until)) => {
                let since = *self.lock_wait.since.get_or_insert(clocks.monotonic);
                let waited = clocks.monotonic.saturating_sub(since);
                if clocks.group.steady >= until || waited >= LOCK_WAIT {
                    not_before = until;
                } else {
                    let attempts = self.lock_wait.attempts;
                    self.lock_wait.attempts = attempts.saturating_add(1);
                    first = Some(DriverAction::Pause(Duration::from_millis(locked_delay_ms(
                        attempts,
                    ))));
                }
            }
            (_, _) => self.lock_wait = LockWait::default(),
        }
        let done = CdcCommand::StepDone {
            transaction: step.transaction,
            serial: step.serial,
            outcome,
        };
        self.task = DriverTask::Report { done, not_before };
        Ok(first)
    }

    /// Takes the reply to a report. Returns `None` if the transaction continues.
    fn take_reply(&mut self, reply: &[u8]) -> Option<DriverEnd> {
        match CdcAnswer::decode(reply) {
            Some(CdcAnswer::Finished { request, outcome }) => {
                Some(DriverEnd::Finished { request, outcome })
            }
            // `Ignored` means that another driver has already reported the step.
            Some(CdcAnswer::Running(_) | CdcAnswer::Ignored) => {
                self.task = DriverTask::ReadStep;
                None
            }
            Some(CdcAnswer::Overloaded | CdcAnswer::Fixed(_)) | None => {
                Some(DriverEnd::UnexpectedReply)
            }
        }
    }

    /// Finds the outcome in the state, if the reply to the last report was lost.
    fn find_outcome(&self, store: &dyn StoreRead) -> Result<DriverEnd, Fault> {
        let Some(request) = self.request else {
            return Ok(DriverEnd::Unknown);
        };
        Ok(match views::recorded_answer(store, request)? {
            Some(CdcAnswer::Finished { request, outcome }) => {
                DriverEnd::Finished { request, outcome }
            }
            Some(
                CdcAnswer::Running(_)
                | CdcAnswer::Overloaded
                | CdcAnswer::Ignored
                | CdcAnswer::Fixed(_),
            )
            | None => DriverEnd::Unknown,
        })
    }
}
