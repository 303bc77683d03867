//! Decides which losses an extent survives.
//!
//! An extent is readable while `D` of its blocks are left. So it survives a loss if even the worst
//! choice of failure domains and disks leaves that many.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{DiskId, DiskInfo, FailureDomainId};

/// The loss of any `domains` whole failure domains, and of any `disks` further disks.
///
/// More failure domains always count as the greater loss.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Losses {
    pub domains: u8,
    pub disks: u8,
}

impl Losses {
    pub const NONE: Self = Self::new(0, 0);
    pub const ONE_DISK: Self = Self::new(0, 1);
    pub const ONE_DOMAIN: Self = Self::new(1, 0);

    pub(crate) const fn new(domains: u8, disks: u8) -> Self {
        Self { domains, disks }
    }

    /// The number of blocks that this takes from an extent with one block in each failure domain.
    pub const fn failures(self) -> u8 {
        self.domains.saturating_add(self.disks)
    }

    /// Returns true if these disks are at most this loss.
    pub fn covers<'a>(self, lost: impl IntoIterator<Item = &'a DiskInfo>) -> bool {
        let lost = StoredBlocks::on_disks(1, lost);
        let mut disks = Vec::from_iter(lost.domains.iter().map(Vec::len));
        disks.sort_unstable_by(|a, b| b.cmp(a));
        disks.iter().skip(self.domains.into()).sum::<usize>() <= self.disks.into()
    }
}

/// Words for people, who call a failure domain a host: `1 host and 1 more disk`.
impl fmt::Display for Losses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |number| if number == 1 { "" } else { "s" };
        match (self.domains, self.disks) {
            (0, 0) => write!(f, "no disk"),
            (0, disks) => write!(f, "{disks} disk{}", plural(disks)),
            (hosts, 0) => write!(f, "{hosts} host{}", plural(hosts)),
            (hosts, disks) => {
                let (first, second) = (plural(hosts), plural(disks));
                write!(f, "{hosts} host{first} and {disks} more disk{second}")
            }
        }
    }
}

/// The good blocks of an extent, by failure domain and disk.
#[derive(Clone, Debug)]
pub struct StoredBlocks {
    /// The blocks that the extent can do without. `None` if it has too few already.
    surplus: Option<usize>,
    /// For each failure domain, the number of blocks on each of its disks, in descending order.
    domains: Vec<Vec<usize>>,
}

