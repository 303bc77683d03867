//! Requests to the coordinator, and answers of shards to its steps.

use eggs_cdc::{CdcCommand, CdcMachine, StepOutcome};
use eggs_proto::cdc::CdcRequest;
use eggs_proto::{Refusal, Time};

use crate::messages::{Message, read, split};
use crate::replica::FuzzedReplica;

/// Every transaction ends within this many steps.
const STEPS_MAX: usize = 4096;

/// Tag 0: a request. Tag 1: the result of the first pending step. Other tags: any command.
pub fn cdc(bytes: &[u8]) {
    let mut replica = FuzzedReplica {
        now: Time(1_000_000),
        ..FuzzedReplica::default()
    };
    for message in split(bytes) {
        replica.now = replica.now.plus_ms(10);
        if let Some(command) = command(&replica, &message) {
            replica.apply(&CdcMachine, None, command.encode());
        }
    }
    refuse_everything(&mut replica);
}

fn command(replica: &FuzzedReplica, message: &Message<'_>) -> Option<CdcCommand> {
    match message.tag {
        0 => match read::<CdcRequest>(message.body)? {
            CdcRequest::Run { id, operation } => Some(CdcCommand::Begin { id, operation }),
            CdcRequest::Status => {
                eggs_cdc::status(&replica.store).expect("the state can be read");
                None
            }
            CdcRequest::Fsck { after, limit } => {
                eggs_cdc::check_page(&replica.store, after, limit).expect("the state can be read");
                None
            }
            CdcRequest::FixParent { dir, known, parent } => {
                Some(CdcCommand::FixParent { dir, known, parent })
            }
        },
        1 => {
            let step = pending(replica).into_iter().next()?;
            Some(CdcCommand::StepDone {
                transaction: step.transaction,
                serial: step.serial,
                outcome: read::<StepOutcome>(message.body)?,
            })
        }
        _ => read::<CdcCommand>(message.body),
    }
}

fn pending(replica: &FuzzedReplica) -> Vec<eggs_cdc::NextStep> {
    eggs_cdc::pending_steps(&replica.store, None, usize::MAX).expect("the state can be read")
}

/// Refuses all steps. All transactions must end then.
fn refuse_everything(replica: &mut FuzzedReplica) {
    for _ in 0..STEPS_MAX {
        let Some(step) = pending(replica).into_iter().next() else {
            return;
        };
        replica.now = replica.now.plus_ms(100);
        let command = CdcCommand::StepDone {
            transaction: step.transaction,
            serial: step.serial,
            outcome: StepOutcome::Refused(Refusal::NotFound),
        };
        replica.apply(&CdcMachine, None, command.encode());
    }
    panic!("transactions never end: {:?}", pending(replica));
}
