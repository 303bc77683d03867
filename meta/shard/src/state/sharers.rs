//! Extents that share their blocks: those of copies and versions, and the slices of one file.
//!
//! Each file has its own extent records, so readers see no difference. Records with the same blocks
//! form a group.
//!
//! **Invariant:** all extents of a group have the same blocks, and the table `sharers` has a row
//! for each. The blocks become garbage when the last extent of the group is removed.

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::{BlockId, InodeId};

use super::{KeyRange, ShardState, StateReader};
use crate::keys;
use crate::records::ExtentRecord;

impl StateReader<'_> {
    /// Up to `count` files of a group, with the offsets of their extents, in order.
    pub(crate) fn sharers(
        self,
        group: BlockId,
        count: usize,
    ) -> Result<Vec<(InodeId, u64)>, Fault> {
        let range = KeyRange::under(keys::SHARERS, &group.0.to_be_bytes());
        range.read_rows(self.store, count, |key, _| {
            let (_, file, offset) = keys::parse_sharer(key)?;
            Ok((file, offset))
        })
    }
}

impl ShardState<'_> {
    /// Prepares an extent for sharing: puts it into a group. Returns the record to copy.
    pub(crate) fn share_extent(
        &mut self,
        file: InodeId,
        record: ExtentRecord,
    ) -> Result<ExtentRecord, Fault> {
        let (None, group @ Some(_)) = (record.group, record.extent.first_block()) else {
            return Ok(record);
        };
        let record = ExtentRecord { group, ..record };
        self.put_extent(file, &record)?;
        Ok(record)
    }

    /// Removes an extent. Its blocks become garbage unless another extent shares them.
    pub(crate) fn release_extent(
        &mut self,
        file: InodeId,
        record: &ExtentRecord,
    ) -> Result<(), Fault> {
        self.remove_extent(file, record.extent.offset)?;
        self.discard_unshared(record)
    }

    /// Makes garbage of the blocks of a removed extent, unless another extent shares them.
    pub(super) fn discard_unshared(&mut self, record: &ExtentRecord) -> Result<(), Fault> {
        let is_shared = match record.group {
            Some(group) => self.keep_group_counted(group)?,
            None => false,
        };
        if is_shared && !planted(Bug::SharedBlocksDiscarded) {
            return Ok(());
        }
        self.discard_extent(record)
    }

    /// Writes an extent with repaired blocks, also to all files that share it.
    pub(crate) fn put_repaired_extent(
        &mut self,
        file: InodeId,
        record: &ExtentRecord,
    ) -> Result<(), Fault> {
        self.put_extent(file, record)?;
        let Some(group) = record.group.filter(|_| !planted(Bug::SharersNotRepaired)) else {
            return Ok(());
        };
        for (sharer, offset) in self.read().sharers(group, usize::MAX)? {
            if let Some(mut shared) = self.read().extent(sharer, offset)? {
                shared.extent.body = record.extent.body.clone();
                shared.write_expiry = record.write_expiry;
                self.put_extent(sharer, &shared)?;
            }
        }
        Ok(())
    }

    /// Updates the table `sharers` when an extent is written or removed.
    pub(super) fn list_sharer(
        &mut self,
        file: InodeId,
        old: Option<&ExtentRecord>,
        new: Option<&ExtentRecord>,
    ) {
        let key = |record: &ExtentRecord| {
            let group = record.group?;
            Some(keys::sharer(group, file, record.extent.offset))
        };
        let (old, new) = (old.and_then(key), new.and_then(key));
        if old == new {
            return;
        }
        if let Some(key) = old {
            self.store.delete(keys::SHARERS, &key);
        }
        if let Some(key) = new {
            self.store.put(keys::SHARERS, &key, &[]);
        }
    }
}
