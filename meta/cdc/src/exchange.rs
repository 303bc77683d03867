//! Exchanges two names. With both names locked, it checks and commits in one log entry. Then it
//! tells moved directories their new parents, and sets both names, the target first.
//!
//! Each name stays locked until it is set. So no reader finds an inode under both names, or under
//! none.
//!
//! Neither inode may be an ancestor of its new parent. Checking each by itself is enough: only
//! these two parents change, and neither inode was above its old parent.

use eggs_machine::{Fault, Store};
use eggs_proto::{InodeId, Refusal};

use crate::ancestry::check_move;
use crate::transaction::{NextAction, RenameRequest, TargetLock, Transaction, TransactionStep};
use crate::{TransactionOutcome, rollback, state};

/// The commit point, with both names locked.
pub(crate) fn commit_exchange(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    rename: RenameRequest<'_>,
    source: InodeId,
    target: Option<InodeId>,
) -> Result<NextAction, Fault> {
    let Some(target) = target else {
        return Ok(rollback::refuse(transaction, Refusal::NotFound));
    };
    let moves = [(source, rename.target.dir), (target, rename.source.dir)];
    let directories = moves.iter().filter(|(moved, _)| moved.is_directory());
    for (moved, to) in directories.clone() {
        if let Some(action) = check_move(store, transaction, *moved, *to)? {
            return Ok(action);
        }
    }
    for (moved, to) in directories {
        state::set_parent(store, *moved, *to);
    }
    transaction.outcome = Some(TransactionOutcome::Done);
    Ok(NextAction::To(after_start(source, target)))
}

/// The next action after the commit point.
pub(crate) fn advance(transaction: &Transaction) -> NextAction {
    let (Some(source), TargetLock::Held(Some(target))) = (transaction.source, transaction.target)
    else {
        return rollback::next_undo(transaction);
    };
    NextAction::To(match transaction.step {
        TransactionStep::SettleMoved { .. } => after_source(source, target),
        TransactionStep::SettleBack { .. } => TransactionStep::SetTarget { inode: source },
        TransactionStep::SetTarget { .. } => TransactionStep::SetSource { inode: target },
        TransactionStep::SetSource { .. } => {
            return NextAction::Finish(rollback::decided_outcome(transaction));
        }
        // No other step follows the commit point. Even then, no name may stay locked.
        _other => return rollback::next_undo(transaction),
    })
}

fn after_start(source: InodeId, target: InodeId) -> TransactionStep {
    if source.is_directory() {
        TransactionStep::SettleMoved { dir: source }
    } else {
        after_source(source, target)
    }
}

fn after_source(source: InodeId, target: InodeId) -> TransactionStep {
    if target.is_directory() {
        TransactionStep::SettleBack { dir: target }
    } else {
        TransactionStep::SetTarget { inode: source }
    }
}
