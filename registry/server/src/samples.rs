//! The history behind the graphs of the dashboard: an hour, a day and a month, each in a few
//! hundred points, like a [round-robin database](https://oss.oetiker.ch/rrdtool/).
//!
//! Every replica samples the state that it has applied. It writes the history to its directory once
//! a minute, and when it stops.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eggs_durable::WholeFile;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::Latency;
use eggs_proto::{DiskId, DiskState, Time, decode, encode};
use eggs_registry_state::{ClusterActivity, ClusterTotals, ClusterView};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::replica::Replica;

/// Time between two samples.
const EVERY: Duration = Duration::from_secs(10);
/// Samples between two writes to the disk.
const SAMPLES_PER_WRITE: u32 = 6;
/// Largest file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// A sample that is older than the newest by more than this shows that a clock was put right.
const SETBACK_MS_MAX: u64 = 10 * 60_000;

/// How the samples within one point become its value.
#[derive(Clone, Copy)]
enum MergeRule {
    Mean,
    /// A short spike must stay visible in the graph of a month.
    Highest,
}

/// The series, in the order of the values of a sample. Rates are per second.
const SERIES: [(&str, MergeRule); 17] = [
    ("used_bytes", MergeRule::Mean),
    ("available_bytes", MergeRule::Mean),
    ("stale_disks", MergeRule::Highest),
    ("unreadable_files", MergeRule::Highest),
    ("endangered_files", MergeRule::Highest),
    ("disk_read_p99_us", MergeRule::Highest),
    ("disk_write_p99_us", MergeRule::Highest),
    ("read_bytes", MergeRule::Mean),
    ("written_bytes", MergeRule::Mean),
    ("reads", MergeRule::Mean),
    ("writes", MergeRule::Mean),
    ("metadata_requests", MergeRule::Mean),
    ("query_p50_us", MergeRule::Mean),
    ("query_p99_us", MergeRule::Highest),
    ("change_p50_us", MergeRule::Mean),
    ("change_p99_us", MergeRule::Highest),
    ("clients", MergeRule::Highest),
];

/// One value for each of [`SERIES`]; `None` if it is not known.
type SampleValues = [Option<f32>; SERIES.len()];

/// The time that a graph covers.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HistoryRange {
    #[default]
    Hour,
    Day,
    Month,
}

impl HistoryRange {
    const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    /// The milliseconds of one point, and the number of points.
    const fn shape(self) -> (u64, usize) {
        match self {
            Self::Hour => (20_000, 180),
            Self::Day => (5 * 60_000, 288),
            Self::Month => (2 * 3_600_000, 360),
        }
    }
}

/// The samples of one step of time. Each series has its value and its number of samples.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct HistoryPoint {
    time_ms: u64,
    values: [(f32, u16); SERIES.len()],
}

impl HistoryPoint {
    fn add_sample(&mut self, sample: &SampleValues) {
        let series = self.values.iter_mut().zip(SERIES).zip(sample);
        for (((value, count), (_, merge)), new) in series {
            let Some(new) = *new else { continue };
            *count = count.saturating_add(1);
            *value = match merge {
                _ if *count == 1 => new,
                MergeRule::Mean => *value + (new - *value) / f32::from(*count),
                MergeRule::Highest => value.max(new),
            };
        }
    }
}

/// `/api/v1/samples`: one list for each series, the oldest point first.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct HistoryJson {
    step_ms: u64,
    range_ms: u64,
    time_ms: Vec<u64>,
    series: BTreeMap<&'static str, Vec<Option<f32>>>,
}

pub(crate) struct SampleHistory {
    file: PathBuf,
    /// The points of each [`HistoryRange`].
    kept: Mutex<[VecDeque<HistoryPoint>; 3]>,
}

/// Takes samples, and knows which disks have reported since the last one.
#[derive(Default)]
struct SampleTaker {
    heard_ms: BTreeMap<DiskId, u64>,
}

