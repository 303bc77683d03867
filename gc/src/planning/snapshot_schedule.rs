//! Decides what the schedule of a directory asks for. Ages count in the steady time of its shard.
//!
//! **Invariant:** a schedule counts and deletes only the snapshots that a schedule has made.

use eggs_proto::snapshot::{
    SnapshotCatalog, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotSchedule, ThinnedSchedule,
};
use eggs_proto::{Name, Time};
use jiff::Timestamp;

/// A snapshot is overdue after two periods and so many milliseconds. One snapshot may fail, and
/// another collector may have to take over.
const GRACE_MS: u64 = 60_000;
/// The pause while another client records a snapshot of the directory, in milliseconds.
const BUSY_MS: u64 = 1_000;

/// What a schedule asks for now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchedulePlan {
    pub step: ScheduleStep,
    /// The snapshots to delete, the oldest one first.
    pub surplus: Vec<SnapshotId>,
    /// The newest snapshot that stays and has no digest.
    pub undigested: Option<SnapshotId>,
    /// The age of the newest snapshot. It is `None` if the next one is due, so that an old
    /// snapshot does not make a new schedule overdue.
    pub lag_ms: Option<u64>,
    /// The lag at which health complains.
    pub allowed_lag_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleStep {
    Take,
    /// Look again after so many milliseconds.
    Wait(u64),
}

impl SchedulePlan {
    pub fn new(catalog: &SnapshotCatalog, thinned: ThinnedSchedule, now: Time) -> Self {
        let ThinnedSchedule { schedule, periods } = thinned;
        let all: Vec<&SnapshotInfo> = scheduled(catalog).collect();
        let firsts = periods.select_firsts(&Vec::from_iter(all.iter().map(|info| info.created)));
        let newest_from = all.len().saturating_sub(schedule.keep as usize);
        let (mut kept, mut surplus) = (Vec::new(), Vec::new());
        for (position, info) in all.iter().enumerate() {
            match position >= newest_from || firsts.contains(&position) {
                true => kept.push(info),
                false => surplus.push(info.id),
            }
        }
        let age_ms = all.last().map(|last| now.ms_since(last.created_steady));
        let lag_ms = age_ms.filter(|age_ms| *age_ms < schedule.every_ms);
        let is_busy = catalog.snapshots.iter().any(|info| !info.is_published());
        let undigested = kept.iter().rfind(|info| info.digest.is_none());
        Self {
            step: match lag_ms {
                Some(lag_ms) => ScheduleStep::Wait(schedule.every_ms - lag_ms),
                None if is_busy => ScheduleStep::Wait(BUSY_MS),
                None => ScheduleStep::Take,
            },
            surplus,
            undigested: undigested.map(|info| info.id),
            lag_ms,
            allowed_lag_ms: (schedule.every_ms.saturating_mul(2)).saturating_add(GRACE_MS),
        }
    }
}

fn scheduled(catalog: &SnapshotCatalog) -> impl DoubleEndedIterator<Item = &SnapshotInfo> {
    let published = catalog.published();
    published.filter(|info| info.origin == SnapshotOrigin::Schedule)
}

/// Returns true if a recorded snapshot must not be published: another collector was faster, or the
/// schedule is gone. A catalog has one unfinished snapshot at most, so no other one can appear
/// between this check and the publication.
pub fn is_double(catalog: &SnapshotCatalog, recorded: &SnapshotInfo) -> bool {
    let plan =
        |it: SnapshotSchedule| SchedulePlan::new(catalog, it.into(), recorded.created_steady);
    catalog.schedule.is_none_or(|it| plan(it).lag_ms.is_some())
}

/// The name of a snapshot with this date, such as `2026-12-29T09-45-00Z`. It has no colons, which
/// some file systems and tools do not accept.
pub fn scheduled_name(date: Time) -> Name {
    let ms = i64::try_from(date.0).unwrap_or(i64::MAX);
    let time = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX);
    let text = time.strftime("%Y-%m-%dT%H-%M-%SZ").to_string();
    Name::new(text).expect("a date is a valid name")
}

#[cfg(test)]
mod tests {
    use SnapshotOrigin::{Mirror, Request, Schedule};
    use eggs_proto::snapshot::{
        KeptPeriods, MerkleDigest, SnapshotIdentity, SnapshotLineage, SnapshotStage,
    };
    use eggs_proto::{InodeId, InodeKind, ShardId};

    use super::*;

