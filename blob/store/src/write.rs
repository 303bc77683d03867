//! Writes a block: checks the capability, verifies the payload, makes it durable, and proves it.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use eggs_durable::sync_directory;
use eggs_proto::block::BlockRefusal;
pub use eggs_proto::block::WriteOrder;
use eggs_proto::{
    BlockFacts, BlockId, MacTag, Statement, Time, WritePermission, is_capability_valid,
};

use crate::format::{build_trailer, file_bytes, is_block_size};
use crate::packs::PACKED_BYTES_MAX;
use crate::paths::slot_of;
use crate::usage::counted_bytes;
use crate::write_contents::{WriteMode, write_contents};
use crate::{BlockSummary, Disk, StoreError};

/// Most further threads that write the large blocks of one request.
const WRITE_THREADS_MAX: usize = 3;

/// A write that the disk accepts.
pub(crate) struct CheckedWrite<'a> {
    pub(crate) order: &'a WriteOrder,
    pub(crate) payload: &'a [u8],
    pub(crate) trailer: Vec<u8>,
    _claim: Option<ClaimedBlock<'a>>,
}

/// What a disk has of a block before a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoredCopy {
    Missing,
    Damaged,
    Whole,
}

/// A temporary file, removed on drop unless it was published.
struct TemporaryFile {
    path: PathBuf,
    published: bool,
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if !self.published {
            let _ = fs::remove_file(&self.path); // the next open removes leftovers
        }
    }
}

/// A preallocated block that one thread writes.
struct ClaimedBlock<'a>(&'a Disk, BlockId);

impl Drop for ClaimedBlock<'_> {
    fn drop(&mut self) {
        self.0.claimed.lock().remove(&self.1);
    }
}

impl Disk {
    /// Stores a block durably and returns the proof. An existing block is proved again, and a
    /// damaged one is replaced unless it was preallocated.
    pub fn write(
        &self,
        order: &WriteOrder,
        payload: &[u8],
        now: Time,
    ) -> Result<MacTag, StoreError> {
        self.write_many(&[(order, payload)], now).swap_remove(0)
    }