impl SampleTaker {
    fn compute_values(
        &mut self,
        view: &ClusterView,
        activity: Option<&ClusterActivity>,
    ) -> SampleValues {
        let totals = ClusterTotals::from_map(&view.map);
        let stale = totals.states.get(&DiskState::Stale).copied();
        let (mut slowest_read, mut slowest_write) = (None, None);
        let mut heard_ms = BTreeMap::new();
        for (info, condition) in view.map.disks.iter().zip(&view.disks) {
            let latency = &condition.latency;
            heard_ms.insert(info.disk_id, latency.heard_ms);
            // An idle disk sends no report. Its last one was counted before.
            let before = self.heard_ms.get(&info.disk_id);
            if before.is_some_and(|before| *before != latency.heard_ms) {
                let p99 = |of: Latency| (of.count > 0).then_some(of.p99_us);
                slowest_read = slowest_read.max(p99(latency.reads));
                slowest_write = slowest_write.max(p99(latency.writes));
            }
        }
        self.heard_ms = heard_ms;
        let rate = |of: fn(&ClusterActivity) -> u64| activity.map(|sum| of(sum) as f32 / 60.0);
        let queries = activity.map(|sum| sum.queries).filter(|of| of.count > 0);
        let changes = activity.map(|sum| sum.changes).filter(|of| of.count > 0);
        [
            Some(totals.used_bytes() as f32),
            Some(totals.available_bytes() as f32),
            Some(stale.unwrap_or(0) as f32),
            Some(view.data.status.unreadable as f32),
            Some(view.data.status.endangered as f32),
            slowest_read.map(|micros| micros as f32),
            slowest_write.map(|micros| micros as f32),
            rate(|sum| sum.traffic.read_bytes),
            rate(|sum| sum.traffic.written_bytes),
            rate(|sum| sum.traffic.reads),
            rate(|sum| sum.traffic.writes),
            rate(|sum| u64::from(sum.queries.count) + u64::from(sum.changes.count)),
            queries.map(|of| of.p50_us as f32),
            queries.map(|of| of.p99_us as f32),
            changes.map(|of| of.p50_us as f32),
            changes.map(|of| of.p99_us as f32),
            activity.map(|sum| sum.clients_total as f32),
        ]
    }

    fn take_sample(&mut self, store: &dyn StoreRead) -> Result<(Time, SampleValues), Fault> {
        let (view, activity) = (ClusterView::read(store)?, ClusterActivity::read(store)?);
        Ok((view.map.time, self.compute_values(&view, activity.as_ref())))
    }
}

impl SampleHistory {
    /// Reads the history that an earlier process left in `dir`. A missing or damaged file is no
    /// problem.
    pub(crate) fn open(dir: &Path) -> Arc<Self> {
        let file = dir.join("samples");
        let kept = read_history(&file).unwrap_or_else(|error| {
            tracing::debug!(%error, "no samples of an earlier process");
            Default::default()
        });
        let kept = Mutex::new(kept);
        Arc::new(Self { file, kept })
    }

    pub(crate) fn to_json(&self, range: HistoryRange) -> HistoryJson {
        let (step_ms, points_max) = range.shape();
        let kept = self.kept.lock();
        let points = &kept[range as usize];
        let column = |(at, (name, _)): (usize, (&'static str, MergeRule))| {
            let values = points.iter().map(|point| point.values[at]);
            let known = values.map(|(value, count)| (count > 0).then_some(value));
            (name, known.collect())
        };
        HistoryJson {
            step_ms,
            range_ms: step_ms * points_max as u64,
            time_ms: points.iter().map(|point| point.time_ms).collect(),
            series: SERIES.into_iter().enumerate().map(column).collect(),
        }
    }

    /// Takes samples until `stop`, and then writes them.
    pub(crate) async fn run(self: Arc<Self>, replica: Arc<Replica>, stop: CancellationToken) {
        let (mut taker, mut last_time) = (SampleTaker::default(), Time(0));
        for turn in 1_u32.. {
            let paused = stop.run_until_cancelled(tokio::time::sleep(EVERY)).await;
            if paused.is_none() {
                break;
            }
            let reader = replica.clone();
            let take = move || {
                (
                    reader.group.read_local(|store| taker.take_sample(store)),
                    taker,
                )
            };
            let Ok((sample, used)) = tokio::task::spawn_blocking(take).await else {
                break;
            };
            taker = used;
            match sample {
                // A state that stands still does not describe the present.
                Ok((time, _)) if time == last_time => {}
                Ok((time, sample)) => {
                    last_time = time;
                    self.add_sample(time, &sample);
                }
                Err(fault) => tracing::error!(%fault, "the registry's state cannot be read"),
            }
            if turn.is_multiple_of(SAMPLES_PER_WRITE) {
                self.clone().save_history().await;
            }
        }
        self.save_history().await;
    }

    fn add_sample(&self, time: Time, sample: &SampleValues) {
        let mut kept = self.kept.lock();
        let newest = kept[HistoryRange::Hour as usize].back();
        let setback_ms = newest.map_or(0, |newest| Time(newest.time_ms).ms_since(time));
        if (1..=SETBACK_MS_MAX).contains(&setback_ms) {
            return; // this replica is behind
        }
        for (points, range) in kept.iter_mut().zip(HistoryRange::ALL) {
            let (step_ms, points_max) = range.shape();
            let time_ms = time.0 - time.0 % step_ms;
            points.retain(|point| point.time_ms <= time_ms);
            if points.back().is_none_or(|last| last.time_ms < time_ms) {
                let values = Default::default();
                points.push_back(HistoryPoint { time_ms, values });
            }
            if let Some(last) = points.back_mut() {
                last.add_sample(sample);
            }
            points.drain(..points.len().saturating_sub(points_max));
        }
    }

    async fn save_history(self: Arc<Self>) {
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || self.write_file()).await {
            tracing::warn!(%error, "cannot save the history of the dashboard's graphs");
        }
    }

