//! Walks from a directory up to the root.
//!
//! The coordinator stores the parents of the directories that it has made or moved. A transaction
//! asks the shards for the others (ADR 105).
//!
//! **Invariant:** a directory without a stored parent has never moved. So the answer of its shard
//! stays true until the coordinator stores a parent, which then comes first.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::{DEPTH_MAX, InodeId, Refusal};
use std::collections::BTreeMap;

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{rollback, state};

/// The relation of one directory to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TreeRelation {
    /// It is the other directory, or below it.
    Inside,
    /// It is not below the other one.
    Outside,
    /// The walk exceeded the largest depth.
    TooDeep,
    /// Only its shard knows the parent of this directory on the way.
    Unknown(InodeId),
}

/// Returns whether `dir` is below `ancestor`. `traced` has the parents that shards have told.
pub(crate) fn tree_relation(
    store: &dyn StoreRead,
    traced: &BTreeMap<InodeId, InodeId>,
    dir: InodeId,
    ancestor: InodeId,
) -> Result<TreeRelation, Fault> {
    let mut at = dir;
    for _ in 0..DEPTH_MAX {
        if at == ancestor {
            return Ok(TreeRelation::Inside);
        }
        match state::read_parent(store, at)?.or(traced.get(&at).copied()) {
            Some(parent) => at = parent,
            None if at == InodeId::ROOT || planted(Bug::AncestorsNotTraced) => {
                return Ok(TreeRelation::Outside);
            }
            None => return Ok(TreeRelation::Unknown(at)),
        }
    }
    Ok(TreeRelation::TooDeep)
}

/// What a transaction has to do in place of moving an inode into a directory; `None` if it may.
pub(crate) fn check_move(
    store: &dyn StoreRead,
    transaction: &mut Transaction,
    moved: InodeId,
    into: InodeId,
) -> Result<Option<NextAction>, Fault> {
    if !moved.is_directory() {
        return Ok(None);
    }
    Ok(
        match tree_relation(store, &transaction.traced, into, moved)? {
            TreeRelation::Outside => None,
            TreeRelation::Unknown(dir) => Some(NextAction::To(TransactionStep::Trace { dir })),
            TreeRelation::Inside | TreeRelation::TooDeep => {
                Some(rollback::refuse(transaction, Refusal::Loop))
            }
        },
    )
}
