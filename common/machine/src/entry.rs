//! Log entries: batches of commands. Each command is accepted or refused by itself.

use eggs_proto::{RequestId, Time};
use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, planted};
use crate::log_clock::{ClockReading, LogClock};
use crate::replies::ReplyTable;
use crate::{Changes, Fault, Outcome, Overlay, StateMachine, StoreRead};

/// Facts that the leader adds to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandHeader {
    /// The leader's clocks at the time of the proposal.
    pub clock: ClockReading,
    /// Identifies the change, so that a retry is recognized. `None` for commands of the leader
    /// itself.
    pub request: Option<RequestId>,
}

impl CommandHeader {
    /// A header in which date and steady time are the same, for tests.
    pub const fn at(now: Time, request: Option<RequestId>) -> Self {
        let (date, steady) = (now, now);
        let clock = ClockReading { date, steady };
        Self { clock, request }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Added by the leader.
    pub header: CommandHeader,
    /// Encoded by the machine.
    #[serde(with = "serde_bytes")]
    pub body: Vec<u8>,
}

/// Commands that share one log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The commands, in order of execution.
    pub commands: Vec<Command>,
}

/// The result of applying an entry.
#[derive(Debug, Default)]
pub struct AppliedEntry {
    /// All changes. The store commits them in one batch with the index of the entry.
    pub changes: Changes,
    /// One reply per command.
    pub replies: Vec<Vec<u8>>,
}

/// Applies a committed entry to a view of the group's state.
///
/// **Invariant:** a refused command changes only the clocks and the reply table. A command with a
/// remembered request id changes nothing.
pub fn apply_entry(
    machine: &dyn StateMachine,
    base: &dyn StoreRead,
    entry: &Entry,
) -> Result<AppliedEntry, Fault> {
    let view = Overlay::new(base);
    let clock = LogClock::read(&view)?;
    let mut applying = EntryInProgress {
        machine,
        replies: ReplyTable::read(&view)?,
        clock,
        stored_clock: clock,
        view,
    };
    let mut answers = Vec::with_capacity(entry.commands.len());
    for command in &entry.commands {
        answers.push(applying.apply_command(command)?);
    }
    Ok(AppliedEntry {
        changes: applying.finish(),
        replies: answers,
    })
}

/// The state while an entry is applied.
struct EntryInProgress<'a> {
    machine: &'a dyn StateMachine,
    view: Overlay<'a>,
    clock: LogClock,
    stored_clock: LogClock,
    replies: ReplyTable,
}

impl EntryInProgress<'_> {
    fn apply_command(&mut self, command: &Command) -> Result<Vec<u8>, Fault> {
        if let Some(id) = command.header.request
            && let Some(reply) = self.replies.find_reply(&self.view, id)?
        {
            return Ok(reply);
        }
        let context = self.clock.advance(command.header.clock);
        self.view.set_savepoint();
        let reply = match self.machine.apply(&mut self.view, context, &command.body)? {
            Outcome::Accepted(reply) => {
                self.view.release_savepoint();
                reply
            }
            Outcome::Refused(reply) => {
                if !planted(Bug::RefusalLeavesTraces) {
                    self.view.rollback();
                }
                self.view.release_savepoint();
                reply
            }
        };
        if let Some(id) = command.header.request {
            self.replies
                .store_reply(&mut self.view, context.steady, id, &reply);
        }
        Ok(reply)
    }

    fn finish(mut self) -> Changes {
        if self.clock != self.stored_clock {
            self.clock.write(&mut self.view);
        }
        self.view.into_changes()
    }
}
