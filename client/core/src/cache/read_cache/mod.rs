//! The cache as readers see it. Blocking threads read, and one thread writes.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant, SystemTime};

use bytes::BytesMut;
use eggs_proto::Time;
use parking_lot::Mutex;
use rustix::io::Errno;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::piece::{PieceRange, PieceState, if_present};
use super::store::{PieceStore, SIZE_FILE, SIZES, StoreReason, provide_directory, to_time};
use super::{CacheStatistics, ContentKey};

const FORMAT_NAME: &str = "cache-2";
/// Most bytes, and most pieces, that wait to be written. The cache drops further ones.
const WAITING_BYTES_MAX: usize = 64 << 20;
const WAITING_MAX: usize = 4096;
const READS_MAX: usize = 16;
/// A local disk that does not answer within this time is slower than the cluster.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The cache neither reads for this long after a time-out, nor writes after a failure.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// Why a directory cannot serve as a cache.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// The size, in bytes, is out of range.
    #[error("the cache size of {0} bytes is out of range: choose 16 MiB to 16 TiB")]
    Size(u64),
    /// A system call on this directory failed.
    #[error("cannot use {0} as a cache: {1}; choose a local directory of this user")]
    Io(PathBuf, io::Error),
}

/// A cache of file content in a local directory. Clones share it, and so do other processes of the
/// same user.
///
/// Set it as [`ClientConfig::cache`](crate::ClientConfig::cache):
///
/// ```no_run
/// # fn configure(mut config: eggs_client::ClientConfig) -> Result<(), eggs_client::CacheError> {
/// use eggs_client::ReadCache;
///
/// let path = std::path::Path::new("/var/cache/eggsfs");
/// config.cache = Some(ReadCache::open(path, Some(100 << 30))?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ReadCache {
    pub(super) shared: Arc<CacheState>,
    fills: SyncSender<(PieceRange, Vec<u8>, Time)>,
    process: u32,
}

impl std::fmt::Debug for ReadCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ReadCache").field(&self.shared.dir).finish()
    }
}

pub(super) struct CacheState {
    pub(super) dir: PathBuf,
    store: Mutex<PieceStore>,
    counters: Mutex<CacheStatistics>,
    reads: Arc<Semaphore>,
    /// Bytes that wait to be written.
    waiting: AtomicUsize,
    timed_out: LastFailure,
    write_failed: LastFailure,
    read_failed: LastFailure,
}

#[derive(Default)]
struct LastFailure(Mutex<Option<Instant>>);

impl LastFailure {
    fn is_recent(&self) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() < FAILURE_PAUSE)
    }
}

impl ReadCache {
    /// Opens or creates a cache. A size of 16 MiB to 16 TiB applies to all its processes. With
    /// `None`, it keeps its size, and a new one gets 10 GiB.
    ///
    /// At any size, a process needs about 3 MB of memory for it, and up to 64 MiB while it fills
    /// it.
    ///
    /// # Errors
    /// `Size`, and `Io` for a wrong path. A full or failing disk is no error. A retry is safe.
    pub fn open(dir: &Path, size: Option<u64>) -> Result<Self, CacheError> {
        if let Some(bytes) = size.filter(|it| !SIZES.contains(it)) {
            return Err(CacheError::Size(bytes));
        }
        let failed = |error| CacheError::Io(dir.into(), error);
        let own = std::path::absolute(dir).map_err(failed)?.join(FORMAT_NAME);
        let prepared = provide_directory(&own).and_then(|()| {
            let (path, text) = (own.join(SIZE_FILE), size.map(|it| it.to_string()));
            text.filter(|it| std::fs::read_to_string(&path).ok().as_ref() != Some(it))
                .map_or(Ok(()), |it| std::fs::write(&path, it))
        });
        if let Err(error) = prepared {
            match Errno::from_io_error(&error) {
                Some(Errno::NOSPC | Errno::DQUOT | Errno::IO | Errno::ROFS | Errno::UCLEAN) => {
                    tracing::warn!(%error, "the disk of the read cache is full or failing")
                }
                Some(_) | None => return Err(failed(error)),
            }
        }
        Self::start(own, size).map_err(failed)
    }

    fn start(dir: PathBuf, size: Option<u64>) -> io::Result<Self> {
        let shared = Arc::new(CacheState {
            store: PieceStore::new(dir.clone(), size).into(),
            dir,
            counters: Mutex::default(),
            reads: Semaphore::new(READS_MAX).into(),
            waiting: AtomicUsize::new(0),
            timed_out: LastFailure::default(),
            write_failed: LastFailure::default(),
            read_failed: LastFailure::default(),
        });
        let ((fills, queue), state) =
            (sync_channel::<(_, Vec<u8>, _)>(WAITING_MAX), shared.clone());
        std::thread::Builder::new()
            .name("read-cache".to_owned())
            .spawn(move || {
                let _logged = state.change_store(|store| store.make_room(0, Time(0)));
                for (piece, bytes, at) in queue {
                    state.write_piece(&piece, &bytes, at);
                }
            })?;
        Ok(Self {
            shared,
            fills,
            process: std::process::id(),
        })
    }

