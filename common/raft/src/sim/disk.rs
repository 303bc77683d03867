//! The simulated disk of one node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh64::xxh64;

use super::promise::DiskPromises;

/// The tables of a store.
pub(crate) type Data = BTreeMap<(usize, Vec<u8>), Vec<u8>>;

/// Number of versions of a store that are kept, for crashes and for damaged tails.
const VERSIONS_MAX: usize = 64;
/// One in this many writes of the state is followed by a flush, as if memory were short.
const OWN_FLUSH_ONE_IN: u32 = 24;
/// Size of the mark's file, in bytes.
const MARK_BYTES: usize = 2 * 4096;

/// A kind of damage to synced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rot {
    /// The last batch that the mark covers is missing, and so are all later ones.
    LostTail,
    /// The last batch that the mark covers has another content.
    OtherTail,
    /// One bit of a log record is flipped.
    Record,
}

#[derive(Clone, Default)]
pub(super) struct Versions {
    /// Oldest first. Reads see the last one.
    pub(super) all: Vec<Arc<Data>>,
    pub(super) durable: usize,
}

impl Versions {
    fn ready(&mut self) {
        if self.all.is_empty() {
            self.all.push(Arc::default());
        }
    }

    pub(super) fn last(&self) -> Arc<Data> {
        self.all.last().cloned().unwrap_or_default()
    }

    fn push(&mut self, data: Data) {
        self.all.push(Arc::new(data));
        if self.all.len() > VERSIONS_MAX && self.durable > 0 {
            self.all.remove(0);
            self.durable -= 1;
        }
    }

    fn sync(&mut self) {
        self.durable = self.all.len().saturating_sub(1);
    }

    /// Applies a crash: keeps the durable version, or a random later one.
    fn crash(&mut self, random: &mut StdRng) {
        self.ready();
        let kept = random.random_range(self.durable..self.all.len());
        self.all.truncate(kept + 1);
        self.durable = kept;
    }
}

#[derive(Clone, Default)]
pub(super) struct Image {
    pub(super) log: Versions,
    pub(super) state: Versions,
    /// The mark's file, if it exists, and the writes since its last sync.
    pub(super) mark: Option<Vec<u8>>,
    pub(super) mark_unsynced: Vec<(usize, Vec<u8>)>,
}

pub(super) struct Inner {
    pub(super) image: Image,
    pub(super) promises: DiskPromises,
    random: StdRng,
    /// Number of starts of the node. Tasks of earlier starts can no longer write.
    pub(super) boot: u64,
    crashed: bool,
    /// Number of crash points passed since the start.
    crossed: u64,
    crash_at: Option<u64>,
    crashes: Arc<Notify>,
    began: Instant,
    /// Hash of all writes and their times.
    history: u64,
}

/// The simulated disk of one node. Clones share it.
#[derive(Clone)]
pub struct Disk(Arc<Mutex<Inner>>);

static DISKS: Mutex<BTreeMap<PathBuf, Disk>> = Mutex::new(BTreeMap::new());

pub(crate) fn disk_at(dir: &Path) -> Disk {
    let mut disks = DISKS.lock();
    let disk = disks.entry(dir.to_path_buf());
    disk.or_insert_with(|| Disk::new(0)).clone()
}

/// The error of an operation on a crashed node.
pub(super) const CRASHED: &str = "the node has crashed";

impl Disk {
    fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            image: Image::default(),
            promises: DiskPromises::default(),
            random: StdRng::seed_from_u64(seed),
            boot: 0,
            crashed: false,
            crossed: 0,
            crash_at: None,
            crashes: Arc::default(),
            began: Instant::now(),
            history: seed,
        })))
    }

    pub fn empty(dir: &Path, seed: u64) -> Self {
        let disk = Self::new(seed);
        let mut disks = DISKS.lock();
        disks.insert(dir.to_path_buf(), disk.clone());
        disk
    }

    pub fn forget(dir: &Path) {
        let mut disks = DISKS.lock();
        disks.remove(dir);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }

    /// The number of this start of the node.
    pub fn boot(&self) -> u64 {
        self.lock().boot
    }

    /// True if this start of the node has not crashed.
    pub fn is_alive(&self, boot: u64) -> bool {
        let inner = self.lock();
        inner.boot == boot && !inner.crashed
    }

    /// Crashes at the crash point after `boundaries` more.
    pub fn crash_after(&self, boundaries: u64) {
        let mut inner = self.lock();
        inner.crash_at = Some(inner.crossed + boundaries);
    }

    pub fn crash(&self) {
        let mut inner = self.lock();
        inner.crashed = true;
        inner.crashes.notify_waiters();
    }

    /// Waits until the node has crashed.
    pub async fn crashed(&self) {
        loop {
            let crashes = self.lock().crashes.clone();
            let crash = crashes.notified();
            if self.lock().crashed {
                return;
            }
            crash.await;
        }
    }

    /// Decides which data survived the crash, for the next start.
    pub fn restart(&self) {
        let inner = &mut *self.lock();
        inner.image.log.crash(&mut inner.random);
        inner.image.state.crash(&mut inner.random);
        for (at, bytes) in std::mem::take(&mut inner.image.mark_unsynced) {
            let kept = inner.random.random_range(0..=bytes.len());
            if let Some(mark) = &mut inner.image.mark {
                mark[at..at + kept].copy_from_slice(&bytes[..kept]);
            }
        }
        inner.boot += 1;
        inner.crashed = false;
        inner.crossed = 0;
        inner.crash_at = None;
    }

    /// A copy of the disk's content.
    pub fn image(&self) -> DiskImage {
        DiskImage(self.lock().image.clone())
    }

    pub fn put_back(&self, image: DiskImage) {
        self.lock().image = image.0;
    }

    /// A hash of all writes and their times. It is equal in each run of a seed.
    pub fn history(&self) -> u64 {
        self.lock().history
    }

    /// Number of crash points passed since the start.
    pub fn boundaries(&self) -> u64 {
        self.lock().crossed
    }
}

