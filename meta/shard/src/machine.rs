//! The state machine that Raft drives.

use eggs_machine::{
    ApplyContext, Fault, Outcome, PutRow, RestoredRow, StateMachine, Store, StoreRead,
    decode_command,
};
use eggs_proto::shard::ShardReply;
use eggs_proto::{Refusal, ShardId, Time, encode};

use crate::operation::apply_command;
use crate::result::OpError;
use crate::state::ShardState;
use crate::{ShardCommand, restore};

/// One shard. A command is an encoded [`ShardCommand`]. A reply is an encoded
/// `Result<ShardReply, Refusal>`.
#[derive(Clone, Copy, Debug)]
pub struct ShardMachine {
    pub shard: ShardId,
}

impl StateMachine for ShardMachine {
    fn apply(
        &self,
        store: &mut dyn Store,
        context: ApplyContext,
        command: &[u8],
    ) -> Result<Outcome, Fault> {
        let command: ShardCommand = decode_command("a shard", command)?;
        let mut state = ShardState::new(self.shard, context, store)?;
        let answer: Result<ShardReply, Refusal> = match apply_command(&mut state, command) {
            Ok(reply) => {
                state.finish();
                Ok(reply)
            }
            Err(OpError::Refused(refusal)) => Err(refusal),
            Err(OpError::Fault(fault)) => return Err(fault),
        };
        let bytes = encode(&answer);
        Ok(match answer {
            Ok(_) => Outcome::Accepted(bytes),
            Err(_) => Outcome::Refused(bytes),
        })
    }

    fn is_empty(&self, store: &dyn StoreRead) -> Result<bool, Fault> {
        restore::is_empty(store)
    }

    fn skip_ids(&self, store: &mut dyn Store, date: Time) -> Result<(), Fault> {
        restore::skip_ids(self.shard, store, date)
    }

    fn restore_row(
        &self,
        now: Time,
        row: RestoredRow<'_>,
        put: &mut PutRow<'_>,
    ) -> Result<(), Fault> {
        restore::restore_row(now, row, put)
    }
}
