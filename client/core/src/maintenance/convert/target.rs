//! Decides whether an extent has the scheme and the storage class of a policy. Pure.
//!
//! The size of stripes does not count: it is not worth reading and writing every byte.

use eggs_proto::redundancy::{ExtentForm, Spread, Topology};
use eggs_proto::{
    Attributes, ClusterMap, Extent, ExtentBody, ExtentLayout, ExtentPlan, PolicySet, StorageClass,
    Time,
};

/// How the blocks of an extent are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredForm {
    /// Its scheme, and the spread that its blocks have.
    pub form: ExtentForm,
    /// Its storage class.
    pub class: StorageClass,
}

/// An extent that is not stored as its policy says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutdatedExtent {
    /// The extent, with all bytes that its blocks store.
    pub extent: Extent,
    /// Its present form.
    pub stored: StoredForm,
    /// How to store it.
    pub plan: ExtentPlan,
}

impl StoredForm {
    /// `None` for an extent without blocks.
    pub(crate) fn of_extent(map: &ClusterMap, extent: &Extent) -> Option<Self> {
        let ExtentBody::Blocks {
            class,
            layout: ExtentLayout { scheme, .. },
            blocks,
        } = &extent.body
        else {
            return None;
        };
        let (scheme, spread) = (*scheme, Spread::of_blocks(map, *scheme, blocks, &[]));
        let (form, class) = (ExtentForm { scheme, spread }, *class);
        Some(Self { form, class })
    }

    /// Returns true if the plan has the same scheme and class, and promises no more.
    pub(crate) fn follows(self, plan: ExtentPlan) -> bool {
        (self.form.scheme, self.class) == (plan.scheme, plan.class())
            && self.form.promise() >= plan.form().promise()
    }
}

impl OutdatedExtent {
    /// Compares an extent of a file with the policies of its directory. An old file belongs on HDD
    /// if the policy by age says so. Inline extents and holes are never outdated.
    pub(crate) fn detect(
        extent: Extent,
        file: &Attributes,
        now: Time,
        policies: &PolicySet,
        (map, topology): (&ClusterMap, &Topology),
    ) -> Option<Self> {
        let extent = extent.unsliced();
        let stored = StoredForm::of_extent(map, &extent)?;
        let plan = match policies.age.is_due(file, now) {
            true => policies.plan_on_class(extent.size, StorageClass::Hdd),
            false => policies.plan_extent(extent.size),
        };
        let plan = plan.on_present_class(topology);
        (!stored.follows(plan)).then_some(Self {
            extent,
            stored,
            plan,
        })
    }

    /// Returns true if the extent is going to survive fewer losses.
    pub(crate) fn loses_parity(&self) -> bool {
        self.plan.form().promise() < self.stored.form.promise()
    }

    /// Returns false if the conversion takes redundancy away that another directory with a hard
    /// link of the file asks for.
    pub(crate) fn is_safe_for(&self, other: &PolicySet) -> bool {
        let wanted = other.plan_extent(self.extent.size).form().promise();
        !self.loses_parity() || self.plan.form().promise() >= wanted
    }

