//! Finds slow disks by comparing their latencies with those of their peers.
//!
//! The leader reports disk latencies every few seconds. The peers of a disk are the other disks of
//! its class. A disk is slow when its 95th percentile latency stays above a floor and many times
//! above the median of its peers. It recovers after a longer time well below that limit. Each
//! relapse doubles that time, so a disk that is slow only under load does not flap.
//!
//! [`crate::redundancy_guard`] decides whether a slow disk is set aside.
//!
//! All times are observed time: an outage of the registry changes no verdict.
//!
//! **Invariant:** a single bad report never makes a disk slow. Reports have to be bad for
//! [`SlowRules::slow_after_ms`].
//! **Invariant:** a disk without enough peers is never slow.

use std::collections::BTreeMap;

use eggs_machine::Stored;
use eggs_proto::registry::{DiskLatencies, Latency};
use eggs_proto::{DiskId, StorageClass};
use serde::{Deserialize, Serialize};

use crate::record::DiskRecord;

/// Fewest peers to compare a disk with.
pub const PEERS_MIN: usize = 3;
/// Age at which a report is ignored, in milliseconds of observed time.
pub const LATENCY_AGE_MS_MAX: u64 = 60_000;
/// How long a disk that the operator activated cannot be found slow, in milliseconds of observed
/// time.
pub const PARDON_MS: u64 = 3_600_000;
/// How often the recovery time may double.
const RELAPSES_MAX: u8 = 6;

/// When a disk counts as slow; configured at the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowRules {
    /// How long latencies have to be bad without a break, in milliseconds of observed time.
    pub slow_after_ms: u64,
    /// How long latencies have to be good until the first recovery, in milliseconds of observed
    /// time.
    pub well_after_ms: u64,
    /// A 95th percentile up to this is never bad, in microseconds.
    pub floor_us: u32,
    /// How many times the median of the peers counts as bad.
    pub times: u32,
    /// Fewer operations than this are ignored.
    pub samples_min: u32,
}

impl Default for SlowRules {
    fn default() -> Self {
        Self {
            slow_after_ms: 120_000, // two report windows: one hiccup is not enough
            well_after_ms: 300_000,
            floor_us: 250_000,
            times: 8,
            samples_min: 10,
        }
    }
}

/// Latencies of a disk, and whether they make it slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLatency {
    /// Reads, as last reported.
    pub reads: Latency,
    /// Writes and erasures, as last reported.
    pub writes: Latency,
    /// Observed time of that report.
    pub heard_ms: u64,
    /// Latencies have been bad since this observed time.
    pub bad_since_ms: Option<u64>,
    /// Latencies have been good since this observed time.
    pub good_since_ms: Option<u64>,
    /// The disk cannot be found slow before this observed time.
    pub pardoned_until_ms: u64,
    /// How often the disk was found slow.
    pub relapses: u8,
    pub found_slow: bool,
    /// The disk takes no writes because it is slow.
    pub set_aside: bool,
}

impl Stored for DiskLatency {
    const WHAT: &'static str = "registry_latencies";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LatencyVerdict {
    Bad,
    Good,
}

impl DiskLatency {
    pub(crate) fn store_report(&mut self, reported: &DiskLatencies, observed_ms: u64) {
        self.reads = reported.reads;
        self.writes = reported.writes;
        self.heard_ms = observed_ms;
    }

    /// Updates the state with one more verdict.
    pub(crate) fn apply_verdict(
        &mut self,
        verdict: LatencyVerdict,
        rules: &SlowRules,
        observed_ms: u64,
    ) {
        match verdict {
            LatencyVerdict::Bad => {
                self.good_since_ms = None;
                let since = *self.bad_since_ms.get_or_insert(observed_ms);
                let lasts = observed_ms.saturating_sub(since) >= rules.slow_after_ms.max(1);
                if lasts && !self.found_slow && observed_ms >= self.pardoned_until_ms {
                    self.found_slow = true;
                    self.relapses = (self.relapses + 1).min(RELAPSES_MAX);
                }
            }
            LatencyVerdict::Good => {
                self.bad_since_ms = None;
                let since = *self.good_since_ms.get_or_insert(observed_ms);
                let for_ms = observed_ms.saturating_sub(since);
                if self.found_slow && for_ms >= self.well_after_ms(rules) {
                    self.found_slow = false;
                } else if !self.found_slow && for_ms >= self.well_after_ms(rules).saturating_mul(4)
                {
                    self.relapses = 0;
                }
            }
        }
    }

    /// The operator activates the disk: forgets earlier verdicts, and ignores bad ones for
    /// [`PARDON_MS`].
    pub(crate) fn pardon(&mut self, observed_ms: u64) {
        *self = Self {
            reads: self.reads,
            writes: self.writes,
            heard_ms: self.heard_ms,
            pardoned_until_ms: observed_ms.saturating_add(PARDON_MS),
            ..Self::default()
        };
    }

    fn well_after_ms(&self, rules: &SlowRules) -> u64 {
        let doublings = u32::from(self.relapses.saturating_sub(1));
        rules.well_after_ms.saturating_mul(1 << doublings.min(16))
    }
}

/// Reads and writes are compared separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OperationKind {
    Reads,
    Writes,
}

const KINDS: [OperationKind; 2] = [OperationKind::Reads, OperationKind::Writes];

const fn latency_of(latency: &DiskLatency, kind: OperationKind) -> Latency {
    match kind {
        OperationKind::Reads => latency.reads,
        OperationKind::Writes => latency.writes,
    }
}

