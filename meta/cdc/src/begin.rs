//! Starts transactions.

use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::{InodeId, InvalidArgument, Refusal, RequestId, TransactionId};

use crate::link::LinkRequest;
use crate::transaction::{RenameRequest, TargetLock, Transaction, TransactionStep};
use crate::views::recorded_answer;
use crate::{CdcAnswer, RUNNING_MAX, TransactionOutcome, keys, link, outcomes, rename, state};

pub(crate) fn apply_begin(
    store: &mut dyn Store,
    context: ApplyContext,
    request: RequestId,
    operation: CdcOperation,
) -> Result<CdcAnswer, Fault> {
    if let Some(known) = recorded_answer(store, request)? {
        return Ok(known);
    }
    if let Some(refusal) = find_refusal(&operation) {
        return refuse_request(store, context, request, refusal);
    }
    let running = state::read_counter(store, keys::BEGUN)?
        .saturating_sub(state::read_counter(store, keys::ENDED)?);
    if running >= RUNNING_MAX {
        return Ok(CdcAnswer::Overloaded);
    }
    let id = TransactionId(state::increment_counter(store, keys::BEGUN)?);
    let step = first_step(store, &operation)?;
    let transaction = Transaction {
        request,
        began: context.steady,
        operation,
        serial: 0,
        step,
        source: None,
        target: TargetLock::NotHeld,
        detached: None,
        outcome: None,
        linked: false,
        traced: Default::default(),
    };
    state::save_transaction(store, id, &transaction);
    outcomes::remember_running(store, request, id);
    Ok(CdcAnswer::Running(id))
}

/// Refuses a request, unless a transaction for it exists.
pub(crate) fn refuse_request(
    store: &mut dyn Store,
    context: ApplyContext,
    request: RequestId,
    refusal: Refusal,
) -> Result<CdcAnswer, Fault> {
    if let Some(known) = recorded_answer(store, request)? {
        return Ok(known);
    }
    let outcome = TransactionOutcome::Refused(refusal);
    outcomes::remember_finished(store, request, &outcome, context.steady)?;
    Ok(CdcAnswer::Finished { request, outcome })
}

/// Refuses requests that are wrong in any state.
fn find_refusal(operation: &CdcOperation) -> Option<Refusal> {
    let entries = match operation {
        CdcOperation::MakeDirectory { entry, .. } | CdcOperation::RemoveDirectory { entry, .. } => {
            [entry, entry]
        }
        CdcOperation::Rename { source, target, .. } => [source, target],
        CdcOperation::UndeleteDirectory { entry, inode, .. } => {
            if !inode.is_directory() || *inode == InodeId::ROOT {
                return Some(Refusal::Invalid(InvalidArgument::Kind));
            }
            if inode.is_read_only() {
                return Some(Refusal::ReadOnly);
            }
            [entry, entry]
        }
        CdcOperation::Link {
            file,
            source,
            target,
        } => {
            if file.is_directory() {
                return Some(Refusal::IsDirectory);
            }
            // As between two mounts: programs such as `cp -l` and `git clone` then copy the file.
            if (file.is_read_only() || source.dir.is_read_only()) && !target.dir.is_read_only() {
                return Some(Refusal::CrossDirectory);
            }
            [source, target]
        }
        CdcOperation::SetAside { file, place } => {
            if file.is_directory() {
                return Some(Refusal::IsDirectory);
            }
            if file.is_read_only() {
                return Some(Refusal::ReadOnly);
            }
            if file.shard() == place.dir.shard() {
                return Some(Refusal::Invalid(InvalidArgument::Kind));
            }
            [place, place]
        }
    };
    if !entries.iter().all(|entry| entry.dir.is_directory()) {
        return Some(Refusal::NotDirectory);
    }
    let is_read_only = entries.iter().any(|entry| entry.dir.is_read_only());
    is_read_only.then_some(Refusal::ReadOnly)
}

fn first_step(store: &mut dyn Store, operation: &CdcOperation) -> Result<TransactionStep, Fault> {
    Ok(match operation {
        CdcOperation::MakeDirectory { entry, shard, .. } => {
            let dir = state::new_directory(store, *shard)?;
            // This comes before the directory is visible. As soon as it is, clients may move other
            // directories into it.
            state::set_parent(store, dir, entry.dir);
            TransactionStep::Create { dir }
        }
        CdcOperation::RemoveDirectory { .. } => TransactionStep::LockSource,
        CdcOperation::SetAside { .. } => TransactionStep::LockPlace,
        CdcOperation::UndeleteDirectory { inode, .. } => TransactionStep::Revive { dir: *inode },
        CdcOperation::Rename {
            source,
            target,
            replace,
        } => rename::first_step(RenameRequest {
            source,
            target,
            replace: *replace,
        }),
        CdcOperation::Link {
            file,
            source,
            target,
        } => link::first_step(LinkRequest {
            file: *file,
            source,
            target,
        }),
    })
}
