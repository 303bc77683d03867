//! Corrects the stored parent of a directory, after fsck found it wrong. fsck has checked
//! that no transaction is about to change it.

use eggs_machine::{Fault, Store};
use eggs_proto::{InodeId, InvalidArgument, Refusal};

use crate::ancestry::{TreeRelation, tree_relation};
use crate::state;

pub(crate) fn apply(
    store: &mut dyn Store,
    dir: InodeId,
    known: Option<InodeId>,
    parent: Option<InodeId>,
) -> Result<Result<(), Refusal>, Fault> {
    if !dir.is_directory() || dir == InodeId::ROOT {
        return Ok(Err(Refusal::Invalid(InvalidArgument::Kind)));
    }
    let now = state::read_parent(store, dir)?;
    if now == parent {
        return Ok(Ok(()));
    }
    if now != known {
        return Ok(Err(Refusal::Changed));
    }
    let Some(parent) = parent else {
        state::remove_parent(store, dir);
        return Ok(Ok(()));
    };
    if !parent.is_directory() {
        return Ok(Err(Refusal::Invalid(InvalidArgument::Kind)));
    }
    match tree_relation(store, &Default::default(), parent, dir)? {
        TreeRelation::Outside | TreeRelation::Unknown(_) => state::set_parent(store, dir, parent),
        TreeRelation::Inside | TreeRelation::TooDeep => return Ok(Err(Refusal::Loop)),
    }
    Ok(Ok(()))
}
