//! The disks of this process, each with its threads and its latest report.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use eggs_block_store::{Disk, DiskUsage};
use eggs_cluster::{ProbeExcuse, SLOW_WRITE};
use eggs_proto::activity::DiskDevice;
use eggs_proto::registry::{DiskFigures, DiskLatencies, DiskRegistration};
use eggs_proto::{DiskId, PAGE_BYTES};
use parking_lot::Mutex;

use crate::damage_reports::DamageReports;
use crate::devices::find_device;
use crate::disk_claims::DiskStanding;
use crate::disk_threads::{DiskThreads, WorkKind};
use crate::latencies::LatencyWindow;

/// Most jobs of one kind in the queue of a disk.
const QUEUE_MAX: usize = 256;
/// Age of a report, or of an unfinished probe, from which the report is withheld. The registry then
/// sees the disk as silent.
const REPORT_AGE_MAX: Duration = Duration::from_secs(10);
/// The probe after a slow write has this size, because a failing disk may still take a page fast.
const LARGE_PROBE_BYTES: usize = 1 << 20;
/// How long a stopping process waits for the last jobs of its disks.
const RELEASE_WAIT: Duration = Duration::from_secs(1);
/// A disk continues its count this long after it has opened, when its server has registered.
const COUNT_DELAY: Duration = Duration::from_secs(2);
/// The least pause between two steps of the count.
const COUNT_PAUSE_MIN: Duration = Duration::from_millis(5);

pub struct ServedDisk {
    pub disk: Disk,
    pub(crate) standing: DiskStanding,
    pub(crate) pool: DiskThreads,
    reads: Mutex<LatencyWindow>,
    /// Writes and erasures, with their fsync.
    writes: Mutex<LatencyWindow>,
    pub(crate) damage: DamageReports,
    /// Id of the disk, as a metric label.
    pub(crate) name: &'static str,
    report: Mutex<Option<(Instant, DiskUsage)>>,
    device: DiskDevice,
    /// `None` between two probes.
    probe_began: Mutex<Option<Instant>>,
    /// The last probe, or a write since then, was slow.
    was_slow: AtomicBool,
}

/// The disks of a block server.
#[derive(Clone)]
pub struct ServedDisks {
    /// One place for each disk of the command line. They fill in the order in which the disks open.
    places: Arc<[OnceLock<Arc<ServedDisk>>]>,
    /// The paths at which this server had no disk before its start.
    new_paths: Arc<[PathBuf]>,
}

impl ServedDisks {
    pub fn new(disks: Vec<Disk>) -> anyhow::Result<Self> {
        let served = Self::with_room(disks.len(), Vec::new());
        disks
            .into_iter()
            .try_for_each(|disk| served.add_disk(disk))?;
        Ok(served)
    }

    pub(crate) fn with_room(disks: usize, new_paths: Vec<PathBuf>) -> Self {
        Self {
            places: (0..disks).map(|_| OnceLock::new()).collect(),
            new_paths: new_paths.into(),
        }
    }

    /// Serves a disk from now on. Blocks.
    pub(crate) fn add_disk(&self, disk: Disk) -> anyhow::Result<()> {
        let usage = disk.usage().context("read the free space of a disk")?;
        tracing::info!(disk_id = %disk.id(), path = %disk.path().display(),
            class = %disk.class(), blocks = usage.blocks, used_bytes = usage.used_bytes,
            available_bytes = usage.available_bytes, "disk opened");
        let served = Arc::new(ServedDisk {
            standing: DiskStanding::new(&disk)?,
            pool: DiskThreads::new(thread_name(disk.path()), QUEUE_MAX),
            reads: Mutex::new(LatencyWindow::new(Instant::now())),
            writes: Mutex::new(LatencyWindow::new(Instant::now())),
            damage: DamageReports::default(),
            // The leak is bounded: disks are few and served until the process ends.
            name: disk.id().to_string().leak(),
            device: find_device(disk.path()),
            report: Mutex::new(Some((Instant::now(), usage))),
            probe_began: Mutex::default(),
            was_slow: AtomicBool::new(false),
            disk,
        });
        for place in &*self.places {
            let taken = place.get_or_init(|| served.clone());
            if Arc::ptr_eq(taken, &served) {
                break;
            }
            if taken.disk.id() == served.disk.id() {
                let (twin, path) = (taken.disk.path().display(), served.disk.path().display());
                bail!("disks {twin} and {path} have the same label: one is a copy of the other");
            }
        }
        Ok(())
    }

