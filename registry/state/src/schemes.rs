//! Erasure schemes in use, and the failure domains that they need.
//!
//! Policies belong to directories, and clients follow them. The registry knows only which schemes
//! were used recently, from the leaders of the shards. Until it hears of any, it assumes the
//! policies of the root directory.
//!
//! A scheme whose blocks share failure domains counts as one with a block in each domain that
//! survives as many: see [`SchemeInUse::of_rule`].

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{Fault, StoreRead};
use eggs_proto::redundancy::Topology;
use eggs_proto::registry::SchemeInUse;
use eggs_proto::{ClusterMap, FeatureLevel, PolicySet, SHARED_DOMAINS, Scheme, StorageClass};

use crate::data::DataRecord;
use crate::record::{ClusterRecord, LevelRecord, SchemeRecord};
use crate::tables::{self, LEVEL, SCHEMES};

/// What the schemes in use need from the disks of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemeNeeds {
    /// The scheme with the most blocks. A write without missing blocks needs that many failure
    /// domains.
    pub widest: Scheme,
    /// The scheme whose degraded write needs the most blocks, and that many failure domains.
    pub hardest: Scheme,
    /// The least parity of all schemes: every file survives the loss of that many failure domains.
    pub parity_min: u8,
}

/// The needs of each class in use. Other classes need no failure domains.
pub type ClassNeeds = BTreeMap<StorageClass, SchemeNeeds>;

/// Schemes in use, and when each was last used.
pub(crate) fn list(store: &dyn StoreRead) -> Result<Vec<(SchemeInUse, SchemeRecord)>, Fault> {
    tables::list(store, SCHEMES)
}

/// What the recently used schemes need.
pub(crate) fn read_demands(store: &dyn StoreRead) -> Result<ClassNeeds, Fault> {
    let mut used = BTreeSet::from_iter(list(store)?.into_iter().map(|(used, _)| used));
    if used.is_empty() && read_level(store)?.permits(&SHARED_DOMAINS) {
        let (root, topology) = read_root_policies(store, &DataRecord::read(store)?)?;
        used = SchemeInUse::of_plans(root.all_plans(), &topology);
    }
    Ok(needs_of(&used))
}

fn read_level(store: &dyn StoreRead) -> Result<FeatureLevel, Fault> {
    let record: Option<LevelRecord> = tables::get(store, LEVEL, ())?;
    Ok(record.unwrap_or_default().level)
}

/// The effective policies of the root directory, and the disks from which they follow.
pub(crate) fn read_root_policies(
    store: &dyn StoreRead,
    record: &DataRecord,
) -> Result<(PolicySet, Topology), Fault> {
    let cluster = ClusterRecord::read(store)?;
    let disks = crate::disks::list(store)?.into_iter();
    let map = ClusterMap {
        disks: disks.map(|(id, it)| it.to_info(id, &cluster)).collect(),
        level: read_level(store)?,
        ..ClusterMap::default()
    };
    let topology = Topology::from_map(&map);
    Ok((record.root_policies(&map, &topology), topology))
}

/// The schemes and classes that policies ask for, whether or not the cluster has such disks.
pub(crate) fn asked_by(policies: &PolicySet) -> BTreeSet<SchemeInUse> {
    let plans = policies.all_plans();
    let used = plans.filter_map(|plan| SchemeInUse::of_rule(plan.scheme, plan.rule()));
    used.collect()
}

pub(crate) fn needs_of(used: &BTreeSet<SchemeInUse>) -> ClassNeeds {
    let built_in = built_in();
    let used = if used.is_empty() { &built_in } else { used };
    let mut demands = ClassNeeds::new();
    for SchemeInUse { class, scheme } in used {
        let demand = demands.entry(*class).or_insert(SchemeNeeds {
            widest: *scheme,
            hardest: *scheme,
            parity_min: scheme.parity,
        });
        demand.widest = larger_scheme(demand.widest, *scheme, Scheme::blocks);
        demand.hardest = larger_scheme(demand.hardest, *scheme, Scheme::blocks_min);
        demand.parity_min = demand.parity_min.min(scheme.parity);
    }
    demands
}

/// Returns the scheme with more blocks by the given measure.
fn larger_scheme(a: Scheme, b: Scheme, blocks: impl Fn(Scheme) -> usize) -> Scheme {
    if (blocks(a), a) < (blocks(b), b) {
        b
    } else {
        a
    }
}

fn built_in() -> BTreeSet<SchemeInUse> {
    let policies = PolicySet::default();
    let plans = policies
        .extent
        .rows
        .iter()
        .map(|row| policies.plan_extent(row.extent_bytes_max));
    plans
        .map(|plan| SchemeInUse {
            class: plan.class(),
            scheme: plan.scheme,
        })
        .collect()
}

/// How many failure domains of a class may lose their last writable disk by the registry's
/// decision. This is the least parity in use, but at least one: a broken disk serves no client
/// anyway.
pub(crate) fn domains_spared(demands: &ClassNeeds, class: StorageClass) -> usize {
    parity_min(demands, class).max(1)
}

/// How many failure domains of a class may be lost before some file cannot be read.
pub(crate) fn parity_min(demands: &ClassNeeds, class: StorageClass) -> usize {
    let parity = |demands: &ClassNeeds| demands.get(&class).map(|demand| demand.parity_min);
    let parity = parity(demands).or_else(|| parity(&needs_of(&BTreeSet::new())));
    usize::from(parity.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used(class: StorageClass, data: u8, parity: u8) -> SchemeInUse {
        let scheme = Scheme { data, parity };
        SchemeInUse { class, scheme }
    }

    #[test]
    fn the_built_in_policies_want_fourteen_and_eight_domains_and_can_miss_four() {
        let demands = needs_of(&BTreeSet::new());
        let text = |class| {
            let demand = demands[&class];
            format!("{} {} {}", demand.widest, demand.hardest, demand.parity_min)
        };
        assert_eq!(text(StorageClass::Hdd), "10+4 10+4 4");
        assert_eq!(text(StorageClass::Flash), "4+4 4+4 4");
    }

    #[test]
    fn only_schemes_in_use_count() {
        let hdd = StorageClass::Hdd;
        let demands = needs_of(&[used(hdd, 4, 2), used(hdd, 2, 9), used(hdd, 1, 1)].into());
        let expected = SchemeNeeds {
            widest: Scheme { data: 2, parity: 9 },
            hardest: Scheme { data: 4, parity: 2 },
            parity_min: 1,
        };
        assert_eq!(demands, [(hdd, expected)].into());
        assert_eq!(domains_spared(&demands, hdd), 1);
        assert_eq!(domains_spared(&demands, StorageClass::Flash), 4);
        let wide = needs_of(&[used(hdd, 10, 6)].into());
        assert_eq!(domains_spared(&wide, hdd), 6);
        let none = needs_of(&[used(hdd, 10, 0)].into());
        assert_eq!(domains_spared(&none, hdd), 1);
    }
}
