//! Recounts a directory: its dentries, then its old versions, then its child records.
//!
//! The child records themselves hold the number of names found so far, marked with the start time
//! of the recount. So numbers from an earlier recount are ignored.
//!
//! Each file of this shard gets such a record, too. The last part moves its numbers into the
//! parents of the file and counts its bytes. So a file may grow at any time without a restart.

use eggs_machine::{Fault, Table, from_bytes};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{InodeId, Time};
use serde::{Deserialize, Serialize};

use super::RunningRecount;
use crate::keys;
use crate::records::{DentryRecord, DentryTarget, InodeRecord, LocalParent, VersionRecord};
use crate::state::trees::{add_multiple, adjust_count};
use crate::state::{
    KeyRange, NameCounts, ShardState, TreeChild, TreeRecord, ValueChange, bytes_of, unit_sums,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryRecount {
    dir: InodeId,
    /// Log time at the start.
    began: Time,
    part: DirectoryPart,
    /// The last key counted in this part; empty at its start.
    #[serde(with = "serde_bytes")]
    after: Vec<u8>,
    entries: u64,
    placeholders: u64,
    reserved: u64,
    versions: u64,
    direct: TreeTotals,
    children: TreeTotals,
}

/// The parts of a directory, in the order of the recount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum DirectoryPart {
    Dentries,
    Versions,
    Children,
}

/// The effect of a dentry or old version on the counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CountedEntry {
    /// A dentry that refers to an inode.
    Entry(InodeId),
    /// A free name that a transaction has locked.
    Placeholder,
    /// A free name that a transient file has reserved.
    Reserved,
    /// A free name without lock or reservation. The recount removes it.
    Nothing,
    /// An old version that owns its inode.
    Owned(InodeId),
    /// An old version that does not own its inode.
    Trace,
}

/// Whether an entry is added to the counts or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CountChange {
    More,
    Less,
}

/// An added or removed dentry or old version.
#[derive(Clone, Debug)]
pub(crate) struct NameChange {
    pub(crate) part: DirectoryPart,
    pub(crate) key: Vec<u8>,
    pub(crate) counted: CountedEntry,
    pub(crate) weight: CountChange,
}

/// The number of names of a child that a recount has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedNames {
    /// Log time at the start of the recount.
    pub(crate) began: Time,
    pub(crate) current: u32,
    pub(crate) old: u32,
}

impl CountChange {
    pub(crate) const fn sign(self) -> i64 {
        match self {
            Self::More => 1,
            Self::Less => -1,
        }
    }
}

impl From<&DentryRecord> for CountedEntry {
    fn from(dentry: &DentryRecord) -> Self {
        match (dentry.target, dentry.lock) {
            (DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _), _) => {
                Self::Entry(inode)
            }
            (DentryTarget::Writer(_), _) => Self::Reserved,
            (DentryTarget::Placeholder, Some(_)) => Self::Placeholder,
            (DentryTarget::Placeholder, None) => Self::Nothing,
        }
    }
}

impl From<&VersionRecord> for CountedEntry {
    fn from(version: &VersionRecord) -> Self {
        if version.owned {
            Self::Owned(version.inode)
        } else {
            Self::Trace
        }
    }
}

impl DirectoryRecount {
    pub(super) const fn dir(&self) -> InodeId {
        self.dir
    }

    fn has_counted(&self, part: DirectoryPart, key: &[u8]) -> bool {
        part < self.part || (part == self.part && *key <= *self.after)
    }

    /// The keys that are still to be counted in this part.
    fn remaining_range(&self) -> KeyRange {
        let prefix = keys::inode(self.dir);
        let table: Table = match self.part {
            DirectoryPart::Dentries => keys::DENTRIES,
            DirectoryPart::Versions => keys::VERSIONS,
            DirectoryPart::Children => keys::TREE_CHILDREN,
        };
        let from = if self.after.is_empty() {
            prefix.to_vec()
        } else {
            keys::after(&self.after)
        };
        KeyRange::with_prefix(table, &prefix, from)
    }

    /// The corrected record of a child, or `None` if no name refers to it.
    fn corrected_child(&self, known: &TreeChild) -> Option<TreeChild> {
        let names = known.names_counted_since(self.began);
        let corrected = TreeChild {
            current: names.current,
            old: names.old,
            counted: None,
            ..*known
        };
        corrected.is_referenced().then_some(corrected)
    }
}

