//! Passes each change of the size of a file on to the directories that count it.
//!
//! A directory of the same shard changes its sums in the same step. A directory of another shard
//! *watches* the file (`WatchFiles`) and gets reports, as from a child directory.
//!
//! **Invariant:** the local parents of a file count exactly the dentries and owned versions of
//! this shard that refer to it.
//!
//! **Invariant:** a watcher is dropped only after it has refused a report, and only if it has not
//! asked again since the leader read that report.

use std::borrow::Cow;

use eggs_machine::Fault;
use eggs_proto::tree::{FileWatch, TreeReport, TreeSums, TreeTotals};
use eggs_proto::{InodeId, InodeKind, Time};

use super::flash_queues::flash_rows;
use super::trees::{add_multiple, adjust_count};
use super::{NameCounts, ShardState, TreeDirty, ValueChange, bytes_of};
use crate::keys;
use crate::records::{CountingParents, FileRecord, InodeRecord, LocalParent};

/// The record to write over `old`: `new` with the parents that are stored.
pub(super) fn with_stored_parents<'a>(
    old: Option<&InodeRecord>,
    new: &'a InodeRecord,
) -> Cow<'a, InodeRecord> {
    let none = CountingParents::default();
    let stored = match old {
        Some(InodeRecord::File(old)) => &old.parents,
        Some(InodeRecord::Directory(_)) | None => &none,
    };
    match new {
        InodeRecord::File(file) if file.parents != *stored => {
            Cow::Owned(InodeRecord::File(FileRecord {
                parents: stored.clone(),
                ..file.clone()
            }))
        }
        InodeRecord::File(_) | InodeRecord::Directory(_) => Cow::Borrowed(new),
    }
}

impl LocalParent {
    /// What the directory counts for a file with these bytes.
    pub(super) fn totals_for(&self, bytes: TreeTotals) -> TreeTotals {
        let none = TreeSums::default();
        TreeTotals {
            current: add_multiple(none, bytes.current, self.current.into()),
            old: add_multiple(none, bytes.old, self.old.into()),
        }
    }
}

impl ShardState<'_> {
    /// Updates the totals of all parents after an inode was written.
    pub(super) fn update_parents(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        new: &InodeRecord,
    ) -> Result<(), Fault> {
        let Some(old @ InodeRecord::File(FileRecord { parents, .. })) = old else {
            return Ok(());
        };
        let growth = bytes_of(new).minus(bytes_of(old));
        if growth == TreeTotals::default() {
            return Ok(());
        }
        for holder in &parents.local {
            let before = self.read().tree(holder.dir)?;
            let mut tree = before;
            tree.direct = tree.direct.plus(holder.totals_for(growth));
            self.put_tree(
                holder.dir,
                ValueChange {
                    before,
                    after: tree,
                },
            )?;
            self.recount_growth(holder.dir, id, holder.totals_for(growth));
        }
        if !parents.watchers.is_empty() {
            self.mark_tree(id);
        }
        Ok(())
    }

    /// Changes the parents of a file of this shard, if it exists. Returns the bytes of the file.
    ///
    /// Of all counters, indexes and dentries, only the flash queues depend on the parents.
    pub(crate) fn change_parents(
        &mut self,
        id: InodeId,
        change: impl FnOnce(&mut CountingParents),
    ) -> Result<TreeTotals, Fault> {
        let Some(mut record) = self.read().inode(id)? else {
            return Ok(TreeTotals::default());
        };
        let before = flash_rows(id, Some(&record));
        if let InodeRecord::File(file) = &mut record {
            change(&mut file.parents);
            self.put(keys::INODES, &keys::inode(id), &record);
        }
        self.replace_flash_rows([before, flash_rows(id, Some(&record))])?;
        Ok(bytes_of(&record))
    }

    /// Counts new and removed names of a file of this shard. Returns the bytes of the file.
    pub(super) fn count_in_holder(
        &mut self,
        dir: InodeId,
        file: InodeId,
        change: NameCounts,
    ) -> Result<TreeTotals, Fault> {
        let mut stands = false;
        let bytes = self.change_parents(file, |parents| {
            let mut holder = parents.in_directory(dir);
            holder.current = adjust_count(holder.current, change.current);
            holder.old = adjust_count(holder.old, change.old);
            stands = holder.is_referenced();
            parents.set_holder(holder);
        })?;
        // A recount that was given up leaves its records behind.
        if !stands && !self.is_recounting(dir) && self.read().tree_child(dir, file)?.is_some() {
            let key = keys::tree_child(dir, file);
            self.store.delete(keys::TREE_CHILDREN, &key);
        }
        Ok(bytes)
    }

    /// Lets a directory of another shard watch a file, and returns the first report.
    pub(crate) fn watch_file(&mut self, dir: InodeId, file: InodeId) -> Result<TreeReport, Fault> {
        let mut prunes = false;
        let totals = self.change_parents(file, |CountingParents { watchers, .. }| {
            let before = watchers.len();
            watchers.retain(|known| *known != dir);
            watchers.push(dir);
            // Only a report shows which directories the file has left. Reporting whenever the list
            // has doubled keeps it short, even for a file that moves often and never changes.
            prunes = before > 0 && before < watchers.len() && watchers.len().is_power_of_two();
        })?;
        // A new version makes an earlier refusal of this directory void.
        if prunes || self.read().dirty_since(file)?.is_some() {
            self.mark_tree(file);
        }
        Ok(TreeReport {
            parent: dir,
            child: file,
            version: self.log_time,
            totals,
        })
    }

    /// Drops a watcher that has refused a report, unless the file has a later version.
    pub(crate) fn drop_watcher(&mut self, left: FileWatch) -> Result<(), Fault> {
        if self.read().dirty_since(left.file)? == Some(left.version) {
            self.change_parents(left.file, |parents| {
                parents.watchers.retain(|dir| *dir != left.dir);
            })?;
        }
        Ok(())
    }

    /// Makes the leader ask the shard of a file for reports.
    pub(super) fn want_file(&mut self, dir: InodeId, child: InodeId) {
        if has_reports(child) {
            let key = keys::tree_child(dir, child);
            self.put(keys::TREE_WANTED, &key, &TreeDirty(self.log_time));
        }
    }

    /// Accepts the first report of a watched file. If the file has left the directory and come back
    /// since `wanted`, its shard may have dropped the watcher. Then the leader has to ask again.
    pub(crate) fn take_watch(&mut self, wanted: Time, report: &TreeReport) -> Result<(), Fault> {
        let key = keys::tree_child(report.parent, report.child);
        if self.read().get(keys::TREE_WANTED, &key)? == Some(TreeDirty(wanted)) {
            self.store.delete(keys::TREE_WANTED, &key);
        }
        self.take_report(report).map(drop)
    }
}

/// Returns true if a directory has to watch this inode of another shard. A directory reports by
/// itself, and the target of a symlink counts as metadata.
pub(crate) fn has_reports(inode: InodeId) -> bool {
    inode.kind() == InodeKind::File
}

#[cfg(test)]
mod tests;
