//! Decides which old versions of a directory are due.
//!
//! An old version is due when it was removed more than `keep_ms` ago, or when `keep_versions` newer
//! versions of its name exist. A rename leaves an old version that owns no file and does not
//! count as a version. Neither do delete markers and discarded versions. In a versioned bucket,
//! only discarded versions become due. No old version is due within the period of a retention lock.
//! Purges, and collections that another collector began, are always finished.
//!
//! **Invariant:** ages are in steady time, so no jump of a clock makes an old version due.
//! **Invariant:** old versions arrive in order of (hash, name, creation). Only those of one name
//! are in memory.

use eggs_proto::shard::{OldVersion, VersionKind};
use eggs_proto::{InodeId, RetentionPolicy, Time};

/// Most versions of one name that are compared with each other. Further ones form a group of their
/// own.
const VERSIONS_MAX: usize = 1 << 16;

/// The steps to collect an old version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectSteps {
    /// Remove its entry, and with it the content on this shard.
    Drop,
    /// First mark the file for destruction on its own shard, or end the reference to it.
    Foreign,
    /// First remove the directory, which has to be empty.
    Directory,
}

/// An old version to collect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueVersion {
    pub version: OldVersion,
    pub steps: CollectSteps,
}

/// When the old versions of one directory expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiryRule {
    /// The effective policy of the directory.
    pub policy: RetentionPolicy,
    /// Each old version stays for at least this time, under any policy.
    pub locked_ms: u64,
}

impl ExpiryRule {
    /// When an old version with so many newer versions is due; `None` for never.
    pub fn kept_until(&self, version: &OldVersion, newer: u32) -> Option<Time> {
        if version.collecting {
            return Some(Time(0));
        } else if self.policy.versioned && version.kind != VersionKind::Discarded {
            return None;
        }
        let crowded = self.policy.keep_versions.is_some_and(|keep| newer >= keep);
        let by_policy = if crowded { 0 } else { self.policy.keep_ms? };
        Some(
            version
                .removed_steady
                .plus_ms(by_policy.max(self.locked_ms)),
        )
    }

    /// Returns true if an old version may expire because of the other ones of its name.
    pub fn counts_versions(&self) -> bool {
        self.policy.keep_versions.is_some_and(|keep| keep > 0)
    }
}

impl DueVersion {
    pub fn new(dir: InodeId, version: OldVersion) -> Self {
        let steps = steps_for(dir, &version);
        Self { version, steps }
    }
}

/// Decides about the old versions of one directory, or of some of its names.
#[derive(Debug)]
pub struct VersionPlan {
    dir: InodeId,
    rule: ExpiryRule,
    now: Time,
    /// Old versions of the current name, oldest first.
    versions: Vec<OldVersion>,
    due: Vec<DueVersion>,
    next_due: Option<Time>,
}

impl VersionPlan {
    /// Creates a plan. `now` is the steady time of the directory's shard.
    pub const fn new(dir: InodeId, rule: ExpiryRule, now: Time) -> Self {
        Self {
            dir,
            rule,
            now,
            versions: Vec::new(),
            due: Vec::new(),
            next_due: None,
        }
    }

    /// Adds the next old version.
    pub fn push(&mut self, version: OldVersion) {
        let same = self.versions.last().is_some_and(|last| {
            (last.key.hash, &last.key.name) == (version.key.hash, &version.key.name)
        });
        if !same || self.versions.len() >= VERSIONS_MAX {
            self.close_name();
        }
        self.versions.push(version);
    }

    /// Ends the list of old versions.
    pub fn finish(&mut self) {
        self.close_name();
    }

    /// Takes the due old versions of all complete names.
    pub fn take_due(&mut self) -> Vec<DueVersion> {
        std::mem::take(&mut self.due)
    }

    /// When the next protected old version becomes due.
    pub const fn next_due(&self) -> Option<Time> {
        self.next_due
    }

