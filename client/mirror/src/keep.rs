//! Decides which snapshots a target keeps.
//!
//! **Invariant:** a snapshot displaces no other one before it has been there for the least age. So
//! a flood of new snapshots leaves that time to notice it.
//!
//! **Invariant:** the first snapshot to arrive for an hour, a day, a week or a month stands for it.

use std::collections::BTreeSet;

use eggs_proto::Time;
use eggs_proto::snapshot::KeptPeriods;

use crate::{SnapshotCondition, SnapshotSummary};

/// A snapshot stays if any rule keeps it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeepPolicy {
    /// The number of the newest snapshots. One always stays.
    pub last: usize,
    /// The last periods that keep one snapshot each.
    pub periods: KeptPeriods,
    /// Snapshots that have arrived within this time stay, and count for no other rule.
    pub min_age_ms: u64,
}

impl KeepPolicy {
    /// Takes snapshots in the order of their arrival, and returns those that no rule keeps.
    pub(crate) fn select_expired<'a>(
        self,
        all: &[&'a SnapshotSummary],
        now: Time,
    ) -> Vec<&'a SnapshotSummary> {
        let mut old_enough = all.to_vec();
        old_enough.retain(|it| now.ms_since(it.arrived) >= self.min_age_ms);
        let mut kept = BTreeSet::new();
        // A snapshot that lacks files does not take the place of a whole one.
        for least in [SnapshotCondition::Damaged, SnapshotCondition::Whole] {
            let mut counted = Vec::from_iter(
                old_enough
                    .iter()
                    .copied()
                    .filter(|it| it.condition >= least),
            );
            let dates = Vec::from_iter(counted.iter().map(|it| it.identity().date.min(it.arrived)));
            let firsts = self.periods.select_firsts(&dates).into_iter();
            kept.extend(firsts.map(|position| &counted[position].name));
            counted.sort_by_key(|it| it.rank());
            kept.extend(
                counted
                    .into_iter()
                    .rev()
                    .take(self.last.max(1))
                    .map(|it| &it.name),
            );
        }
        old_enough.retain(|it| !kept.contains(&it.name));
        old_enough
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use eggs_proto::snapshot::{SnapshotIdentity, SnapshotLineage};
    use eggs_proto::{InodeId, Name};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// A whole snapshot that has arrived at once.
    pub(crate) fn made_at(name: &str, ms: u64) -> SnapshotSummary {
        let (date, tree, root) = (Time(ms), InodeId::ROOT, InodeId::ROOT);
        SnapshotSummary {
            name: Name::new(name).unwrap(),
            lineage: SnapshotLineage {
                identity: SnapshotIdentity { date, tree, root },
                parent: None,
                order: date,
            },
            digest: None,
            files: 0,
            bytes: 0,
            condition: SnapshotCondition::Whole,
            arrived: date,
            is_copy: true,
            root: None,
        }
    }

    #[test]
    fn neither_a_flood_nor_an_incomplete_snapshot_displaces_good_ones() {
        let hours = [
            ("a", 0),
            ("b", 24),
            ("c", 25),
            ("d", 96),
            ("x", 97),
            ("y", 98),
            ("z", 99),
        ];
        let mut all = hours.map(|(name, hour)| made_at(name, hour * HOUR_MS));
        let expired =
            |all: &[SnapshotSummary], [last, hourly, daily, weekly]: [u16; 4], min_hours| {
                let keep = KeepPolicy {
                    last: last.into(),
                    periods: KeptPeriods {
                        hourly,
                        daily,
                        weekly,
                        monthly: 0,
                    },
                    min_age_ms: min_hours * HOUR_MS,
                };
                String::from_iter(
                    keep.select_expired(&Vec::from_iter(all), Time(100 * HOUR_MS))
                        .iter()
                        .map(|it| it.name.to_string()),
                )
            };
        assert_eq!(expired(&all, [3, 0, 0, 0], 0), "abcd");
        assert_eq!(expired(&all, [3, 0, 0, 0], 4), "a");
        assert_eq!(expired(&all, [0, 2, 2, 0], 0), "acx");
        assert_eq!(expired(&all, [0, 0, 0, 2], 0), "bcxy");
        all[4].lineage.identity.date = Time(u64::MAX);
        all[6].condition = SnapshotCondition::Incomplete;
        assert_eq!(expired(&all, [1, 0, 2, 0], 0), "acx");
    }
}
