//! Corrects the parent in a directory's record.

use eggs_proto::{InodeId, InvalidArgument, Refusal};

use crate::result::OpResult;
use crate::state::ShardState;

/// The parent in the record, and the right one.
pub(super) struct ParentChange {
    pub(super) known: InodeId,
    pub(super) parent: InodeId,
}

pub(super) fn set_parent(
    state: &mut ShardState<'_>,
    dir: InodeId,
    parents: ParentChange,
) -> OpResult<()> {
    let mut record = state.read().directory(dir)?;
    if dir == InodeId::ROOT || !parents.parent.is_directory() {
        return Err(InvalidArgument::Kind.into());
    }
    if record.parent == parents.parent {
        return Ok(());
    }
    if record.parent != parents.known {
        return Err(Refusal::Changed.into());
    }
    (record.parent, record.is_coordinated) = (parents.parent, true);
    state.put_directory(dir, record)?;
    state.mark_tree(dir);
    Ok(())
}
