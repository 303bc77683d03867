//! Policies: those that servers act upon, and those that writers follow.

use std::collections::BTreeMap;

use eggs_proto::redundancy::{ExtentForm, Placement, PlacementRule, Spread};
use eggs_proto::shard::{ClearPolicy, NewExtent, SetPolicy, ShardChange};
use eggs_proto::{
    Checksum, ClassPolicy, ExtentLayout, ExtentPolicy, ExtentRow, InlinePolicy, InodeId, Policy,
    PolicyKind, PolicySet, RetentionPolicy, Scheme, StripePolicy,
};

use super::Act;
use crate::client::Outcome;
use crate::cluster::ClusterShape;
use crate::random::Random;

/// Kinds that can be cleared anywhere: root says for how long old versions are kept.
const KINDS: [PolicyKind; 5] = [
    PolicyKind::Retention,
    PolicyKind::Extent,
    PolicyKind::Class,
    PolicyKind::Stripe,
    PolicyKind::Inline,
];

impl Act {
    /// Sets or clears a policy of any kind, seldom one that is not valid.
    pub(super) async fn set_policy(&self, random: &mut Random) -> Outcome<()> {
        let dir = self.directory(random);
        let kind = random.pick(&KINDS).unwrap_or(PolicyKind::Retention);
        let root = dir == InodeId::ROOT && kind == PolicyKind::Retention;
        let change = if !root && random.permille(300) {
            ShardChange::ClearPolicy(ClearPolicy { dir, kind })
        } else {
            let policy = self.policy(kind, random);
            ShardChange::SetPolicy(SetPolicy { dir, policy })
        };
        let (shard, deadline_us) = (dir.shard(), self.deadline_us);
        self.client.change(shard, change, deadline_us).await?;
        Ok(())
    }

    fn policy(&self, kind: PolicyKind, random: &mut Random) -> Policy {
        let (keep_ms, versions) = self.client.sim.with(|world| {
            let oracle = &world.oracle;
            (oracle.keep_ms_min, oracle.versions_may_count)
        });
        let fails = random.permille(100);
        match kind {
            PolicyKind::Retention => Policy::Retention(RetentionPolicy {
                keep_ms: Some(keep_ms * random.between(1, 5)),
                keep_versions: versions.then(|| random.below(3) as u32),
                versioned: false,
            }),
            PolicyKind::Extent => Policy::Extent(ExtentPolicy {
                rows: rows(random.below(3), fails),
            }),
            PolicyKind::Class => Policy::Class(ClassPolicy {
                flash_bytes_max: random.below(20_000),
            }),
            PolicyKind::Stripe => Policy::Stripe(StripePolicy {
                stripe_bytes: if fails { 1 } else { 4096 << random.below(4) },
            }),
            PolicyKind::Age => Policy::Age(PolicySet::default().age),
            PolicyKind::Edit => Policy::Edit(PolicySet::default().edit),
            PolicyKind::Durability => Policy::Durability(PolicySet::default().durability),
            PolicyKind::Inline => Policy::Inline(InlinePolicy {
                inline_bytes_max: if fails {
                    u32::MAX
                } else {
                    random.below(9_000) as u32
                },
            }),
        }
    }

    /// Describes a new extent in a form that suits the cluster. Each survives two lost disks.
    pub(super) fn new_extent(
        &self,
        policies: &PolicySet,
        size: u64,
        random: &mut Random,
    ) -> NewExtent {
        let mut plan = policies.plan_extent(size);
        let spread = match self.client.sim.with(|world| world.shape) {
            ClusterShape::SixDomains if random.permille(400) => {
                plan.scheme = Scheme { data: 2, parity: 3 };
                Some(Spread::DataTogether)
            }
            ClusterShape::ThreeDomains => Some(Spread::PerDomain(2)),
            ClusterShape::FirstLevel | ClusterShape::SixDomains => None,
        };
        let ruled = spread.map(|spread| PlacementRule {
            spread,
            largest: ExtentForm {
                scheme: plan.scheme,
                spread,
            },
            ..plan.rule()
        });
        let checksums = (0..plan.scheme.blocks()).map(|_| Checksum(random.word()));
        NewExtent {
            size,
            placement: ruled.map_or(plan.placement, Placement::Ruled),
            layout: ExtentLayout::for_size(size, plan.scheme, plan.stripe_bytes),
            checksums: checksums.collect(),
            exclude: Vec::new(),
        }
    }

    /// The policies that a writer in a directory follows, as far as it knows.
    pub(super) fn effective(&self, dir: InodeId) -> PolicySet {
        self.client.sim.with(|world| {
            let oracle = &world.oracle;
            let mut found: BTreeMap<PolicyKind, Policy> = BTreeMap::new();
            let mut at = dir;
            loop {
                for kind in KINDS {
                    if let Some(policy) = oracle.policies.get(&(at, kind)) {
                        found.entry(kind).or_insert_with(|| policy.clone());
                    }
                }
                match oracle.names.place(at) {
                    Some(entry) => at = entry.dir,
                    None => break,
                }
            }
            // Schemes for as many disks as there are.
            let mut set = PolicySet {
                extent: ExtentPolicy {
                    rows: rows(0, false),
                },
                ..PolicySet::default()
            };
            found.into_values().for_each(|policy| set.set(policy));
            set
        })
    }
}

/// Schemes for six disks of which two may be lost.
fn rows(which: u64, fails: bool) -> Vec<ExtentRow> {
    let row = |extent_bytes_max, data, parity| ExtentRow {
        extent_bytes_max,
        scheme: Scheme { data, parity },
    };
    match which {
        _ if fails => vec![row(20_000, 2, 2), row(10_000, 1, 2)],
        0 => vec![row(1 << 20, 2, 2)],
        1 => vec![row(5_000, 1, 2), row(1 << 20, 2, 2)],
        _ => vec![row(5_000, 1, 2), row(1 << 20, 3, 2)],
    }
}
