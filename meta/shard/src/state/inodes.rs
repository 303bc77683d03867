//! Inodes, with the usage counters and the indexes of deadlines and drafts.

use std::borrow::Cow;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::snapshot::SnapshotCatalog;
use eggs_proto::{InodeId, Refusal};

use super::flash_queues::flash_rows;
use super::parents::with_stored_parents;
use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{DirectoryRecord, FileLifecycle, FileRecord, InodeRecord, ShardCounters};
use crate::result::OpResult;

impl StateReader<'_> {
    /// An inode of this shard, if it exists.
    pub(crate) fn inode(self, id: InodeId) -> Result<Option<InodeRecord>, Fault> {
        let stored = self.get(keys::INODES, &keys::inode(id))?;
        Ok(stored.or_else(|| self.untouched_root(id)))
    }

    /// Many inodes of this shard, in the order of `ids`.
    pub(crate) fn inodes(self, ids: &[InodeId]) -> Result<Vec<Option<InodeRecord>>, Fault> {
        let keys: Vec<_> = ids.iter().map(|id| keys::inode(*id).to_vec()).collect();
        let found = self.store.get_many(keys::INODES, &keys)?;
        let decode = |(id, bytes): (&InodeId, Option<Vec<u8>>)| match bytes {
            Some(bytes) => from_bytes(&bytes).map(Some),
            None => Ok(self.untouched_root(*id)),
        };
        ids.iter().zip(found).map(decode).collect()
    }

    /// The root directory, which exists before its first write.
    fn untouched_root(self, id: InodeId) -> Option<InodeRecord> {
        let root = id == InodeId::ROOT && self.shard == id.shard();
        root.then(|| InodeRecord::Directory(DirectoryRecord::untouched_root()))
    }

    /// Refuses inodes of other shards.
    pub(crate) fn check_shard(self, id: InodeId) -> Result<(), Refusal> {
        if id.shard() == self.shard {
            Ok(())
        } else {
            Err(Refusal::WrongShard)
        }
    }

    /// Refuses inodes of other shards, and those of snapshots.
    pub(crate) fn check_changeable(self, id: InodeId) -> Result<(), Refusal> {
        self.check_shard(id)?;
        match id.is_read_only() {
            true => Err(Refusal::ReadOnly),
            false => Ok(()),
        }
    }

    pub(crate) fn directory(self, id: InodeId) -> OpResult<DirectoryRecord> {
        self.check_changeable(id)?;
        if !id.is_directory() {
            return Err(Refusal::NotDirectory.into());
        }
        match self.inode(id)? {
            Some(InodeRecord::Directory(directory)) => Ok(directory),
            Some(InodeRecord::File(_)) => Err(wrong_kind(id).into()),
            None => Err(Refusal::NotFound.into()),
        }
    }

    /// A file or symlink of this shard.
    pub(crate) fn file(self, id: InodeId) -> OpResult<FileRecord> {
        self.check_changeable(id)?;
        if id.is_directory() {
            return Err(Refusal::IsDirectory.into());
        }
        match self.inode(id)? {
            Some(InodeRecord::File(file)) => Ok(file),
            Some(InodeRecord::Directory(_)) => Err(wrong_kind(id).into()),
            None => Err(Refusal::NotFound.into()),
        }
    }
}

fn wrong_kind(id: InodeId) -> Fault {
    Fault::Damaged(format!("inode {id} is stored as another kind"))
}

