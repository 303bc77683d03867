//! Adds, pins and evicts pieces. All of it blocks, and holds the lock of the ledger.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use eggs_proto::Time;
use rustix::fs::{FlockOperation, flock};

use super::history::{CacheMiss, HISTORY_SHARE};
use super::ledger::{CacheLedger, PIN_BIT, UsedSpace};
use super::piece::{PieceRange, PieceState, bucket_path, if_present};

/// The sizes of a cache, and that of a new one without a given size, in bytes.
pub(super) const SIZES: RangeInclusive<u64> = 16 << 20..=16 << 40;
const DEFAULT_BYTES: u64 = 10 << 30;
/// Has the size in decimal digits. Its modification time is that of the last hit.
pub(super) const SIZE_FILE: &str = "size";
/// The cache leaves 1 % of its file system free, but at most this many bytes.
const RESERVE_BYTES_MAX: u64 = 1 << 30;
/// Most pieces that a process remembers for eviction. They take about 3 MB.
const CANDIDATES_MAX: usize = 16_384;
/// The pieces that a process looks at when it first needs room, and each further time.
const FIRST_SCAN_PIECES: i64 = 4096;
const SCAN_PIECES: i64 = 4;
pub(super) const PRIVATE: u32 = 0o600;

/// Why pages are stored.
#[derive(Clone, Copy)]
pub(super) enum StoreReason {
    /// A reader has missed them at this time.
    Missed(Time),
    /// A user wants them in place of whatever was not used since that time.
    Warmed(Time),
}

/// The directory of a cache, as one process knows it.
pub(super) struct PieceStore {
    dir: PathBuf,
    /// The last size that the directory had, in bytes.
    size: u64,
    /// The coldest unpinned pieces that the scans have met, with their last uses and buckets.
    candidates: BTreeSet<(Time, u8, PathBuf)>,
    next_bucket: u8,
    scan_credit: i64,
    /// The last search, and the evictions before it. Without one since, a repeat would be in vain.
    searched_since: Option<(Time, u64)>,
    pub(super) ledger: CacheLedger,
    pub(super) evicted: u64,
}

pub(super) fn to_time(time: SystemTime) -> Time {
    Time(
        time.duration_since(UNIX_EPOCH)
            .map_or(0, |it| it.as_millis() as u64),
    )
}

/// A time in the future would keep a piece for ever, so it counts as long ago.
fn last_use(file: &Metadata) -> Time {
    file.modified()
        .ok()
        .filter(|it| *it <= SystemTime::now())
        .map_or(Time(0), to_time)
}

/// Only its owner may enter a cache, because it has the content of files regardless of their modes.
pub(super) fn provide_directory(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    if dir.symlink_metadata()?.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(())
}

fn provide_file(path: &Path) -> io::Result<File> {
    let open = || {
        File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(PRIVATE)
            .open(path)
    };
    if_present(open())?.map_or_else(
        || provide_directory(&path.with_file_name("")).and_then(|()| open()),
        Ok,
    )
}

impl PieceStore {
    pub(super) fn new(dir: PathBuf, size: Option<u64>) -> Self {
        Self {
            dir,
            size: size.unwrap_or(DEFAULT_BYTES),
            candidates: BTreeSet::new(),
            next_bucket: rand::random(),
            scan_credit: FIRST_SCAN_PIECES,
            ledger: CacheLedger::empty(),
            evicted: 0,
            searched_since: None,
        }
    }

    /// The space for pieces, in bytes.
    pub(super) const fn capacity(&self) -> u64 {
        self.size - self.size / HISTORY_SHARE
    }