impl ShardState<'_> {
    pub(crate) fn begin_recount_of_directory(&mut self, dir: InodeId) {
        self.recount = Some(RunningRecount::Directory(DirectoryRecount {
            dir,
            began: self.log_time,
            part: DirectoryPart::Dentries,
            after: Vec::new(),
            entries: 0,
            placeholders: 0,
            reserved: 0,
            versions: 0,
            direct: TreeTotals::default(),
            children: TreeTotals::default(),
        }));
    }

    /// Returns true if a recount of this directory is running. It then needs to know each change.
    pub(crate) fn is_recounting(&self, dir: InodeId) -> bool {
        match &self.recount {
            Some(RunningRecount::Directory(recount)) => recount.dir == dir,
            Some(RunningRecount::Shard(_) | RunningRecount::File(_)) | None => false,
        }
    }

    /// Passes changes of names to the running recount.
    /// [`OpenDirectory`](crate::state::OpenDirectory) collects them only if there is one.
    pub(crate) fn recount_names(&mut self, changes: &[NameChange]) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut recount = self.recount.take();
        if let Some(RunningRecount::Directory(recount)) = &mut recount {
            for change in changes {
                if recount.has_counted(change.part, &change.key) {
                    self.count_name(recount, change.counted, change.weight)?;
                }
            }
        }
        self.recount = recount;
        Ok(())
    }

    /// Passes the change of a child record to the running recount.
    pub(in crate::state) fn recount_child(
        &mut self,
        dir: InodeId,
        child: InodeId,
        ValueChange { before, after }: ValueChange<TreeTotals>,
    ) {
        if let Some(RunningRecount::Directory(recount)) = &mut self.recount
            && recount.dir == dir
            && recount.has_counted(DirectoryPart::Children, &keys::tree_child(dir, child))
        {
            recount.children = recount.children.minus(before).plus(after);
        }
    }

    /// Passes the growth of a file of this shard to the running recount.
    pub(in crate::state) fn recount_growth(
        &mut self,
        dir: InodeId,
        file: InodeId,
        growth: TreeTotals,
    ) {
        if let Some(RunningRecount::Directory(recount)) = &mut self.recount
            && recount.dir == dir
            && recount.has_counted(DirectoryPart::Children, &keys::tree_child(dir, file))
        {
            recount.direct = recount.direct.plus(growth);
        }
    }

    /// Returns true if the running recount has found names of a child, so that its record must
    /// stay.
    pub(in crate::state) fn recount_needs(&self, dir: InodeId, record: &TreeChild) -> bool {
        match &self.recount {
            Some(RunningRecount::Directory(recount)) if recount.dir == dir => {
                let names = record.names_counted_since(recount.began);
                names.current > 0 || names.old > 0
            }
            Some(
                RunningRecount::Directory(_) | RunningRecount::Shard(_) | RunningRecount::File(_),
            )
            | None => false,
        }
    }

    pub(super) fn continue_directory(
        &mut self,
        recount: &mut DirectoryRecount,
        records: usize,
    ) -> Result<bool, Fault> {
        let mut left = records;
        loop {
            let copy = |key: &[u8], value: &[u8]| Ok((key.to_vec(), value.to_vec()));
            let found = recount
                .remaining_range()
                .read_rows(self.store, left, copy)?;
            left -= found.len();
            for (key, value) in found {
                match recount.part {
                    DirectoryPart::Dentries => {
                        let counted = self.classify_dentry(&key, &from_bytes(&value)?)?;
                        self.count_name(recount, counted, CountChange::More)?;
                        if counted == CountedEntry::Nothing {
                            self.drop_placeholder(&key);
                        }
                    }
                    DirectoryPart::Versions => {
                        let counted = CountedEntry::from(&from_bytes::<VersionRecord>(&value)?);
                        self.count_name(recount, counted, CountChange::More)?;
                    }
                    DirectoryPart::Children => {
                        self.correct_child(recount, &key, &from_bytes(&value)?)?
                    }
                }
                recount.after = key;
            }
            if left == 0 {
                return Ok(false);
            }
            recount.after = Vec::new();
            recount.part = match recount.part {
                DirectoryPart::Dentries => DirectoryPart::Versions,
                DirectoryPart::Versions => DirectoryPart::Children,
                DirectoryPart::Children => break,
            };
        }
        self.finish_directory(recount)?;
        Ok(true)
    }

    /// Classifies a dentry. A reservation without a matching transient file is not counted.
    fn classify_dentry(&self, key: &[u8], dentry: &DentryRecord) -> Result<CountedEntry, Fault> {
        if let (DentryTarget::Writer(file), None) = (dentry.target, dentry.lock) {
            let (dir, _, name) = keys::parse_dentry(key)?;
            if self.read().reserved_until(file, dir, &name)?.is_none() {
                return Ok(CountedEntry::Nothing);
            }
        }
        Ok(CountedEntry::from(dentry))
    }

    fn count_name(
        &mut self,
        recount: &mut DirectoryRecount,
        counted: CountedEntry,
        weight: CountChange,
    ) -> Result<(), Fault> {
        let one_more = |count: &mut u64| *count = count.wrapping_add_signed(weight.sign());
        let (inode, held) = match counted {
            CountedEntry::Nothing => return Ok(()),
            CountedEntry::Placeholder => {
                one_more(&mut recount.placeholders);
                return Ok(());
            }
            CountedEntry::Reserved => {
                one_more(&mut recount.reserved);
                return Ok(());
            }
            CountedEntry::Trace => {
                one_more(&mut recount.versions);
                return Ok(());
            }
            CountedEntry::Entry(inode) => {
                one_more(&mut recount.entries);
                let (current, old) = (weight.sign(), 0);
                (inode, NameCounts { current, old })
            }
            CountedEntry::Owned(inode) => {
                one_more(&mut recount.versions);
                let (current, old) = (0, weight.sign());
                (inode, NameCounts { current, old })
            }
        };
        let mut each = unit_sums(inode);
        let key = keys::tree_child(recount.dir, inode);
        if !recount.has_counted(DirectoryPart::Children, &key) {
            self.count_child(recount, inode, held)?;
        } else if !self.read().is_child(inode)
            && let Some(record) = self.read().inode(inode)?
        {
            each = each.plus(bytes_of(&record));
        }
        let direct = &mut recount.direct;
        direct.current = add_multiple(direct.current, each.current, held.current);
        direct.old = add_multiple(direct.old, each.old, held.old);
        Ok(())
    }

    /// Counts a name in a record that the recount has not corrected yet.
    fn count_child(
        &mut self,
        recount: &DirectoryRecount,
        child: InodeId,
        held: NameCounts,
    ) -> Result<(), Fault> {
        let key = keys::tree_child(recount.dir, child);
        let known = self.read().tree_child(recount.dir, child)?;
        let mut record = known.unwrap_or_default();
        let mut names = record.names_counted_since(recount.began);
        names.current = adjust_count(names.current, held.current);
        names.old = adjust_count(names.old, held.old);
        record.counted = Some(names);
        self.put(keys::TREE_CHILDREN, &key, &record);
        Ok(())
    }

    fn correct_child(
        &mut self,
        recount: &mut DirectoryRecount,
        key: &[u8],
        known: &TreeChild,
    ) -> Result<(), Fault> {
        let (_, child) = keys::parse_tree_child(key)?;
        if !self.read().is_child(child) {
            let CountedNames { current, old, .. } = known.names_counted_since(recount.began);
            let dir = recount.dir;
            let holder = LocalParent { dir, current, old };
            let bytes = self.change_parents(child, |parents| parents.set_holder(holder))?;
            recount.direct = recount.direct.plus(holder.totals_for(bytes));
            self.store.delete(keys::TREE_CHILDREN, key);
            return Ok(());
        }
        let Some(corrected) = recount.corrected_child(known) else {
            self.store.delete(keys::TREE_CHILDREN, key);
            self.store.delete(keys::TREE_WANTED, key);
            return Ok(());
        };
        recount.children = recount.children.plus(corrected.totals_for(child));
        self.put(keys::TREE_CHILDREN, key, &corrected);
        self.want_file(recount.dir, child);
        Ok(())
    }

    fn finish_directory(&mut self, recount: &DirectoryRecount) -> Result<(), Fault> {
        let dir = recount.dir;
        let mut record = match self.read().inode(dir)? {
            Some(InodeRecord::Directory(record)) => record,
            Some(InodeRecord::File(_)) | None => return Ok(()), // removed since the start
        };
        record.entries = recount.entries;
        record.placeholders = recount.placeholders;
        record.reserved = recount.reserved;
        record.versions = recount.versions;
        self.put_directory(dir, record)?;
        let before = self.read().tree(dir)?;
        let tree = TreeRecord {
            direct: recount.direct,
            children: recount.children,
            ..before
        };
        self.put_tree(
            dir,
            ValueChange {
                before,
                after: tree,
            },
        )?;
        self.mark_tree(dir);
        Ok(())
    }
}
