//! Applies commands.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{
    ApplyContext, Fault, Outcome, StateMachine, Store, StoreRead, decode_command, to_bytes,
};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::{Time, TransactionId, encode};

use crate::link::LinkRequest;
use crate::transaction::{NextAction, RenameRequest, Transaction};
use crate::{
    CdcAnswer, CdcCommand, StepOutcome, StuckTransaction, TransactionOutcome, begin, keys, link,
    make_directory, outcomes, remove_directory, rename, repair_parent, restore, set_aside, state,
    undelete_directory,
};

/// The coordinator's state machine. All its data is in the store.
#[derive(Clone, Copy, Debug, Default)]
pub struct CdcMachine;

impl StateMachine for CdcMachine {
    fn apply(
        &self,
        store: &mut dyn Store,
        context: ApplyContext,
        command: &[u8],
    ) -> Result<Outcome, Fault> {
        let command: CdcCommand = decode_command("the coordinator", command)?;
        let answer = match command {
            CdcCommand::Begin { id, operation } => begin::apply(store, context, id, operation)?,
            CdcCommand::Refuse { id, refusal } => begin::refuse(store, context, id, refusal)?,
            CdcCommand::StepDone {
                transaction,
                serial,
                outcome,
            } => step_done(store, context, (transaction, serial), outcome)?,
            CdcCommand::RepairParent { dir, known, parent } => {
                repair_parent::apply(store, dir, known, parent)?
            }
        };
        Ok(Outcome::Accepted(encode(&answer)))
    }

    fn is_empty(&self, store: &dyn StoreRead) -> Result<bool, Fault> {
        restore::is_empty(store)
    }

    fn skip_ids(&self, store: &mut dyn Store, date: Time) -> Result<(), Fault> {
        restore::skip_ids(store, date)
    }
}

fn step_done(
    store: &mut dyn Store,
    context: ApplyContext,
    (id, serial): (TransactionId, u32),
    outcome: StepOutcome,
) -> Result<CdcAnswer, Fault> {
    let Some(mut transaction) = state::load(store, id)? else {
        return Ok(CdcAnswer::Ignored);
    };
    if !transaction.skip_to(serial) && !planted(Bug::StaleReportApplied) {
        return Ok(CdcAnswer::Ignored);
    }
    if transaction.step.is_decided()
        && let StepOutcome::Refused(refusal) = &outcome
    {
        let record = StuckTransaction::new(id, &transaction, refusal.clone(), context.steady);
        store.put(keys::STUCK, &keys::stuck(id), &to_bytes(&record));
        if transaction.outcome == Some(TransactionOutcome::Done) {
            transaction.outcome = Some(TransactionOutcome::Stuck);
        }
    }
    match advance(store, &mut transaction, outcome, context)? {
        NextAction::To(step) => {
            transaction.step = step;
            transaction.serial = serial.saturating_add(1);
            state::save(store, id, &transaction);
            Ok(CdcAnswer::Running(id))
        }
        NextAction::Finish(outcome) => finish(store, context, (id, &transaction), outcome),
    }
}

fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    outcome: StepOutcome,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    match transaction.operation.clone() {
        CdcOperation::MakeDirectory { .. } => {
            make_directory::advance(store, transaction, outcome, context)
        }
        CdcOperation::RemoveDirectory { entry, .. } => {
            remove_directory::advance(store, transaction, &entry, outcome, context)
        }
        CdcOperation::Rename {
            source,
            target,
            replace,
        } => {
            let rename = RenameRequest {
                source: &source,
                target: &target,
                replace,
            };
            rename::advance(store, transaction, rename, outcome, context)
        }
        CdcOperation::UndeleteDirectory { entry, inode, .. } => {
            let relation = undelete_directory::RestoredDirectory {
                parent: entry.dir,
                dir: inode,
            };
            undelete_directory::advance(store, transaction, relation, outcome, context)
        }
        CdcOperation::Link {
            file,
            source,
            target,
        } => {
            let link = LinkRequest {
                file,
                source: &source,
                target: &target,
            };
            Ok(link::advance(transaction, link, outcome, context))
        }
        CdcOperation::SetAside { .. } => Ok(set_aside::advance(transaction, outcome, context)),
    }
}

fn finish(
    store: &mut dyn Store,
    context: ApplyContext,
    (id, transaction): (TransactionId, &Transaction),
    outcome: TransactionOutcome,
) -> Result<CdcAnswer, Fault> {
    let request = transaction.request;
    store.delete(keys::TRANSACTIONS, &keys::transaction(id));
    state::count(store, keys::ENDED)?;
    outcomes::remember_finished(store, request, &outcome, context.steady)?;
    Ok(CdcAnswer::Finished { request, outcome })
}
