//! Decides which further disks may take a block of an extent.

use super::Spread;
use crate::{ClusterMap, DiskId, DiskInfo, ExtentBlock, FailureDomainId, Scheme};

/// The disks that an extent uses, and how many of them a failure domain may have.
#[derive(Clone, Debug)]
pub struct Occupancy {
    per_domain: usize,
    used: Vec<(FailureDomainId, DiskId)>,
}

impl Occupancy {
    /// An extent without blocks.
    pub fn empty(spread: Spread) -> Self {
        Self {
            per_domain: spread.disks_per_domain().into(),
            used: Vec::new(),
        }
    }

    /// The blocks of an extent, without those at the positions `leaving`.
    ///
    /// If the cluster has grown to a failure domain for each block, no further block may share one.
    pub fn of_staying(
        map: &ClusterMap,
        scheme: Scheme,
        blocks: &[ExtentBlock],
        leaving: &[u8],
    ) -> Self {
        // A block may have to leave because its disk has moved into the domain of another.
        let moving = leaving.iter().filter_map(|at| blocks.get(usize::from(*at)));
        let moving = Vec::from_iter(moving.map(|block| block.disk_id));
        let spreads = [&[][..], &moving].map(|it| Spread::of_blocks(map, scheme, blocks, it));
        let mut occupancy = Self::empty(spreads[0].min(spreads[1]));
        let numbered = (0u8..).zip(blocks);
        let staying = numbered.filter(|(index, _)| !leaving.contains(index));
        let mut class = None;
        for info in staying.filter_map(|(_, block)| map.disk(block.location())) {
            occupancy.add(info);
            class = Some(info.class);
        }
        let takes_blocks = |info: &DiskInfo| Some(info.class) == class && info.has_room_for(0);
        if occupancy.per_domain > 1 && map.count_domains(takes_blocks, blocks.len()) == blocks.len()
        {
            occupancy.per_domain = 1;
        }
        occupancy
    }

    /// How many more disks of a failure domain may take a block.
    pub fn room_in(&self, domain: FailureDomainId) -> usize {
        let used = self.used.iter().filter(|(known, _)| *known == domain);
        self.per_domain.saturating_sub(used.count())
    }

    /// Returns true if the disk has no block yet, and its failure domain may take one more.
    pub fn admits(&self, info: &DiskInfo) -> bool {
        self.room_in(info.domain) > 0 && !self.used.contains(&(info.domain, info.disk_id))
    }

    /// Notes a block on a disk, whether or not the spread permits it.
    pub fn add(&mut self, info: &DiskInfo) {
        if !self.used.contains(&(info.domain, info.disk_id)) {
            self.used.push((info.domain, info.disk_id));
        }
    }

    /// Notes a block on a disk if [`Self::admits`] it. Returns true then.
    pub fn take(&mut self, info: &DiskInfo) -> bool {
        let is_admitted = self.admits(info);
        if is_admitted {
            self.add(info);
        }
        is_admitted
    }

    /// How many of these disks can take a block at the same time, up to `most`.
    pub fn count_places<'a>(
        mut self,
        disks: impl IntoIterator<Item = &'a DiskInfo>,
        most: usize,
    ) -> usize {
        let taken = disks.into_iter().filter(|info| self.take(info));
        taken.take(most).count()
    }
}
