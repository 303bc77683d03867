//! Erasure schemes in use since the last report to the registry.

use std::collections::BTreeSet;
use std::sync::Arc;

use eggs_cluster::SchemeNews;
use eggs_proto::redundancy::Topology;
use eggs_proto::registry::SchemeInUse;
use eggs_proto::shard::{ClearPolicy, SetPolicy, ShardChange};
use eggs_proto::{ClusterMap, InodeId, Policy, PolicyKind, PolicySet};
use parking_lot::Mutex;

/// Erasure schemes in use since the last report to the registry.
#[derive(Clone, Debug, Default)]
pub(super) struct SchemesInUse(Arc<Mutex<SchemeNews>>);

/// The scheme of the blocks that a change adds. Repairs keep the scheme of the extent, so they
/// return `None`.
pub(super) fn stored_by(change: &ShardChange) -> Option<SchemeInUse> {
    let extent = change.new_extent()?;
    let scheme = extent.layout.scheme;
    SchemeInUse::of_rule(scheme, extent.placement.to_rule(scheme))
}

/// Returns true if the change decides how files are stored that no other directory decides on.
pub(super) fn sets_root_policy(change: &ShardChange) -> bool {
    let (dir, kind) = if let ShardChange::SetPolicy(SetPolicy { dir, policy }) = change {
        (*dir, policy.kind())
    } else if let ShardChange::ClearPolicy(ClearPolicy { dir, kind }) = change {
        (*dir, *kind)
    } else {
        return false;
    };
    dir == InodeId::ROOT && matches!(kind, PolicyKind::Extent | PolicyKind::Class)
}

/// The schemes that files will use by the policies of the root directory, on the disks that the
/// cluster has.
pub(super) fn of_root(policies: Vec<Policy>, map: &ClusterMap) -> BTreeSet<SchemeInUse> {
    let topology = Topology::from_map(map);
    let set = PolicySet::resolve(policies, map.level, &topology);
    // Chosen schemes change as further disks register, so the registry derives them by itself.
    let listed = set.all_plans().filter(|plan| plan.rule().is_listed);
    SchemeInUse::of_plans(listed, &topology)
}

impl SchemesInUse {
    /// Notes a scheme. Clients choose schemes freely, so the number is limited.
    pub fn record_scheme(&self, used: SchemeInUse) {
        self.0.lock().add(used);
    }

    /// Notes the schemes of the root directory, which replace all earlier ones.
    pub fn note_root(&self, schemes: BTreeSet<SchemeInUse>) {
        *self.0.lock() = SchemeNews::of_root(schemes);
    }

    /// Returns the noted schemes and clears the list.
    pub fn take_news(&self) -> SchemeNews {
        std::mem::take(&mut self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        ClassPolicy, DiskId, DiskInfo, ExtentPolicy, ExtentRow, FailureDomainId, InodeKind, NodeId,
        ProcessRole, Scheme, ShardId, Time,
    };
    use eggs_proto::{DiskState, StorageClass};

    use super::*;

    fn map(classes: &[StorageClass]) -> ClusterMap {
        let disk = |class: &StorageClass| DiskInfo {
            disk_id: DiskId(1),
            node: NodeId::new(ProcessRole::Blocks, 0),
            domain: FailureDomainId(0),
            class: *class,
            state: DiskState::Active,
            capacity_bytes: 1,
            available_bytes: 1,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        };
        ClusterMap {
            disks: classes.iter().map(disk).collect(),
            ..ClusterMap::default()
        }
    }

    fn extent(rows: &[(u64, u8, u8)]) -> Policy {
        let row = |(extent_bytes_max, data, parity): &(u64, u8, u8)| ExtentRow {
            extent_bytes_max: *extent_bytes_max,
            scheme: Scheme::new(*data, *parity).unwrap(),
        };
        Policy::Extent(ExtentPolicy {
            rows: rows.iter().map(row).collect(),
        })
    }

    #[test]
    fn a_policy_counts_before_the_first_file_and_only_on_disks_that_exist() {
        use StorageClass::{Flash, Hdd};
        let text = |policies: &[Policy], classes: &[StorageClass]| -> Vec<String> {
            let schemes = of_root(policies.to_vec(), &map(classes));
            let text = |used: &SchemeInUse| format!("{} on {}", used.scheme, used.class);
            schemes.iter().map(text).collect()
        };
        let narrow = extent(&[(64 << 10, 1, 2), (20 << 20, 3, 2)]);
        let narrow_only = [narrow.clone()];
        assert_eq!(
            text(&narrow_only, &[Hdd, Flash]),
            ["3+2 on HDD", "1+2 on FLASH", "3+2 on FLASH"]
        );
        assert_eq!(text(&narrow_only, &[Hdd]), ["1+2 on HDD", "3+2 on HDD"]);
        assert_eq!(text(&narrow_only, &[]), Vec::<String>::new());
        let all_on_flash = Policy::Class(ClassPolicy {
            flash_bytes_max: 1 << 30,
        });
        assert_eq!(
            text(&[narrow, all_on_flash], &[Hdd, Flash]),
            ["1+2 on FLASH", "3+2 on FLASH"]
        );
    }

    #[test]
    fn only_the_root_policy_sets_the_cluster_schemes() {
        let set =
            |dir, policy| sets_root_policy(&ShardChange::SetPolicy(SetPolicy { dir, policy }));
        let policy = extent(&[(20 << 20, 1, 2)]);
        assert!(set(InodeId::ROOT, policy.clone()));
        let other = InodeId::new(InodeKind::Directory, ShardId(0), 5);
        assert!(!set(other, policy));
        let clear = |kind| {
            let dir = InodeId::ROOT;
            sets_root_policy(&ShardChange::ClearPolicy(ClearPolicy { dir, kind }))
        };
        assert!(clear(PolicyKind::Class) && !clear(PolicyKind::Retention));
    }
}
