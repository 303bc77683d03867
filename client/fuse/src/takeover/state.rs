//! The state that a daemon leaves for the next one when it is asked to hand the mount over.
//!
//! The file has a header, the bytes that programs have written and the cluster does not have, and
//! the [`MountState`]. The header is written last, so a state is there whole or not at all.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

use bytes::Bytes;
use eggs_proto::InodeId;
use eggs_proto::shard::FilePlace;
use serde::{Deserialize, Serialize};

use super::handed_file::HandedFile;
use crate::files::spool::SpoolFile;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::pause::LockWaiter;
use crate::tables::names::NameTable;

/// The format of the file and of all types in it. With another one, the next daemon acts as after a
/// crash.
pub(super) const STATE_FORMAT: u64 = 5;
/// The format, and the offset and length of the [`MountState`].
const HEADER_BYTES: usize = 24;

/// All that the ledger does not say.
#[derive(Serialize, Deserialize)]
pub(crate) struct MountState {
    pub(super) names: NameTable,
    pub(super) places: Vec<(InodeId, FilePlace)>,
    pub(super) files: Vec<HandedFile>,
    pub(crate) waiters: Vec<LockWaiter>,
}

/// The file of the state. It is empty while a daemon serves.
pub(crate) struct StateFile {
    file: SpoolFile,
    end: u64,
}

impl AsFd for StateFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.0.as_fd()
    }
}

impl StateFile {
    /// Makes the file on a disk, because unsaved bytes may not fit into memory.
    pub(crate) fn create(dir: &Path) -> io::Result<Self> {
        tempfile::tempfile_in(dir).map(Self::new)
    }

    pub(crate) fn new(file: File) -> Self {
        Self {
            file: SpoolFile(file.into()),
            end: HEADER_BYTES as u64,
        }
    }

    /// The offset of the next appended bytes.
    pub(super) const fn end(&self) -> u64 {
        self.end
    }

    pub(super) async fn append(&mut self, bytes: Bytes) -> FsResult<()> {
        let end = self.end + bytes.len() as u64;
        self.file.write(self.end, bytes).await?;
        self.end = end;
        Ok(())
    }

    pub(super) async fn read(&self, offset: u64, len: usize) -> FsResult<Bytes> {
        self.file.read(offset, len).await
    }

    pub(super) async fn save(&mut self, state: &MountState) -> FsResult<()> {
        let bytes = postcard::to_vec(state).map_err(|_| Errno::INVAL)?;
        let header = [STATE_FORMAT, self.end, bytes.len() as u64].map(u64::to_le_bytes);
        self.append(bytes.into()).await?;
        self.file.write(0, header.concat().into()).await
    }

    /// The state, or why there is none.
    pub(crate) async fn load(&self) -> Result<MountState, &'static str> {
        let header = self.read(0, HEADER_BYTES).await.unwrap_or_default();
        let numbers = header.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        let size = self.file.0.metadata().map_or(0, |file| file.len());
        match numbers.collect::<Vec<_>>()[..] {
            [] | [0, ..] => Err("it has ended without handing over"),
            [STATE_FORMAT, offset, len] if len <= size => {
                let bytes = self.read(offset, len as usize).await.unwrap_or_default();
                postcard::from_bytes(&bytes).map_err(|_| "its state is damaged")
            }
            _ => Err("its state has another format"),
        }
    }

    /// Empties the file, because the state is about to be outdated.
    pub(crate) fn erase(&self) -> io::Result<()> {
        self.file.0.set_len(0)
    }
}
