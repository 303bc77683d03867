//! Chooses the forms of extents from the losses that they must survive.
//!
//! If a failure domain holds at most `b` blocks, then `h` domains and `k` disks hold at most
//! `h·b + k`. That is the parity. Among the forms with this parity, the choice is the cheapest of
//! those under which the disks hold nearly the most.
//!
//! **Invariant:** the choice depends only on the sizes and places of disks, not on their state or
//! their free space. So it changes only when disks are added or decommissioned.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    ClassDisks, ExtentForm, Losses, Placement, PlacementRule, Spread, Topology, UsableSpace,
    fill_level,
};
use crate::{ExtentPolicy, ExtentRow, PolicySet, Scheme, StorageClass};

/// Extents up to this size are copies.
const TINY_BYTES_MAX: u64 = 64 << 10;
const SMALL_BYTES_MAX: u64 = 1 << 20;
const LARGE_BYTES_MAX: u64 = 20 << 20;
/// Most data blocks of a small extent. More would waste space on padding.
const SMALL_DATA_MAX: u8 = 4;
/// Most data blocks of a large extent. Repair reads that many for each lost one.
const LARGE_DATA_MAX: u8 = 10;
/// The same if blocks share failure domains. One more fills four and five hosts evenly.
const SHARED_DATA_MAX: u8 = 11;
/// Most blocks in a failure domain, unless fewer than three domains have to hold twelve.
const PER_DOMAIN_MAX: usize = 4;
/// With so many failure domains, the widest form fits whatever their sizes.
const MANY_DOMAINS: usize = 32;
/// A cheaper form wins if the disks hold at least this part of what they hold under the best one.
const CAPACITY_SHARE_MIN: f64 = 0.95;

/// What files survive by default, after the fewest failure domains for it. The first that a cluster
/// can give applies.
const DEFAULT_LOSSES: [(usize, Losses); 8] = [
    (14, Losses::new(4, 0)),
    (10, Losses::new(3, 0)),
    (6, Losses::new(2, 0)),
    (2, Losses::new(1, 1)),
    (2, Losses::ONE_DOMAIN),
    (1, Losses::new(0, 2)),
    (1, Losses::ONE_DISK),
    (1, Losses::NONE),
];

/// A policy of the kind `Extent` that lets blocks share failure domains. It needs
/// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RedundancyPolicy {
    /// EggsFS chooses the schemes.
    Survive {
        /// `None` for as much as suits the size of the cluster.
        losses: Option<Losses>,
        small_files: SmallFiles,
    },
    /// The operator has chosen schemes, whose blocks spread evenly over so many failure domains,
    /// or over more if the cluster has grown.
    Listed { schemes: ExtentPolicy, domains: u8 },
}

/// The form of extents between 64 KiB and 1 MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SmallFiles {
    /// One request to one disk reads such an extent.
    Fast,
    /// It takes less space, and a reader asks up to four disks.
    Compact,
}

impl Default for RedundancyPolicy {
    fn default() -> Self {
        Self::Survive {
            losses: None,
            small_files: SmallFiles::Fast,
        }
    }
}

/// How extents up to a size are stored, for each class that a policy may ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormRow {
    pub extent_bytes_max: u64,
    pub hdd: PlannedForm,
    pub flash: PlannedForm,
}

/// How to store an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedForm {
    pub scheme: Scheme,
    /// Its class is the other one if the requested class has too few disks.
    pub rule: PlacementRule,
    /// The scheme to use with [`Spread::Interim`] if fewer than [`ExtentForm::blocks_safe`] blocks
    /// can be stored. `None` if a degraded extent needs no other form.
    pub interim: Option<Scheme>,
}

/// The policy of a directory as a client without this module needs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentForms {
    /// In ascending order of size, at least one.
    pub rows: Vec<FormRow>,
    /// For the largest extents.
    pub space: UsableSpace,
}

impl FormRow {
    pub const fn for_class(&self, class: StorageClass) -> PlannedForm {
        match class {
            StorageClass::Hdd => self.hdd,
            StorageClass::Flash => self.flash,
        }
    }
}

impl PlannedForm {
    pub const fn form(&self) -> ExtentForm {
        ExtentForm {
            scheme: self.scheme,
            spread: self.rule.spread,
        }
    }

    pub const fn placement(&self) -> Placement {
        Placement::Ruled(self.rule)
    }
}