impl ShardState<'_> {
    pub(crate) fn put_inode(&mut self, id: InodeId, record: &InodeRecord) -> Result<(), Fault> {
        let old = self.read().inode(id)?;
        self.put_over(id, old.as_ref(), record)
    }

    /// Writes a new inode that is no draft. The caller knows that it does not exist yet.
    pub(crate) fn put_fresh_inode(
        &mut self,
        id: InodeId,
        record: &InodeRecord,
    ) -> Result<(), Fault> {
        self.write_inode(id, None, record).map(drop)
    }

    /// Writes an inode over the record that the caller has read. Also updates the dentry that
    /// caches its attributes, and the totals of the directories that count it.
    pub(crate) fn put_over(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        record: &InodeRecord,
    ) -> Result<(), Fault> {
        let stored = self.write_inode(id, old, record)?;
        self.replace_flash_rows([old, Some(&*stored)].map(|side| flash_rows(id, side)))?;
        self.list_draft(id, old, Some(record))?;
        self.list_held(id, old, record);
        self.note_inheritance(old, record)?;
        self.note_inode_change(id, old, record)?;
        self.update_parents(id, old, record)?;
        self.update_cached(id, old, record)
    }

    /// Returns the record as it is stored.
    fn write_inode<'r>(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        record: &'r InodeRecord,
    ) -> Result<Cow<'r, InodeRecord>, Fault> {
        // Either the caller is wrong, or a damaged counter has issued the id twice.
        if cfg!(any(test, debug_assertions)) && self.read().inode(id)?.as_ref() != old {
            return Err(Fault::Damaged(format!("{id} has an unexpected record")));
        }
        self.account_inode(id, old, Some(record));
        let record = with_stored_parents(old, record);
        self.put(keys::INODES, &keys::inode(id), &*record);
        Ok(record)
    }

    /// Writes a file or symlink.
    pub(crate) fn put_file(&mut self, id: InodeId, record: FileRecord) -> Result<(), Fault> {
        self.put_inode(id, &InodeRecord::File(record))
    }

    pub(crate) fn put_directory(
        &mut self,
        id: InodeId,
        record: DirectoryRecord,
    ) -> Result<(), Fault> {
        self.put_inode(id, &InodeRecord::Directory(record))
    }

    /// Removes an inode with its extended attributes and its last use, and the delegation and
    /// schedule of a directory.
    pub(crate) fn remove_inode(&mut self, id: InodeId) -> Result<(), Fault> {
        let old = self.read().inode(id)?;
        self.account_inode(id, old.as_ref(), None);
        self.list_draft(id, old.as_ref(), None)?;
        self.replace_flash_rows([old.as_ref(), None].map(|side| flash_rows(id, side)))?;
        self.remove_xattrs(id)?;
        self.remove_use_records(id)?;
        if id.is_directory() && self.read().delegation(id)?.is_some() {
            self.put_delegation(id, None);
        }
        if id.is_directory() && self.read().catalog(id)? != SnapshotCatalog::default() {
            self.put_catalog(id, SnapshotCatalog::default())?;
        }
        self.store.delete(keys::INODES, &keys::inode(id));
        Ok(())
    }

    /// Adds one to the number of owners of a file. Ignores directories and inodes of other shards.
    pub(crate) fn add_owner(&mut self, id: InodeId) -> OpResult<()> {
        self.change_owners(id, |owners| owners.saturating_add(1))
    }

    /// Subtracts one from the number of owners of a file.
    pub(crate) fn remove_owner(&mut self, id: InodeId) -> OpResult<()> {
        self.change_owners(id, |owners| owners.saturating_sub(1))
    }

    fn change_owners(&mut self, id: InodeId, change: impl Fn(u32) -> u32) -> OpResult<()> {
        if id.is_directory() || id.shard() != self.shard {
            return Ok(());
        }
        let mut file = self.read().file(id)?;
        let (FileLifecycle::Published { owners, .. } | FileLifecycle::CrossLinked { owners, .. }) =
            &mut file.lifecycle
        else {
            return Err(Refusal::NotFound.into()); // transient files have no dentries
        };
        *owners = change(*owners);
        Ok(self.put_file(id, file)?)
    }

    fn account_inode(&mut self, id: InodeId, old: Option<&InodeRecord>, new: Option<&InodeRecord>) {
        if let Some(old) = old
            && !planted(Bug::UsageCountedTwice)
        {
            uncount_inode(&mut self.counters, old);
        }
        if let Some(new) = new {
            count_inode(&mut self.counters, new);
        }
        if let Some(recount) = &mut self.recount {
            recount.inode_changed(id, old, new);
        }
        let (before, after) = (old.and_then(deadline_of), new.and_then(deadline_of));
        if before != after {
            if let Some(before) = before {
                let key = keys::transient(before, id);
                self.store.delete(keys::TRANSIENTS, &key);
            }
            if let Some(after) = after {
                let key = keys::transient(after, id);
                self.store.put(keys::TRANSIENTS, &key, &[]);
            }
        }
    }
}

fn deadline_of(record: &InodeRecord) -> Option<eggs_proto::Time> {
    match record {
        InodeRecord::File(file) => file.deadline(),
        InodeRecord::Directory(_) => None,
    }
}

/// Adds an inode to the counters. Files count with their bytes, published or not. Symlink targets
/// count as metadata.
pub(crate) fn count_inode(counters: &mut ShardCounters, record: &InodeRecord) {
    match record {
        InodeRecord::Directory(_) => counters.directories = counters.directories.wrapping_add(1),
        InodeRecord::File(file) => {
            match file.lifecycle {
                FileLifecycle::Transient(_) => {
                    counters.transients = counters.transients.wrapping_add(1)
                }
                FileLifecycle::Published { .. }
                | FileLifecycle::CrossLinked { .. }
                | FileLifecycle::Held { .. } => counters.files = counters.files.wrapping_add(1),
            }
            counters.bytes = counters.bytes.wrapping_add(file.content_bytes());
            counters.physical_bytes = counters
                .physical_bytes
                .wrapping_add(u128::from(file.physical_bytes()));
        }
    }
}

/// The opposite of [`count_inode`].
pub(crate) fn uncount_inode(counters: &mut ShardCounters, record: &InodeRecord) {
    match record {
        InodeRecord::Directory(_) => counters.directories = counters.directories.wrapping_sub(1),
        InodeRecord::File(file) => {
            match file.lifecycle {
                FileLifecycle::Transient(_) => {
                    counters.transients = counters.transients.wrapping_sub(1)
                }
                FileLifecycle::Published { .. }
                | FileLifecycle::CrossLinked { .. }
                | FileLifecycle::Held { .. } => counters.files = counters.files.wrapping_sub(1),
            }
            counters.bytes = counters.bytes.wrapping_sub(file.content_bytes());
            counters.physical_bytes = counters
                .physical_bytes
                .wrapping_sub(u128::from(file.physical_bytes()));
        }
    }
}
