//! The cache as readers see it. Blocking threads read, one thread writes; neither blocks a reader
//! for long.

use std::fmt;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_proto::PAGE_BYTES;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::directory::{CacheDirectory, CacheError, io_error};
use super::format::{ChunkName, FILE_NAME, SLOT_BYTES, SLOT_PAGES, slots_in};
use super::index::SlotIndex;
use super::key::ContentKey;
use super::statistics::CacheStatistics;
use super::store::{ChunkPages, SlotStore};

/// Minimum size of a cache, in bytes.
const CACHE_BYTES_MIN: u64 = 16 << 20;
/// Maximum size of a cache, in bytes. Its index takes about 40 GB of memory.
const CACHE_BYTES_MAX: u64 = 16 << 40;
/// Maximum number of bytes that wait to be written. The cache drops more than that.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// Maximum number of ranges that wait to be written.
const WAITING_MAX: usize = 1024;
/// Maximum number of concurrent reads.
const READS_MAX: usize = 16;
/// A local disk that does not answer within this time is slower than the cluster.
const READ_TIMEOUT: Duration = Duration::from_millis(500);
/// The client does not use the cache for this long after a failure.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// A cache of file content in a local directory. Clones share it.
///
/// Set it as [`ClientConfig::cache`](crate::ClientConfig::cache):
///
/// ```no_run
/// # fn configure(mut config: eggs_client::ClientConfig) -> Result<(), eggs_client::CacheError> {
/// use eggs_client::ReadCache;
///
/// let path = std::path::Path::new("/var/cache/eggsfs");
/// config.cache = Some(ReadCache::open(path, 100 << 30)?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ReadCache {
    shared: Arc<CacheState>,
    fills: SyncSender<CacheFill>,
    reads: Arc<Semaphore>,
}

impl fmt::Debug for ReadCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadCache").finish_non_exhaustive()
    }
}

struct CacheState {
    index: Mutex<SlotIndex>,
    store: SlotStore,
    counters: Mutex<CacheStatistics>,
    /// Bytes that wait to be written.
    waiting: AtomicUsize,
    paused_until: Mutex<Option<Instant>>,
    _lock: File,
}

/// Pages to write to the cache. Only the last page of the content may be short.
struct CacheFill {
    key: ContentKey,
    first_page: u64,
    bytes: Bytes,
}

/// Pages of a chunk and the slot that contains them.
struct CachedChunk {
    slot: u32,
    name: ChunkName,
    pages: ChunkPages,
}

impl ReadCache {
    /// Opens or creates a cache that uses at most `bytes` bytes on disk: 16 MiB to 16 TiB.
    ///
    /// A full cache needs 100 to 160 bytes of memory for each 64 KiB. Opening reads 3 MB of labels
    /// per GB. A cache that had another size before starts empty.
    ///
    /// # Errors
    /// `InUse` while another process uses the directory, `Size` if `bytes` is out of range, `Io` if
    /// the cache file cannot be created or read. A retry is safe.
    pub fn open(dir: &Path, bytes: u64) -> Result<Self, CacheError> {
        if !(CACHE_BYTES_MIN..=CACHE_BYTES_MAX).contains(&bytes) {
            return Err(CacheError::Size { bytes });
        }
        let slots = slots_in(bytes);
        let CacheDirectory { file, lock } = CacheDirectory::lock(dir)?;
        let path = dir.join(FILE_NAME);
        let store = SlotStore::open(file, slots).map_err(io_error("prepare", &path))?;
        let mut index = SlotIndex::new(slots);
        store
            .scan_labels(|slot, label| {
                index.set_slot(slot, Some((label.name, label.present)));
            })
            .map_err(io_error("read", &path))?;
        let shared = Arc::new(CacheState {
            index: Mutex::new(index),
            store,
            counters: Mutex::default(),
            waiting: AtomicUsize::new(0),
            paused_until: Mutex::default(),
            _lock: lock,
        });
        let (fills, filled) = sync_channel(WAITING_MAX);
        let filler = shared.clone();
        std::thread::Builder::new()
            .name("read-cache".to_owned())
            .spawn(move || filler.run_filler(&filled))
            .map_err(io_error("start a thread for", &path))?;
        Ok(Self {
            shared,
            fills,
            reads: Arc::new(Semaphore::new(READS_MAX)),
        })
    }

