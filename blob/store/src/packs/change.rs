//! Adds blocks to packs, and removes them.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::Arc;

use eggs_durable::sync_directory;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, PAGE_BYTES};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::index::{OpenPack, PackFiles, PackWriter};
use super::table::{ENTRY_BYTES, FIRST_PAGE, TABLE_BYTES};
use super::{PACKED_BYTES_MAX, PackPlace};
use crate::label::{DiskLabel, DiskLayout};
use crate::paths::{BlockHash, slot_of};
use crate::shared_sync::SharedSync;
use crate::usage::SpaceReservation;
use crate::write::CheckedWrite;
use crate::{Disk, OpenError, StoreError};

/// A new block in a pack, before the flush.
struct UnsyncedBlock<'a> {
    writer: Arc<PackWriter>,
    place: PackPlace,
    _room: SpaceReservation<'a>,
}

/// Frees a range of a file.
pub(super) fn punch_hole(file: &File, offset: u64, bytes: u64) -> rustix::io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    fallocate(file, flags, offset, bytes)
}

impl Disk {
    /// Puts small blocks into packs from now on, if the file system can punch holes. Only the first
    /// call of a process does anything.
    pub fn allow_packs(&self) {
        // The label must not end up on another disk.
        if self.packing.get().is_some() || self.refuse_if_missing().is_err() {
            return;
        }
        self.packing.get_or_init(|| {
            self.prepare_packs().unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot use pack files; each small block gets its own file until eggsblocks restarts");
                false
            })
        });
    }

    /// Returns false if the file system cannot free a part of a file.
    fn prepare_packs(&self) -> Result<bool, OpenError> {
        let probe = self.paths.tmp.join("probe");
        let file = File::create(&probe).map_err(OpenError::io("create", &probe))?;
        let punched = punch_hole(&file, 0, PAGE_BYTES as u64);
        let _ = fs::remove_file(&probe); // the next open removes leftovers
        match punched {
            Ok(()) => {}
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => return Ok(false),
            Err(error) => return Err(OpenError::io("punch a hole into", &probe)(error.into())),
        }
        // An earlier process may have done this without a sync.
        let packs = &self.paths.packs;
        fs::create_dir_all(packs).map_err(OpenError::io("create", packs))?;
        let root = &self.paths.root;
        sync_directory(root).map_err(OpenError::io("sync", root))?;
        if self.label.layout == DiskLayout::Files {
            let label = DiskLabel {
                layout: DiskLayout::FilesAndPacks,
                ..self.label.clone()
            };
            label.write(&self.paths)?;
        }
        Ok(true)
    }

    /// Returns true if a new block of this size goes into a pack.
    pub(crate) fn should_pack(&self, size: u64) -> bool {
        size <= PACKED_BYTES_MAX
            && self.packing.get() == Some(&true)
            && self.counters.packed().blocks < self.options.packed_blocks_max as u64
    }

    /// Stores different blocks in packs, durably, with one flush of each pack.
    pub(crate) fn write_packed(&self, blocks: &[CheckedWrite<'_>]) -> Vec<Result<(), StoreError>> {
        // One write of a block at a time, so that it gets only one place. All threads take these
        // locks in the same order.
        let slots = BTreeMap::from_iter(
            blocks
                .iter()
                .map(|it| it.order.facts.block)
                .map(|block| (slot_of(block), self.directory_of(block))),
        );
        let _names = Vec::from_iter(slots.into_values().map(|slot| slot.names.lock()));
        let written = Vec::from_iter(blocks.iter().map(|it| self.write_unsynced(it)));
        let mut synced = None;
        let finish = |(written, block): (Result<_, StoreError>, &CheckedWrite<'_>)| {
            let Some(UnsyncedBlock {
                writer,
                place,
                _room,
            }) = written?
            else {
                return Ok(());
            };
            if synced != Some(place.pack) {
                let flushed = writer.sync.sync(|| writer.file.sync_data());
                flushed.map_err(|error| self.fence("sync a pack", error))?;
                synced = Some(place.pack);
            }
            self.packs
                .places
                .write()
                .insert(BlockHash::of_block(block.order.facts.block), place);
            self.counters
                .add_packed([place.size()].into_iter().collect());
            Ok(())
        };
        written.into_iter().zip(blocks).map(finish).collect()
    }

    /// Writes a block into a pack. Returns `None` if it had a place, and is durable there.
    fn write_unsynced(
        &self,
        checked: &CheckedWrite<'_>,
    ) -> Result<Option<UnsyncedBlock<'_>>, StoreError> {
        let CheckedWrite {
            order,
            payload,
            trailer,
            ..
        } = checked;
        let block = order.facts.block;
        self.tombstones.check_write(order)?;
        let write = |file: &File, place: PackPlace| {
            file.write_all_at(payload, place.data_offset())?;
            file.write_all_at(&place.encode(block, trailer), place.entry_offset())
        };
        let unsynced = |error| self.fence("sync a pack", error);
        if let Some(place) = self.packs.find_block(block) {
            if place.size() != payload.len() as u64 {
                return Err(BlockRefusal::BadPayload.into());
            }
            // Also a whole block: after a failed fsync, only the page cache may have it.
            let file = self.open_pack(place).map_err(|e| self.fail_write(e))?;
            write(&file, place).map_err(|error| self.fail_write(error))?;
            return file.sync_data().map(|()| None).map_err(unsynced);
        }
        let _room = self.reserve_space((payload.len() + ENTRY_BYTES) as u64)?;
        let (writer, place) = self.reserve_place(payload.len())?;
        if let Err(error) = write(&writer.file, place) {
            self.free_place(&writer.file, place);
            return Err(self.fail_write(error));
        }
        Ok(Some(UnsyncedBlock {
            writer,
            place,
            _room,
        }))
    }

    /// Removes a block from its pack, durably. Returns false if it is not packed. The caller holds
    /// the lock of the block's names.
    pub(crate) fn erase_packed(&self, block: BlockId) -> Result<bool, StoreError> {
        let Some(place) = self.packs.find_block(block) else {
            return Ok(false);
        };
        let cleared = self.open_pack(place).and_then(|file| {
            file.write_all_at(&[0; ENTRY_BYTES], place.entry_offset())?;
            Ok(file)
        });
        match cleared {
            Ok(file) => {
                let synced = file.sync_data();
                synced.map_err(|error| self.fence("sync a pack", error))?;
                self.forget_packed(block, place);
                self.free_place(&file, place);
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.forget_packed(block, place);
            }
            Err(error) => return Err(self.count_failed_change("clear an entry of a pack", error)),
        }
        Ok(true)
    }

    fn forget_packed(&self, block: BlockId, place: PackPlace) {
        self.packs
            .places
            .write()
            .remove(&BlockHash::of_block(block));
        self.open.forget_block(block);
        self.counters
            .remove_packed([place.size()].into_iter().collect());
    }

    fn open_pack(&self, place: PackPlace) -> io::Result<File> {
        let path = self.paths.pack_file(place.pack);
        OpenOptions::new().write(true).open(path)
    }

    /// Reserves an entry and pages in the open pack.
    fn reserve_place(&self, bytes: usize) -> Result<(Arc<PackWriter>, PackPlace), StoreError> {
        let mut files = self.packs.files.lock();
        let open = match files.open.take() {
            Some(open) => open,
            None => self.create_pack(&mut files)?,
        };
        let place = PackPlace {
            pack: open.number,
            entry: open.next_entry,
            page: open.next_page,
            pages: (bytes / PAGE_BYTES) as u8,
        };
        *files.used.entry(place.pack).or_default() += 1;
        let writer = open.writer.clone();
        files.open = place.entry.checked_add(1).map(|next_entry| OpenPack {
            next_entry,
            next_page: place.page + u16::from(place.pages),
            ..open
        });
        Ok((writer, place))
    }

    /// Creates an empty pack with a durable name.
    fn create_pack(&self, files: &mut PackFiles) -> Result<OpenPack, StoreError> {
        let number = files.next;
        files.next = number.checked_add(1).ok_or(BlockRefusal::NoSpace)?;
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(0o600);
        let file = (options.open(self.paths.pack_file(number)))
            .and_then(|file| file.set_len(TABLE_BYTES as u64).map(|()| file))
            .map_err(|error| self.fail_write(error))?;
        let synced = (file.sync_all()).and_then(|()| sync_directory(&self.paths.packs));
        synced.map_err(|error| self.fence("sync a new pack", error))?;
        let sync = SharedSync::default();
        Ok(OpenPack {
            number,
            writer: Arc::new(PackWriter { file, sync }),
            next_entry: 0,
            next_page: FIRST_PAGE,
        })
    }

    /// Frees the data of a place without an entry, and removes a pack that is empty then. The next
    /// start repeats what fails here.
    fn free_place(&self, file: &File, place: PackPlace) {
        if let Err(error) = punch_hole(file, place.data_offset(), place.size()) {
            drop(self.count_error("free the space of a packed block", error.into()));
        }
        let mut files = self.packs.files.lock();
        let used = files.used.entry(place.pack).or_insert(1);
        *used -= 1;
        if *used == 0 {
            files.used.remove(&place.pack);
            files.open.take_if(|open| open.number == place.pack);
            drop(files);
            let _ = fs::remove_file(self.paths.pack_file(place.pack));
        }
    }
}