impl RedundancyPolicy {
    /// The forms of this policy in a cluster, in ascending order of size.
    pub fn forms(&self, topology: &Topology) -> Arc<[FormRow]> {
        topology.forms.get_or_compute(self, || match self {
            Self::Listed { schemes, domains } => {
                let fits = |forms: &Arc<[FormRow]>| {
                    let holds = |class| {
                        let disks = topology.of_class(class);
                        forms.iter().all(|row| disks.can_hold(row.hdd.form()))
                    };
                    holds(StorageClass::Hdd) || holds(StorageClass::Flash)
                };
                let grown = *domains..=topology.domains().min(MANY_DOMAINS) as u8;
                let widest = grown.rev().map(|it| listed_forms(schemes, it)).find(fits);
                widest.unwrap_or_else(|| listed_forms(schemes, *domains))
            }
            Self::Survive {
                losses,
                small_files,
            } => {
                let losses = losses.unwrap_or_else(|| default_losses(topology));
                let of_class = |class| choose_rows(topology, class, losses, *small_files);
                let rows = of_class(StorageClass::Hdd).into_iter();
                let sizes = [TINY_BYTES_MAX, SMALL_BYTES_MAX, LARGE_BYTES_MAX];
                (rows.zip(of_class(StorageClass::Flash)).zip(sizes))
                    .map(|((hdd, flash), extent_bytes_max)| FormRow {
                        extent_bytes_max,
                        hdd,
                        flash,
                    })
                    .collect()
            }
        })
    }

    /// Schemes for clients of 0.3.0, which give each block a failure domain of its own. They
    /// survive as much as the forms of this policy, or as the cluster permits, and take more space.
    pub fn to_schemes(&self, topology: &Topology) -> ExtentPolicy {
        let forms = self.forms(topology);
        let large = forms.last().expect("a policy has rows").hdd;
        let domains = topology.of_class(large.rule.class).domains();
        let domains = domains.min(large.form().domains()).min(MANY_DOMAINS) as u8;
        let rows = forms.iter().map(|row| {
            let form = row.hdd.form();
            // A shard lets the blocks of any writer share the only failure domain.
            let scheme = if form.spread == Spread::APART || domains <= 1 {
                form.scheme
            } else {
                let parity = form.promise().failures().min(domains - 1);
                let data = (domains - parity).min(form.scheme.data);
                Scheme { data, parity }
            };
            ExtentRow {
                // A block must not exceed its limit with fewer data blocks.
                extent_bytes_max: (row.extent_bytes_max)
                    .min(u64::from(scheme.data) * crate::BLOCK_BYTES_MAX / 2),
                scheme,
            }
        });
        let mut rows: Vec<ExtentRow> = rows.collect();
        rows.dedup_by(|later, earlier| later.extent_bytes_max <= earlier.extent_bytes_max);
        ExtentPolicy { rows }
    }
}

/// The forms of listed schemes that spread over at least so many failure domains.
pub(crate) fn listed_forms(schemes: &ExtentPolicy, domains: u8) -> Arc<[FormRow]> {
    let form_of = |row: &ExtentRow| ExtentForm {
        scheme: row.scheme,
        spread: Spread::PerDomain(row.scheme.blocks().div_ceil(domains.max(1).into()) as u8),
    };
    let rows = schemes.rows.iter().map(|row| {
        let planned = |class| PlannedForm {
            scheme: row.scheme,
            rule: PlacementRule {
                class,
                spread: form_of(row).spread,
                largest: form_of(schemes.rows.last().unwrap_or(row)),
                is_listed: true,
            },
            interim: interim_scheme(form_of(row)),
        };
        FormRow {
            extent_bytes_max: row.extent_bytes_max,
            hdd: planned(StorageClass::Hdd),
            flash: planned(StorageClass::Flash),
        }
    });
    rows.collect()
}

fn default_losses(topology: &Topology) -> Losses {
    let is_possible = |(domains_min, losses): &&(usize, Losses)| {
        [StorageClass::Hdd, StorageClass::Flash]
            .iter()
            .any(|class| {
                let disks = topology.of_class(*class);
                disks.domains() >= *domains_min && choose_form(disks, *losses, 1).is_some()
            })
    };
    // A cluster without disks can write nothing anyway.
    let found = DEFAULT_LOSSES.iter().find(is_possible);
    found.unwrap_or(&DEFAULT_LOSSES[0]).1
}

/// The forms of tiny, small and large extents.
fn choose_rows(
    topology: &Topology,
    requested: StorageClass,
    losses: Losses,
    small_files: SmallFiles,
) -> [PlannedForm; 3] {
    let chosen = [requested, requested.other()]
        .into_iter()
        .find_map(|class| {
            let forms = choose_forms(topology.of_class(class), losses, small_files);
            Some((class, forms?))
        });
    let (class, forms) = chosen.unwrap_or_else(|| (requested, [unmet_form(losses); 3]));
    let largest = forms[2];
    forms.map(|form| PlannedForm {
        scheme: form.scheme,
        rule: PlacementRule {
            class,
            spread: form.spread,
            largest,
            is_listed: false,
        },
        interim: interim_scheme(form),
    })
}