    fn close_name(&mut self) {
        let mut newer = 0u32;
        let first = self.due.len();
        for version in std::mem::take(&mut self.versions).into_iter().rev() {
            let until = self.rule.kept_until(&version, newer);
            if version.owned && version.kind == VersionKind::Version {
                newer = newer.saturating_add(1);
            }
            if until.is_some_and(|until| self.now >= until) {
                self.due.push(DueVersion::new(self.dir, version));
            } else {
                self.next_due = earliest(self.next_due, until);
            }
        }
        self.due[first..].reverse(); // oldest first
    }
}

fn steps_for(dir: InodeId, version: &OldVersion) -> CollectSteps {
    match (version.owned, version.inode.is_directory()) {
        (false, _) => CollectSteps::Drop,
        (true, true) => CollectSteps::Directory,
        (true, false) if version.inode.shard() == dir.shard() => CollectSteps::Drop,
        (true, false) => CollectSteps::Foreign,
    }
}

pub(crate) fn earliest(a: Option<Time>, b: Option<Time>) -> Option<Time> {
    a.into_iter().chain(b).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::shard::VersionKey;
    use eggs_proto::{InodeKind, Name, NameHash, ShardId};
    use proptest::prelude::{Strategy, any, prop_assert, prop_assert_eq, proptest};

    const DIR: InodeId = InodeId::ROOT;
    const NOW: Time = Time(10_000);

    fn file(shard: u8, counter: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(shard), counter)
    }

    fn version(name: &str, created: u64, removed: u64) -> OldVersion {
        OldVersion {
            key: VersionKey {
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
            kind: VersionKind::Version,
        }
    }

    fn plan(policy: RetentionPolicy, versions: &[OldVersion]) -> (Vec<DueVersion>, Option<Time>) {
        let mut plan = VersionPlan::new(
            DIR,
            ExpiryRule {
                policy,
                locked_ms: 0,
            },
            NOW,
        );
        versions
            .iter()
            .cloned()
            .for_each(|version| plan.push(version));
        plan.finish();
        (plan.take_due(), plan.next_due())
    }

    fn due(policy: RetentionPolicy, versions: &[OldVersion]) -> Vec<u64> {
        let (due, _) = plan(policy, versions);
        due.iter().map(|due| due.version.key.created.0).collect()
    }

    fn policy(keep_ms: Option<u64>, keep_versions: Option<u32>) -> RetentionPolicy {
        RetentionPolicy {
            keep_ms,
            keep_versions,
            versioned: false,
        }
    }

    #[test]
    fn age_counts_from_removal() {
        let versions = [
            version("a", 1, 8_999),
            version("a", 2, 9_000),
            version("b", 3, 9_001),
        ];
        assert_eq!(due(policy(Some(1000), None), &versions), [1, 2]);
        assert_eq!(due(policy(Some(0), None), &versions), [1, 2, 3]);
        assert_eq!(due(policy(None, None), &versions), Vec::<u64>::new());
        let (_, next) = plan(policy(Some(1000), None), &versions);
        assert_eq!(next, Some(Time(10_001)));
        let for_ever = plan(policy(Some(u64::MAX), None), &versions);
        assert_eq!(for_ever, (vec![], Some(Time(u64::MAX))));
    }

    #[test]
    fn the_newest_versions_of_each_name_are_kept() {
        let versions = [
            version("a", 1, 5),
            version("a", 2, 6),
            version("a", 3, 7),
            version("b", 4, 5),
        ];
        assert_eq!(due(policy(None, Some(2)), &versions), [1]);
        assert_eq!(due(policy(None, Some(1)), &versions), [1, 2]);
        assert_eq!(due(policy(None, Some(0)), &versions), [1, 2, 3, 4]);
        assert_eq!(due(policy(None, Some(9)), &versions), Vec::<u64>::new());
    }

    #[test]
    fn a_lock_outlasts_both_bounds() {
        for policy in [policy(Some(0), None), policy(None, Some(0))] {
            let mut plan = VersionPlan::new(
                DIR,
                ExpiryRule {
                    policy,
                    locked_ms: 1000,
                },
                NOW,
            );
            plan.push(version("a", 1, 9_000));
            plan.push(version("a", 2, 9_001));
            plan.finish();
            assert_eq!(plan.take_due().len(), 1);
            assert_eq!(plan.next_due(), Some(Time(10_001)));
        }
    }

    #[test]
    fn either_bound_expires_a_version() {
        let versions = [
            version("a", 1, 100),
            version("a", 2, 9_990),
            version("a", 3, 9_995),
        ];
        assert_eq!(due(policy(Some(1000), Some(2)), &versions), [1]);
        assert_eq!(due(policy(Some(1000), Some(1)), &versions), [1, 2]);
    }

    #[test]
    fn marks_of_renames_are_no_versions_and_begun_work_is_finished() {
        let mark = OldVersion {
            owned: false,
            ..version("a", 2, 9_999)
        };
        let begun = OldVersion {
            collecting: true,
            inode: file(9, 1),
            ..version("b", 3, 9_999)
        };
        let versions = [version("a", 1, 9_999), mark, begun];
        assert_eq!(due(policy(None, Some(1)), &versions), [3]);
    }

    #[test]
    fn discarded_versions_follow_the_policy_and_like_markers_are_not_counted() {
        let discarded = OldVersion {
            kind: VersionKind::Discarded,
            ..version("a", 2, 9_000)
        };
        let marker = OldVersion {
            kind: VersionKind::Marker,
            owned: false,
            ..version("a", 9_000, 9_000)
        };
        let versions = [version("a", 1, 2), discarded, marker];
        let bucket = RetentionPolicy {
            versioned: true,
            ..policy(Some(1000), None)
        };
        assert_eq!(due(bucket, &versions), [2]);
        for keep_versions in [None, Some(1)] {
            let planned = plan(policy(None, keep_versions), &versions);
            assert_eq!(planned, (vec![], None));
        }
        assert_eq!(due(policy(Some(1000), None), &versions), [1, 2, 9_000]);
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
            let version = OldVersion {
                inode,
                owned,
                ..version("a", 1, 1)
            };
            let (due, _) = plan(policy(Some(0), None), &[version]);
            assert_eq!(due[0].steps, expected, "{inode} {owned}");
        }
    }

    proptest! {
        /// For any list of old versions and any pages: each old version is decided once, no
        /// protected one is due, and due ones stay due.
        #[test]
        fn exactly_the_unprotected_versions_are_due(
            names in proptest::collection::btree_set((0usize..4, 0u64..30), 0..30),
            removed in proptest::collection::vec((0u64..20_000, any::<bool>()), 30),
            keep_ms in proptest::option::of(0u64..20_000),
            keep_versions in proptest::option::of(0u32..5),
            step in (1usize..5).prop_map(|n| n),
        ) {
            let all: Vec<OldVersion> = names.iter().zip(&removed).map(|((name, created), (removed, owned))| OldVersion {
                owned: *owned,
                ..version(&"x".repeat(name + 1), *created, *removed)
            }).collect();
            let policy = policy(keep_ms, keep_versions);
            let mut plan = VersionPlan::new(DIR, ExpiryRule { policy, locked_ms: 0 }, NOW);
            let mut found = Vec::new();
            for page in all.chunks(step) {
                page.iter().cloned().for_each(|version| plan.push(version));
                found.extend(plan.take_due());
            }
            plan.finish();
            found.extend(plan.take_due());
            let expected: Vec<&OldVersion> = all.iter().filter(|version| {
                let newer = all.iter().filter(|other| {
                    other.owned && other.key.name == version.key.name && other.key.created > version.key.created
                });
                let crowded = keep_versions.is_some_and(|keep| newer.count() >= keep as usize);
                (crowded && version.removed <= NOW) || keep_ms.is_some_and(|keep| version.removed.0 + keep <= NOW.0)
            }).collect();
            prop_assert_eq!(found.iter().map(|due| &due.version).collect::<Vec<_>>(), expected);
            prop_assert!(plan.next_due().is_none_or(|next| next > NOW));
        }
    }
}
