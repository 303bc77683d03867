//! rename: lock both names in the global order, check, and bar a directory that is to be replaced.
//! Then commit, and change both names while they are locked. An exchange follows the same path up
//! to the checks.
//!
//! A file with other names gets the new name as a hard link ([`crate::link`]) before the old name
//! is removed.
//!
//! All checks happen with both names locked. Their order is that of Linux: the source exists; the
//! target is free, unless it may be replaced; no directory moves below itself; the kinds match.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, InodeKind, Refusal};

use crate::ancestry::{TreeRelation, check_move, tree_relation};
use crate::transaction::{
    NextAction, RenameRequest, TargetLock, Transaction, TransactionStep, lock_order,
};
use crate::{StepOutcome, TransactionOutcome, detach, exchange, rollback, state};

pub(crate) fn first_step(rename: RenameRequest<'_>) -> TransactionStep {
    if lock_order(rename.source) <= lock_order(rename.target) {
        TransactionStep::LockSource
    } else {
        TransactionStep::LockTarget {
            guess: InodeKind::File,
        }
    }
}

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    outcome: StepOutcome,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    match (transaction.step, outcome) {
        // The file has other names. The new name becomes one of them, and then the old one is
        // removed.
        (TransactionStep::LockSource, StepOutcome::Refused(Refusal::CrossDirectory))
            if !transaction.linked && rename.replace != Replace::Exchange =>
        {
            transaction.linked = true;
            Ok(NextAction::To(TransactionStep::LockSource))
        }
        (TransactionStep::LockSource, outcome) => {
            handle_source_reply(store, transaction, rename, outcome)
        }
        (TransactionStep::LockTarget { guess }, StepOutcome::Refused(refusal)) => {
            Ok(retry_target_lock(transaction, refusal, guess, context))
        }
        (TransactionStep::LockTarget { .. }, outcome) => {
            let inode = match outcome {
                StepOutcome::DentryLocked(inode) => inode,
                StepOutcome::Done
                | StepOutcome::Traced(_)
                | StepOutcome::Settled(_)
                | StepOutcome::Refused(_) => None,
            };
            transaction.target = TargetLock::Held(inode);
            match transaction.source {
                Some(source) => check_rename(store, transaction, rename, source, inode),
                None => Ok(NextAction::To(TransactionStep::LockSource)),
            }
        }
        (TransactionStep::Trace { dir }, outcome) => {
            handle_ancestors(store, transaction, rename, dir, outcome)
        }
        (TransactionStep::Detach { dir, .. }, _) => {
            transaction.detached = Some(dir);
            match transaction.source {
                Some(source) => commit_rename(store, transaction, rename, source),
                None => Ok(rollback::refuse(transaction, Refusal::Changed)), // cannot happen: the source is locked
            }
        }
        (TransactionStep::AddReference { .. }, StepOutcome::Refused(refusal)) => {
            Ok(rollback::refuse(transaction, refusal))
        }
        (TransactionStep::AddReference { file }, _) => {
            state::add_removal(store, rename.source.dir)?;
            transaction.outcome = Some(TransactionOutcome::Done);
            Ok(NextAction::To(TransactionStep::SetLink { file }))
        }
        (TransactionStep::SetLink { .. }, _) => Ok(NextAction::To(TransactionStep::ReleaseDeleted)),
        (TransactionStep::ReleaseMoved | TransactionStep::ReleaseDeleted, _) => {
            state::end_removal(store, rename.source.dir)?;
            Ok(NextAction::Finish(rollback::decided_outcome(transaction)))
        }
        (_, _) if rename.replace == Replace::Exchange => Ok(exchange::advance(transaction)),
        // A moved directory gets its new parent while its names are locked. Once the new name is
        // free, other transactions may move or remove the directory.
        (TransactionStep::SettleMoved { dir }, _) => {
            Ok(NextAction::To(TransactionStep::SetTarget { inode: dir }))
        }
        (TransactionStep::SetTarget { .. }, _) => Ok(NextAction::To(match transaction.detached {
            Some(dir) => TransactionStep::SettleRemoved { dir },
            None => TransactionStep::ReleaseMoved,
        })),
        (TransactionStep::SettleRemoved { .. }, _) => {
            Ok(NextAction::To(TransactionStep::ReleaseMoved))
        }
        (_, _) => Ok(rollback::next_undo(transaction)),
    }
}