    /// The space for further pieces, in bytes. It is negative if the cache has to shrink.
    pub(super) fn find_room(&self) -> io::Result<i128> {
        let disk = rustix::fs::statvfs(&self.dir)?;
        let [all, free] = [disk.f_blocks, disk.f_bavail].map(|it| it.saturating_mul(disk.f_frsize));
        let room = i128::from(self.capacity()) - i128::from(self.ledger.total().all);
        // Some file systems tell no size.
        Ok(if all == 0 {
            room
        } else {
            room.min(free.saturating_sub(RESERVE_BYTES_MAX.min(all / 100)).into())
        })
    }

    /// Runs `change` with the current ledger, while other processes wait.
    pub(super) fn with_lock<T>(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        let file = provide_file(&self.dir.join("ledger"))?;
        rustix::io::retry_on_intr(|| flock(&file, FlockOperation::LockExclusive))?;
        let result = self.load_ledger(&file).and_then(|()| {
            let changed = change(self);
            self.ledger.write_to(&file).and(changed)
        });
        flock(&file, FlockOperation::Unlock)?; // a forked child may have the descriptor, too
        result
    }

    fn load_ledger(&mut self, file: &File) -> io::Result<()> {
        let path = self.dir.join(SIZE_FILE);
        let stored = fs::read_to_string(&path);
        if stored
            .as_ref()
            .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
            && self.size != DEFAULT_BYTES
        {
            // Someone has removed the directory. Later processes need its size.
            let _a_full_disk_still_serves = fs::write(&path, self.size.to_string());
        }
        let stored = stored.ok().and_then(|it| it.trim().parse().ok());
        self.size = stored.filter(|it| SIZES.contains(it)).unwrap_or(self.size);
        match CacheLedger::read_from(file) {
            Some(ledger) => self.ledger = ledger,
            None => (0..=u8::MAX).try_for_each(|_| self.scan_bucket().map(drop))?,
        }
        Ok(())
    }

    /// Returns false if the cache has better content than these pages.
    pub(super) fn store_pages(
        &mut self,
        piece: &PieceRange,
        bytes: &[u8],
        reason: StoreReason,
    ) -> io::Result<bool> {
        let (path, now) = (piece.path_in(&self.dir), SystemTime::now());
        if let Some(file) = if_present(File::open(&path))? {
            file.set_modified(now)?;
            if piece.read_sums(&file)?.is_some() {
                if piece.read_pages(&file, &mut vec![0; bytes.len()]).ok()
                    != Some(PieceState::Intact)
                {
                    piece.write_pages(&provide_file(&path)?, bytes)?;
                }
                return Ok(true);
            }
        }
        self.ledger.missed_bytes = self.ledger.missed_bytes.wrapping_add(piece.len() as u64);
        if self.find_room()? < piece.space_bytes().into() {
            let unused_since = match reason {
                StoreReason::Warmed(began) => began,

                StoreReason::Missed(at) => self.record_miss(piece, at)?,
            };
            if !self.make_room(piece.space_bytes(), unused_since)? {
                return Ok(false);
            }
        }
        let file = provide_file(&path)?;
        self.change_piece(piece.bucket(), &file, || {
            piece
                .write_pages(&file, bytes)
                .and_then(|()| file.set_modified(now))
        })
        .map(|()| true)
    }

    /// Pins or unpins a piece, if the cache has it.
    pub(super) fn set_mode(&mut self, bucket: u8, path: &Path, mode: u32) -> io::Result<()> {
        let Some(file) = if_present(File::open(path))? else {
            return Ok(());
        };
        self.change_piece(bucket, &file, || {
            file.set_permissions(Permissions::from_mode(mode))
        })
    }

    pub(super) fn unpin_bucket(&mut self, bucket: u8) -> io::Result<()> {
        self.visit_bucket(bucket, |store, path, found| match found.mode() & PIN_BIT {
            0 => Ok(()),
            _ => store.set_mode(bucket, &path, PRIVATE),
        })
    }

    fn change_piece(
        &mut self,
        bucket: u8,
        file: &File,
        change: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let (before, changed, after) = (file.metadata()?, change(), file.metadata()?);
        self.ledger.update_bucket(bucket, |it| {
            it.minus(UsedSpace::of_piece(&before))
                .plus(UsedSpace::of_piece(&after))
        });
        changed
    }

