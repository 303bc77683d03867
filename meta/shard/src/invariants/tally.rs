//! Counts the records of one inode.

use std::collections::BTreeMap;

use eggs_proto::tree::TreeTotals;
use eggs_proto::{BlockState, DiskId, Extent, ExtentBody};
use serde::{Deserialize, Serialize};

use crate::records::{DentryRecord, DentryTarget};

/// The largest number of disks counted per file. Most files are on few.
const DISKS_MAX: usize = 4096;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InodeTally {
    pub(crate) entries: u64,
    pub(crate) placeholders: u64,
    pub(crate) reserved: u64,
    /// Free names that are locked or reserved. They change without a change of the directory's
    /// record.
    pub(crate) held: u64,
    pub(crate) versions: u64,
    pub(crate) extents: u64,
    /// The offset at which the next extent must begin.
    pub(crate) end: u64,
    pub(crate) physical_bytes: u64,
    pub(crate) pending: u32,
    /// The number of blocks per disk.
    pub(crate) disks: BTreeMap<DiskId, u64>,
    /// Set if the file is on more disks than the limit.
    pub(crate) crowded: bool,
    /// Sums of the inodes that names and owned versions refer to, as far as this shard knows.
    pub(crate) direct: TreeTotals,
    /// The number of names and owned versions that refer to children.
    pub(crate) references: u64,
    /// The number of names and owned versions whose file does not list the directory as a holder.
    pub(crate) unheld: u64,
    /// Sums in the child records, and the number of names and old versions there.
    pub(crate) children: TreeTotals,
    pub(crate) recorded: u64,
    /// The number of references of other shards.
    pub(crate) away: u64,
    pub(crate) xattrs: u64,
    /// Size of their names and values.
    pub(crate) xattr_bytes: u64,
}

impl InodeTally {
    /// `held` is true if the name is locked or reserved.
    pub(crate) fn count_dentry(&mut self, record: &DentryRecord, held: bool) {
        match record.target {
            DentryTarget::Inode(_) | DentryTarget::Reference(..) => self.entries += 1,
            DentryTarget::Placeholder => {
                self.placeholders += 1;
                self.held += u64::from(held);
            }
            DentryTarget::Writer(_) => {
                self.reserved += 1;
                self.held += u64::from(held);
            }
        }
    }

    pub(crate) fn count_extent(&mut self, extent: &Extent) {
        self.extents += 1;
        self.end = extent.end();
        self.physical_bytes = self.physical_bytes.saturating_add(extent.physical_bytes());
        self.pending = self
            .pending
            .saturating_add(u32::from(!extent.is_certified()));
        for disk_id in crate::state::disks(extent) {
            if self.disks.len() >= DISKS_MAX && !self.disks.contains_key(&disk_id) {
                self.crowded = true;
            } else {
                *self.disks.entry(disk_id).or_default() += 1;
            }
        }
    }
}

/// The number of blocks of an extent that are or may be on a disk.
pub(super) fn blocks_on_disk(extent: &Extent) -> usize {
    match &extent.body {
        ExtentBody::Inline(_) | ExtentBody::Hole => 0,
        ExtentBody::Blocks { blocks, .. } => blocks
            .iter()
            .filter(|block| block.state != BlockState::Missing)
            .count(),
    }
}