/// `None` if the disks cannot survive the losses.
fn choose_forms(
    disks: &ClassDisks,
    losses: Losses,
    small_files: SmallFiles,
) -> Option<[ExtentForm; 3]> {
    let large = choose_form(disks, losses, SHARED_DATA_MAX)?;
    // Small extents must not depend on a small host that large ones do without.
    let copies = ExtentForm::apart(Scheme::new(1, losses.failures())?);
    let tiny = match copies.domains() <= large.domains() {
        true => copies,
        false => choose_form(disks, losses, 1)?,
    };
    let small = match small_files {
        SmallFiles::Fast => data_together(large.domains(), losses).unwrap_or(tiny),
        SmallFiles::Compact => choose_form(disks, losses, SMALL_DATA_MAX)?,
    };
    Some([tiny, small, large])
}

/// The first loss may take all data blocks, and each further one a parity block. While one failure
/// domain is away, the others must have the data blocks and as many parity blocks.
fn data_together(domains: usize, losses: Losses) -> Option<ExtentForm> {
    let further = losses.failures().checked_sub(1)?;
    let data = domains.saturating_sub(losses.failures().max(2).into());
    let data = data.min(SMALL_DATA_MAX.into()) as u8;
    (data > 1).then_some(ExtentForm {
        scheme: Scheme::new(data, data + further)?,
        spread: Spread::DataTogether,
    })
}

/// The best form with at most `data_max` data blocks. `None` if the disks are too few for any.
fn choose_form(disks: &ClassDisks, losses: Losses, data_max: u8) -> Option<ExtentForm> {
    let form_of = |per_domain: u8, data: u8| {
        let parity = losses.domains.checked_mul(per_domain)?;
        let scheme = Scheme::new(data, parity.checked_add(losses.disks)?)?;
        let spread = Spread::PerDomain(per_domain);
        let is_too_wide = per_domain == 1 && data > LARGE_DATA_MAX;
        let form = ExtentForm { scheme, spread };
        let outlasts_outage = || {
            disks.domains() < 3
                || losses.domains == 0
                || interim_scheme(form).is_some()
                || disks.can_do_without_domain(form)
        };
        (!is_too_wide && disks.can_hold(form) && outlasts_outage()).then_some(form)
    };
    if disks.domains() >= MANY_DOMAINS {
        return form_of(1, data_max.min(LARGE_DATA_MAX));
    }
    let sizes = disks.domains.iter().map(|(_, disks)| {
        // A disk that has not reported yet has no size. It must still count.
        Vec::from_iter(disks.iter().map(|disk| disk.capacity_bytes.max(1 << 20)))
    });
    let sizes = Vec::from_iter(sizes);
    let per_domain_max = PER_DOMAIN_MAX.max(12usize.div_ceil(sizes.len().max(1))) as u8;
    let shapes = (1..=per_domain_max).flat_map(|it| (1..=data_max).map(move |data| (it, data)));
    let rated = shapes.filter_map(|(per_domain, data)| {
        let form = form_of(per_domain, data)?;
        let level = fill_level(&sizes, |_| per_domain.into(), form.disks());
        Some((form, level as f64 * f64::from(data)))
    });
    let mut rated = Vec::from_iter(rated);
    let most = rated.iter().fold(0.0, |most, it| it.1.max(most));
    rated.retain(|(_, content)| *content >= most * CAPACITY_SHARE_MIN);
    let forms = rated.into_iter().map(|(form, _)| form);
    // Of equally cheap forms, the first has the fewest blocks in a failure domain.
    forms.min_by(|a, b| a.cost().total_cmp(&b.cost()))
}

/// Copies that would survive the losses if the cluster had enough disks. Until it has, they are
/// degraded or refused, and health says so.
fn unmet_form(losses: Losses) -> ExtentForm {
    let parity = losses.failures().min(crate::PARITY_BLOCKS_MAX as u8);
    let per_domain = if losses.domains == 0 { parity + 1 } else { 1 };
    ExtentForm {
        scheme: Scheme { data: 1, parity },
        spread: Spread::PerDomain(per_domain),
    }
}