    /// The disk with this id, unless it is a copy.
    pub(crate) fn get(&self, disk_id: DiskId) -> Option<&Arc<ServedDisk>> {
        let served = self.all().find(|served| served.disk.id() == disk_id);
        served.filter(|served| !served.standing.is_copy())
    }

    /// Number of disks that are not open.
    pub(crate) fn left_out(&self) -> usize {
        self.places.len() - self.all().count()
    }

    pub(crate) fn is_open(&self, path: &Path) -> bool {
        self.all().any(|served| served.disk.path() == path)
    }

    /// True if a new disk is not open. The registry has never seen that disk, so cannot miss it.
    pub(crate) fn lacks_new_disk(&self) -> bool {
        self.new_paths.iter().any(|path| !self.is_open(path))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<ServedDisk>> {
        self.places.iter().map_while(OnceLock::get)
    }

    /// Ends all work, and unlocks each disk whose work has ended. A thread that hangs on one disk
    /// keeps the process from ending, but the next process can serve the others.
    pub(crate) fn release_disks(&self) {
        let until = Instant::now() + RELEASE_WAIT;
        let mut busy = Vec::from_iter(self.all());
        while !busy.is_empty() && Instant::now() < until {
            for served in busy.extract_if(.., |served| served.pool.stop_jobs()) {
                served.disk.unlock();
            }
            std::thread::sleep(RELEASE_WAIT / 1000);
        }
    }

    /// What the process registers.
    pub fn registrations(&self) -> Vec<DiskRegistration> {
        let disks = self.all().map(|served| served.disk.label());
        disks
            .map(|label| DiskRegistration {
                disk_id: label.disk_id,
                key: label.key.clone(),
                domain: label.domain,
                class: label.class,
            })
            .collect()
    }

    /// The drives under the disks.
    pub fn devices(&self) -> Vec<(DiskId, DiskDevice)> {
        let found = self
            .all()
            .map(|served| (served.disk.id(), served.device.clone()));
        found.collect()
    }

    /// The latest reports for the registry. Does not access the disks.
    pub fn reports(&self) -> Vec<DiskFigures> {
        self.all().filter_map(|served| served.report()).collect()
    }

    /// The latest latencies for the registry. Does not access the disks.
    pub fn latencies(&self) -> Vec<DiskLatencies> {
        self.all().map(|served| served.latencies()).collect()
    }

    /// Returns true if a disk has confirmed damage that a reader reported.
    pub fn has_damage(&self) -> bool {
        let now = std::time::Instant::now();
        self.all()
            .any(|served| !served.damage.list_damaged(now).is_empty())
    }

    /// Updates the report of every disk on its own threads.
    pub(crate) fn refresh_reports(&self) {
        for served in self.all() {
            let disk = served.clone();
            // An overloaded disk updates its report the next time.
            let _ = served
                .pool
                .submit_job(WorkKind::Background, move || disk.refresh_report());
        }
    }

    /// Extends the list of packs of every disk that needs it.
    pub(crate) fn update_pack_lists(&self) {
        for served in self.all() {
            let disk = served.clone();
            let _ = served
                .pool
                .submit_job(WorkKind::Background, move || disk.disk.update_pack_list());
        }
    }

    /// Removes expired tombstones of every disk.
    pub(crate) fn sweep_tombstones(&self) {
        for served in self.all() {
            let disk = served.clone();
            let _ = served.pool.submit_job(WorkKind::Background, move || {
                disk.disk.sweep_tombstones(eggs_rpc::clock::earliest_date());
            });
        }
    }
}

impl ServedDisk {
    /// Counts the blocks that the disk has only estimated, with at most half of its time.
    pub(crate) async fn finish_count(self: Arc<Self>) {
        let mut pause = COUNT_DELAY;
        loop {
            tokio::time::sleep(pause).await;
            let (began, served) = (Instant::now(), self.clone());
            let (sender, has_more) = tokio::sync::oneshot::channel();
            let step = move || _ = sender.send(served.disk.count_further());
            let _refused_if_overloaded = self.pool.submit_job(WorkKind::Background, step);
            if has_more.await == Ok(false) {
                return;
            }
            pause = match self.usage() {
                Some(_) => began.elapsed().max(COUNT_PAUSE_MIN),
                None => COUNT_DELAY, // it hangs or is missing
            };
        }
    }