impl StoredBlocks {
    /// Takes the number `D` of blocks that a reader needs, and the disk of each good block.
    pub fn on_disks<'a>(needed: u8, disks: impl IntoIterator<Item = &'a DiskInfo>) -> Self {
        let places = disks.into_iter().map(|info| (info.domain, info.disk_id));
        Self::at_places(needed, places.collect())
    }

    fn at_places(needed: u8, mut places: Vec<(FailureDomainId, DiskId)>) -> Self {
        places.sort_unstable();
        let domains = places.chunk_by(|a, b| a.0 == b.0).map(|domain| {
            let mut disks = Vec::from_iter(domain.chunk_by(|a, b| a == b).map(<[_]>::len));
            disks.sort_unstable_by(|a, b| b.cmp(a));
            disks
        });
        Self {
            surplus: places.len().checked_sub(needed.max(1).into()),
            domains: domains.collect(),
        }
    }

    /// Returns true if the extent stays readable, whichever domains and disks are lost.
    pub fn survives(&self, losses: Losses) -> bool {
        Some(self.most_lost(losses)) <= self.surplus
    }

    /// The greatest loss that the extent survives. `None` if it cannot be read now.
    pub fn tolerance(&self) -> Option<Losses> {
        let survived = |losses: &Losses| self.survives(*losses);
        let whole = (0..=u8::MAX).map(|domains| Losses::new(domains, 0));
        let domains = whole.take_while(survived).last()?.domains;
        let further = (0..=u8::MAX).map(|disks| Losses::new(domains, disks));
        further.take_while(survived).last()
    }

    /// The most blocks that a loss can take. The fullest domain is not always the worst one to
    /// lose, because a single disk may hold nearly all of its blocks. So this is a knapsack
    /// problem, solved by dynamic programming over the domains.
    fn most_lost(&self, losses: Losses) -> usize {
        let (whole_max, single_max) = (usize::from(losses.domains), usize::from(losses.disks));
        let at = |whole: usize, single: usize| whole * (single_max + 1) + single;
        let mut lost = vec![0; at(whole_max, single_max) + 1];
        for disks in &self.domains {
            for whole in (0..=whole_max).rev() {
                for single in (0..=single_max).rev() {
                    let (mut most, mut on_disks) = (lost[at(whole, single)], 0);
                    for (count, blocks) in (1..=single).zip(disks) {
                        on_disks += blocks;
                        most = most.max(lost[at(whole, single - count)] + on_disks);
                    }
                    if whole > 0 {
                        most = most.max(lost[at(whole - 1, single)] + disks.iter().sum::<usize>());
                    }
                    lost[at(whole, single)] = most;
                }
            }
        }
        lost[at(whole_max, single_max)]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert_eq, proptest};

    use super::*;

    const DOMAINS: u32 = 4;
    const DISKS_PER_DOMAIN: u32 = 3;

    /// Each block is on the disk with its number.
    fn stored(needed: u8, blocks: &[u32]) -> StoredBlocks {
        let place = |disk: &u32| {
            let domain = FailureDomainId(disk / DISKS_PER_DOMAIN);
            (domain, DiskId((*disk).into()))
        };
        StoredBlocks::at_places(needed, blocks.iter().map(place).collect())
    }

    fn survives_each_loss(needed: u8, blocks: &[u32], losses: Losses) -> bool {
        let sets = |of: u32, size: u8| {
            (0..1u32 << of).filter(move |set| set.count_ones() <= u32::from(size))
        };
        sets(DOMAINS, losses.domains).all(|domains| {
            sets(DOMAINS * DISKS_PER_DOMAIN, losses.disks).all(|disks| {
                let is_left = |disk: &&u32| {
                    (disks >> **disk) & 1 == 0 && (domains >> (**disk / DISKS_PER_DOMAIN)) & 1 == 0
                };
                blocks.iter().filter(is_left).count() >= needed.into()
            })
        })
    }

    proptest! {
        #[test]
        fn survival_agrees_with_trying_each_loss(
            needed in 1u8..8,
            blocks in proptest::collection::vec(0..DOMAINS * DISKS_PER_DOMAIN, 0..24),
        ) {
            let stored = stored(needed, &blocks);
            for losses in (0..4).flat_map(|it| (0..4).map(move |disks| Losses::new(it, disks))) {
                let expected = survives_each_loss(needed, &blocks, losses);
                prop_assert_eq!(stored.survives(losses), expected, "{}", losses);
            }
            let Some(Losses { domains, disks }) = stored.tolerance() else {
                prop_assert_eq!(blocks.len() < needed.into(), true);
                return Ok(());
            };
            let around = [(domains, disks), (domains, disks + 1), (domains + 1, 0)];
            let tried = around.map(|(a, b)| survives_each_loss(needed, &blocks, Losses::new(a, b)));
            prop_assert_eq!(tried, [true, false, false]);
        }
    }

    #[test]
    fn a_loss_covers_whole_domains_and_single_disks() {
        let map = super::super::testing::equal_hosts(3, 4);
        let covers =
            |lost: &[usize]| Losses::new(1, 1).covers(lost.iter().map(|at| &map.disks[*at]));
        assert!(covers(&[0, 4, 5, 6, 7]) && covers(&[0, 8]));
        assert!(!covers(&[0, 1, 4, 5]) && !covers(&[0, 4, 8]));
    }

    #[test]
    fn the_fullest_domain_is_not_always_the_worst_loss() {
        // Losing the three blocks of the second domain, and then the disk with four, takes seven.
        let blocks = [0, 0, 0, 0, 3, 4, 5, 6];
        assert!(!stored(2, &blocks).survives(Losses::new(1, 1)));
        assert!(stored(1, &blocks).survives(Losses::new(1, 1)));
    }
}
