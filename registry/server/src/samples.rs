//! Figures of the last 24 hours, one sample a minute, for the graphs of the dashboard.
//!
//! Every replica takes its own samples from the state that it has applied. It writes them to its
//! directory every ten minutes, so a restart loses little.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eggs_durable::WholeFile;
use eggs_proto::registry::Latency;
use eggs_proto::{BlockServiceId, ServiceState};
use eggs_registry_state::{ClusterTotals, ClusterView};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::replica::Replica;

/// Time between two samples.
const EVERY: Duration = Duration::from_secs(60);
/// SampleHistory to keep: 24 hours.
const SAMPLES_MAX: usize = 24 * 60;
/// SampleHistory between two writes to the disk.
const WRITE_EVERY: usize = 10;
/// Largest file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The state of the cluster at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterSample {
    /// Time in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// Bytes that blocks use.
    used_bytes: u64,
    /// Bytes that can be written.
    available_bytes: u64,
    /// Disks that are heard from, and all that are in service.
    disks_up: u32,
    disks: u32,
    /// Block reads and writes of all disks in the last minute.
    reads: u64,
    writes: u64,
    /// The highest 99th percentile of a disk, in microseconds.
    read_p99_us: u32,
    write_p99_us: u32,
}

/// The samples of this process.
pub(crate) struct SampleHistory {
    file: PathBuf,
    kept: Mutex<VecDeque<ClusterSample>>,
}

/// Takes samples, and knows which disks have reported since the last one.
#[derive(Default)]
struct SampleTaker {
    heard_ms: BTreeMap<BlockServiceId, u64>,
}

impl SampleTaker {
    fn take(&mut self, view: &ClusterView) -> ClusterSample {
        let totals = ClusterTotals::of(&view.map);
        let mut sample = ClusterSample {
            time_ms: view.map.time.0,
            ..ClusterSample::default()
        };
        for class in totals.classes.values() {
            sample.used_bytes = sample.used_bytes.saturating_add(class.used_bytes);
            sample.available_bytes = sample.available_bytes.saturating_add(class.available_bytes);
        }
        let mut heard_ms = BTreeMap::new();
        for (info, condition) in view.map.services.iter().zip(&view.services) {
            if info.state == ServiceState::Decommissioned {
                continue;
            }
            sample.disks += 1;
            sample.disks_up += u32::from(info.state != ServiceState::Stale);
            let latency = &condition.latency;
            heard_ms.insert(info.service, latency.heard_ms);
            // An idle disk sends no report. Its last one was counted before.
            if self.heard_ms.get(&info.service) == Some(&latency.heard_ms) {
                continue;
            }
            let add = |count: &mut u64, p99_us: &mut u32, of: Latency| {
                *count += u64::from(of.count);
                *p99_us = (*p99_us).max(of.p99_us);
            };
            add(&mut sample.reads, &mut sample.read_p99_us, latency.reads);
            add(&mut sample.writes, &mut sample.write_p99_us, latency.writes);
        }
        self.heard_ms = heard_ms;
        sample
    }
}

impl SampleHistory {
    /// Reads the samples that an earlier process left in `dir`. A missing or damaged file is no
    /// problem.
    pub(crate) fn open(dir: &Path) -> Arc<Self> {
        let file = dir.join("samples.json");
        let kept = read(&file).unwrap_or_else(|error| {
            tracing::debug!(%error, "no samples of an earlier process");
            VecDeque::new()
        });
        let kept = Mutex::new(kept);
        Arc::new(Self { file, kept })
    }

    /// Returns all samples, the oldest first.
    pub(crate) fn all(&self) -> Vec<ClusterSample> {
        self.kept.lock().iter().copied().collect()
    }

    /// Takes samples until dropped.
    pub(crate) async fn run(self: Arc<Self>, replica: Arc<Replica>) {
        let mut sampler = SampleTaker::default();
        let mut unwritten = 0;
        loop {
            match replica.group.read_local(ClusterView::read) {
                Ok(view) => self.add(sampler.take(&view)),
                Err(fault) => tracing::error!(%fault, "the registry's state cannot be read"),
            }
            unwritten += 1;
            if unwritten >= WRITE_EVERY {
                unwritten = 0;
                let samples = self.clone();
                let written = tokio::task::spawn_blocking(move || samples.write()).await;
                if let Ok(Err(error)) = written {
                    tracing::warn!(%error, "samples for the dashboard are not written");
                }
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    fn add(&self, sample: ClusterSample) {
        let mut kept = self.kept.lock();
        // A replica that is behind, or a changed clock, must not make a graph run backwards.
        if kept
            .back()
            .is_some_and(|last| last.time_ms >= sample.time_ms)
            || sample.time_ms == 0
        {
            return;
        }
        kept.push_back(sample);
        while kept.len() > SAMPLES_MAX {
            kept.pop_front();
        }
    }

    fn write(&self) -> io::Result<()> {
        let bytes = serde_json::to_vec(&self.all())?;
        let file = WholeFile {
            path: &self.file,
            unfinished: &self.file.with_extension("json.new"),
            mode: 0o600,
        };
        file.write(&bytes)
    }
}

fn read(file: &Path) -> io::Result<VecDeque<ClusterSample>> {
    if std::fs::metadata(file)?.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("the file is too large"));
    }
    let mut samples: VecDeque<ClusterSample> = serde_json::from_slice(&std::fs::read(file)?)?;
    samples.truncate(SAMPLES_MAX);
    Ok(samples)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{BlockServiceInfo, FailureDomainId, NodeId, ProcessRole, StorageClass, Time};
    use eggs_registry_state::ServiceCondition;

    use super::*;

    fn view(time_ms: u64, heard_ms: u64) -> ClusterView {
        let mut view = ClusterView::default();
        view.map.time = Time(time_ms);
        view.map.services = vec![BlockServiceInfo {
            service: BlockServiceId(1),
            node: NodeId::new(ProcessRole::Blocks, 1),
            domain: FailureDomainId(1),
            class: StorageClass::Hdd,
            state: ServiceState::Active,
            capacity_bytes: 100,
            available_bytes: 60,
            used_bytes: 40,
            blocks: 4,
            last_seen: Time(time_ms),
        }];
        let mut condition = ServiceCondition::default();
        condition.latency.heard_ms = heard_ms;
        condition.latency.reads.count = 7;
        condition.latency.reads.p99_us = 90;
        view.services = vec![condition];
        view
    }

    #[test]
    fn a_report_is_counted_once() {
        let mut sampler = SampleTaker::default();
        let first = sampler.take(&view(1000, 5));
        assert_eq!(
            (first.reads, first.read_p99_us, first.used_bytes),
            (7, 90, 40)
        );
        let idle = sampler.take(&view(2000, 5));
        assert_eq!((idle.reads, idle.read_p99_us, idle.used_bytes), (0, 0, 40));
        assert_eq!(sampler.take(&view(3000, 6)).reads, 7);
    }

    #[test]
    fn a_day_is_kept_and_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let samples = SampleHistory::open(dir.path());
        for minute in 1..=SAMPLES_MAX as u64 + 5 {
            samples.add(ClusterSample {
                time_ms: minute * 60_000,
                ..ClusterSample::default()
            });
        }
        samples.add(ClusterSample::default());
        let all = samples.all();
        assert_eq!((all.len(), all[0].time_ms), (SAMPLES_MAX, 6 * 60_000));
        samples.write().unwrap();
        assert_eq!(SampleHistory::open(dir.path()).all(), all);
        std::fs::write(dir.path().join("samples.json"), "[{").unwrap();
        assert!(SampleHistory::open(dir.path()).all().is_empty());
    }
}