    fn write_file(&self) -> io::Result<()> {
        let bytes = encode(&*self.kept.lock());
        let file = WholeFile {
            path: &self.file,
            unfinished: &self.file.with_extension("new"),
            mode: 0o600,
        };
        file.write(&bytes)
    }
}

fn read_history(file: &Path) -> io::Result<[VecDeque<HistoryPoint>; 3]> {
    if std::fs::metadata(file)?.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("the file is too large"));
    }
    decode(&std::fs::read(file)?).map_err(|_| io::Error::other("the file is damaged"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn all(value: f32) -> SampleValues {
        [Some(value); SERIES.len()]
    }

    #[test]
    fn each_value_of_a_sample_is_under_its_name() {
        let latency = |count, p50_us, p99_us| Latency {
            count,
            p50_us,
            p95_us: 0,
            p99_us,
        };
        let mut load = ClusterActivity {
            queries: latency(120, 6, 7),
            changes: latency(180, 8, 9),
            clients_total: 10,
            ..ClusterActivity::default()
        };
        (load.traffic.read_bytes, load.traffic.written_bytes) = (60, 120);
        (load.traffic.reads, load.traffic.writes) = (180, 240);
        let mut view = ClusterView::default();
        (view.data.status.unreadable, view.data.status.endangered) = (11, 12);
        let sample = SampleTaker::default().compute_values(&view, Some(&load));
        let named = SERIES.iter().zip(sample);
        let named = named.filter_map(|((name, _), value)| Some(format!("{name}={}", value?)));
        assert_eq!(
            named.collect::<Vec<_>>().join(" "),
            "used_bytes=0 available_bytes=0 stale_disks=0 unreadable_files=11 endangered_files=12 \
             read_bytes=1 written_bytes=2 reads=3 writes=4 metadata_requests=5 query_p50_us=6 \
             query_p99_us=7 change_p50_us=8 change_p99_us=9 clients=10"
        );
    }

    #[test]
    fn a_point_keeps_the_mean_of_a_rate_and_the_worst_of_a_latency() {
        let dir = tempfile::tempdir().unwrap();
        let history = SampleHistory::open(dir.path());
        history.add_sample(Time(DAY_MS), &all(2.0));
        history.add_sample(Time(DAY_MS + 60_000), &all(10.0));
        history.add_sample(Time(DAY_MS + 120_000), &[None; SERIES.len()]);
        let day = history.to_json(HistoryRange::Day).series;
        let merged = ["reads", "query_p99_us"].map(|name| day[name].clone());
        assert_eq!(merged, [[Some(6.0)], [Some(10.0)]]);
        let hour = history.to_json(HistoryRange::Hour).series;
        assert_eq!(hour["reads"], [Some(2.0), Some(10.0), None]);
    }

    #[test]
    fn the_history_is_bounded_and_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let history = SampleHistory::open(dir.path());
        (0..1000).for_each(|hour| history.add_sample(Time(hour * 3_600_000), &all(hour as f32)));
        history.write_file().unwrap();
        let reopened = SampleHistory::open(dir.path());
        for range in HistoryRange::ALL {
            assert_eq!(history.to_json(range).time_ms.len(), range.shape().1);
            assert_eq!(reopened.to_json(range), history.to_json(range));
        }
        std::fs::write(dir.path().join("samples"), [200]).unwrap();
        let damaged = SampleHistory::open(dir.path());
        assert!(damaged.to_json(HistoryRange::Hour).time_ms.is_empty());
    }

    #[test]
    fn clock_correction_drops_misdated_points() {
        let dir = tempfile::tempdir().unwrap();
        let history = SampleHistory::open(dir.path());
        for time in [DAY_MS, 3 * DAY_MS, DAY_MS + 60_000, DAY_MS + 20_000] {
            history.add_sample(Time(time), &all(1.0));
        }
        let times = history.to_json(HistoryRange::Hour).time_ms;
        assert_eq!(times, [DAY_MS, DAY_MS + 60_000]);
    }
}
