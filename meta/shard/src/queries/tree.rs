//! Returns the totals and the directories of the tree below a directory.

use eggs_machine::from_bytes;
use eggs_proto::shard::ShardReply;
use eggs_proto::{DELEGATION_DIRECTORIES_MAX, InodeId};

use crate::keys;
use crate::result::OpReply;
use crate::state::{KeyRange, StateReader, TreeChild};

pub(crate) fn answer(read: StateReader<'_>, dir: InodeId) -> OpReply {
    read.directory(dir)?;
    Ok(ShardReply::Tree(read.tree(dir)?.total()))
}

/// Lists the directories below one that are on this shard, breadth first.
pub(crate) fn list_subdirectories(read: StateReader<'_>, dir: InodeId, limit: u32) -> OpReply {
    read.directory(dir)?;
    let (mut inodes, mut next) = (vec![dir], 0);
    let mut rows = (limit as usize).min(DELEGATION_DIRECTORIES_MAX);
    while let Some(at) = inodes
        .get(next)
        .filter(|_| rows > 0)
        .map(|it| keys::inode(*it))
    {
        let range = KeyRange::with_prefix(keys::TREE_CHILDREN, &at, at.to_vec());
        let children = range.read_rows(read.store, rows, |key, value| {
            let (child, known): (_, TreeChild) =
                (keys::parse_tree_child(key)?.1, from_bytes(value)?);
            Ok((known.current > 0 && child.shard() == read.shard).then_some(child))
        })?;
        (rows, next) = (rows - children.len(), next + 1);
        inodes.extend(children.into_iter().flatten());
    }
    inodes.remove(0);
    let more = rows == 0;
    Ok(ShardReply::Inodes { inodes, more })
}
