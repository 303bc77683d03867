//! The memory for the content of files, which all readers and writers of a client share (ADR 125).
//!
//! | use | most of the limit |
//! |---|---|
//! | idle buffers for reads, and those for writes | an eighth each |
//! | the pool: all of the following | three quarters |
//! | the windows of the readers that are active | half of the pool, in equal parts |
//! | extents that writers gather or upload | seven eighths of the pool |
//! | of these, the ones that are not full yet | half of the pool |
//!
//! **Invariant:** a full extent gets memory without the help of any caller. Uploads end by
//! themselves, idle readers lose what they have, and unfinished extents cannot take the rest.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// The pool counts in units of this many bytes.
pub(crate) const UNIT_BYTES: usize = 256 << 10;
/// When memory is short, a reader that has not read for this long loses what it has fetched ahead.
const IDLE_IF_SHORT: Duration = Duration::from_millis(500);
/// Otherwise it does so after this time.
const IDLE: Duration = Duration::from_secs(60);
/// Least time between two looks at all readers.
const LOOK_PAUSE: Duration = Duration::from_millis(50);

/// An eighth of the memory of the host or the cgroup, from 128 MiB to 4 GiB.
pub(crate) static DEFAULT_BYTES: LazyLock<u64> = LazyLock::new(|| {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = cgroup_limit(Path::new("/sys/fs/cgroup"), &groups).unwrap_or(u64::MAX);
    (limit.min(eggs_rpc::machine_memory_bytes() as u64) / 8).clamp(128 << 20, 4 << 30)
});

/// The smallest limit of these cgroups and of those above them: see cgroups(7).
fn cgroup_limit(root: &Path, groups: &str) -> Option<u64> {
    let limits = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group| std::fs::read_to_string(root.join(group).join(file)).ok();
        let texts = Path::new(path).ancestors().filter_map(read);
        texts.filter_map(|text| text.trim().parse().ok()).min()
    });
    limits.min()
}

/// A reader that has fetched ahead.
pub(crate) trait ReadaheadOwner: Send + Sync {
    /// Returns for how long it has not read. If that is at least `limit`, it drops what it has
    /// fetched. Must not block.
    fn release_after(&self, limit: Duration) -> Duration;
}

pub(crate) struct MemoryPool {
    units: usize,
    all: Arc<Semaphore>,
    writing: Arc<Semaphore>,
    gathering: Arc<Semaphore>,
    readers: Mutex<KnownReaders>,
    active_readers: AtomicUsize,
}

/// The readers with memory, and the last look at them.
struct KnownReaders {
    owners: Vec<Weak<dyn ReadaheadOwner>>,
    looked: Instant,
    last_limit: Duration,
}

/// Memory of a writer. Dropping it returns the memory.
#[derive(Debug)]
pub(crate) struct WritePermit {
    _writing: OwnedSemaphorePermit,
    _all: OwnedSemaphorePermit,
}

impl MemoryPool {
    pub(crate) fn new(limit_bytes: u64) -> Self {
        let units = (limit_bytes / 4 * 3 / UNIT_BYTES as u64).min(1 << 28) as usize;
        Self {
            units,
            all: Arc::new(Semaphore::new(units)),
            writing: Arc::new(Semaphore::new(units / 8 * 7)),
            gathering: Arc::new(Semaphore::new(units / 2)),
            readers: Mutex::new(KnownReaders {
                owners: Vec::new(),
                looked: Instant::now(),
                last_limit: IDLE,
            }),
            active_readers: AtomicUsize::new(0),
        }
    }

    /// How many bytes one reader may fetch ahead. Readers that pause do not count.
    pub(crate) fn reader_share(&self) -> u64 {
        self.release_readers(IDLE);
        let readers = self.active_readers.load(Ordering::Relaxed).max(1);
        (self.units / 2 / readers) as u64 * UNIT_BYTES as u64
    }

    /// Notes a reader that is about to fetch ahead, for the first time since it was released.
    pub(crate) fn add_reader(&self, reader: Weak<dyn ReadaheadOwner>) {
        self.readers.lock().owners.push(reader);
    }

    /// Takes the memory of readers that have paused for `limit`, and counts the active ones.
    fn release_readers(&self, limit: Duration) {
        let mut readers = self.readers.lock();
        if readers.looked.elapsed() < LOOK_PAUSE && limit >= readers.last_limit {
            return;
        }
        let mut active = 0;
        readers.owners.retain(|owner| {
            let idle = owner.upgrade().map_or(limit, |it| it.release_after(limit));
            active += usize::from(idle < IDLE_IF_SHORT);
            idle < limit
        });
        (readers.looked, readers.last_limit) = (Instant::now(), limit);
        self.active_readers.store(active, Ordering::Relaxed);
    }

    /// Takes memory for bytes that a reader fetches ahead, if there is some.
    pub(crate) fn try_read_ahead(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES as u64)).ok()?;
        let take = || self.all.clone().try_acquire_many_owned(units).ok();
        take().or_else(|| {
            self.release_readers(IDLE_IF_SHORT);
            take()
        })
    }

    /// Lets an unfinished extent grow by so many units, unless such extents have their part.
    pub(crate) fn try_gather(&self, units: u32) -> Option<OwnedSemaphorePermit> {
        self.gathering.clone().try_acquire_many_owned(units).ok()
    }

    /// The most units that a writer can wait for without depending on unfinished extents.
    pub(crate) fn upload_units_max(&self) -> u32 {
        (self.units / 8 * 7).saturating_sub(self.units / 2) as u32
    }

    /// Waits for memory of a writer.
    pub(crate) async fn reserve_for_writer(&self, units: u32) -> WritePermit {
        let open = "the semaphores are never closed";
        let _writing = self
            .writing
            .clone()
            .acquire_many_owned(units)
            .await
            .expect(open);
        let mut taking = std::pin::pin!(self.all.clone().acquire_many_owned(units));
        loop {
            if let Ok(permit) = timeout(LOOK_PAUSE, &mut taking).await {
                let _all = permit.expect(open);
                return WritePermit { _writing, _all };
            }
            self.release_readers(IDLE_IF_SHORT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_limit_above_a_cgroup_counts() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("pod/job")).unwrap();
        std::fs::create_dir(root.path().join("memory")).unwrap();
        let write = |file, text| std::fs::write(root.path().join(file), text).unwrap();
        write("pod/job/memory.max", "max\n");
        assert_eq!(cgroup_limit(root.path(), "0::/pod/job\n"), None);
        write("pod/memory.max", "5000\n");
        assert_eq!(cgroup_limit(root.path(), "0::/pod/job\n"), Some(5000));
        // A container of version 1 sees its own group as the root.
        write("memory/memory.limit_in_bytes", "70\n");
        assert_eq!(
            cgroup_limit(root.path(), "4:cpu:/a\n3:memory:/docker/a\n"),
            Some(70)
        );
    }
}
