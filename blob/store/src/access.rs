//! Opens block files and reads parts of them.

use std::fs::{File, Metadata};
use std::io::{self, IoSliceMut};
use std::os::unix::fs::{FileExt, MetadataExt as _};
use std::path::PathBuf;
use std::sync::Arc;

use eggs_proto::BlockId;
use eggs_proto::block::BlockRefusal;
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::ReadWriteFlags;

use crate::format::data_bytes;
use crate::packs::PackPlace;
use crate::{Disk, StoreError};

/// An open block file with a valid length, or the pack of a block.
#[derive(Debug)]
pub(crate) struct BlockFile {
    pub file: File,
    /// Bytes of data.
    pub size: u64,
    /// Where the block is in the file, if that is a pack.
    pub packed: Option<PackPlace>,
}

impl Disk {
    /// Returns the open file of a block, and opens it if necessary.
    pub(crate) fn open_block(&self, block: BlockId) -> Result<Arc<BlockFile>, StoreError> {
        if let Some(known) = self.open.get(block) {
            return Ok(known);
        }
        let opened = Arc::new(self.open_block_by_name(block)?);
        self.keep_open(block, opened.clone());
        Ok(opened)
    }

    /// Keeps a file open, unless the block was erased after the open call. An open file would keep
    /// the erased block's space.
    pub(crate) fn keep_open(&self, block: BlockId, file: Arc<BlockFile>) {
        self.open.keep_open(block, file.clone());
        // `erase` first removes the name, and then the file from the open ones. So one of both
        // sides notices.
        let is_gone = match file.packed {
            Some(place) => self.packs.find_block(block) != Some(place),
            None => file.file.metadata().is_ok_and(|found| found.nlink() == 0),
        };
        if is_gone {
            self.open.forget_block(block);
        }
    }

    /// The file that has a block, and its place if that file is a pack.
    fn locate_block(&self, block: BlockId) -> (PathBuf, Option<PackPlace>) {
        match self.packs.find_block(block) {
            Some(place) => (self.paths.pack_file(place.pack), Some(place)),
            None => (self.paths.block_file(block), None),
        }
    }

    /// Opens a block's file by its name, to see the state on the disk.
    pub(crate) fn open_block_by_name(&self, block: BlockId) -> Result<BlockFile, StoreError> {
        self.read_packs_of(block)?;
        let (path, packed) = self.locate_block(block);
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.refuse_if_missing()?;
                return Err(BlockRefusal::NotFound.into());
            }
            Err(error) => return Err(self.count_error("open a block file", error)),
        };
        let found = file
            .metadata()
            .map_err(|error| self.count_error("stat a block file", error))?;
        BlockFile::new(file, &found, packed).ok_or(BlockRefusal::Damaged.into())
    }

    /// Opens a block's file only if its name is cached, so the call never waits for the disk.
    pub(crate) fn open_block_if_cached(&self, block: BlockId) -> Option<BlockFile> {
        // Opening a FIFO or a device would also wait.
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let resolve = ResolveFlags::CACHED;
        let (path, packed) = self.locate_block(block);
        let file = File::from(openat2(CWD, &path, flags, Mode::empty(), resolve).ok()?);
        let found = file.metadata().ok().filter(Metadata::is_file)?;
        BlockFile::new(file, &found, packed)
    }

    /// Fills `buffer` from the file. A file that is too short is damaged.
    pub(crate) fn read_exactly(
        &self,
        file: &File,
        buffer: &mut [u8],
        offset: u64,
    ) -> Result<(), StoreError> {
        match file.read_exact_at(buffer, offset) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(BlockRefusal::Damaged.into())
            }
            Err(error) => Err(self.count_error("read a block file", error)),
        }
    }
}

impl BlockFile {
    /// Returns `None` if no block file can have this length.
    fn new(file: File, found: &Metadata, packed: Option<PackPlace>) -> Option<Self> {
        let size = match packed {
            Some(place) => place.size(),
            None => data_bytes(found.len())?,
        };
        Some(Self { file, size, packed })
    }

    pub(crate) fn data_offset(&self) -> u64 {
        self.packed.map_or(0, PackPlace::data_offset)
    }

    /// Offset of the page checksums in the file. The footer follows them.
    pub(crate) fn trailer_offset(&self) -> u64 {
        self.packed.map_or(self.size, PackPlace::trailer_offset)
    }

    /// Fills `buffer` from the page cache. Returns `false` if some of it is not cached, or after
    /// any error.
    pub(crate) fn read_cached(&self, buffer: &mut [u8], offset: u64) -> bool {
        let len = buffer.len();
        let mut into = [IoSliceMut::new(buffer)];
        let flags = ReadWriteFlags::NOWAIT;
        rustix::io::preadv2(&self.file, &mut into, offset, flags).is_ok_and(|read| read == len)
    }
}
