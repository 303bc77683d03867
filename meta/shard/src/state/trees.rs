//! Totals of directory trees: files, directories and bytes below each directory.
//!
//! A directory keeps *direct* sums of the inodes that its dentries and owned versions refer to. It
//! also keeps a record for each *child* that it cannot count itself: a directory, or a file of
//! another shard.
//!
//! A child directory reports its total to its parent after a change. The table `tree_dirty` lists
//! pending reports, and `tree_wanted` lists files of other shards that are not watched yet. The
//! leader works through both ([`crate::trees`]). So each level above sees a change a little later,
//! and many quick changes as one.
//!
//! **Invariant:** a directory's total is the sum of its direct sums and its child records. Each
//! change updates it.
//!
//! **Invariant:** a child record exists exactly while a dentry or owned version of the directory
//! refers to the child.
//!
//! **Invariant:** once no inode is dirty and no file is wanted, each total equals that of the tree
//! below.
//!
//! A file with several names counts once per name. [`super::parents`] follows changes of its size.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, Stored};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Time};
use serde::{Deserialize, Serialize};

use super::recount::CountedNames;
use super::{ShardState, StateReader};
use crate::keys;
use crate::records::InodeRecord;

/// A value before and after a change.
#[derive(Clone, Copy)]
pub(crate) struct ValueChange<T> {
    pub(crate) before: T,
    pub(crate) after: T,
}

/// The sums of a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeRecord {
    /// Sums of the inodes that the shard counts itself.
    pub(crate) direct: TreeTotals,
    pub(crate) children: TreeTotals,
    /// Log time of the last change. It shows fsck that changes have cancelled each other.
    pub(crate) changed: Time,
}

/// What a directory knows about a child.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChild {
    /// The number of dentries that refer to it.
    pub(crate) current: u32,
    /// The number of owned versions that refer to it.
    pub(crate) old: u32,
    /// The version of the last report.
    pub(crate) version: Time,
    /// The totals in the last report.
    pub(crate) totals: TreeTotals,
    /// The names that a running recount has found so far.
    pub(crate) counted: Option<CountedNames>,
}

/// The time since which a total differs from the last report, or since which a file is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeDirty(pub(crate) Time);

impl Stored for TreeRecord {
    const WHAT: &'static str = "trees";
}
impl Stored for TreeChild {
    const WHAT: &'static str = "tree_children";
}
impl Stored for TreeDirty {
    const WHAT: &'static str = "tree_dirty";
}

/// Changes in the number of dentries and owned versions that refer to an inode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NameCounts {
    pub(crate) current: i64,
    pub(crate) old: i64,
}

impl TreeRecord {
    pub(crate) const fn total(&self) -> TreeTotals {
        self.direct.plus(self.children)
    }

    pub(crate) const fn sums(&self) -> (TreeTotals, TreeTotals) {
        (self.direct, self.children)
    }
}

impl TreeChild {
    /// Returns true if a name or owned version refers to the child. Otherwise only a running
    /// recount needs the record.
    pub(crate) const fn is_referenced(&self) -> bool {
        self.current > 0 || self.old > 0
    }

    /// The names found by the recount that began at this time.
    pub(crate) fn names_counted_since(&self, began: Time) -> CountedNames {
        let none = CountedNames {
            began,
            ..CountedNames::default()
        };
        self.counted
            .filter(|names| names.began == began)
            .unwrap_or(none)
    }

    /// The child's part of the directory's total. A file counts once for each name and old version.
    pub(crate) fn totals_for(&self, child: InodeId) -> TreeTotals {
        if !self.is_referenced() {
            return TreeTotals::default();
        }
        if child.is_directory() {
            return self.totals;
        }
        TreeTotals {
            current: multiply_sums(self.totals.current, self.current),
            old: multiply_sums(self.totals.old, self.old),
        }
    }
}

fn multiply_sums(sums: TreeSums, count: u32) -> TreeSums {
    let TreeSums {
        files,
        directories,
        bytes,
        physical_bytes,
    } = sums;
    TreeSums {
        files: files.wrapping_mul(count.into()),
        directories: directories.wrapping_mul(count.into()),
        bytes: bytes.wrapping_mul(count.into()),
        physical_bytes: physical_bytes.wrapping_mul(count.into()),
    }
}

