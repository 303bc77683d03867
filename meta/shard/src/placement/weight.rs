//! Lowers the weight of slow and failing disks in placement.
//!
//! A disk with recent I/O errors, or with a latency far above its peers, is likely to cause trouble
//! again. It gets fewer new blocks long before the registry takes it out of use, but never none.
//! The weight only affects performance, never correctness.
//!
//! The module reads no clock. The caller passes the time.
//!
//! **Invariant:** if all disks are equally bad, all have the same weight.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::registry::{DiskCondition, DiskLatencies, Latency};
use eggs_proto::{ClusterMap, DiskId, StorageClass};

/// Errors are forgotten after this time without a new one.
const ERRORS_MATTER: Duration = Duration::from_secs(600);
/// The smallest number of operations, and of peers, for a comparison.
const SAMPLES_MIN: u32 = 10;
const PEERS_MIN: usize = 4;
/// A latency up to this multiple of the peers' median is normal.
const USUAL_TIMES: u64 = 2;
/// A 95th percentile latency up to this value is normal, in microseconds.
const USUAL_US: u64 = 5_000;

/// The part of its weight that a disk keeps, in 1/256.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiskWeight(u16);

impl DiskWeight {
    pub const FULL: Self = Self(256);
    /// The smallest weight, a sixteenth.
    pub const LEAST: Self = Self(16);

    /// The weight of a disk with this many free bytes. At full weight it is one per byte.
    pub(crate) fn weight(self, bytes: u64) -> u128 {
        u128::from(bytes) * u128::from(self.0) / u128::from(Self::FULL.0)
    }

    fn new(parts: u64) -> Self {
        let parts = u16::try_from(parts).unwrap_or(u16::MAX);
        Self(parts.clamp(Self::LEAST.0, Self::FULL.0))
    }

    const fn of_errors(recent: u64) -> Self {
        match recent {
            0 => Self::FULL,
            1 => Self(128),
            2..=3 => Self(64),
            _ => Self(32),
        }
    }

    fn of_latency(p95_us: u64, median_us: u64) -> Self {
        let usual = (median_us * USUAL_TIMES).max(USUAL_US);
        Self::new(u64::from(Self::FULL.0) * usual / p95_us.max(usual))
    }

    fn combined_with(self, other: Self) -> Self {
        Self::new(u64::from(self.0) * u64::from(other.0) / u64::from(Self::FULL.0))
    }

    /// Moves halfway to the target, so that one bad minute does not count in full.
    const fn step_towards(self, target: Self) -> Self {
        let sum = self.0 + target.0;
        // Rounding towards the target. Otherwise the value would never reach it.
        let rounds_up = target.0 > self.0 && !sum.is_multiple_of(2);
        Self(sum / 2 + rounds_up as u16)
    }
}

/// The weights of all disks. Disks that are not listed have their full weight.
#[derive(Clone, Debug, Default)]
pub struct DiskWeights(BTreeMap<DiskId, DiskWeight>);

impl DiskWeights {
    pub const ALL_FULL: Self = Self(BTreeMap::new());

    /// The listed disks have the smallest weight.
    #[cfg(test)]
    pub(crate) fn least(disks: &[DiskId]) -> Self {
        let reduced = disks.iter().map(|disk_id| (*disk_id, DiskWeight::LEAST));
        Self(reduced.collect())
    }

    /// The weight of a disk. It is full for an unknown disk.
    pub fn for_disk(&self, disk_id: DiskId) -> DiskWeight {
        self.0.get(&disk_id).copied().unwrap_or(DiskWeight::FULL)
    }

    /// The disks with less than their full weight.
    pub fn reduced_disks(&self) -> impl Iterator<Item = (DiskId, DiskWeight)> {
        self.0.iter().map(|(disk_id, weight)| (*disk_id, *weight))
    }
}

/// Tracks errors and latency of the disks.
#[derive(Debug, Default)]
pub struct DiskWatch(BTreeMap<DiskId, DiskHistory>);

#[derive(Clone, Copy, Debug)]
struct DiskHistory {
    io_errors: u64,
    recent_errors: u64,
    last_error: Duration,
    weight: DiskWeight,
}