    fn snapshot(origin: SnapshotOrigin, steady: u64) -> SnapshotInfo {
        let root = InodeId::new(InodeKind::Directory, ShardId(0), steady).to_frozen();
        let tree = InodeId::ROOT;
        let (date, parent) = (Time(0), None);
        let identity = SnapshotIdentity {
            date,
            tree: InodeId::ROOT,
            root: InodeId::ROOT,
        };
        SnapshotInfo {
            lineage: SnapshotLineage {
                identity,
                parent,
                order: date,
            },
            holds: Vec::new(),
            id: SnapshotId { tree, root },
            name: scheduled_name(Time(steady)),
            origin,
            stage: SnapshotStage::Published,
            created: Time(u64::MAX - steady), // only periods go by dates
            created_steady: Time(steady),
            sums: Default::default(),
            digest: None,
        }
    }

    fn catalog(snapshots: &[(SnapshotOrigin, u64)]) -> SnapshotCatalog {
        SnapshotCatalog {
            history: Vec::new(),
            newest: None,
            snapshots: snapshots.iter().map(|it| snapshot(it.0, it.1)).collect(),
            schedule: Some(SnapshotSchedule {
                every_ms: 5_000,
                keep: 2,
            }),
            last_root: None,
        }
    }

    #[test]
    fn snapshot_is_due_one_period_after_the_last_scheduled_one() {
        let mut known = catalog(&[(Schedule, 1_000), (Request, 4_000), (Mirror, 5_000)]);
        let next = |catalog: &SnapshotCatalog, now| {
            let plan = SchedulePlan::new(catalog, catalog.schedule?.into(), Time(now));
            Some((plan.step, plan.lag_ms))
        };
        assert_eq!(next(&catalog(&[]), 0), Some((ScheduleStep::Take, None)));
        let early = Some((ScheduleStep::Wait(1), Some(4_999)));
        assert_eq!(next(&known, 5_999), early);
        assert_eq!(next(&known, 6_000), Some((ScheduleStep::Take, None)));
        known.snapshots[2].stage = SnapshotStage::Recording { deadline: Time(0) };
        let busy = Some((ScheduleStep::Wait(BUSY_MS), None));
        assert_eq!(next(&known, 6_000), busy);
    }

    #[test]
    fn only_old_scheduled_snapshots_are_deleted() {
        let origins = [Request, Schedule, Mirror, Schedule, Schedule, Schedule];
        let mut known = catalog(&Vec::from_iter(origins.into_iter().zip(0..)));
        known.snapshots[4].digest = Some(MerkleDigest([1; 32]));
        known.snapshots[5].stage = SnapshotStage::Recording { deadline: Time(9) };
        let plan = SchedulePlan::new(&known, known.schedule.unwrap().into(), Time(6));
        assert_eq!(plan.surplus, [known.snapshots[1].id]);
        assert_eq!(plan.undigested, Some(known.snapshots[3].id));
    }

    #[test]
    fn a_year_of_hourly_snapshots_thins_out() {
        const HOUR_MS: u64 = 3_600_000;
        let mut known = catalog(&[]);
        let schedule = ThinnedSchedule {
            schedule: known.schedule.unwrap(),
            periods: KeptPeriods {
                hourly: 3,
                daily: 2,
                weekly: 2,
                monthly: 3,
            },
        };
        for hour in 0..365 * 24 {
            let created = Time(hour * HOUR_MS);
            known.snapshots.push(SnapshotInfo {
                created,
                ..snapshot(Schedule, created.0)
            });
            let plan = SchedulePlan::new(&known, schedule, created);
            known.snapshots.retain(|it| !plan.surplus.contains(&it.id));
        }
        let left = known
            .snapshots
            .iter()
            .map(|it| it.name.to_string()[5..13].to_owned());
        assert_eq!(
            Vec::from_iter(left).join(" "),
            "10-01T00 11-01T00 12-01T00 12-21T00 12-28T00 12-30T00 12-31T00 12-31T21 12-31T22 12-31T23"
        );
    }

    #[test]
    fn second_snapshot_within_a_period_is_a_double() {
        let mut known = catalog(&[(Schedule, 1_000)]);
        assert!(is_double(&known, &snapshot(Schedule, 5_999)));
        assert!(!is_double(&known, &snapshot(Schedule, 6_000)));
        known.schedule = None;
        assert!(is_double(&known, &snapshot(Schedule, 6_000)));
    }

    #[test]
    fn name_is_the_time_in_utc() {
        let name = scheduled_name(Time(1_798_537_500_999));
        assert_eq!(name.to_string(), "2026-12-29T09-45-00Z");
    }
}
