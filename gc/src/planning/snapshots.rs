//! Decides which snapshots of a directory are due.
//!
//! A snapshot is due when it was removed more than `keep_ms` ago, or when `keep_versions` newer
//! versions of its name exist. A rename leaves a snapshot entry that owns no file and does not
//! count as a version. Neither do delete markers and discarded versions. In a versioned bucket,
//! only discarded versions become due. No snapshot is due within the period of a retention lock.
//! Purges, and collections that another collector began, are always finished.
//!
//! **Invariant:** ages are in steady time, so no jump of a clock makes a snapshot due.
//! **Invariant:** snapshots arrive in order of (hash, name, creation). Only those of one name are
//! in memory.

use eggs_proto::shard::{Snapshot, SnapshotKind};
use eggs_proto::{InodeId, SnapshotPolicy, Time};

/// Most versions of one name that are compared with each other. Further ones form a group of their
/// own.
const VERSIONS_MAX: usize = 1 << 16;

/// The steps to collect a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectSteps {
    /// Remove its entry, and with it the content on this shard.
    Drop,
    /// First mark the file for destruction on its own shard, or end the reference to it.
    Foreign,
    /// First remove the directory, which has to be empty.
    Directory,
}

/// A snapshot to collect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueSnapshot {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// The steps to collect it.
    pub steps: CollectSteps,
}

/// Decides about the snapshots of one directory.
#[derive(Debug)]
pub struct SnapshotPlan {
    dir: InodeId,
    policy: SnapshotPolicy,
    locked_ms: Option<u64>,
    now: Time,
    /// Snapshots of the current name, oldest first.
    versions: Vec<Snapshot>,
    due: Vec<DueSnapshot>,
    next_due: Option<Time>,
}

impl SnapshotPlan {
    /// Creates a plan. `policy` is the directory's effective policy, and `now` is the steady time
    /// of its shard.
    pub fn new(dir: InodeId, policy: SnapshotPolicy, now: Time) -> Self {
        Self {
            dir,
            policy,
            locked_ms: None,
            now,
            versions: Vec::new(),
            due: Vec::new(),
            next_due: None,
        }
    }

    /// Adds the next snapshot.
    pub fn push(&mut self, snapshot: Snapshot) {
        let same = self.versions.last().is_some_and(|last| {
            (last.key.hash, &last.key.name) == (snapshot.key.hash, &snapshot.key.name)
        });
        if !same || self.versions.len() >= VERSIONS_MAX {
            self.close_name();
        }
        self.versions.push(snapshot);
    }

    /// Ends the list of snapshots.
    pub fn finish(&mut self) {
        self.close_name();
    }

    /// Takes the due snapshots of all complete names.
    pub fn take_due(&mut self) -> Vec<DueSnapshot> {
        std::mem::take(&mut self.due)
    }

    /// When the next protected snapshot becomes due.
    pub const fn next_due(&self) -> Option<Time> {
        self.next_due
    }

    /// Keeps each snapshot for at least this time, under any policy.
    #[must_use]
    pub const fn locked_for(mut self, locked_ms: Option<u64>) -> Self {
        self.locked_ms = locked_ms;
        self
    }

    /// When a snapshot with so many newer versions is due; `None` for never.
    fn kept_until(&self, snapshot: &Snapshot, newer: u32) -> Option<Time> {
        if self.policy.versioned && snapshot.kind != SnapshotKind::Discarded {
            return None;
        }
        let after = |ms| snapshot.removed_steady.plus_ms(ms);
        let crowded = self.policy.keep_versions.is_some_and(|keep| newer >= keep);
        let by_policy = if crowded {
            Time(0)
        } else {
            after(self.policy.keep_ms?)
        };
        Some(by_policy.max(self.locked_ms.map_or(Time(0), after)))
    }

    fn close_name(&mut self) {
        let mut newer = 0u32;
        let first = self.due.len();
        for snapshot in std::mem::take(&mut self.versions).into_iter().rev() {
            let until = self.kept_until(&snapshot, newer);
            if snapshot.owned && snapshot.kind == SnapshotKind::Version {
                newer = newer.saturating_add(1);
            }
            let expired = until.is_some_and(|until| self.now >= until);
            if expired || snapshot.collecting {
                let steps = steps_for(self.dir, &snapshot);
                self.due.push(DueSnapshot { snapshot, steps });
            } else {
                self.next_due = earliest(self.next_due, until);
            }
        }
        self.due[first..].reverse(); // oldest first
    }
}

