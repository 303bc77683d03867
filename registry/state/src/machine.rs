//! Applies one command to the registry's state.

use eggs_machine::{ApplyContext, Fault, Outcome, StateMachine, Store, decode_command};
use eggs_proto::registry::RegistryReply;
use eggs_proto::{CallError, CallResult, encode};

use crate::transaction::{CommandError, Transaction};
use crate::{RegistryCommand, ops};

/// The registry's state machine. A reply is an encoded [`RegistryOutcome`], which the leader
/// forwards to the client.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegistryMachine;

pub type RegistryOutcome = CallResult<RegistryReply>;

impl StateMachine for RegistryMachine {
    fn apply(
        &self,
        store: &mut dyn Store,
        context: ApplyContext,
        command: &[u8],
    ) -> Result<Outcome, Fault> {
        match apply_command(store, context, command) {
            Ok(reply) => Ok(Outcome::Accepted(encode_outcome(Ok(reply)))),
            Err(CommandError::Refusal(refusal)) => Ok(Outcome::Refused(encode_outcome(Err(
                CallError::Refused(refusal),
            )))),
            Err(CommandError::Fault(fault)) => Err(fault),
        }
    }

    fn skip_ids(&self, store: &mut dyn Store, _now: eggs_proto::Time) -> Result<(), Fault> {
        ops::skip_epochs(store)
    }
}

fn encode_outcome(outcome: RegistryOutcome) -> Vec<u8> {
    encode(&outcome)
}

fn apply_command(
    store: &mut dyn Store,
    context: ApplyContext,
    command: &[u8],
) -> Result<RegistryReply, CommandError> {
    let command: RegistryCommand = decode_command("the registry", command)?;
    let mut tx = Transaction::begin(store, context)?;
    ops::note_step_back(&mut tx)?;
    let reply = command.apply(&mut tx)?;
    tx.finish();
    Ok(reply)
}
