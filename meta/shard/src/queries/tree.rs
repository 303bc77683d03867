//! Returns the totals and the directories of the tree below a directory.

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_machine::from_bytes;
use eggs_proto::DELEGATION_DIRECTORIES_MAX;
use eggs_proto::shard::{GetTreeTotals, InodePage, ListSubdirectories};

use crate::keys;
use crate::result::OpResult;
use crate::state::{KeyRange, StateReader, TreeChild};

impl Query for GetTreeTotals {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let dir = self.dir;
        if dir.is_read_only() {
            return frozen::sum_totals(read, dir);
        }
        read.directory(dir)?;
        Ok(read.tree(dir)?.total())
    }
}

/// Lists the directories below one that are on this shard, breadth first.
impl Query for ListSubdirectories {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { dir, limit } = *self;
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
        Ok(InodePage { inodes, more })
    }
}