/// The bytes that a file of this shard counts for each name, and for each old version.
pub(crate) fn bytes_of(record: &InodeRecord) -> TreeTotals {
    let InodeRecord::File(file) = record else {
        return TreeTotals::default();
    };
    let sums = |physical_bytes: u64| TreeSums {
        bytes: file.content_bytes(),
        physical_bytes: physical_bytes.into(),
        ..TreeSums::default()
    };
    TreeTotals {
        current: sums(file.physical_bytes()),
        old: sums(file.physical_bytes() - file.shared_bytes()),
    }
}

/// A count of one for the kind of the inode, as a name and as an old version.
pub(crate) fn unit_sums(inode: InodeId) -> TreeTotals {
    let directories = u64::from(inode.is_directory());
    let one = TreeSums {
        files: 1 - directories,
        directories,
        ..TreeSums::default()
    };
    TreeTotals {
        current: one,
        old: one,
    }
}

impl StateReader<'_> {
    pub(crate) fn tree(self, dir: InodeId) -> Result<TreeRecord, Fault> {
        Ok(self
            .get(keys::TREES, &keys::inode(dir))?
            .unwrap_or_default())
    }

    /// What a directory knows about a child.
    pub(crate) fn tree_child(
        self,
        dir: InodeId,
        child: InodeId,
    ) -> Result<Option<TreeChild>, Fault> {
        self.get(keys::TREE_CHILDREN, &keys::tree_child(dir, child))
    }

    /// The version of the pending report of a directory or file.
    pub(crate) fn dirty_since(self, inode: InodeId) -> Result<Option<Time>, Fault> {
        let dirty = self.get(keys::TREE_DIRTY, &keys::inode(inode))?;
        Ok(dirty.map(|TreeDirty(since)| since))
    }

    /// Returns true if the directory needs a child record for the inode, because this shard cannot
    /// count it.
    pub(crate) fn is_child(self, inode: InodeId) -> bool {
        inode.is_directory() || inode.shard() != self.shard
    }
}