    fn record_miss(&mut self, piece: &PieceRange, now: Time) -> io::Result<Time> {
        let last_hit = last_use(&provide_file(&self.dir.join(SIZE_FILE))?.metadata()?);
        let miss = CacheMiss {
            now,
            last_hit,
            missed_bytes: self.ledger.missed_bytes,
            capacity_bytes: self.size,
        };
        miss.record_in(&provide_file(&self.dir.join("history"))?, piece)
    }

    /// Evicts the coldest pieces, but none that was used since that time, unless the cache is too
    /// large.
    pub(super) fn make_room(&mut self, bytes: u64, unused_since: Time) -> io::Result<bool> {
        self.scan_credit += SCAN_PIECES;
        let mut unscanned = 0..=u8::MAX;
        while let room = self.find_room()?
            && room < bytes.into()
        {
            let total = self.ledger.total();
            if total.all > total.pinned
                && (self.scan_credit > 0 || self.candidates.is_empty())
                && unscanned.next().is_some()
            {
                self.scan_credit = self.scan_credit.max(0) - self.scan_bucket()?;
            } else if self
                .candidates
                .first()
                .is_some_and(|it| it.0 < unused_since || room < 0)
            {
                self.evict_coldest()?;
            } else {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn evict_coldest(&mut self) -> io::Result<()> {
        self.scan_credit += 1;
        if let Some((used, bucket, path)) = self.candidates.pop_first()
            && let Some(found) = if_present(path.symlink_metadata())?
            && last_use(&found) == used
            && found.mode() & PIN_BIT == 0
        {
            if_present(fs::remove_file(path))?;
            self.ledger
                .update_bucket(bucket, |it| it.minus(UsedSpace::of_piece(&found)));
            self.evicted += 1;
        }
        Ok(())
    }

    /// Forgets what earlier scans have found, and looks at pieces until enough are that cold.
    pub(super) fn search_unused(&mut self, since: Time) -> io::Result<()> {
        if self.searched_since == Some((since, self.evicted)) {
            return Ok(());
        }
        self.searched_since = Some((since, self.evicted));
        self.candidates.clear();
        for _ in 0..=u8::MAX {
            if self.candidates.len() < CANDIDATES_MAX
                || self.candidates.last().is_some_and(|it| it.0 >= since)
            {
                self.scan_bucket()?;
            }
        }
        Ok(())
    }

    /// Counts the next bucket, and finds candidates in it. Returns the number of its files, plus
    /// one.
    fn scan_bucket(&mut self) -> io::Result<i64> {
        let (bucket, mut used, mut cost) = (self.next_bucket, UsedSpace::default(), 1);
        self.next_bucket = bucket.wrapping_add(1);
        self.visit_bucket(bucket, |store, path, found| {
            (used, cost) = (used.plus(UsedSpace::of_piece(&found)), cost + 1);
            if found.mode() & PIN_BIT == 0
                && store.candidates.insert((last_use(&found), bucket, path))
                && store.candidates.len() > CANDIDATES_MAX
            {
                store.candidates.pop_last();
            }
            Ok(())
        })?;
        self.ledger.update_bucket(bucket, |_| used);
        Ok(cost)
    }

    fn visit_bucket(
        &mut self,
        bucket: u8,
        mut visit: impl FnMut(&mut Self, PathBuf, Metadata) -> io::Result<()>,
    ) -> io::Result<()> {
        for entry in if_present(fs::read_dir(bucket_path(&self.dir, bucket)))?
            .into_iter()
            .flatten()
        {
            let entry = entry?;
            if let Some(found) = if_present(entry.metadata())?.filter(Metadata::is_file) {
                visit(self, entry.path(), found)?;
            }
        }
        Ok(())
    }
}