#[derive(Clone)]
pub struct DiskImage(pub(super) Image);

/// Column family of the log's entries; they are numbered in the order in which they are opened.
const ENTRIES: usize = 1;
const FACTS: usize = 2;

impl DiskImage {
    /// A copy with this damage. `None` if the disk has no data to damage.
    pub fn rotten(&self, rot: Rot) -> Option<Self> {
        let mut rotten = self.clone();
        let log = &mut rotten.0.log;
        let mut data = Data::clone(&log.last());
        match rot {
            Rot::Record => {
                let mut entries = data
                    .iter_mut()
                    .filter(|((family, _), _)| *family == ENTRIES);
                let last = entries.next()?.1.last_mut()?;
                *last ^= 1;
            }
            Rot::LostTail => {
                let promised = self.promised()?;
                let mut older = log.all.iter().rev();
                let older = older.find(|data| batch(data).is_some_and(|b| b < promised))?;
                data = Data::clone(older);
            }
            Rot::OtherTail => {
                let key = (FACTS, crate::storage::log::BATCH_KEY.to_vec());
                if batch(&data) != self.promised() {
                    return None;
                }
                *data.get_mut(&key)?.last_mut()? ^= 1;
            }
        }
        log.all = vec![Arc::new(data)];
        log.durable = 0;
        Some(rotten)
    }

    /// Number of the last batch that the mark covers.
    fn promised(&self) -> Option<u64> {
        let mark = self.0.mark.as_ref()?;
        let slots =
            [0, MARK_BYTES / 2].map(|at| crate::storage::log::slot_number(&mark[at..at + 32]));
        slots.into_iter().flatten().max()
    }
}

fn batch(data: &Data) -> Option<u64> {
    let value = data.get(&(FACTS, crate::storage::log::BATCH_KEY.to_vec()))?;
    Some(u64::from_le_bytes(*value.first_chunk::<8>()?))
}

impl Inner {
    /// Adds `what` to the hash of all writes.
    pub(super) fn remember(&mut self, what: &[u8]) {
        let at = self.began.elapsed().as_nanos() as u64;
        self.history = xxh64(what, self.history ^ at);
    }

    /// A crash point: a crash before and after it leaves different data.
    pub(super) fn boundary(&mut self, boot: u64) -> Result<(), &'static str> {
        if self.crashed || self.boot != boot {
            return Err(CRASHED);
        }
        self.crossed += 1;
        if self.crash_at.is_some_and(|at| self.crossed >= at) {
            self.crashed = true;
            self.crashes.notify_waiters();
            return Err(CRASHED);
        }
        Ok(())
    }

    pub(super) fn log_write(
        &mut self,
        boot: u64,
        data: Data,
        sync: bool,
    ) -> Result<(), &'static str> {
        self.boundary(boot)?;
        self.image.log.ready();
        self.image.log.push(data);
        if sync {
            self.boundary(boot)?;
            self.image.log.sync();
            self.boundary(boot)?;
        }
        Ok(())
    }

    pub(super) fn state_write(&mut self, boot: u64, data: Data) -> Result<(), &'static str> {
        self.boundary(boot)?;
        self.image.state.ready();
        self.image.state.push(data);
        if self.random.random_ratio(1, OWN_FLUSH_ONE_IN) {
            self.image.state.sync();
        }
        Ok(())
    }

    pub(super) fn state_flush(&mut self, boot: u64) -> Result<(), &'static str> {
        self.boundary(boot)?;
        self.image.state.ready();
        self.image.state.sync();
        self.boundary(boot)
    }

    pub(super) fn mark_create(&mut self, boot: u64) -> Result<(), &'static str> {
        self.boundary(boot)?;
        self.image.mark = Some(vec![0; MARK_BYTES]);
        Ok(())
    }

    pub(super) fn mark_write(
        &mut self,
        boot: u64,
        at: usize,
        bytes: &[u8],
    ) -> Result<(), &'static str> {
        self.boundary(boot)?;
        self.remember(bytes);
        self.image.mark_unsynced.push((at, bytes.to_vec()));
        self.boundary(boot)
    }

    pub(super) fn mark_sync(&mut self, boot: u64) -> Result<(), &'static str> {
        self.boundary(boot)?;
        for (at, bytes) in std::mem::take(&mut self.image.mark_unsynced) {
            if let Some(mark) = &mut self.image.mark {
                mark[at..at + bytes.len()].copy_from_slice(&bytes);
            }
        }
        self.boundary(boot)
    }
}
