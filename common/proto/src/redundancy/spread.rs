//! How the blocks of an extent spread over failure domains and disks.
//!
//! The metadata of an extent does not name its spread, because clients of 0.3.0 must be able to
//! decode it. The places of its blocks tell the spread instead: see [`Spread::of_blocks`].

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Losses;
use crate::{BlockState, ClusterMap, DiskId, ExtentBlock, Scheme, StorageClass};

/// Which blocks of an extent may share a failure domain or a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Spread {
    /// A failure domain has at most so many blocks, each on a disk of its own.
    PerDomain(u8),
    /// One disk has all data blocks, so that one request reads them. Each parity block has a
    /// failure domain of its own.
    DataTogether,
    /// Each block has a failure domain of its own, and the last one stays missing. So the collector
    /// finds the extent, and gives it the form of its policy when an outage has ended.
    Interim,
}

impl Spread {
    /// Each block has a failure domain of its own.
    pub const APART: Self = Self::PerDomain(1);

    /// The most disks with blocks of the extent in one failure domain.
    pub const fn disks_per_domain(self) -> u8 {
        match self {
            Self::PerDomain(most) => most,
            Self::DataTogether | Self::Interim => 1,
        }
    }

    /// The spread with which these blocks were placed. Repair never crowds them more.
    ///
    /// `moved` are disks that have changed their failure domain since. They say nothing about it.
    pub fn of_blocks(
        map: &ClusterMap,
        scheme: Scheme,
        blocks: &[ExtentBlock],
        moved: &[DiskId],
    ) -> Self {
        // A missing block keeps the disk that was meant for it.
        let data = &blocks[..blocks.len().min(scheme.data.into())];
        let shares = |(at, block): (usize, &ExtentBlock)| {
            block.disk_id != DiskId::NOWHERE
                && data[..at].iter().any(|it| it.disk_id == block.disk_id)
        };
        if data.iter().enumerate().any(shares) {
            return Self::DataTogether;
        }
        let (mut counts, mut has_moved) = (BTreeMap::new(), false);
        for block in blocks.iter().filter(|it| it.state != BlockState::Missing) {
            if moved.contains(&block.disk_id) {
                has_moved = true;
            } else if let Some(info) = map.disk(block.disk_id) {
                *counts.entry(info.domain).or_insert(0u8) += 1;
            }
        }
        let seen = counts.values().copied().max().unwrap_or(0);
        if seen == 1 || !has_moved {
            return Self::PerDomain(seen.max(1));
        }
        // The fullest domain may be among those that have moved.
        let domains = map.count_domains(|_| true, blocks.len()).max(1);
        Self::PerDomain(seen.max(blocks.len().div_ceil(domains) as u8))
    }

    /// Returns true unless two blocks share a disk that must not. Only data blocks may, and only
    /// if the parity blocks can stand in for all of them, or if there are none. Repair keeps its
    /// new blocks in such an extent without parity.
    ///
    /// `disks` has the disk of each block in order, and `None` for a missing one.
    pub fn permits_disks(scheme: Scheme, disks: impl IntoIterator<Item = Option<DiskId>>) -> bool {
        let disks = Vec::from_iter(disks);
        let sharing = if scheme.parity >= scheme.data || scheme.parity == 0 {
            scheme.data
        } else {
            0
        };
        let mut others = disks.iter().enumerate().skip(sharing.into());
        others.all(|(at, disk)| disk.is_none() || !disks[..at].contains(disk))
    }
}

/// An erasure scheme, and the spread of its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ExtentForm {
    pub scheme: Scheme,
    pub spread: Spread,
}

impl ExtentForm {
    /// The form in which each block has a failure domain of its own.
    pub const fn apart(scheme: Scheme) -> Self {
        let spread = Spread::APART;
        Self { scheme, spread }
    }

    pub const fn is_valid(self) -> bool {
        self.scheme.is_valid()
            && match self.spread {
                Spread::PerDomain(most) => most > 0,
                Spread::DataTogether => self.scheme.parity >= self.scheme.data,
                Spread::Interim => self.scheme.parity > 1,
            }
    }

    /// The number of disks that a complete extent uses.
    pub const fn disks(self) -> usize {
        match self.spread {
            Spread::PerDomain(_) => self.scheme.blocks(),
            Spread::DataTogether => 1 + self.scheme.parity as usize,
            Spread::Interim => self.scheme.blocks() - 1,
        }
    }

    /// The fewest failure domains that a complete extent needs.
    pub fn domains(self) -> usize {
        let per_domain = self.spread.disks_per_domain().max(1);
        self.disks().div_ceil(per_domain.into())
    }

    /// What a complete extent survives, wherever its spread lets the blocks lie.
    pub fn promise(self) -> Losses {
        let Scheme { data, parity } = self.scheme;
        match self.spread {
            Spread::PerDomain(most) => Losses::new(parity / most.max(1), parity % most.max(1)),
            Spread::DataTogether => Losses::new((parity + 1).saturating_sub(data), 0),
            Spread::Interim => Losses::new(parity.saturating_sub(1), 0),
        }
    }

    /// What a degraded write must still survive. If a form has only two failure domains, one is
    /// left during an outage, and the extent cannot survive that one.
    pub fn promise_min(self) -> Losses {
        match self.promise() {
            Losses::NONE => Losses::NONE,
            promise if promise.domains > 0 && self.domains() > 2 => Losses::ONE_DOMAIN,
            _ => Losses::ONE_DISK,
        }
    }

