//! A state machine with its store, as in a server.

use eggs_machine::{Command, CommandHeader, MemoryStore, StateMachine};
use eggs_proto::{RequestId, Time};

#[derive(Default)]
pub(crate) struct FuzzedReplica {
    pub(crate) store: MemoryStore,
    pub(crate) now: Time,
}

impl FuzzedReplica {
    /// Applies a command. It must not cause a fault, because a fault would stop the replica.
    pub(crate) fn apply(
        &mut self,
        machine: &dyn StateMachine,
        request: Option<RequestId>,
        body: Vec<u8>,
    ) -> Vec<u8> {
        let header = CommandHeader::at(self.now, request);
        eggs_fixture::commit_command(machine, &mut self.store, Command { header, body })
    }
}