impl DiskWatch {
    /// Takes the current condition of all disks and returns their weights. `now` is the time since
    /// any fixed start.
    pub fn update_weights(
        &mut self,
        map: &ClusterMap,
        disks: &[DiskCondition],
        now: Duration,
    ) -> DiskWeights {
        let peers = PeerLatencies::from_disks(map, disks);
        let mut seen = BTreeMap::new();
        for disk in disks {
            let disk_id = disk.latencies.disk_id;
            let Some(info) = map.disk(disk_id) else {
                continue;
            };
            let before = self.0.get(&disk_id).copied().unwrap_or(DiskHistory {
                io_errors: disk.io_errors, // their time is unknown
                recent_errors: 0,
                last_error: now,
                weight: DiskWeight::FULL,
            });
            let mut known = before.count_errors(disk.io_errors, now);
            let latency = peers.weight_for(info.class, &disk.latencies);
            let target = DiskWeight::of_errors(known.recent_errors).combined_with(latency);
            known.weight = before.weight.step_towards(target);
            seen.insert(disk_id, known);
        }
        self.0 = seen;
        let reduced = self
            .0
            .iter()
            .filter(|(_, seen)| seen.weight < DiskWeight::FULL);
        DiskWeights(
            reduced
                .map(|(disk_id, seen)| (*disk_id, seen.weight))
                .collect(),
        )
    }
}

impl DiskHistory {
    /// Counts new errors. Each process counts from its start, so after a restart all errors are
    /// new.
    fn count_errors(mut self, io_errors: u64, now: Duration) -> Self {
        let new = io_errors.checked_sub(self.io_errors).unwrap_or(io_errors);
        if new > 0 {
            self.last_error = now;
            self.recent_errors = self.recent_errors.saturating_add(new);
        } else if now.saturating_sub(self.last_error) >= ERRORS_MATTER {
            self.recent_errors = 0;
        }
        self.io_errors = io_errors;
        self
    }
}

/// Typical latencies of the disks of each class.
struct PeerLatencies {
    /// Medians of the 95th percentile latencies of reads and writes, in microseconds.
    medians_us: BTreeMap<StorageClass, [Option<u64>; 2]>,
}

const fn latencies_of(latencies: &DiskLatencies) -> [Latency; 2] {
    [latencies.reads, latencies.writes]
}

impl PeerLatencies {
    fn from_disks(map: &ClusterMap, disks: &[DiskCondition]) -> Self {
        let mut p95s: BTreeMap<StorageClass, [Vec<u32>; 2]> = BTreeMap::new();
        for disk in disks {
            let Some(info) = map.disk(disk.latencies.disk_id) else {
                continue;
            };
            let of_class = p95s.entry(info.class).or_default();
            for (all, latency) in of_class.iter_mut().zip(latencies_of(&disk.latencies)) {
                if latency.count >= SAMPLES_MIN {
                    all.push(latency.p95_us);
                }
            }
        }
        let median = |mut all: Vec<u32>| {
            all.sort_unstable();
            let middle = all.get(all.len() / 2).copied().map(u64::from);
            middle.filter(|_| all.len() >= PEERS_MIN)
        };
        let medians = p95s
            .into_iter()
            .map(|(class, all)| (class, all.map(median)));
        Self {
            medians_us: medians.collect(),
        }
    }

