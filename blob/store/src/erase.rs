//! Erases a block for ever.

use std::{fs, io};

use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockFacts, BlockId, MacTag, Statement, Time, Tombstone};

use crate::counting::DirectoryCount;
use crate::tombstones::TombstoneStorage;
use crate::usage::counted_bytes;
use crate::{Disk, StoreError};

/// A certified order to erase a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EraseOrder {
    /// The block, as certified for its write.
    pub facts: BlockFacts,
    /// Expiry of the last capability for writing it.
    pub write_expiry: Time,
    pub capability: MacTag,
}

impl Disk {
    /// Erases a block and returns the proof. Missing and damaged blocks are accepted, too. The only
    /// space it needs is a tombstone's, which the reserve covers.
    pub fn erase(&self, order: &EraseOrder) -> Result<MacTag, StoreError> {
        let facts = &order.facts;
        if facts.disk_id != self.label.disk_id {
            return Err(BlockRefusal::WrongDisk.into());
        }
        let statement = Statement::MayErase(order.write_expiry);
        if !self.label.key.verify(statement, facts, &order.capability) {
            return Err(BlockRefusal::BadCapability.into());
        }
        self.check_writable()?;
        // The tombstone comes first, so a crash never leaves an erased block without one.
        let buried = self
            .tombstones
            .add_tombstone(&self.paths, Tombstone::new(facts.block, order.write_expiry))
            .map_err(|error| self.count_failed_change("make a tombstone", error))?;
        match buried {
            TombstoneStorage::OnDisk => self.sync_tombstones()?,
            TombstoneStorage::InMemory => {}
        }
        self.read_packs_of(facts.block)?;
        let mut names = self.directory_of(facts.block).names.lock();
        // Two writes can store both kinds, just when packs are allowed or full.
        let was_packed = self.erase_packed(facts.block)?;
        let was_file = self.remove_file(&mut names, facts.block)?;
        drop(names);
        // Sync even if the block is missing: an earlier removal may not be durable yet.
        if was_file || !was_packed {
            self.sync_slot(facts.block)?;
        }
        self.check_writable()?;
        Ok(self.label.key.sign(Statement::Erased, facts))
    }

    /// Returns false if the block has no file.
    fn remove_file(&self, names: &mut DirectoryCount, block: BlockId) -> Result<bool, StoreError> {
        let path = self.paths.block_file(block);
        let length = fs::metadata(&path).map(|found| found.len());
        match length.and_then(|length| fs::remove_file(&path).map(|()| length)) {
            Ok(length) => {
                self.open.forget_block(block);
                self.count_file(names, block, [Some(counted_bytes(length)), None]);
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(self.count_failed_change("remove a block file", error)),
        }
    }
}
