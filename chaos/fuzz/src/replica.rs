//! A state machine with its store, as in a server.

use eggs_machine::{Command, CommandHeader, Entry, MemoryStore, StateMachine, apply_entry};
use eggs_proto::{RequestId, Time};

/// One replica.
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
        let commands = vec![Command { header, body }];
        let mut applied = apply_entry(machine, &self.store, &Entry { commands })
            .expect("no command may stop a replica");
        self.store.commit(&applied.changes);
        applied.replies.remove(0)
    }
}
