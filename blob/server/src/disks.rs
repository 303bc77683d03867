//! The disks of this process, each with its threads and its latest report.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use eggs_block_store::{Disk, DiskOptions, DiskUsage};
use eggs_proto::activity::DiskDevice;
use eggs_proto::registry::{DiskFigures, DiskLatencies, DiskRegistration};
use eggs_proto::{DiskId, FailureDomainId};
use parking_lot::Mutex;

use crate::Args;
use crate::damage_reports::DamageReports;
use crate::devices::find_device;
use crate::disk_claims::DiskStanding;
use crate::disk_threads::{DiskThreads, WorkKind};
use crate::known_disks::KnownDisks;
use crate::latencies::LatencyWindow;

/// Most jobs of one kind in the queue of a disk.
const QUEUE_MAX: usize = 256;
/// Age from which a report is withheld. The registry then sees the disk as silent.
const REPORT_AGE_MAX: Duration = Duration::from_secs(10);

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
}

#[derive(Clone)]
pub struct ServedDisks {
    disks: Arc<BTreeMap<DiskId, Arc<ServedDisk>>>,
    left_out: u64,
}

impl ServedDisks {
    /// Opens the disks of the command line, and creates new ones. A known disk that fails to open
    /// is left out, because it may be broken or not mounted. The others are served, and no new disk
    /// takes its place.
    pub fn open(args: &Args) -> anyhow::Result<Self> {
        let mut known = KnownDisks::read(&args.dir)?;
        let (mut disks, mut left_out) = (Vec::new(), 0);
        for arg in &args.disks {
            let options = DiskOptions {
                class: arg.class,
                domain: FailureDomainId(args.domain),
                reserve_bytes: args.disk_reserve,
                capacity_bytes_max: args.disk_capacity,
                direct_bytes_min: args.direct_bytes_min,
                packed_blocks_max: args.packed_blocks_max,
            };
            let path = args.dir.join(&arg.path);
            let opened = match known.note_of(&path) {
                Some(_) => Disk::open(&path, &options),
                None => Disk::open_or_create(&path, &options),
            };
            match (opened, known.note_of(&path)) {
                (Ok(disk), _) => {
                    known.record_disk(&path, disk.id());
                    disks.push(disk);
                }
                (Err(error), Some(note)) if error.is_disk_fault() => {
                    left_out += 1;
                    tracing::error!(%error, note = %note.display(), "a disk is left out: mount or fix it \
                        and start eggsblocks again, or delete the file in `note` to initialize an empty disk there");
                }
                (Err(error), Some(_) | None) => return Err(error.into()),
            }
        }
        if disks.is_empty() {
            bail!("none of the disks can be opened: the log says why, and what to do");
        }
        let served = Self::new(disks)?;
        Ok(Self { left_out, ..served })
    }

    pub fn new(disks: Vec<Disk>) -> anyhow::Result<Self> {
        let mut served = BTreeMap::new();
        for disk in disks {
            let usage = disk.usage().context("read the free space of a disk")?;
            tracing::info!(disk_id = %disk.id(), path = %disk.path().display(),
                class = %disk.class(), blocks = usage.blocks, used_bytes = usage.used_bytes,
                available_bytes = usage.available_bytes, "disk opened");
            let (disk_id, path) = (disk.id(), disk.path().to_owned());
            let pool = DiskThreads::new(thread_name(&path), QUEUE_MAX);
            let disk = ServedDisk {
                standing: DiskStanding::new(&disk)?,
                disk,
                pool,
                reads: Mutex::new(LatencyWindow::new(Instant::now())),
                writes: Mutex::new(LatencyWindow::new(Instant::now())),
                damage: DamageReports::default(),
                // The leak is bounded: disks are few and served until the process ends.
                name: disk_id.to_string().leak(),
                report: Mutex::new(Some((Instant::now(), usage))),
            };
            if let Some(twin) = served.insert(disk_id, Arc::new(disk)) {
                let twin = twin.disk.path().display();
                bail!(
                    "disks {twin} and {} have the same label: one is a copy of the other",
                    path.display()
                );
            }
        }
        Ok(Self {
            disks: Arc::new(served),
            left_out: 0,
        })
    }

    /// The disk with this id, unless it is a copy.
    pub(crate) fn get(&self, disk_id: DiskId) -> Option<&Arc<ServedDisk>> {
        let served = self.disks.get(&disk_id);
        served.filter(|served| !served.standing.is_copy())
    }

    /// Number of disks that could not be opened.
    pub(crate) const fn left_out(&self) -> u64 {
        self.left_out
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<ServedDisk>> {
        self.disks.values()
    }

    /// What the process registers when it starts.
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
        let disks = self.all().map(|served| &served.disk);
        let found = disks.map(|disk| (disk.id(), find_device(disk.path())));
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

    /// The latest report, unless it is too old.
    pub(crate) fn usage(&self) -> Option<DiskUsage> {
        let report = self.report.lock();
        report
            .filter(|(looked, _)| looked.elapsed() < REPORT_AGE_MAX)
            .map(|(_, usage)| usage)
    }

    /// Records the duration of a successful job, if clients wait for this kind of work.
    pub(crate) fn record_latency(&self, work: WorkKind, took: Duration) {
        let window = match work {
            WorkKind::Read => &self.reads,
            WorkKind::Write => &self.writes,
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