/// Latencies of all disks, by class and kind of operation.
pub(crate) struct PeerLatencies<'a> {
    rules: &'a SlowRules,
    /// 95th percentiles, in ascending order.
    p95s_us: BTreeMap<(StorageClass, OperationKind), Vec<u32>>,
}

impl<'a> PeerLatencies<'a> {
    /// Collects recent latencies of disks in use.
    pub(crate) fn from_disks(
        disks: &BTreeMap<DiskId, DiskRecord>,
        rules: &'a SlowRules,
        observed_ms: u64,
    ) -> Self {
        let mut p95s_us: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for record in disks.values() {
            let (condition, latency) = (&record.condition, &record.condition.latency);
            let is_old = observed_ms.saturating_sub(latency.heard_ms) > LATENCY_AGE_MS_MAX;
            if is_old || condition.stale || condition.is_decommissioned() {
                continue;
            }
            for kind in KINDS {
                let of_kind = latency_of(latency, kind);
                if of_kind.count >= rules.samples_min {
                    let of_class = p95s_us.entry((record.class, kind)).or_default();
                    of_class.push(of_kind.p95_us);
                }
            }
        }
        p95s_us.values_mut().for_each(|p95s| p95s.sort_unstable());
        Self { rules, p95s_us }
    }

    pub(crate) fn verdict_for(&self, record: &DiskRecord) -> LatencyVerdict {
        let latency = &record.condition.latency;
        let is_bad = KINDS.into_iter().any(|kind| {
            let of_disk = latency_of(latency, kind);
            of_disk.count >= self.rules.samples_min
                && self
                    .limit_us(record.class, kind, latency)
                    .is_some_and(|limit_us| u64::from(of_disk.p95_us) > limit_us)
        });
        if is_bad {
            LatencyVerdict::Bad
        } else {
            LatencyVerdict::Good
        }
    }

    /// The latency above which a disk is bad, in microseconds; half of that for a disk that is slow
    /// already. `None` without enough peers.
    fn limit_us(
        &self,
        class: StorageClass,
        kind: OperationKind,
        latency: &DiskLatency,
    ) -> Option<u64> {
        let p95s = self.p95s_us.get(&(class, kind))?;
        // The disk itself is in the list, but is not its own peer.
        let peers = p95s.len().checked_sub(1).filter(|n| *n >= PEERS_MIN)?;
        let own = p95s.partition_point(|p95| *p95 < latency_of(latency, kind).p95_us);
        let middle = peers / 2;
        let median = p95s.get(if middle < own { middle } else { middle + 1 })?;
        let limit_us =
            (u64::from(*median) * u64::from(self.rules.times)).max(u64::from(self.rules.floor_us));
        Some(if latency.found_slow {
            limit_us / 2
        } else {
            limit_us
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_machine::{from_bytes, to_bytes};

    const RULES: SlowRules = SlowRules {
        slow_after_ms: 100,
        well_after_ms: 200,
        floor_us: 1,
        times: 8,
        samples_min: 1,
    };

    fn after(
        latency: DiskLatency,
        verdict: LatencyVerdict,
        from_ms: u64,
        until_ms: u64,
    ) -> DiskLatency {
        let mut latency = latency;
        for ms in (from_ms..=until_ms).step_by(10) {
            latency.apply_verdict(verdict, &RULES, ms);
        }
        latency
    }

    #[test]
    fn slow_state_begins_and_ends_with_hysteresis() {
        let latency = after(DiskLatency::default(), LatencyVerdict::Bad, 1000, 1090);
        assert!(!latency.found_slow);
        let mut broken = latency;
        broken.apply_verdict(LatencyVerdict::Good, &RULES, 1095);
        assert!(!after(broken, LatencyVerdict::Bad, 1100, 1190).found_slow);
        let slow = after(latency, LatencyVerdict::Bad, 1100, 1100);
        assert!(slow.found_slow);
        assert!(after(slow, LatencyVerdict::Good, 1110, 1300).found_slow);
        let well = after(slow, LatencyVerdict::Good, 1110, 1310);
        assert!(!well.found_slow);
        // The second recovery takes twice as long.
        let again = after(well, LatencyVerdict::Bad, 2000, 2100);
        assert!(again.found_slow);
        assert!(after(again, LatencyVerdict::Good, 2110, 2500).found_slow);
        assert!(!after(again, LatencyVerdict::Good, 2110, 2510).found_slow);
    }

    #[test]
    fn a_pardoned_disk_is_left_alone() {
        let mut latency = after(DiskLatency::default(), LatencyVerdict::Bad, 0, 200);
        latency.pardon(200);
        let left = after(latency, LatencyVerdict::Bad, 210, 10_000);
        assert!(!left.found_slow);
        assert!(after(left, LatencyVerdict::Bad, PARDON_MS + 200, PARDON_MS + 200).found_slow);
    }

    #[test]
    fn bytes_are_pinned() {
        let latency = DiskLatency {
            reads: Latency {
                count: 1,
                p50_us: 2,
                p95_us: 3,
                p99_us: 4,
            },
            heard_ms: 5,
            bad_since_ms: Some(6),
            pardoned_until_ms: 7,
            relapses: 8,
            found_slow: true,
            ..DiskLatency::default()
        };
        let bytes = to_bytes(&latency);
        let expected = [1, 1, 2, 3, 4, 0, 0, 0, 0, 5, 1, 6, 0, 7, 8, 1, 0];
        assert_eq!(bytes, expected);
        assert_eq!(from_bytes::<DiskLatency>(&bytes).unwrap(), latency);
    }
}