    /// Like [`ReadCache::open`], but returns `None` and logs a warning while another process uses
    /// the directory.
    ///
    /// # Errors
    /// As [`ReadCache::open`], except for `InUse`. A retry is safe.
    pub fn open_unless_in_use(dir: &Path, bytes: u64) -> Result<Option<Self>, CacheError> {
        match Self::open(dir, bytes) {
            Ok(cache) => Ok(Some(cache)),
            Err(error @ CacheError::InUse { .. }) => {
                tracing::warn!(%error, "reading without a cache on disk");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns counters since the cache was opened.
    pub fn statistics(&self) -> CacheStatistics {
        let used = self.shared.index.lock().used_slots() as u64;
        CacheStatistics {
            used_bytes: used * SLOT_BYTES as u64,
            ..*self.shared.counters.lock()
        }
    }

    /// Waits until the cache has written everything read so far, at most for `limit`.
    ///
    /// Programs call this before they exit.
    pub async fn wait_for_writes(&self, limit: Duration) {
        let settled = async {
            while self.shared.waiting.load(Ordering::Acquire) > 0 {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let _in_time = timeout(limit, settled).await;
    }

    /// Returns a range of the content, if the cache has all of it.
    pub(crate) async fn get(&self, key: ContentKey, range: Range<u64>) -> Option<Bytes> {
        let bytes = self.try_get(key, range).await;
        let mut counters = self.shared.counters.lock();
        match &bytes {
            Some(bytes) => {
                counters.hits += 1;
                counters.hit_bytes += bytes.len() as u64;
            }
            None => counters.misses += 1,
        }
        bytes
    }

    async fn try_get(&self, key: ContentKey, range: Range<u64>) -> Option<Bytes> {
        if self.shared.is_paused() {
            return None;
        }
        let first = range.start / PAGE_BYTES as u64;
        let found = self
            .shared
            .find_chunks(key, first..range.end.div_ceil(PAGE_BYTES as u64))?;
        let (shared, reads) = (self.shared.clone(), self.reads.clone());
        let read = async move {
            let permit = reads.acquire_owned().await.ok()?;
            let read = tokio::task::spawn_blocking(move || {
                let _until_read = permit;
                shared.read_chunks(&found)
            });
            read.await.ok()
        };
        match timeout(READ_TIMEOUT, read).await {
            Ok(Some(Ok(bytes))) => {
                let skip = (range.start - first * PAGE_BYTES as u64) as usize;
                let len = (range.end - range.start) as usize;
                bytes.map(|bytes| bytes.slice(skip..skip + len))
            }
            Ok(Some(Err(error))) => {
                self.shared.pause_after(&error);
                None
            }
            Ok(None) => None, // the runtime is shutting down
            Err(_) => {
                self.shared.pause_after(&io::ErrorKind::TimedOut.into());
                None
            }
        }
    }

    /// Writes bytes of some content in the background. They start at byte `from` of its `size`
    /// bytes.
    ///
    /// Leaves out partial pages. Never waits: drops the bytes if too many are waiting.
    pub(crate) fn put(&self, key: ContentKey, size: u64, from: u64, bytes: &Bytes) {
        let page = PAGE_BYTES as u64;
        let to = from + bytes.len() as u64;
        let first_page = from.div_ceil(page);
        let end = if to == size { to } else { to / page * page };
        let start = first_page * page;
        if start >= end {
            return;
        }
        let bytes = bytes.slice((start - from) as usize..(end - from) as usize);
        let len = bytes.len();
        let fill = CacheFill {
            key,
            first_page,
            bytes,
        };
        let before = self.shared.waiting.fetch_add(len, Ordering::AcqRel);
        let fits = before + len <= WAITING_BYTES_MAX && !self.shared.is_paused();
        if !fits || self.fills.try_send(fill).is_err() {
            self.shared.waiting.fetch_sub(len, Ordering::AcqRel);
            self.shared.counters.lock().dropped_bytes += len as u64;
        }
    }
}

impl CacheState {
    /// Returns the slots of these pages, if the cache has all of them.
    fn find_chunks(&self, key: ContentKey, pages: Range<u64>) -> Option<Vec<CachedChunk>> {
        let mut index = self.index.lock();
        chunks_of(key, pages)
            .map(|(name, pages)| {
                let slot = index.find_slot(&name, pages.bit_mask())?;
                Some(CachedChunk { slot, name, pages })
            })
            .collect()
    }

    /// Reads and verifies the pages. Returns `None` if any of them is damaged.
    fn read_chunks(&self, found: &[CachedChunk]) -> io::Result<Option<Bytes>> {
        let pages: usize = found.iter().map(|found| found.pages.count).sum();
        let mut bytes = vec![0; pages * PAGE_BYTES];
        let mut rest = &mut bytes[..];
        for CachedChunk { slot, name, pages } in found {
            let (out, others) = rest.split_at_mut(pages.count * PAGE_BYTES);
            rest = others;
            if !self.store.read_pages(*slot, name, *pages, out)? {
                self.index.lock().clear_slot(*slot, name);
                self.counters.lock().damaged += 1;
                return Ok(None);
            }
        }
        Ok(Some(bytes.into()))
    }

    /// Main loop of the writing thread.
    fn run_filler(&self, fills: &Receiver<CacheFill>) {
        while let Ok(fill) = fills.recv() {
            let len = fill.bytes.len();
            if self.is_paused() {
                self.counters.lock().dropped_bytes += len as u64;
            } else {
                match self.write_fill(&fill) {
                    Ok(()) => self.counters.lock().filled_bytes += len as u64,
                    Err(error) => self.pause_after(&error),
                }
            }
            self.waiting.fetch_sub(len, Ordering::AcqRel);
        }
    }

    fn write_fill(&self, fill: &CacheFill) -> io::Result<()> {
        let mut whole = fill.bytes.clone();
        if whole.len() % PAGE_BYTES != 0 {
            let mut padded = Vec::from(whole);
            padded.resize(padded.len().next_multiple_of(PAGE_BYTES), 0);
            whole = padded.into();
        }
        let end = fill.first_page + (whole.len() / PAGE_BYTES) as u64;
        for (name, pages) in chunks_of(fill.key, fill.first_page..end) {
            let bytes = whole.split_to(pages.count * PAGE_BYTES);
            let Some(placed) = self.index.lock().assign_slot(&name) else {
                return Ok(());
            };
            self.counters.lock().evicted += u64::from(placed.evicted);
            if placed.present & pages.bit_mask() == pages.bit_mask() {
                continue;
            }
            let written =
                self.store
                    .write_pages(placed.slot, &name, placed.present, pages.first, &bytes);
            match written {
                Ok(present) => {
                    self.index
                        .lock()
                        .set_slot(placed.slot, Some((name, present)));
                }
                Err(error) => {
                    self.index.lock().clear_slot(placed.slot, &name);
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    fn is_paused(&self) -> bool {
        let until = self.paused_until.lock();
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Stops using the cache for a while after a failure.
    fn pause_after(&self, error: &io::Error) {
        self.counters.lock().failures += 1;
        let now = Instant::now();
        let mut until = self.paused_until.lock();
        if until.is_none_or(|until| until <= now) {
            tracing::warn!(%error, "the read cache failed; not using it for 10 seconds");
        }
        *until = Some(now + FAILURE_PAUSE);
    }
}

/// Returns the chunks that contain these pages, and which of their pages.
fn chunks_of(key: ContentKey, pages: Range<u64>) -> impl Iterator<Item = (ChunkName, ChunkPages)> {
    let per_chunk = SLOT_PAGES as u64;
    let numbers = pages.start / per_chunk..pages.end.div_ceil(per_chunk);
    numbers.map(move |number| {
        let begin = number * per_chunk;
        let first = pages.start.max(begin);
        let end = pages.end.min(begin + per_chunk);
        let name = ChunkName {
            key: key.0,
            // An extent has at most 2^14 chunks.
            chunk: u32::try_from(number).unwrap_or(u32::MAX),
        };
        let pages = ChunkPages {
            first: (first - begin) as usize,
            count: (end - first) as usize,
        };
        (name, pages)
    })
}

#[cfg(test)]
mod tests;