    fn refresh_report(&self) {
        if !self.standing.inspect_disk(&self.disk) {
            *self.report.lock() = None;
            return;
        }
        // A failure was logged and counted. The report just ages.
        if let Ok(usage) = self.disk.usage() {
            let mut report = self.report.lock();
            *report = Some((Instant::now(), usage));
        }
    }

    /// Tests the disk with a write. Blocks.
    pub(crate) fn probe_write(&self) -> ProbeExcuse {
        let (began, was_working) = (Instant::now(), self.pool.is_working());
        *self.probe_began.lock() = Some(began);
        let bytes = match self.was_slow.swap(false, Ordering::Relaxed) {
            true => LARGE_PROBE_BYTES,
            false => PAGE_BYTES,
        };
        self.disk.probe_write(bytes);
        *self.probe_began.lock() = None;
        self.note_write(began.elapsed());
        match was_working || self.pool.is_working() {
            true => ProbeExcuse::Load,
            false => ProbeExcuse::None,
        }
    }

    fn note_write(&self, took: Duration) {
        if took >= SLOW_WRITE {
            self.was_slow.store(true, Ordering::Relaxed);
        }
    }

    /// The latest report, unless it is too old or writes hang.
    pub(crate) fn usage(&self) -> Option<DiskUsage> {
        if self
            .probe_began
            .lock()
            .is_some_and(|began| began.elapsed() >= REPORT_AGE_MAX)
        {
            return None;
        }
        let report = self.report.lock();
        report
            .filter(|(looked, _)| looked.elapsed() < REPORT_AGE_MAX)
            .map(|(_, usage)| usage)
    }

    /// Records the duration of a successful job, if clients wait for this kind of work.
    pub(crate) fn record_latency(&self, work: WorkKind, took: Duration) {
        let window = match work {
            WorkKind::Read => &self.reads,
            WorkKind::Write => {
                self.note_write(took);
                &self.writes
            }
            WorkKind::Background | WorkKind::Repair | WorkKind::Scrub => return,
        };
        window.lock().record(Instant::now(), took);
    }

    /// Latencies of the last minute.
    pub(crate) fn latencies(&self) -> DiskLatencies {
        DiskLatencies {
            disk_id: self.disk.id(),
            reads: self.reads.lock().latency(Instant::now()),
            writes: self.writes.lock().latency(Instant::now()),
        }
    }

    fn report(&self) -> Option<DiskFigures> {
        let usage = self.usage()?;
        Some(DiskFigures {
            disk_id: self.disk.id(),
            capacity_bytes: usage.capacity_bytes,
            available_bytes: usage.available_bytes,
            used_bytes: usage.used_bytes,
            blocks: usage.blocks,
            io_errors: usage.io_errors,
            fenced: usage.fenced,
        })
    }
}

/// Linux shows only 15 bytes of a thread's name.
fn thread_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    format!("disk-{}", name.chars().take(10).collect::<String>())
}