/// If blocks share failure domains, an extent without one domain does not survive another. Its
/// interim scheme has one block in each domain, and one more that stays missing.
fn interim_scheme(form: ExtentForm) -> Option<Scheme> {
    let per_domain = form.spread.disks_per_domain();
    let without_domain = form.disks().saturating_sub(per_domain.into());
    let is_needed = per_domain > 1 && form.promise().domains > 0;
    let data = form.domains().checked_sub(2)?.min(form.scheme.data.into());
    (is_needed && without_domain < form.blocks_safe()).then(|| Scheme::new(data as u8, 3))?
}

impl PolicySet {
    /// Chooses the forms of extents for a cluster that permits
    /// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
    pub(crate) fn choose_forms(&mut self, topology: &Topology) {
        self.forms = match &self.redundancy {
            Some(redundancy) => redundancy.forms(topology).to_vec(),
            None => listed_forms(&self.extent, u8::MAX).to_vec(),
        };
        // Unless an operator has asked for a class, a cluster may do without it.
        let lacks = |class| topology.of_class(class).domains() == 0;
        let is_default = self.class == Self::default().class;
        for row in self.forms.iter_mut().filter(|_| is_default) {
            match (lacks(StorageClass::Hdd), lacks(StorageClass::Flash)) {
                (true, false) => row.hdd = row.flash,
                (false, true) => row.flash = row.hdd,
                (true, true) | (false, false) => {}
            }
        }
        let rows = self.forms.iter().map(|row| ExtentRow {
            extent_bytes_max: row.extent_bytes_max,
            scheme: self.plan_extent(row.extent_bytes_max).scheme,
        });
        self.extent = ExtentPolicy {
            rows: rows.collect(),
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert, proptest};

    use super::super::testing::{equal_hosts, map_of};
    use super::*;
    use crate::{ClusterMap, ExtentLayout};

    fn default_forms(map: &ClusterMap) -> Vec<PlannedForm> {
        let forms = RedundancyPolicy::default().forms(&Topology::from_map(map));
        forms.iter().map(|row| row.flash).collect()
    }

    fn describe(map: &ClusterMap) -> String {
        let short = |planned: &PlannedForm| match planned.rule.spread {
            Spread::APART | Spread::Interim => planned.scheme.to_string(),
            Spread::PerDomain(most) => format!("{}/{most}", planned.scheme),
            Spread::DataTogether => format!("{}!", planned.scheme),
        };
        let forms = default_forms(map);
        let old = RedundancyPolicy::default().to_schemes(&Topology::from_map(map));
        let old = Vec::from_iter(old.rows.iter().map(|row| row.scheme.to_string()));
        let (large, all) = (forms[2], Vec::from_iter(forms.iter().map(short)).join(" "));
        let interim = String::from_iter(large.interim.map(|it| format!(", interim {it}")));
        let (cost, promise) = (large.form().cost(), large.form().promise());
        format!(
            "{all}: {cost:.2}, {promise}{interim}; 0.3.0: {}",
            old.join(" ")
        )
    }

    /// Shows the defaults for tiny, small and large files. `/4` is the most blocks on a host, and
    /// `!` marks data on one disk.
    #[test]
    fn the_default_forms_follow_the_size_of_the_cluster() {
        let shapes = [
            (1, 1),
            (1, 2),
            (1, 4),
            (1, 24),
            (2, 1),
            (2, 4),
            (2, 6),
            (2, 24),
            (3, 1),
            (3, 2),
        ];
        let larger = [3, 4, 5, 6, 9, 10, 13, 14, 100].map(|hosts| (hosts, 4));
        let lines = shapes.into_iter().chain(larger).map(|(hosts, disks)| {
            format!(
                "{hosts} x {disks}: {}\n",
                describe(&equal_hosts(hosts, disks))
            )
        });
        expect_test::expect![[r#"
            1 x 1: 1+0 1+0 1+0: 1.00, no disk; 0.3.0: 1+0 1+0 1+0
            1 x 2: 1+1/2 1+1/2 1+1/2: 2.00, 1 disk; 0.3.0: 1+1 1+1 1+1
            1 x 4: 1+2/3 1+2/3 2+2/4: 2.00, 2 disks; 0.3.0: 1+2 1+2 2+2
            1 x 24: 1+2/3 1+2/3 10+2/12: 1.20, 2 disks; 0.3.0: 1+2 1+2 10+2
            2 x 1: 1+1 1+1 1+1: 2.00, 1 host; 0.3.0: 1+1 1+1 1+1
            2 x 4: 1+3/2 1+3/2 3+5/4: 2.67, 1 host and 1 more disk; 0.3.0: 1+1 1+1 1+1
            2 x 6: 1+3/2 1+3/2 5+7/6: 2.40, 1 host and 1 more disk; 0.3.0: 1+1 1+1 1+1
            2 x 24: 1+3/2 1+3/2 5+7/6: 2.40, 1 host and 1 more disk; 0.3.0: 1+1 1+1 1+1
            3 x 1: 1+2 1+2 1+2: 3.00, 2 hosts; 0.3.0: 1+2 1+2 1+2
            3 x 2: 1+2 1+2 3+3/2: 2.00, 1 host and 1 more disk, interim 1+3; 0.3.0: 1+2 1+2 1+2
            3 x 4: 1+2 1+2 7+5/4: 1.71, 1 host and 1 more disk, interim 1+3; 0.3.0: 1+2 1+2 1+2
            4 x 4: 1+2 2+3! 11+5/4: 1.45, 1 host and 1 more disk, interim 2+3; 0.3.0: 1+2 2+2 2+2
            5 x 4: 1+2 3+4! 11+4/3: 1.36, 1 host and 1 more disk, interim 3+3; 0.3.0: 1+2 3+2 3+2
            6 x 4: 1+2 4+5! 4+2: 1.50, 2 hosts; 0.3.0: 1+2 4+2 4+2
            9 x 4: 1+2 4+5! 7+2: 1.29, 2 hosts; 0.3.0: 1+2 4+2 7+2
            10 x 4: 1+3 4+6! 7+3: 1.43, 3 hosts; 0.3.0: 1+3 4+3 7+3
            13 x 4: 1+3 4+6! 10+3: 1.30, 3 hosts; 0.3.0: 1+3 4+3 10+3
            14 x 4: 1+4 4+7! 10+4: 1.40, 4 hosts; 0.3.0: 1+4 4+4 10+4
            100 x 4: 1+4 4+7! 10+4: 1.40, 4 hosts; 0.3.0: 1+4 4+4 10+4
        "#]]
        .assert_eq(&String::from_iter(lines));
    }

    #[test]
    fn files_stay_within_their_budgets_of_space() {
        let on_disks = |planned: PlannedForm, size: u64| {
            ExtentLayout::for_size(size, planned.scheme, 1 << 20).physical_bytes() as f64
        };
        for (hosts, budget) in [(3, 1.75), (4, 1.5), (5, 1.4)] {
            for disks in [4, 5, 12, 60] {
                let large = default_forms(&equal_hosts(hosts, disks))[2];
                assert!(on_disks(large, LARGE_BYTES_MAX) <= budget * LARGE_BYTES_MAX as f64);
                assert_eq!(large.form().promise(), Losses::new(1, 1));
            }
        }
        let small = default_forms(&equal_hosts(14, 1))[1];
        assert_eq!(
            (small.form().promise().domains, small.form().disks()),
            (4, 8)
        );
        for size in (TINY_BYTES_MAX + 1..=SMALL_BYTES_MAX).step_by(997) {
            assert!(on_disks(small, size) <= 2.8 * size as f64 + 44.0 * 1024.0);
        }
    }

    #[test]
    fn a_small_new_host_does_not_limit_the_cluster() {
        let forms = default_forms(&map_of(&[&[20; 4], &[20; 4], &[20; 4], &[1]]));
        assert_eq!(forms, default_forms(&equal_hosts(3, 4)));
    }

    #[test]
    fn listed_schemes_spread_further_when_the_cluster_grows() {
        let (schemes, domains) = (PolicySet::default().extent, 7);
        let policy = RedundancyPolicy::Listed { schemes, domains };
        let survived = [5, 7, 13, 14].map(|hosts| {
            let forms = policy.forms(&Topology::from_map(&equal_hosts(hosts, 4)));
            forms[2].hdd.form().promise().domains
        });
        assert_eq!(survived, [2, 2, 2, 4]);
    }

    proptest! {
        #[test]
        fn each_cluster_can_hold_its_default_forms(
            hosts in proptest::collection::vec(proptest::collection::vec(1u64..20, 1..7), 1..18),
        ) {
            let map = map_of(&Vec::from_iter(hosts.iter().map(Vec::as_slice)));
            let topology = Topology::from_map(&map);
            let wanted = default_losses(&topology);
            prop_assert!(hosts.len() < 14 || wanted.domains == 4);
            for planned in default_forms(&map) {
                let form = planned.form();
                prop_assert!(form.is_valid() && form.promise() >= wanted, "{form}");
                prop_assert!(topology.of_class(planned.rule.class).can_hold(form), "{form}");
            }
            let old = crate::Policy::Extent(RedundancyPolicy::default().to_schemes(&topology));
            prop_assert!(old.validate().is_ok());
        }
    }
}
