//! Notices that a disk has left its place, and keeps the mark that tells its states apart.
//!
//! The disk finds its files by their paths. After an unmount, a rename or a swap, these paths lead
//! to the bare mount point or to another disk.
//!
//! **Invariant:** the disk proves a change, or calls a block missing, only while its path leads to
//! the directory that it has opened.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use eggs_durable::WholeFile;
use eggs_proto::location::DiskMark;
use parking_lot::Mutex;

use crate::paths::DiskPaths;
use crate::{Disk, OpenError, StoreError};

/// The file of a mark has three numbers of 16 digits.
const MARK_BYTES_MAX: u64 = 64;

/// What identifies an open disk.
#[derive(Debug)]
pub(crate) struct DiskPresence {
    /// The directory of blocks. While it is open, no other file gets its inode number.
    _blocks: File,
    /// Its device and inode number.
    inode: (u64, u64),
    /// Its time of birth, or else its inode number. No copy of the files has the same.
    origin: u64,
    /// The content of the mark's file. Locked during I/O on that file.
    stored: Mutex<Vec<u8>>,
    /// The mark, and whether the registry has stored its `next`. Never locked during I/O.
    mark: Mutex<(DiskMark, bool)>,
    /// The disk has acknowledged a block since it drew its mark.
    is_written: AtomicBool,
    /// The last inspection found the files of the disk changed.
    is_foreign: AtomicBool,
}

impl DiskPresence {
    pub(crate) fn open(paths: &DiskPaths) -> Result<Self, OpenError> {
        let failed = || OpenError::io("open", &paths.blocks);
        let blocks = File::open(&paths.blocks).map_err(failed())?;
        let found = blocks.metadata().map_err(failed())?;
        let born = found.created().ok();
        let born = born.and_then(|born| born.duration_since(UNIX_EPOCH).ok());
        let origin = born.map_or(found.ino(), |born| born.as_nanos() as u64);
        let stored = read_mark(&paths.mark).map_err(OpenError::io("read", &paths.mark))?;
        let own = parse_mark(&stored).filter(|(_, of)| *of == origin);
        let mark = match own {
            Some((mark, _)) => mark,
            None if stored.is_empty() => DiskMark::default(),
            // A copy of files is not atomic. It may lack blocks, whatever its mark says.
            None => DiskMark {
                confirmed: origin,
                next: origin,
            },
        };
        Ok(Self {
            _blocks: blocks,
            inode: (found.dev(), found.ino()),
            origin,
            stored: Mutex::new(stored),
            mark: Mutex::new((mark, false)),
            is_written: AtomicBool::new(own.is_none()),
            is_foreign: AtomicBool::new(false),
        })
    }

    /// Notes that a block is durable.
    pub(crate) fn note_write(&self) {
        self.is_written.store(true, Ordering::Release);
    }
}

impl Disk {
    /// Fails if the path of the disk leads elsewhere. Costs one `stat`.
    pub(crate) fn refuse_if_missing(&self) -> Result<(), StoreError> {
        let is_elsewhere = match fs::metadata(&self.paths.blocks) {
            Ok(found) => (found.dev(), found.ino()) != self.presence.inode,
            Err(error) => is_absence(&error),
        };
        if is_elsewhere || self.presence.is_foreign.load(Ordering::Acquire) {
            return Err(StoreError::Missing);
        }
        Ok(())
    }

    /// Returns true if the disk is in its place, and no other program has emptied or reset it.
    /// While the result is false, the disk refuses all work.
    pub fn inspect_presence(&self) -> bool {
        let stored = self.presence.stored.lock();
        let is_gone = |path: &Path| fs::metadata(path).is_err_and(|error| is_absence(&error));
        let is_foreign = is_gone(&self.paths.label)
            || is_gone(&self.paths.slot_dir(0))
            || read_mark(&self.paths.mark).is_ok_and(|found| found != *stored);
        self.presence
            .is_foreign
            .store(is_foreign, Ordering::Release);
        self.refuse_if_missing().is_ok()
    }

    /// The mark of the disk. Does not access the disk.
    pub fn mark(&self) -> DiskMark {
        self.presence.mark.lock().0
    }

    /// Notes that the registry has stored this mark. Does not access the disk.
    pub fn confirm_mark(&self, confirmed: DiskMark) {
        let (mark, is_confirmed) = &mut *self.presence.mark.lock();
        *is_confirmed |= *mark == confirmed;
    }

    /// Draws a new mark, if the disk has new blocks and the registry has stored the old mark.
    /// Returns true if it did.
    pub fn advance_mark(&self) -> io::Result<bool> {
        let presence = &self.presence;
        let mut stored = presence.stored.lock();
        let (old, is_confirmed) = *presence.mark.lock();
        let may_write = is_confirmed && self.check_writable().is_ok();
        if !may_write || !presence.is_written.swap(false, Ordering::AcqRel) {
            return Ok(false);
        }
        let mut store = || {
            let (confirmed, next) = (old.next, getrandom::u64().map_err(io::Error::other)?);
            let text = format!("{confirmed:016x} {next:016x} {:016x}\n", presence.origin);
            let file = WholeFile {
                path: &self.paths.mark,
                unfinished: &self.paths.tmp.join("mark"),
                mode: 0o600,
            };
            let written = file.write(text.as_bytes());
            // A write may fail after its rename.
            if written.is_ok() || read_mark(file.path).is_ok_and(|found| found == text.as_bytes()) {
                *stored = text.into_bytes();
            }
            written.map(|()| DiskMark { confirmed, next })
        };
        let mark = store().inspect_err(|_| presence.note_write())?;
        *presence.mark.lock() = (mark, false);
        Ok(true)
    }
}

fn is_absence(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

/// A new disk has no such file, which reads as an empty one.
fn read_mark(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match File::open(path) {
        Ok(file) => drop(file.take(MARK_BYTES_MAX).read_to_end(&mut bytes)?),
        Err(error) if is_absence(&error) => {}
        Err(error) => return Err(error),
    }
    Ok(bytes)
}

/// Returns the mark, and the origin of the disk that has written it.
fn parse_mark(bytes: &[u8]) -> Option<(DiskMark, u64)> {
    let words = std::str::from_utf8(bytes).ok()?.split_whitespace();
    let mut numbers = words.map(|word| u64::from_str_radix(word, 16).ok());
    let mut number = || numbers.next().flatten();
    let (confirmed, next, origin) = (number()?, number()?, number()?);
    Some((DiskMark { confirmed, next }, origin))
}