fn handle_source_reply(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    outcome: StepOutcome,
) -> Result<NextAction, Fault> {
    let source = match outcome {
        StepOutcome::DentryLocked(Some(source)) => source,
        StepOutcome::Refused(refusal) => return Ok(rollback::refuse(transaction, refusal)),
        StepOutcome::Done
        | StepOutcome::Traced(_)
        | StepOutcome::Settled(_)
        | StepOutcome::DentryLocked(None) => {
            return Ok(rollback::refuse(transaction, Refusal::NotFound));
        }
    };
    transaction.source = Some(source);
    if rename.source == rename.target {
        let outcome = match rename.replace {
            Replace::Never => TransactionOutcome::Refused(Refusal::Exists),
            Replace::Files | Replace::Exchange => TransactionOutcome::Done,
        };
        return Ok(rollback::roll_back(transaction, outcome));
    }
    match transaction.target {
        TargetLock::Held(target) => check_rename(store, transaction, rename, source, target),
        TargetLock::NotHeld => Ok(NextAction::To(TransactionStep::LockTarget {
            guess: source.kind(),
        })),
    }
}

/// Repeats the lock with another kind. A shard locks an existing target only for a kind that may
/// replace it, and its refusal tells which. The check of both kinds comes later, with both names
/// locked.
fn retry_target_lock(
    transaction: &mut Transaction,
    refusal: Refusal,
    guess: InodeKind,
    context: ApplyContext,
) -> NextAction {
    let guess = match (&refusal, guess) {
        (Refusal::IsDirectory, InodeKind::File | InodeKind::Symlink) => InodeKind::Directory,
        (Refusal::NotDirectory, InodeKind::Directory) => InodeKind::File,
        (_, _) => return rollback::refuse(transaction, refusal),
    };
    if transaction.may_retry(context.steady) {
        NextAction::To(TransactionStep::LockTarget { guess })
    } else {
        rollback::refuse(transaction, Refusal::Locked)
    }
}

/// Checks the rename, with both names locked.
fn check_rename(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    source: InodeId,
    target: Option<InodeId>,
) -> Result<NextAction, Fault> {
    if target == Some(source) && rename.replace != Replace::Never {
        // Both names refer to the same file.
        return Ok(rollback::roll_back(transaction, TransactionOutcome::Done));
    }
    if rename.replace == Replace::Exchange {
        return exchange::commit_exchange(store, transaction, rename, source, target);
    }
    if target.is_some() && rename.replace == Replace::Never {
        return Ok(rollback::refuse(transaction, Refusal::Exists));
    }
    if let Some(action) = check_move(store, transaction, source, rename.target.dir)? {
        return Ok(action);
    }
    let Some(target) = target else {
        return commit_rename(store, transaction, rename, source);
    };
    match (source.is_directory(), target.is_directory()) {
        (false, true) => Ok(rollback::refuse(transaction, Refusal::IsDirectory)),
        (true, false) => Ok(rollback::refuse(transaction, Refusal::NotDirectory)),
        (false, false) => commit_rename(store, transaction, rename, source),
        // A directory above the source is not empty. Its shard would only report a locked name in
        // it.
        (true, true) => Ok(
            match tree_relation(store, &transaction.traced, rename.source.dir, target)? {
                TreeRelation::Unknown(dir) => NextAction::To(TransactionStep::Trace { dir }),
                TreeRelation::Inside => rollback::refuse(transaction, Refusal::NotEmpty),
                TreeRelation::Outside | TreeRelation::TooDeep => {
                    NextAction::To(detach::detach_step(store, target)?)
                }
            },
        ),
    }
}

/// The commit point.
fn commit_rename(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    source: InodeId,
) -> Result<NextAction, Fault> {
    if transaction.linked {
        return Ok(NextAction::To(TransactionStep::AddReference {
            file: source,
        }));
    }
    // Another transaction may have moved directories since `check`.
    if !planted(Bug::LoopCheckBeforeCommit)
        && let Some(action) = check_move(store, transaction, source, rename.target.dir)?
    {
        return Ok(action);
    }
    if source.is_directory() && !planted(Bug::ParentNotNoted) {
        state::set_parent(store, source, rename.target.dir);
    }
    if let Some(replaced) = transaction.detached {
        state::remove_parent(store, replaced);
    }
    state::add_removal(store, rename.source.dir)?;
    transaction.outcome = Some(TransactionOutcome::Done);
    Ok(NextAction::To(if source.is_directory() {
        TransactionStep::SettleMoved { dir: source }
    } else {
        TransactionStep::SetTarget { inode: source }
    }))
}

/// Notes the ancestors of a directory, and repeats the check that has lacked them.
fn handle_ancestors(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    dir: InodeId,
    outcome: StepOutcome,
) -> Result<NextAction, Fault> {
    let (StepOutcome::Traced(ancestors), Some(source), TargetLock::Held(target)) =
        (outcome, transaction.source, transaction.target)
    else {
        // The directory is gone, so other moves have changed the way. The client tries again.
        return Ok(rollback::refuse(transaction, Refusal::Locked));
    };
    let children = std::iter::once(dir).chain(ancestors.clone());
    transaction.traced.extend(children.zip(ancestors));
    match transaction.detached {
        Some(_) => commit_rename(store, transaction, rename, source),
        None => check_rename(store, transaction, rename, source, target),
    }
}