    /// The layout that the extent is going to have.
    pub fn layout(&self) -> ExtentLayout {
        ExtentLayout::for_size(self.extent.size, self.plan.scheme, self.plan.stripe_bytes)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::StorageClass::Hdd;
    use eggs_proto::{
        DiskId, DiskInfo, DiskState, FailureDomainId, FileTime, InodeId, NodeId, ProcessRole,
        Scheme,
    };

    use super::*;

    const MIB: u64 = 1 << 20;
    const DAY_MS: u64 = 86_400_000;
    const WRITTEN: Time = Time(100 * DAY_MS);
    const LARGE: [u32; 2] = [14, 14];

    /// A cluster with so many failure domains of hard disks and of flash.
    fn map_of([hdd, flash]: [u32; 2]) -> ClusterMap {
        let disks = (0..hdd).map(|it| (it, Hdd));
        let disks = disks.chain((0..flash).map(|it| (it, StorageClass::Flash)));
        let disks = (1..).zip(disks).map(|(id, (domain, class))| DiskInfo {
            disk_id: DiskId(id),
            node: NodeId::new(ProcessRole::Blocks, domain),
            domain: FailureDomainId(domain),
            class,
            state: DiskState::Active,
            capacity_bytes: 0,
            available_bytes: 0,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        });
        ClusterMap {
            disks: disks.collect(),
            ..ClusterMap::default()
        }
    }

    /// The target of an extent on HDD of a file with this age in ms. Files move to HDD after a day.
    fn target(size: u64, scheme: Scheme, domains: [u32; 2], age_ms: u64) -> Option<String> {
        let body = ExtentBody::Blocks {
            class: Hdd,
            layout: ExtentLayout::for_size(size, scheme, 4096),
            blocks: Vec::new(),
        };
        let file = Attributes {
            inode: InodeId::ROOT,
            size,
            physical_bytes: 0,
            links: 1,
            mode: 0,
            uid: 0,
            gid: 0,
            mtime: FileTime::from(WRITTEN),
            ctime: FileTime::from(WRITTEN),
            atime: FileTime::from(WRITTEN),
            created: FileTime::from(WRITTEN),
            version: InodeId::ROOT,
            generation: 0,
        };
        let mut policies = PolicySet::default();
        policies.age.hdd_after_ms = Some(DAY_MS);
        let offset = 0;
        let extent = Extent::whole(offset, size, body);
        let (map, now) = (map_of(domains), Time(WRITTEN.0 + age_ms));
        let cluster = (&map, &Topology::from_map(&map));
        let outdated = OutdatedExtent::detect(extent, &file, now, &policies, cluster)?;
        Some(format!(
            "{} {}",
            outdated.plan.scheme,
            outdated.plan.class()
        ))
    }

    #[test]
    fn extent_is_outdated_by_scheme_or_class_but_not_by_stripes() {
        assert_eq!(
            target(
                5 * MIB,
                Scheme {
                    data: 10,
                    parity: 4
                },
                LARGE,
                0
            ),
            None
        );
        assert_eq!(
            target(5 * MIB, Scheme { data: 1, parity: 2 }, LARGE, 0).unwrap(),
            "10+4 HDD"
        );
        assert_eq!(
            target(MIB, Scheme { data: 4, parity: 4 }, LARGE, 0).unwrap(),
            "4+4 FLASH"
        );
    }

    #[test]
    fn a_hard_link_keeps_the_parity_that_another_directory_asks_for() {
        let is_safe = |from, to| {
            let scheme = |parity| Scheme { data: 1, parity };
            let (offset, size, body) = (0, MIB, ExtentBody::Hole);
            let outdated = OutdatedExtent {
                extent: Extent::whole(offset, size, body),
                stored: StoredForm {
                    form: ExtentForm::apart(scheme(from)),
                    class: Hdd,
                },
                plan: ExtentPlan {
                    scheme: scheme(to),
                    placement: Hdd.into(),
                    interim: None,
                    stripe_bytes: 4096,
                },
            };
            outdated.is_safe_for(&PolicySet::default()) // four parity blocks
        };
        assert!(!is_safe(4, 0) && !is_safe(2, 1));
        assert!(is_safe(6, 4) && is_safe(1, 2) && is_safe(2, 2));
    }

    #[test]
    fn an_old_file_stays_on_hard_disks() {
        assert_eq!(
            target(MIB, Scheme { data: 4, parity: 4 }, LARGE, DAY_MS),
            None
        );
        assert_eq!(
            target(MIB, Scheme { data: 1, parity: 2 }, LARGE, DAY_MS).unwrap(),
            "4+4 HDD"
        );
    }

    #[test]
    fn a_class_with_too_few_domains_is_no_target() {
        for (hdd, flash) in [(14, 0), (14, 7), (5, 4)] {
            let domains = [hdd, flash];
            assert_eq!(
                target(MIB, Scheme { data: 4, parity: 4 }, domains, 0),
                None,
                "{domains:?}"
            );
        }
        let domains = [7, 7];
        assert_eq!(
            target(MIB, Scheme { data: 4, parity: 4 }, domains, 0).unwrap(),
            "4+4 FLASH"
        );
    }
}
