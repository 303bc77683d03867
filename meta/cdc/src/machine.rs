//! Applies commands.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{
    ApplyContext, Fault, Outcome, StateMachine, Store, StoreRead, decode_command, to_bytes,
};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::{Refusal, Time, TransactionId, encode};

use crate::link::LinkRequest;
use crate::transaction::{
    NextAction, RenameRequest, TargetLock, Transaction, TransactionPhase, TransactionStep,
};
use crate::{
    CdcAnswer, CdcCommand, StepOutcome, StuckTransaction, TransactionOutcome, begin, detach,
    fix_parent, keys, link, make_directory, outcomes, remove_directory, rename, restore, rollback,
    set_aside, state, undelete_directory,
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
            CdcCommand::Begin { id, operation } => {
                begin::apply_begin(store, context, id, operation)?
            }
            CdcCommand::Refuse { id, refusal } => {
                begin::refuse_request(store, context, id, refusal)?
            }
            CdcCommand::StepDone {
                transaction,
                serial,
                outcome,
            } => complete_step(store, context, transaction, serial, outcome)?,
            CdcCommand::FixParent { dir, known, parent } => {
                CdcAnswer::Fixed(fix_parent::apply(store, dir, known, parent)?)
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

fn complete_step(
    store: &mut dyn Store,
    context: ApplyContext,
    id: TransactionId,
    serial: u32,
    outcome: StepOutcome,
) -> Result<CdcAnswer, Fault> {
    let Some(mut transaction) = state::load_transaction(store, id)? else {
        return Ok(CdcAnswer::Ignored);
    };
    if !transaction.skip_to(serial) && !planted(Bug::StaleReportApplied) {
        return Ok(CdcAnswer::Ignored);
    }
    if let TransactionPhase::Commit | TransactionPhase::Rollback = transaction.step.phase()
        && let StepOutcome::Refused(refusal) = &outcome
    {
        let record = StuckTransaction {
            transaction: id,
            time: context.steady,
            record: format!("{transaction:?}"),
            refusal: refusal.clone(),
        };
        store.put(keys::STUCK, &keys::stuck(id), &to_bytes(&record));
        if transaction.outcome == Some(TransactionOutcome::Done) {
            transaction.outcome = Some(TransactionOutcome::Stuck);
        }
    }
    match advance_transaction(store, &mut transaction, outcome, context)? {
        NextAction::To(step) => {
            transaction.step = step;
            transaction.serial = serial.saturating_add(1);
            state::save_transaction(store, id, &transaction);
            Ok(CdcAnswer::Running(id))
        }
        NextAction::Finish(outcome) => {
            let request = transaction.request;
            store.delete(keys::TRANSACTIONS, &keys::transaction(id));
            state::increment_counter(store, keys::ENDED)?;
            outcomes::remember_finished(store, request, &outcome, context.steady)?;
            Ok(CdcAnswer::Finished { request, outcome })
        }
    }
}

/// Decides the next step. Waits for locks, and rollbacks, work alike in all operations.
fn advance_transaction(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    outcome: StepOutcome,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    match (transaction.step, &outcome) {
        (TransactionStep::Detach { dir, leaving }, StepOutcome::Refused(refusal)) => {
            let is_busy = *refusal == Refusal::Locked || (leaving && *refusal == Refusal::NotEmpty);
            return Ok(match (is_busy, transaction.may_retry(context.steady)) {
                (true, true) => NextAction::To(detach::detach_step(store, dir)?),
                (true, false) => rollback::refuse(transaction, Refusal::Locked),
                (false, _) => rollback::refuse(transaction, refusal.clone()),
            });
        }
        (step, StepOutcome::Refused(Refusal::Locked)) if transaction.may_retry(context.steady) => {
            return Ok(NextAction::To(step));
        }
        (TransactionStep::Reattach { .. }, _) => transaction.detached = None,
        (TransactionStep::KeepTarget, _) => transaction.target = TargetLock::NotHeld,
        (TransactionStep::KeepSource, _) => transaction.source = None,
        (_, _) => {}
    }
    // A shard has no reason to refuse a step of a rollback. If it does, the rollback continues.
    if transaction.step.phase() == TransactionPhase::Rollback {
        return Ok(rollback::next_undo(transaction));
    }
    match transaction.operation.clone() {
        CdcOperation::MakeDirectory { .. } => make_directory::advance(store, transaction, outcome),
        CdcOperation::RemoveDirectory { entry, .. } => {
            remove_directory::advance(store, transaction, &entry, outcome)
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
            undelete_directory::advance(store, transaction, &entry, inode, outcome)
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
            Ok(link::advance(transaction, link, outcome))
        }
        CdcOperation::SetAside { .. } => Ok(set_aside::advance(transaction, outcome)),
    }
}