    /// The number of stored blocks with which an extent survives a failure domain, whichever of
    /// its blocks they are.
    pub const fn blocks_safe(self) -> usize {
        let data = self.scheme.data as usize;
        match self.spread {
            Spread::PerDomain(most) => data + most as usize,
            Spread::DataTogether => 2 * data,
            Spread::Interim => data + 1,
        }
    }

    /// The bytes on disks for each byte of content, without padding.
    pub fn cost(self) -> f64 {
        self.scheme.blocks() as f64 / f64::from(self.scheme.data)
    }
}

/// As in `7+5, up to 4 blocks on a host`.
impl fmt::Display for ExtentForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = self.scheme;
        match self.spread {
            Spread::APART | Spread::Interim => write!(f, "{scheme}"),
            Spread::PerDomain(most) => write!(f, "{scheme}, up to {most} blocks on a host"),
            Spread::DataTogether => write!(f, "{scheme}, read from one disk"),
        }
    }
}

/// Where a writer wants the blocks of a new extent. The first two variants are those of
/// [`StorageClass`], which is all that clients of 0.3.0 send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Placement {
    /// On hard disks, each in another failure domain.
    Hdd,
    /// On flash, each in another failure domain.
    Flash,
    /// It needs [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
    Ruled(PlacementRule),
    /// The same for an extent that replaces one with lost blocks. If a server asks for it, it may
    /// take the room that writers leave for repair.
    Repair(PlacementRule),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PlacementRule {
    pub class: StorageClass,
    pub spread: Spread,
    /// The form of the largest extents of the same policy. The room for repair is measured by it,
    /// so that small files fit for as long as `df` shows space.
    pub largest: ExtentForm,
    /// Whether the policy names the scheme. Otherwise the scheme changes with the cluster, and
    /// health does not hold the cluster to it.
    pub is_listed: bool,
}

impl From<StorageClass> for Placement {
    fn from(class: StorageClass) -> Self {
        match class {
            StorageClass::Hdd => Self::Hdd,
            StorageClass::Flash => Self::Flash,
        }
    }
}

impl Placement {
    /// What this means for an extent with the given scheme.
    pub const fn to_rule(self, scheme: Scheme) -> PlacementRule {
        let class = match self {
            Self::Hdd => StorageClass::Hdd,
            Self::Flash => StorageClass::Flash,
            Self::Ruled(rule) | Self::Repair(rule) => return rule,
        };
        PlacementRule {
            class,
            spread: Spread::APART,
            largest: ExtentForm::apart(scheme),
            is_listed: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert, prop_assume, proptest};

    use super::super::testing::equal_hosts;
    use super::super::{Occupancy, StoredBlocks};
    use super::*;
    use crate::{BlockId, Checksum};

    proptest! {
        #[test]
        fn each_placement_within_a_spread_keeps_its_promise(
            (data, parity, per_domain) in (1u8..8, 0u8..9, 0u8..5),
            tries in proptest::collection::vec(0usize..80, 200),
        ) {
            let spread = match per_domain {
                0 => Spread::DataTogether,
                most => Spread::PerDomain(most),
            };
            let form = ExtentForm { scheme: Scheme { data, parity }, spread };
            prop_assume!(form.is_valid());
            let map = equal_hosts(16, 5);
            let mut occupancy = Occupancy::empty(spread);
            let tried = tries.iter().map(|at| &map.disks[*at]).chain(&map.disks);
            let mut disks = Vec::from_iter(tried.filter(|it| occupancy.take(it)).take(form.disks()));
            while disks.len() < form.scheme.blocks() {
                disks.insert(0, disks[0]);
            }
            prop_assert!(StoredBlocks::on_disks(data, disks.clone()).survives(form.promise()));
            if form.blocks_safe() <= disks.len() {
                disks.rotate_left(tries[0] % form.scheme.blocks());
                disks.truncate(form.blocks_safe());
                prop_assert!(StoredBlocks::on_disks(data, disks).survives(Losses::ONE_DOMAIN));
            }
        }
    }

    fn spread_of(disks: &[u64], moved: &[u64]) -> Spread {
        let blocks = Vec::from_iter(disks.iter().map(|disk| ExtentBlock {
            block: BlockId(0),
            disk_id: DiskId(*disk),
            checksum: Checksum(0),
            state: BlockState::Stored,
        }));
        let scheme = Scheme::new(2, disks.len() as u8 - 2).unwrap();
        let moved = Vec::from_iter(moved.iter().copied().map(DiskId));
        Spread::of_blocks(&equal_hosts(3, 4), scheme, &blocks, &moved)
    }

    #[test]
    fn the_places_of_blocks_tell_their_spread() {
        assert_eq!(spread_of(&[1, 5, 9], &[]), Spread::APART);
        assert_eq!(spread_of(&[1, 1, 5, 9], &[]), Spread::DataTogether);
        assert_eq!(spread_of(&[1, 2, 5, 6, 9], &[]), Spread::PerDomain(2));
        assert_eq!(spread_of(&[1, 2, 5], &[2]), Spread::APART);
        assert_eq!(spread_of(&[1, 2, 3, 5, 6, 9], &[3]), Spread::PerDomain(2));
        let all = [1, 2, 5, 6, 9, 10];
        assert_eq!(spread_of(&all, &all), Spread::PerDomain(2));
    }
}
