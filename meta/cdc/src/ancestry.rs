//! Walks from a directory up to the root.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::{DEPTH_MAX, InodeId};

use crate::state;

/// The relation of one directory to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TreeRelation {
    /// It is the other directory, or below it.
    Inside,
    /// It is not below the other one, or it has been removed and accepts no entries.
    Outside,
    /// The walk exceeded the largest depth.
    TooDeep,
}

/// Returns whether `dir` is below `ancestor`.
pub(crate) fn tree_relation(
    store: &dyn StoreRead,
    dir: InodeId,
    ancestor: InodeId,
) -> Result<TreeRelation, Fault> {
    let mut at = dir;
    for _ in 0..DEPTH_MAX {
        if at == ancestor {
            return Ok(TreeRelation::Inside);
        }
        match state::read_parent(store, at)? {
            Some(parent) => at = parent,
            None => return Ok(TreeRelation::Outside),
        }
    }
    Ok(TreeRelation::TooDeep)
}