    /// Like [`Disk::write`], with one result for each block. Small blocks share one flush. A second
    /// order for the same block is refused.
    pub fn write_many<'a>(
        &'a self,
        blocks: &[(&'a WriteOrder, &'a [u8])],
        now: Time,
    ) -> Vec<Result<MacTag, StoreError>> {
        let (mut seen, mut results, mut places, mut packed) =
            (BTreeSet::new(), Vec::new(), Vec::new(), Vec::new());
        let begin = |(order, payload): (&'a WriteOrder, &'a [u8]), is_new| match is_new {
            true => self.begin_write(order, payload, now),
            false => Err(BlockRefusal::Malformed.into()),
        };
        // Each large block waits for the flush of its own file. So the first few do that together.
        let all = std::thread::scope(|scope| {
            let mut threads = blocks.len().min(WRITE_THREADS_MAX + 1).saturating_sub(1);
            let started = Vec::from_iter(blocks.iter().map(|block| {
                let is_new = seen.insert(block.0.facts.block);
                if threads > 0 && block.0.facts.size > PACKED_BYTES_MAX {
                    threads -= 1;
                    let thread = std::thread::Builder::new();
                    if let Ok(thread) = thread.spawn_scoped(scope, move || begin(*block, is_new)) {
                        return Err(thread);
                    }
                }
                Ok(begin(*block, is_new))
            }));
            Vec::from_iter(started.into_iter().map(|it| {
                it.unwrap_or_else(|thread| thread.join().unwrap_or_else(|it| resume_unwind(it)))
            }))
        });
        for (index, begun) in all.into_iter().enumerate() {
            places.extend(matches!(begun, Ok(Some(_))).then_some(index));
            results.push(begun.map(|write| packed.extend(write)));
        }
        for (index, result) in places.into_iter().zip(self.write_packed(&packed)) {
            results[index] = result;
        }
        let prove = |(written, (order, _)): (Result<(), StoreError>, &(&WriteOrder, _))| {
            written?;
            self.check_writable()?;
            self.presence.note_write();
            Ok(self.label.key.sign(Statement::Written, &order.facts))
        };
        results.into_iter().zip(blocks).map(prove).collect()
    }

    /// Stores a block in a file of its own, or returns it if it belongs into a pack.
    fn begin_write<'a>(
        &'a self,
        order: &'a WriteOrder,
        payload: &'a [u8],
        now: Time,
    ) -> Result<Option<CheckedWrite<'a>>, StoreError> {
        let facts = &order.facts;
        let permission = self.admit_write(order, payload, now)?;
        let _claim = self.claim_block(facts.block, permission)?;
        let (trailer, checksum) = build_trailer(facts.block, payload);
        if checksum != facts.checksum {
            return Err(BlockRefusal::BadPayload.into());
        }
        self.check_writable()?;
        let found = self.verify_stored(facts)?;
        if found == StoredCopy::Damaged && permission == WritePermission::Preallocated {
            return Err(BlockRefusal::Damaged.into()); // it may have had other content
        }
        let is_packed = self.packs.find_block(facts.block).is_some();
        if is_packed || (found == StoredCopy::Missing && self.should_pack(facts.size)) {
            return Ok(Some(CheckedWrite {
                order,
                payload,
                trailer,
                _claim,
            }));
        } else if found == StoredCopy::Whole {
            // An earlier write may have been interrupted before its name was durable.
            self.sync_slot(facts.block)?;
        } else {
            let length = file_bytes(facts.size);
            let _room = self.reserve_space(length)?;
            let mut temporary = self.write_temporary(facts.block, payload, &trailer)?;
            self.publish_block(order, &mut temporary, length)?;
            self.sync_slot(facts.block)?;
        }
        Ok(None)
    }

    /// Checks the order before any work with the disk or the payload's content.
    fn admit_write(
        &self,
        order: &WriteOrder,
        payload: &[u8],
        now: Time,
    ) -> Result<WritePermission, StoreError> {
        let facts = &order.facts;
        if facts.disk_id != self.label.disk_id {
            return Err(BlockRefusal::WrongDisk.into());
        }
        let permission = (self.label.key).verify_write(order.expiry, facts, &order.capability);
        let permission = permission.ok_or(BlockRefusal::BadCapability)?;
        if !is_capability_valid(order.expiry, now) {
            return Err(BlockRefusal::Expired.into());
        }
        self.tombstones.check_write(order)?;
        if !is_block_size(facts.size) || payload.len() as u64 != facts.size {
            return Err(BlockRefusal::BadPayload.into());
        }
        Ok(permission)
    }

    /// Keeps other writes of a preallocated block out, because they may have other content.
    fn claim_block(
        &self,
        block: BlockId,
        permission: WritePermission,
    ) -> Result<Option<ClaimedBlock<'_>>, BlockRefusal> {
        match permission {
            WritePermission::Exact => Ok(None),
            WritePermission::Preallocated if self.claimed.lock().insert(block) => {
                Ok(Some(ClaimedBlock(self, block)))
            }
            WritePermission::Preallocated => Err(BlockRefusal::Overloaded),
        }
    }

    fn verify_stored(&self, facts: &BlockFacts) -> Result<StoredCopy, StoreError> {
        let certified = BlockSummary {
            size: facts.size,
            checksum: facts.checksum,
        };
        match self.check_block(facts.block) {
            Ok(found) if found == certified => Ok(StoredCopy::Whole),
            // A shard uses each block id once, and a preallocated block keeps its first content.
            Ok(_) => Err(BlockRefusal::BadPayload.into()),
            Err(StoreError::Refused(BlockRefusal::NotFound)) => Ok(StoredCopy::Missing),
            Err(StoreError::Refused(BlockRefusal::Damaged)) => Ok(StoredCopy::Damaged),
            Err(error) => Err(error),
        }
    }

    /// Writes the file under a temporary name and makes its content durable.
    fn write_temporary(
        &self,
        block: BlockId,
        payload: &[u8],
        trailer: &[u8],
    ) -> Result<TemporaryFile, StoreError> {
        let number = self.temporary.fetch_add(1, Ordering::Relaxed);
        let temporary = TemporaryFile {
            path: self.paths.tmp.join(format!("{block}.{number}")),
            published: false,
        };
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary.path)
            .map_err(|error| self.fail_write(error))?;
        let mode = WriteMode::for_buffer(payload, self.options.direct_bytes_min);
        write_contents(&file, payload, trailer, mode).map_err(|error| self.fail_write(error))?;
        file.sync_data()
            .map_err(|error| self.fence("sync a block file", error))?;
        Ok(temporary)
    }

    /// Gives a complete file its final name.
    fn publish_block(
        &self,
        order: &WriteOrder,
        temporary: &mut TemporaryFile,
        length: u64,
    ) -> Result<(), StoreError> {
        let block = order.facts.block;
        let slot = self.directory_of(block);
        let path = self.paths.block_file(block);
        let mut names = slot.names.lock();
        // Check again under the lock: the block may have been erased meanwhile.
        self.tombstones.check_write(order)?;
        let replaced = fs::metadata(&path).ok().map(|found| found.len());
        fs::rename(&temporary.path, &path).map_err(|error| self.fail_write(error))?;
        temporary.published = true;
        if replaced.is_some() {
            self.open.forget_block(block);
        }
        let sizes = [replaced, Some(length)].map(|length| length.map(counted_bytes));
        self.count_file(&mut names, block, sizes);
        Ok(())
    }

    /// Makes the name of a block, or its absence, durable.
    pub(crate) fn sync_slot(&self, block: BlockId) -> Result<(), StoreError> {
        self.directory_of(block)
            .sync
            .sync(|| sync_directory(&self.paths.slot_dir(slot_of(block))))
            .map_err(|error| self.fence("sync a directory of blocks", error))
    }

    /// A full disk is a refusal. Nothing was acknowledged, so the disk is not fenced.
    pub(crate) fn fail_write(&self, error: io::Error) -> StoreError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                BlockRefusal::NoSpace.into()
            }
            _ => self.count_failed_change("write a block file", error),
        }
    }
}
