//! Checks the totals of directory trees. In the end they must be correct, despite lost and late
//! messages.

use std::collections::BTreeSet;

use eggs_proto::shard::{GetTreeTotals, ShardQuery, ShardReply, StatInode};
use eggs_proto::tree::{TreeSums, TreeTotals};
use eggs_proto::{GroupId, InodeId, ShardId};
use eggs_shard::trees::pending_work;

use crate::world::World;

impl World {
    /// Whether no shard has anything left to report.
    pub(crate) fn is_reported(&mut self) -> bool {
        self.owing().is_empty()
    }

    /// Shards with unreported totals.
    fn owing(&mut self) -> Vec<ShardId> {
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut owing = Vec::new();
        for shard in shards {
            match pending_work(shard, &self.group(GroupId::of_shard(shard)).state, 1) {
                Ok(work) if work.is_empty() => {}
                Ok(_) => owing.push(shard),
                Err(fault) => self.violate(|| format!("shard {shard}: {fault}")),
            }
        }
        owing
    }

    /// Compares the totals of all directories. All reports must have arrived.
    pub(super) fn check_totals(&mut self) {
        let owing = self.owing();
        if !owing.is_empty() {
            return self.violate(|| format!("totals are reported for ever by {owing:?}"));
        }
        let live = self.oracle.names.directories.iter();
        let live: Vec<InodeId> = live
            .filter(|(_, known)| !known.removed)
            .map(|(dir, _)| *dir)
            .collect();
        let owners = self.gather_blocks().owners;
        for dir in live {
            let mut old = BTreeSet::new();
            let full = self.count_below(dir, &mut old);
            let checked = match self.look(dir.shard(), &ShardQuery::Tree(GetTreeTotals { dir })) {
                Ok(ShardReply::Tree(found)) => owners.check_totals(found, full, &old),
                other => Err(format!("{other:?}")),
            };
            if let Err(wrong) = checked {
                return self.violate(|| format!("below {dir} are {wrong}"));
            }
        }
    }

    /// Counts the names and the old versions below a directory, each with all its blocks. Adds the
    /// inodes of the old versions to `old`.
    fn count_below(&mut self, dir: InodeId, old: &mut BTreeSet<InodeId>) -> TreeTotals {
        let entries = self.oracle.names.attached(dir).map(|known| &known.entries);
        let mut inodes: Vec<InodeId> = entries
            .into_iter()
            .flat_map(|all| all.values())
            .copied()
            .collect();
        let mut totals = TreeTotals::default();
        for inode in &inodes {
            totals.current = totals.current.plus(self.count_inode(*inode));
        }
        for version in self.versions(dir).into_iter().filter(|it| it.owned) {
            totals.old = totals.old.plus(self.count_inode(version.inode));
            old.insert(version.inode);
            inodes.push(version.inode);
        }
        for child in inodes.into_iter().filter(|inode| inode.is_directory()) {
            totals = totals.plus(self.count_below(child, old));
        }
        totals
    }

    fn count_inode(&mut self, inode: InodeId) -> TreeSums {
        let mut sums = TreeSums::default();
        if inode.is_directory() {
            sums.directories = 1;
            return sums;
        }
        sums.files = 1;
        let parts = self.oracle.contents.get(&inode).into_iter().flatten();
        sums.bytes = parts.map(|part| u128::from(part.size())).sum();
        let query = ShardQuery::Stat(StatInode { inode });
        if let Ok(ShardReply::Attributes(found)) = self.look(inode.shard(), &query) {
            sums.physical_bytes = found.physical_bytes.into();
        }
        sums
    }
}
