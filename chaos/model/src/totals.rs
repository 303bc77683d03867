//! What is below a directory.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::tree::{TreeSums, TreeTotals};
use eggs_proto::{BlockId, Extent, InodeId};

use crate::{File, Model};

/// Knows which files have which blocks, and so what old versions have to count.
#[derive(Debug, Default)]
pub struct BlockOwners {
    /// The space that each file uses of some blocks, by the first one.
    extents: BTreeMap<BlockId, BTreeMap<InodeId, u64>>,
}

impl BlockOwners {
    /// Adds the extents of a file, whether it is published or not.
    pub fn add_file(&mut self, file: InodeId, extents: &[Extent]) {
        for extent in extents {
            if let Some(first) = extent.first_block() {
                let files = self.extents.entry(first).or_default();
                *files.entry(file).or_default() += extent.physical_bytes();
            }
        }
    }

    /// Checks the totals that a shard has `found` for a tree with the `old` versions. In `full`,
    /// each name and each old version counts all its blocks.
    ///
    /// Old versions may count shared blocks only once. But they count at least the space that
    /// comes back when all of them expire. All other sums are exact.
    pub fn check_totals(
        &self,
        found: TreeTotals,
        mut full: TreeTotals,
        old: &BTreeSet<InodeId>,
    ) -> Result<(), String> {
        let only_old = self
            .extents
            .values()
            .filter(|files| files.keys().all(|file| old.contains(file)));
        let least: u128 = only_old
            .filter_map(|files| files.values().min())
            .map(|bytes| u128::from(*bytes))
            .sum();
        full.old.physical_bytes = found
            .old
            .physical_bytes
            .min(full.old.physical_bytes)
            .max(least);
        if found == full {
            Ok(())
        } else {
            Err(format!("{found}, and not {full}"))
        }
    }
}

impl Model {
    pub fn old_versions_below(&self, dir: InodeId) -> BTreeSet<InodeId> {
        let Some(directory) = self.directories.get(&dir) else {
            return BTreeSet::new();
        };
        let owned = directory.old.iter().filter(|version| version.owned);
        let own = owned.map(|version| version.inode);
        let children = directory.entries.values().copied().chain(own.clone());
        let below = children.flat_map(|child| self.old_versions_below(child));
        own.chain(below).collect()
    }

    /// Counts what is below a directory: what names stand for, and apart from it what only old
    /// versions own. `on_disks` gives the space of a file's blocks.
    pub fn totals(&self, dir: InodeId, on_disks: &dyn Fn(InodeId) -> u128) -> TreeTotals {
        let Some(directory) = self.directories.get(&dir) else {
            return TreeTotals::default();
        };
        let mut totals = TreeTotals::default();
        let current = directory.entries.values().map(|inode| (*inode, true));
        let old = directory.old.iter().filter(|version| version.owned);
        for (inode, is_current) in current.chain(old.map(|version| (version.inode, false))) {
            let each = self.sums(inode, on_disks);
            let sums = if is_current {
                &mut totals.current
            } else {
                &mut totals.old
            };
            *sums = sums.plus(each);
            if inode.is_directory() {
                totals = totals.plus(self.totals(inode, on_disks));
            }
        }
        totals
    }

    fn sums(&self, inode: InodeId, on_disks: &dyn Fn(InodeId) -> u128) -> TreeSums {
        let directories = u64::from(inode.is_directory());
        let bytes = match self.files.get(&inode) {
            Some(file @ (File::Published(_) | File::Transient { .. })) => file.size(),
            Some(File::Symlink(_)) | None => 0, // targets are metadata
        };
        TreeSums {
            files: 1 - directories,
            directories,
            bytes: u128::from(bytes),
            physical_bytes: on_disks(inode),
        }
    }
}
