//! The log of forwards, which says where re-encoded content is now (ADR 70).
//!
//! Each file `forwards/NUMBER` consists of [frames](crate::frames), each with a list of forwards in
//! postcard.
//!
//! A process never appends to a file of an earlier one, or after an error. So only the last frame
//! of a file can be torn. The oldest files are removed by size and not by age: no clock can lose
//! them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use eggs_durable::sync_directory;
use eggs_proto::block::BlockRefusal;
use eggs_proto::forward::ExtentForward;
use eggs_proto::{decode, encode};

use crate::frames::{read_frames, to_frame};
use crate::paths::parse_hex;
use crate::{Disk, StoreError};

/// A file gets no further frame from this size on. It is also the limit of one frame.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// The log may take this part of the disk.
const LOG_DIVISOR: u64 = 1000;
/// On small disks it may take this much, in bytes.
const LOG_BYTES_MIN: u64 = 64 << 20;

/// The file to which this process appends.
#[derive(Debug)]
pub(crate) struct OpenForwards {
    file: File,
    bytes: u64,
}

impl Disk {
    /// Stores forwards durably. It may use the reserve, because erasures wait for it.
    pub fn store_forwards(&self, forwards: &[ExtentForward]) -> Result<(), StoreError> {
        self.check_writable()?;
        let body = encode(&forwards);
        if body.len() as u64 > FILE_BYTES_MAX {
            return Err(BlockRefusal::Malformed.into());
        }
        let frame = to_frame(&body);
        let mut current = self.forwards.lock();
        let mut open = match current.take() {
            Some(open) if open.bytes < FILE_BYTES_MAX => open,
            Some(_) | None => self.rotate_forwards()?,
        };
        let written = open.file.write_all(&frame);
        written.map_err(|error| self.count_failed_change("append forwards", error))?;
        let synced = open.file.sync_data();
        synced.map_err(|error| self.fence("sync forwards", error))?;
        open.bytes += frame.len() as u64;
        *current = Some(open);
        Ok(())
    }

    /// Reads the first file whose number is at least `from`. Returns its number and its forwards.
    /// Damaged frames are left out: other disks have copies.
    pub fn read_forwards(
        &self,
        from: u64,
    ) -> Result<Option<(u64, Vec<ExtentForward>)>, StoreError> {
        let failed = |error| self.count_error("read forwards", error);
        let files = self.forward_files().map_err(failed)?;
        let Some((number, path)) = files.range(from..).next() else {
            return Ok(None);
        };
        let bytes = fs::read(path).map_err(failed)?;
        let lists = read_frames(&bytes).filter_map(|body| decode::<Vec<_>>(body?).ok());
        Ok(Some((*number, lists.flatten().collect())))
    }

    /// Removes the oldest files if the log is too large, and creates the next one.
    fn rotate_forwards(&self) -> Result<OpenForwards, StoreError> {
        let failed = |error| self.count_failed_change("begin a file of forwards", error);
        let dir = &self.paths.forwards;
        fs::create_dir_all(dir).map_err(failed)?;
        let files = self.forward_files().map_err(failed)?;
        let limit = LOG_BYTES_MIN.max(self.usage()?.capacity_bytes / LOG_DIVISOR);
        let mut newer_bytes = 0;
        for path in files.values().rev() {
            newer_bytes += fs::metadata(path).map_err(failed)?.len();
            if newer_bytes > limit {
                fs::remove_file(path).map_err(failed)?;
            }
        }
        let next = files
            .keys()
            .next_back()
            .map_or(0, |last| last.saturating_add(1));
        let file = File::create_new(dir.join(format!("{next:016x}"))).map_err(failed)?;
        for dir in [dir, &self.paths.root] {
            sync_directory(dir).map_err(|error| self.fence("sync forwards", error))?;
        }
        Ok(OpenForwards { file, bytes: 0 })
    }

    fn forward_files(&self) -> io::Result<BTreeMap<u64, PathBuf>> {
        let mut files = BTreeMap::new();
        let entries = match fs::read_dir(&self.paths.forwards) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if let Some(number) = entry.file_name().to_str().and_then(parse_hex) {
                files.insert(number, entry.path());
            }
        }
        Ok(files)
    }
}