impl ShardState<'_> {
    /// Updates the sums of a directory after names or old versions in it have changed.
    pub(crate) fn apply_name_counts(
        &mut self,
        dir: InodeId,
        counts: &BTreeMap<InodeId, NameCounts>,
    ) -> Result<(), Fault> {
        if counts
            .values()
            .all(|counts| *counts == NameCounts::default())
        {
            return Ok(());
        }
        let before = self.read().tree(dir)?;
        let mut tree = before;
        for (inode, change) in counts
            .iter()
            .filter(|(_, counts)| **counts != NameCounts::default())
        {
            let mut each = unit_sums(*inode);
            if self.read().is_child(*inode) {
                self.apply_child_counts(&mut tree, dir, *inode, *change)?;
            } else {
                each = each.plus(self.count_in_holder(dir, *inode, *change)?);
            }
            tree.direct.current = add_multiple(tree.direct.current, each.current, change.current);
            tree.direct.old = add_multiple(tree.direct.old, each.old, change.old);
        }
        self.put_tree(
            dir,
            ValueChange {
                before,
                after: tree,
            },
        )
    }

    fn apply_child_counts(
        &mut self,
        tree: &mut TreeRecord,
        dir: InodeId,
        child: InodeId,
        change: NameCounts,
    ) -> Result<(), Fault> {
        let known = self.read().tree_child(dir, child)?;
        let mut record = known.unwrap_or_default();
        let before = record;
        record.current = adjust_count(record.current, change.current);
        record.old = adjust_count(record.old, change.old);
        let key = keys::tree_child(dir, child);
        if record.is_referenced() || self.recount_needs(dir, &record) {
            self.put(keys::TREE_CHILDREN, &key, &record);
        } else {
            self.store.delete(keys::TREE_CHILDREN, &key);
        }
        if !record.is_referenced() {
            self.store.delete(keys::TREE_WANTED, &key);
        } else if !before.is_referenced() {
            self.want_file(dir, child);
        }
        let (before, after) = (before.totals_for(child), record.totals_for(child));
        tree.children = tree.children.minus(before).plus(after);
        self.recount_child(dir, child, ValueChange { before, after });
        Ok(())
    }

    pub(super) fn put_tree(
        &mut self,
        dir: InodeId,
        ValueChange { before, after }: ValueChange<TreeRecord>,
    ) -> Result<(), Fault> {
        if before.sums() == after.sums() {
            return Ok(());
        }
        if after.sums() == TreeRecord::default().sums() {
            self.store.delete(keys::TREES, &keys::inode(dir));
        } else {
            let changed = self.log_time;
            self.put(
                keys::TREES,
                &keys::inode(dir),
                &TreeRecord { changed, ..after },
            );
        }
        if before.total() != after.total() {
            self.mark_tree(dir);
        }
        Ok(())
    }

    /// Marks a directory for a report to its parent, because its total or its parent has changed.
    /// A file reports to its watchers.
    pub(crate) fn mark_tree(&mut self, dir: InodeId) {
        if dir != InodeId::ROOT {
            let since = TreeDirty(self.log_time);
            self.put(keys::TREE_DIRTY, &keys::inode(dir), &since);
        }
    }

    /// Settles a report, unless the total has changed since this version.
    pub(crate) fn settle_tree(&mut self, dir: InodeId, version: Time) -> Result<(), Fault> {
        if self.read().dirty_since(dir)? == Some(version) || planted(Bug::ChangedTotalsSettled) {
            self.store.delete(keys::TREE_DIRTY, &keys::inode(dir));
        }
        Ok(())
    }

    /// Accepts a report. Returns false if the directory has no such child. A report that is not
    /// newer than the last one is ignored.
    pub(crate) fn take_report(&mut self, report: &TreeReport) -> Result<bool, Fault> {
        let TreeReport { parent, child, .. } = *report;
        let known = self.read().tree_child(parent, child)?;
        let Some(mut record) = known.filter(TreeChild::is_referenced) else {
            return Ok(false);
        };
        let key = keys::tree_child(parent, child);
        if record.version >= report.version && !planted(Bug::OldTotalsTaken) {
            return Ok(true);
        }
        let before = self.read().tree(parent)?;
        let mut tree = before;
        let adds_before = match planted(Bug::TotalsReportedTwice) {
            false => record.totals_for(child),
            true => TreeTotals::default(),
        };
        record.version = report.version;
        record.totals = report.totals;
        let adds = record.totals_for(child);
        tree.children = tree.children.minus(adds_before).plus(adds);
        let change = ValueChange {
            before: adds_before,
            after: adds,
        };
        self.recount_child(parent, child, change);
        self.put(keys::TREE_CHILDREN, &key, &record);
        self.put_tree(
            parent,
            ValueChange {
                before,
                after: tree,
            },
        )?;
        Ok(true)
    }

    /// Reports the totals of directories to their parents, and theirs, as far as they are on this
    /// shard. What is not reached within a bounded number of steps stays dirty.
    pub(crate) fn report_within_shard(&mut self, dirty: Vec<InodeId>) -> Result<(), Fault> {
        let mut dirty = BTreeSet::from_iter(dirty);
        for _ in 0..LIST_ENTRIES_MAX {
            // Most directories are younger than their parents, so each reports once.
            let Some(child) = dirty.pop_last() else { break };
            let read = self.read();
            let (Some(version), Some(InodeRecord::Directory(record))) =
                (read.dirty_since(child)?, read.inode(child)?)
            else {
                continue;
            };
            let report = TreeReport {
                parent: record.parent,
                child,
                version,
                totals: read.tree(child)?.total(),
            };
            self.forget_report(report.parent, child)?; // a second one has the same version
            if self.take_report(&report)? {
                self.settle_tree(child, version)?;
                dirty.insert(report.parent);
            }
        }
        Ok(())
    }

    /// Removes the sums of a deleted, empty directory.
    pub(crate) fn forget_tree(&mut self, dir: InodeId) {
        self.store.delete(keys::TREES, &keys::inode(dir));
        self.store.delete(keys::TREE_DIRTY, &keys::inode(dir));
    }

    /// Makes the next report of a child count again, with any version. For a file, the leader
    /// asks for its size again.
    pub(crate) fn forget_report(&mut self, dir: InodeId, child: InodeId) -> Result<(), Fault> {
        let known = self.read().tree_child(dir, child)?;
        let Some(mut record) = known.filter(TreeChild::is_referenced) else {
            return Ok(()); // the child has left the directory
        };
        record.version = Time(0);
        let key = keys::tree_child(dir, child);
        self.put(keys::TREE_CHILDREN, &key, &record);
        self.want_file(dir, child);
        Ok(())
    }
}

/// Changes a number of names. A wrong number never refuses a change; fsck finds it.
pub(super) fn adjust_count(count: u32, change: i64) -> u32 {
    let sum = i64::from(count).saturating_add(change);
    sum.clamp(0, i64::from(u32::MAX)) as u32
}

/// Adds `each` to the sums `count` times.
pub(super) fn add_multiple(sums: TreeSums, each: TreeSums, count: i64) -> TreeSums {
    let all = multiply_sums(each, adjust_count(0, count.saturating_abs()));
    if count < 0 {
        sums.minus(all)
    } else {
        sums.plus(all)
    }
}