fn steps_for(dir: InodeId, snapshot: &Snapshot) -> CollectSteps {
    match (snapshot.owned, snapshot.inode.is_directory()) {
        (false, _) => CollectSteps::Drop,
        (true, true) => CollectSteps::Directory,
        (true, false) if snapshot.inode.shard() == dir.shard() => CollectSteps::Drop,
        (true, false) => CollectSteps::Foreign,
    }
}

pub(crate) fn earliest(a: Option<Time>, b: Option<Time>) -> Option<Time> {
    a.into_iter().chain(b).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::shard::SnapshotKey;
    use eggs_proto::{InodeKind, Name, NameHash, ShardId};
    use proptest::prelude::{Strategy, any, prop_assert, prop_assert_eq, proptest};

    const DIR: InodeId = InodeId::ROOT;
    const NOW: Time = Time(10_000);

    fn file(shard: u8, counter: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(shard), counter)
    }

    fn snapshot(name: &str, created: u64, removed: u64) -> Snapshot {
        Snapshot {
            key: SnapshotKey {
                hash: NameHash(name.len() as u64),
                name: Name::new(name.as_bytes()).unwrap(),
                created: Time(created),
            },
            removed: Time(removed),
            removed_steady: Time(removed),
            inode: file(0, created),
            owned: true,
            collecting: false,
            reference: None,
            kind: SnapshotKind::Version,
        }
    }

    fn plan(policy: SnapshotPolicy, snapshots: &[Snapshot]) -> (Vec<DueSnapshot>, Option<Time>) {
        let mut plan = SnapshotPlan::new(DIR, policy, NOW);
        snapshots
            .iter()
            .cloned()
            .for_each(|snapshot| plan.push(snapshot));
        plan.finish();
        (plan.take_due(), plan.next_due())
    }

    fn due(policy: SnapshotPolicy, snapshots: &[Snapshot]) -> Vec<u64> {
        let (due, _) = plan(policy, snapshots);
        due.iter().map(|due| due.snapshot.key.created.0).collect()
    }

    fn policy(keep_ms: Option<u64>, keep_versions: Option<u32>) -> SnapshotPolicy {
        SnapshotPolicy {
            keep_ms,
            keep_versions,
            versioned: false,
        }
    }

    #[test]
    fn age_counts_from_removal() {
        let snapshots = [
            snapshot("a", 1, 8_999),
            snapshot("a", 2, 9_000),
            snapshot("b", 3, 9_001),
        ];
        assert_eq!(due(policy(Some(1000), None), &snapshots), [1, 2]);
        assert_eq!(due(policy(Some(0), None), &snapshots), [1, 2, 3]);
        assert_eq!(due(policy(None, None), &snapshots), Vec::<u64>::new());
        let (_, next) = plan(policy(Some(1000), None), &snapshots);
        assert_eq!(next, Some(Time(10_001)));
        let for_ever = plan(policy(Some(u64::MAX), None), &snapshots);
        assert_eq!(for_ever, (vec![], Some(Time(u64::MAX))));
    }

    #[test]
    fn the_newest_versions_of_each_name_are_kept() {
        let snapshots = [
            snapshot("a", 1, 5),
            snapshot("a", 2, 6),
            snapshot("a", 3, 7),
            snapshot("b", 4, 5),
        ];
        assert_eq!(due(policy(None, Some(2)), &snapshots), [1]);
        assert_eq!(due(policy(None, Some(1)), &snapshots), [1, 2]);
        assert_eq!(due(policy(None, Some(0)), &snapshots), [1, 2, 3, 4]);
        assert_eq!(due(policy(None, Some(9)), &snapshots), Vec::<u64>::new());
    }

    #[test]
    fn a_lock_outlasts_both_bounds() {
        for policy in [policy(Some(0), None), policy(None, Some(0))] {
            let mut plan = SnapshotPlan::new(DIR, policy, NOW).locked_for(Some(1000));
            plan.push(snapshot("a", 1, 9_000));
            plan.push(snapshot("a", 2, 9_001));
            plan.finish();
            assert_eq!(plan.take_due().len(), 1);
            assert_eq!(plan.next_due(), Some(Time(10_001)));
        }
    }

    #[test]
    fn either_bound_expires_a_version() {
        let snapshots = [
            snapshot("a", 1, 100),
            snapshot("a", 2, 9_990),
            snapshot("a", 3, 9_995),
        ];
        assert_eq!(due(policy(Some(1000), Some(2)), &snapshots), [1]);
        assert_eq!(due(policy(Some(1000), Some(1)), &snapshots), [1, 2]);
    }

    #[test]
    fn marks_of_renames_are_no_versions_and_begun_work_is_finished() {
        let mark = Snapshot {
            owned: false,
            ..snapshot("a", 2, 9_999)
        };
        let begun = Snapshot {
            collecting: true,
            inode: file(9, 1),
            ..snapshot("b", 3, 9_999)
        };
        let snapshots = [snapshot("a", 1, 9_999), mark, begun];
        assert_eq!(due(policy(None, Some(1)), &snapshots), [3]);
    }

    #[test]
    fn discarded_versions_follow_the_policy_and_like_markers_are_not_counted() {
        let discarded = Snapshot {
            kind: SnapshotKind::Discarded,
            ..snapshot("a", 2, 9_000)
        };
        let marker = Snapshot {
            kind: SnapshotKind::Marker,
            owned: false,
            ..snapshot("a", 9_000, 9_000)
        };
        let snapshots = [snapshot("a", 1, 2), discarded, marker];
        let bucket = SnapshotPolicy {
            versioned: true,
            ..policy(Some(1000), None)
        };
        assert_eq!(due(bucket, &snapshots), [2]);
        for keep_versions in [None, Some(1)] {
            let planned = plan(policy(None, keep_versions), &snapshots);
            assert_eq!(planned, (vec![], None));
        }
        assert_eq!(due(policy(Some(1000), None), &snapshots), [1, 2, 9_000]);
    }

    #[test]
    fn collect_steps_depend_on_kind_shard_and_ownership() {
        let cases = [
            (file(0, 1), true, CollectSteps::Drop),
            (file(1, 1), true, CollectSteps::Foreign),
            (file(1, 1), false, CollectSteps::Drop),
            (
                InodeId::new(InodeKind::Symlink, ShardId(1), 1),
                true,
                CollectSteps::Foreign,
            ),
            (
                InodeId::new(InodeKind::Directory, ShardId(0), 1),
                true,
                CollectSteps::Directory,
            ),
            (
                InodeId::new(InodeKind::Directory, ShardId(1), 1),
                true,
                CollectSteps::Directory,
            ),
            (
                InodeId::new(InodeKind::Directory, ShardId(1), 1),
                false,
                CollectSteps::Drop,
            ),
        ];
        for (inode, owned, expected) in cases {
            let snapshot = Snapshot {
                inode,
                owned,
                ..snapshot("a", 1, 1)
            };
            let (due, _) = plan(policy(Some(0), None), &[snapshot]);
            assert_eq!(due[0].steps, expected, "{inode} {owned}");
        }
    }

    proptest! {
        /// For any list of snapshots and any pages: each snapshot is decided once, no protected one
        /// is due, and due ones stay due.
        #[test]
        fn exactly_the_unprotected_versions_are_due(
            names in proptest::collection::btree_set((0usize..4, 0u64..30), 0..30),
            removed in proptest::collection::vec((0u64..20_000, any::<bool>()), 30),
            keep_ms in proptest::option::of(0u64..20_000),
            keep_versions in proptest::option::of(0u32..5),
            step in (1usize..5).prop_map(|n| n),
        ) {
            let all: Vec<Snapshot> = names.iter().zip(&removed).map(|((name, created), (removed, owned))| Snapshot {
                owned: *owned,
                ..snapshot(&"x".repeat(name + 1), *created, *removed)
            }).collect();
            let policy = policy(keep_ms, keep_versions);
            let mut plan = SnapshotPlan::new(DIR, policy, NOW);
            let mut found = Vec::new();
            for page in all.chunks(step) {
                page.iter().cloned().for_each(|snapshot| plan.push(snapshot));
                found.extend(plan.take_due());
            }
            plan.finish();
            found.extend(plan.take_due());
            let expected: Vec<&Snapshot> = all.iter().filter(|snapshot| {
                let newer = all.iter().filter(|other| {
                    other.owned && other.key.name == snapshot.key.name && other.key.created > snapshot.key.created
                });
                let crowded = keep_versions.is_some_and(|keep| newer.count() >= keep as usize);
                crowded || keep_ms.is_some_and(|keep| snapshot.removed.0 + keep <= NOW.0)
            }).collect();
            prop_assert_eq!(found.iter().map(|due| &due.snapshot).collect::<Vec<_>>(), expected);
            prop_assert!(plan.next_due().is_none_or(|next| next > NOW));
        }
    }
}