    fn weight_for(&self, class: StorageClass, latencies: &DiskLatencies) -> DiskWeight {
        let medians = self.medians_us.get(&class).copied().unwrap_or_default();
        let of_kind = |(latency, median): (Latency, Option<u64>)| match median {
            Some(median) if latency.count >= SAMPLES_MIN => {
                DiskWeight::of_latency(u64::from(latency.p95_us), median)
            }
            Some(_) | None => DiskWeight::FULL,
        };
        let weights = latencies_of(latencies)
            .into_iter()
            .zip(medians)
            .map(of_kind);
        weights.min().unwrap_or(DiskWeight::FULL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::map_of;

    const LOOK: Duration = Duration::from_secs(30);

    fn took(p95_us: u32) -> Latency {
        Latency {
            count: 100,
            p95_us,
            ..Latency::default()
        }
    }

    /// One for each disk of 16 hosts, all alike.
    fn disks(map: &ClusterMap) -> Vec<DiskCondition> {
        let disk = |info: &eggs_proto::DiskInfo| DiskCondition {
            latencies: DiskLatencies {
                disk_id: info.disk_id,
                reads: took(20_000),
                writes: took(30_000),
            },
            io_errors: 7,
            reason: None,
        };
        map.disks.iter().map(disk).collect()
    }

    /// The weight of the first disk after so many looks.
    fn after(looks: u32, watch: &mut DiskWatch, disks: &[DiskCondition]) -> DiskWeight {
        let (map, mut weight) = (map_of(16), DiskWeight::FULL);
        for look in 0..looks {
            let weights = watch.update_weights(&map, disks, LOOK * look);
            weight = weights.for_disk(disks[0].latencies.disk_id);
            let others = disks[1..]
                .iter()
                .map(|disk| weights.for_disk(disk.latencies.disk_id));
            assert!(others.min() == Some(DiskWeight::FULL));
        }
        weight
    }

    #[test]
    fn disks_that_are_alike_weigh_alike() {
        let map = map_of(16);
        let mut all = disks(&map);
        let mut watch = DiskWatch::default();
        assert_eq!(after(3, &mut watch, &all), DiskWeight::FULL);
        for disk in &mut all {
            disk.latencies.writes = took(30_000_000);
        }
        assert_eq!(after(3, &mut watch, &all), DiskWeight::FULL);
    }

    #[test]
    fn slow_disk_loses_weight_gradually_and_recovers() {
        let map = map_of(16);
        let mut all = disks(&map);
        let mut watch = DiskWatch::default();
        all[0].latencies.writes = took(59_000);
        assert_eq!(
            after(9, &mut watch, &all),
            DiskWeight::FULL,
            "twice is nothing"
        );
        all[0].latencies.writes = took(240_000);
        assert_eq!(after(1, &mut watch, &all), DiskWeight(160));
        assert_eq!(
            after(20, &mut watch, &all),
            DiskWeight(64),
            "4 times twice the median"
        );
        all[0].latencies.reads = took(u32::MAX);
        assert_eq!(after(20, &mut watch, &all), DiskWeight::LEAST);
        all[0].latencies.reads.count = SAMPLES_MIN - 1;
        all[0].latencies.writes.count = 0;
        assert_eq!(after(20, &mut watch, &all), DiskWeight::FULL);
    }

    #[test]
    fn disks_are_compared_with_those_of_their_class() {
        let map = map_of(16);
        let mut all = disks(&map);
        let flash = |disk: &DiskCondition| {
            let info = map.disk(disk.latencies.disk_id).unwrap();
            info.class == StorageClass::Flash
        };
        let mut of_flash: Vec<_> = all.iter_mut().filter(|disk| flash(disk)).collect();
        for disk in &mut of_flash {
            (disk.latencies.reads, disk.latencies.writes) = (took(300), took(300));
        }
        // Less than an HDD takes usually.
        of_flash[0].latencies.writes = took(20_000);
        let slow = of_flash[0].latencies.disk_id;
        let mut watch = DiskWatch::default();
        (0..20).for_each(|_| drop(watch.update_weights(&map, &all, LOOK)));
        let reduced: Vec<_> = watch
            .update_weights(&map, &all, LOOK)
            .reduced_disks()
            .collect();
        assert_eq!(reduced, [(slow, DiskWeight(64))]);
    }

    #[test]
    fn disk_without_peers_is_never_slow() {
        let map = map_of(3);
        let mut few = disks(&map);
        few[0].latencies.writes = took(10_000_000);
        let weights = DiskWatch::default().update_weights(&map, &few, LOOK);
        assert_eq!(weights.reduced_disks().count(), 0);
    }

    #[test]
    fn only_recent_errors_reduce_the_weight() {
        let map = map_of(16);
        let mut all = disks(&map);
        let mut watch = DiskWatch::default();
        let disk_id = all[0].latencies.disk_id;
        let mut look = |errors: u64, at: Duration| {
            all[0].io_errors = errors;
            (0..20).for_each(|_| drop(watch.update_weights(&map, &all, at)));
            watch.update_weights(&map, &all, at).for_disk(disk_id)
        };
        assert_eq!(look(7, LOOK), DiskWeight::FULL, "those are old");
        assert_eq!(look(8, LOOK * 2), DiskWeight(128));
        assert_eq!(look(9, LOOK * 3), DiskWeight(64));
        assert_eq!(look(20, LOOK * 4), DiskWeight(32));
        assert_eq!(look(20, LOOK * 5), DiskWeight(32));
        assert_eq!(look(20, LOOK * 5 + ERRORS_MATTER), DiskWeight::FULL);
        // Its process was started anew.
        assert_eq!(look(1, LOOK * 6 + ERRORS_MATTER), DiskWeight(128));
    }
}
