//! Decides whether an extent has the scheme and the storage class of a policy. Pure.
//!
//! The size of stripes does not count: it is not worth reading and writing every byte.

use std::collections::BTreeSet;

use eggs_proto::{
    Attributes, ClusterMap, DATA_BLOCKS_MAX, DiskState, Extent, ExtentBody, ExtentLayout,
    ExtentPlan, PARITY_BLOCKS_MAX, PolicySet, Scheme, StorageClass, Time,
};

/// No scheme needs more failure domains.
const DOMAINS_MAX: usize = DATA_BLOCKS_MAX + PARITY_BLOCKS_MAX;

/// The number of failure domains with disks of each class, up to the most that a scheme can use.
///
/// Disks that are away or full count, so that an outage changes no decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassDomains {
    hdd: usize,
    flash: usize,
}

/// An extent that is not stored as its policy says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutdatedExtent {
    /// The extent, with all bytes that its blocks store.
    pub extent: Extent,
    /// Its present scheme and class.
    pub stored: (Scheme, StorageClass),
    /// How to store it.
    pub plan: ExtentPlan,
}

impl ClassDomains {
    /// Counts the failure domains of a cluster.
    pub fn from_map(map: &ClusterMap) -> Self {
        let count = |class| {
            let mut seen = BTreeSet::new();
            let disks = map.disks.iter();
            disks
                .filter(|disk| disk.class == class && disk.state != DiskState::Decommissioned)
                .filter(|disk| seen.insert(disk.domain))
                .take(DOMAINS_MAX)
                .count()
        };
        Self {
            hdd: count(StorageClass::Hdd),
            flash: count(StorageClass::Flash),
        }
    }

    /// The most failure domains that one class has.
    pub fn max_domains(self) -> usize {
        self.hdd.max(self.flash)
    }

    /// Takes the other class if the planned one has too few failure domains, as a shard does.
    pub(crate) fn adapt_plan(self, plan: ExtentPlan) -> ExtentPlan {
        let (own, others, other) = match plan.class {
            StorageClass::Hdd => (self.hdd, self.flash, StorageClass::Flash),
            StorageClass::Flash => (self.flash, self.hdd, StorageClass::Hdd),
        };
        let is_better = |needed: usize| own < needed && others >= needed;
        if is_better(plan.scheme.blocks()) || is_better(plan.scheme.blocks_min()) {
            ExtentPlan {
                class: other,
                ..plan
            }
        } else {
            plan
        }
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
        domains: ClassDomains,
    ) -> Option<Self> {
        let extent = extent.unsliced();
        let ExtentBody::Blocks { class, layout, .. } = &extent.body else {
            return None;
        };
        let mut plan = policies.plan_extent(extent.size);
        if policies.age.is_due(file, now) {
            plan.class = StorageClass::Hdd;
        }
        let (plan, stored) = (domains.adapt_plan(plan), (layout.scheme, *class));
        (stored != (plan.scheme, plan.class)).then_some(Self {
            extent,
            stored,
            plan,
        })
    }

    /// Returns true if the extent is going to survive fewer losses.
    pub(crate) const fn loses_parity(&self) -> bool {
        self.plan.scheme.parity < self.stored.0.parity
    }

    /// Returns false if the conversion takes parity away that another directory with a hard link
    /// of the file asks for.
    pub(crate) fn is_safe_for(&self, other: &PolicySet) -> bool {
        let wanted = other.plan_extent(self.extent.size).scheme;
        !self.loses_parity() || self.plan.scheme.parity >= wanted.parity
    }

    /// The layout that the extent is going to have.
    pub fn layout(&self) -> ExtentLayout {
        ExtentLayout::for_size(self.extent.size, self.plan.scheme, self.plan.stripe_bytes)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::StorageClass::Hdd;
    use eggs_proto::{FileTime, InodeId};

    use super::*;

    const MIB: u64 = 1 << 20;
    const DAY_MS: u64 = 86_400_000;
    const WRITTEN: Time = Time(100 * DAY_MS);
    const LARGE: ClassDomains = ClassDomains { hdd: 14, flash: 14 };

    /// The target of an extent on HDD of a file with this age in ms. Files move to HDD after a day.
    fn target(size: u64, scheme: Scheme, domains: ClassDomains, age_ms: u64) -> Option<String> {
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
        let outdated =
            OutdatedExtent::detect(extent, &file, Time(WRITTEN.0 + age_ms), &policies, domains)?;
        Some(format!("{} {}", outdated.plan.scheme, outdated.plan.class))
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
                stored: (scheme(from), Hdd),
                plan: ExtentPlan {
                    scheme: scheme(to),
                    class: Hdd,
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
            let domains = ClassDomains { hdd, flash };
            assert_eq!(
                target(MIB, Scheme { data: 4, parity: 4 }, domains, 0),
                None,
                "{domains:?}"
            );
        }
        let domains = ClassDomains { hdd: 7, flash: 7 };
        assert_eq!(
            target(MIB, Scheme { data: 4, parity: 4 }, domains, 0).unwrap(),
            "4+4 FLASH"
        );
    }
}