    /// A forked child has neither the thread of its parent, nor may it touch its locks.
    pub(crate) fn for_this_process(self) -> io::Result<Self> {
        if self.process == std::process::id() {
            return Ok(self);
        }
        Self::start(std::mem::ManuallyDrop::new(self).shared.dir.clone(), None)
    }

    /// Returns the counters of this process.
    pub fn statistics(&self) -> CacheStatistics {
        *self.shared.counters.lock()
    }

    /// Waits until the cache has written everything read so far, at most for `limit`.
    ///
    /// Programs call this before they exit.
    pub async fn wait_for_writes(&self, limit: Duration) {
        let all_written = async {
            while self.shared.waiting.load(Ordering::Acquire) > 0 {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let _in_time = timeout(limit, all_written).await;
    }

    /// Fills the empty `memory` with whole pages, if the cache has all of them. Otherwise it stays
    /// empty, and may have lost its capacity.
    pub(crate) async fn get(&self, key: ContentKey, pages: Range<u64>, memory: &mut BytesMut) {
        let (state, shared) = (self.shared.clone(), &self.shared);
        let read = async {
            if shared.timed_out.is_recent() {
                return;
            }
            let (permit, mut room) = (
                state.reads.clone().acquire_owned().await,
                std::mem::take(memory),
            );
            let read = tokio::task::spawn_blocking(move || {
                match (state.read_pieces(key, pages, &mut room), permit).0 {
                    Ok(PieceState::Intact) => return room,
                    Ok(PieceState::Missing) => {}
                    Ok(PieceState::Damaged) => state.counters.lock().damaged += 1,
                    Err(error) => state.note_failure(&state.read_failed, &error),
                }
                room.clear();
                room
            });
            *memory = read.await.unwrap_or_default();
        };
        if timeout(READ_TIMEOUT, read).await.is_err() {
            shared.note_failure(&shared.timed_out, &ErrorKind::TimedOut.into());
        }
        let mut counters = shared.counters.lock();
        counters.hit_bytes += memory.len() as u64;
        if memory.is_empty() {
            counters.misses += 1;
        } else {
            counters.hits += 1;
        }
    }

    /// Offers whole pages that begin at the byte `from`. It never waits.
    pub(crate) fn put(&self, key: ContentKey, from: u64, pages: &[u8]) {
        let (shared, now) = (&self.shared, to_time(SystemTime::now()));
        for piece in PieceRange::split(key, from..from + pages.len() as u64) {
            let bytes = &pages[(piece.bytes.start - from) as usize..][..piece.len()];
            let fits = shared.waiting.fetch_add(bytes.len(), Ordering::AcqRel) + bytes.len()
                <= WAITING_BYTES_MAX;
            if !fits || self.fills.try_send((piece, bytes.to_vec(), now)).is_err() {
                shared.waiting.fetch_sub(bytes.len(), Ordering::AcqRel);
                shared.counters.lock().dropped_bytes += bytes.len() as u64;
            }
        }
    }
}

impl CacheState {
    fn read_pieces(
        &self,
        key: ContentKey,
        pages: Range<u64>,
        room: &mut BytesMut,
    ) -> io::Result<PieceState> {
        let now = SystemTime::now();
        for piece in PieceRange::split(key, pages.clone()) {
            let Some(file) = if_present(File::open(piece.path_in(&self.dir)))? else {
                return Ok(PieceState::Missing);
            };
            let start = room.len();
            room.resize(start + piece.len(), 0);
            let found = piece.read_pages(&file, &mut room[start..])?;
            if found != PieceState::Intact {
                return Ok(found);
            }
            let _a_read_only_disk_still_serves = file.set_modified(now);
        }
        let _likewise = File::open(self.dir.join(SIZE_FILE)).and_then(|it| it.set_modified(now));
        room.resize((pages.end - pages.start) as usize, 0);
        Ok(PieceState::Intact)
    }

    fn write_piece(&self, piece: &PieceRange, bytes: &[u8], missed: Time) {
        let store =
            || self.change_store(|it| it.store_pages(piece, bytes, StoreReason::Missed(missed)));
        match (!self.write_failed.is_recent()).then(store) {
            Some(Ok(true)) => self.counters.lock().filled_bytes += bytes.len() as u64,
            Some(Ok(false)) => {}
            Some(Err(_)) | None => self.counters.lock().dropped_bytes += bytes.len() as u64,
        }
        self.waiting.fetch_sub(bytes.len(), Ordering::AcqRel);
    }

    pub(super) fn change_store<T>(
        &self,
        change: impl FnOnce(&mut PieceStore) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut store = self.store.lock();
        let changed = store
            .with_lock(change)
            .inspect_err(|error| self.note_failure(&self.write_failed, error));
        let mut counters = self.counters.lock();
        (counters.evicted, counters.used_bytes) = (store.evicted, store.ledger.total().all);
        changed
    }

    fn note_failure(&self, kind: &LastFailure, error: &io::Error) {
        self.counters.lock().failures += 1;
        if !kind.is_recent() {
            tracing::warn!(%error, dir = %self.dir.display(), "the read cache failed; reading from the cluster");
            *kind.0.lock() = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests;
