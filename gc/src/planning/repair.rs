//! Decides which blocks to repair, and whether other disks have space for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_client::maintenance::ReformCause;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::redundancy::{Occupancy, Spread, StoredBlocks};
use eggs_proto::trouble::RepairWait;
use eggs_proto::{
    ClusterMap, DiskId, DiskInfo, DiskState, Extent, ExtentBlock, ExtentBody, ExtentPlan,
    FailureDomainId, REPAIR_BLOCKS_MAX, StorageClass,
};

/// Silent disks are abandoned only if they make up one failure domain, or at most one in this many.
/// If more are silent, the registry is probably cut off. Repairing all their blocks would also
/// overload the rest of the cluster.
const SILENT_SHARE_MAX: f64 = 3.0;
/// A decommissioned disk with a more recent report still answers.
const ANSWERS_MS_MAX: u64 = 30_000;
/// Most bytes of blocks in memory for one extent, unless a single block is larger.
const BATCH_BYTES_MAX: u64 = 64 << 20;
/// Most free disks that are looked at for one extent. A large cluster has a million.
const FREE_DISKS_MAX: usize = 1024;

/// Disks whose blocks have to be repaired elsewhere: decommissioned ones, and those silent for
/// longer than `grace`.
pub fn abandoned_disks(map: &ClusterMap, grace: Duration) -> BTreeSet<DiskId> {
    let gone = |info: &&DiskInfo| info.state == DiskState::Decommissioned;
    let mut abandoned = disk_ids(map.disks.iter().filter(gone));
    if !are_too_many_silent(map, grace) {
        abandoned.extend(disk_ids(
            map.disks.iter().filter(|info| is_silent(map, info, grace)),
        ));
    }
    abandoned
}

fn is_silent(map: &ClusterMap, info: &DiskInfo, grace: Duration) -> bool {
    let silence = Duration::from_millis(map.time.ms_since(info.last_seen));
    info.state == DiskState::Stale && silence >= grace
}

/// Returns true if repair holds back. Each failure domain counts as one, whatever its size, and
/// each of its silent disks as a part of that.
pub fn are_too_many_silent(map: &ClusterMap, grace: Duration) -> bool {
    let mut domains: BTreeMap<FailureDomainId, (u32, u32)> = BTreeMap::new();
    for info in map
        .disks
        .iter()
        .filter(|it| it.state != DiskState::Decommissioned)
    {
        let (silent, all) = domains.entry(info.domain).or_default();
        (*silent, *all) = (*silent + u32::from(is_silent(map, info, grace)), *all + 1);
    }
    let silent: f64 = domains
        .values()
        .map(|(silent, all)| f64::from(*silent) / f64::from(*all))
        .sum();
    silent > (domains.len() as f64 / SILENT_SHARE_MAX).max(1.0)
}

/// Tells why [`next_batch`] is empty, or why the shard has found no disk. `wanted` is another form
/// that would complete the extent, and does not fit either.
pub fn explain_no_room(
    map: &ClusterMap,
    extent: &Extent,
    lost: &[u8],
    wanted: Option<ExtentPlan>,
) -> RepairWait {
    let ExtentBody::Blocks { class, .. } = &extent.body else {
        return RepairWait::NoSpace;
    };
    let has_places = |plan: ExtentPlan| {
        let (form, disks) = (plan.form(), map.disks.iter());
        let disks = disks.filter(|info| takes_block(info, plan.class(), 0));
        Occupancy::empty(form.spread).count_places(disks, form.disks()) == form.disks()
    };
    match count_placeable(map, extent, lost, |info| takes_block(info, *class, 0)) {
        0 if !wanted.is_some_and(has_places) => RepairWait::NoDomain,
        _ => RepairWait::NoSpace,
    }
}

/// Tells why repair alone may never complete an extent.
pub fn reform_cause(map: &ClusterMap, extent: &Extent, lost: &[u8]) -> Option<ReformCause> {
    let ExtentBody::Blocks { class, .. } = &extent.body else {
        return None;
    };
    let places = count_placeable(map, extent, lost, |info| takes_block(info, *class, 0));
    ReformCause::of_extent(extent, places == lost.len())
}

/// How many of the blocks at `leaving` have a place on the disks that fit.
pub(super) fn count_placeable(
    map: &ClusterMap,
    extent: &Extent,
    leaving: &[u8],
    fits: impl Fn(&DiskInfo) -> bool,
) -> usize {
    let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
        return 0;
    };
    let occupancy = Occupancy::of_staying(map, layout.scheme, blocks, leaving);
    let places = occupancy.count_places(map.disks.iter().filter(|it| fits(it)), leaving.len());
    if Spread::of_blocks(map, layout.scheme, blocks, &[]) != Spread::DataTogether {
        return places;
    }
    // Data blocks need one place for all, and none if they can join one that stays.
    let data = (0..layout.scheme.data).zip(blocks);
    let (moving, staying): (Vec<_>, Vec<_>) = data.partition(|(at, _)| leaving.contains(at));
    let mut homes = staying.iter().filter_map(|(_, it)| map.disk(it.location()));
    let placeable = match homes.any(fits) {
        true => places + moving.len(),
        false if places > 0 => places + moving.len().saturating_sub(1),
        false => 0,
    };
    placeable.min(leaving.len())
}

pub(super) fn takes_block(info: &DiskInfo, class: StorageClass, bytes: u64) -> bool {
    info.class == class && info.state.takes_writes() && info.available_bytes >= bytes
}

fn disk_ids<'a>(infos: impl Iterator<Item = &'a DiskInfo>) -> BTreeSet<DiskId> {
    infos.map(|info| info.disk_id).collect()
}

/// Disks whose blocks have to be repaired elsewhere.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostDisks {
    /// Disks whose blocks cannot be read. [`DiskId::NOWHERE`] stands for missing and
    /// damaged blocks.
    pub gone: BTreeSet<DiskId>,
    /// Decommissioned disks that still answer. Their blocks are less urgent.
    pub leaving: BTreeSet<DiskId>,
}

/// The order in which extents are repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairRank {
    /// It has lost blocks on several disks.
    Endangered,
    /// It has lost blocks on one disk, and survives so many further losses.
    Margin(u8),
    /// It has blocks on a drained disk.
    Leaving,
}

impl LostDisks {
    /// The disks that are [`abandoned_disks`], and those of missing blocks.
    pub fn from_map(map: &ClusterMap, grace: Duration) -> Self {
        let answers = |disk_id: &DiskId| {
            let info = map.disk(*disk_id);
            info.is_some_and(|info| {
                info.state == DiskState::Decommissioned
                    && map.time.ms_since(info.last_seen) < ANSWERS_MS_MAX
            })
        };
        let (leaving, mut gone): (BTreeSet<_>, BTreeSet<_>) =
            abandoned_disks(map, grace).into_iter().partition(answers);
        gone.insert(DiskId::NOWHERE);
        Self { gone, leaving }
    }

    /// Positions of an extent's blocks that are missing or on these disks.
    pub fn blocks_of(&self, extent: &Extent) -> Vec<u8> {
        let is_lost = |block: &ExtentBlock| {
            let disk_id = block.repair_list();
            (self.gone.contains(&disk_id) || self.leaving.contains(&disk_id))
                && !(planted(Bug::MissingBlocksNotRepaired) && disk_id == DiskId::NOWHERE)
        };
        let numbered = (0u8..).zip(blocks_of(extent));
        numbered
            .filter(|(_, block)| is_lost(block))
            .map(|(index, _)| index)
            .collect()
    }

    /// How urgent the repair of an extent is. `None` if it has lost no block.
    pub fn rank(&self, map: &ClusterMap, extent: &Extent, lost: &[u8]) -> Option<RepairRank> {
        match self.margin(map, extent) {
            _ if lost.is_empty() => None,
            Some(_) if self.is_on_several(extent, lost) => Some(RepairRank::Endangered),
            Some(margin) => Some(RepairRank::Margin(margin)),
            None => Some(RepairRank::Leaving),
        }
    }

    /// How many more failure domains an extent can lose. `None` if it has lost no block.
    fn margin(&self, map: &ClusterMap, extent: &Extent) -> Option<u8> {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return None;
        };
        let is_gone = |block: &&ExtentBlock| self.gone.contains(&block.repair_list());
        blocks.iter().find(is_gone)?;
        let kept = blocks.iter().filter(|block| !is_gone(block));
        let kept = kept.filter_map(|block| map.disk(block.disk_id));
        let tolerance = StoredBlocks::on_disks(layout.scheme.data, kept).tolerance();
        Some(tolerance.map_or(0, |losses| losses.domains))
    }

    /// Returns true if an extent lost blocks on several disks that are gone.
    fn is_on_several(&self, extent: &Extent, lost: &[u8]) -> bool {
        let gone = repair_lists(extent, lost).filter(|disk_id| self.gone.contains(disk_id));
        gone.collect::<BTreeSet<_>>().len() > 1
    }
}

fn repair_lists(extent: &Extent, indexes: &[u8]) -> impl Iterator<Item = DiskId> {
    let numbered = (0u8..).zip(blocks_of(extent));
    numbered
        .filter(move |(index, _)| indexes.contains(index))
        .map(|(_, block)| block.repair_list())
}

/// The network traffic of repairing one extent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairTraffic {
    /// Bytes to read and write, if the blocks have to be decoded.
    pub bytes: u64,
    /// What counts against the limit. Extents that lost several blocks, or all their redundancy,
    /// may use four times the limit.
    pub charged: u64,
}

impl RepairTraffic {
    /// The traffic for so many lost blocks.
    pub fn for_extent(extent: &Extent, lost: usize) -> Self {
        let ExtentBody::Blocks { layout, .. } = &extent.body else {
            return Self::default();
        };
        let bytes = layout.block_bytes() * (u64::from(layout.scheme.data) + lost as u64);
        let is_endangered = lost >= usize::from(layout.scheme.parity).min(2);
        Self {
            bytes,
            charged: if is_endangered { bytes / 4 } else { bytes },
        }
    }
}

/// The blocks of an extent; none if the extent is inline or a hole.
pub fn blocks_of(extent: &Extent) -> &[ExtentBlock] {
    match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks,
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    }
}

/// Positions of an extent's blocks on a disk.
pub(super) fn positions_on(extent: &Extent, disk_id: DiskId) -> Vec<u8> {
    let numbered = (0u8..).zip(blocks_of(extent));
    let on_disk = numbered.filter(|(_, block)| block.location() == disk_id);
    on_disk.map(|(index, _)| index).collect()
}

/// The lost blocks to repair at once: those with space elsewhere, within the limits of a batch. The
/// shard decides in the end. This check only avoids requests that it would refuse.
pub fn next_batch(map: &ClusterMap, extent: &Extent, lost: &[u8]) -> Vec<u8> {
    let ExtentBody::Blocks { class, .. } = &extent.body else {
        return Vec::new();
    };
    let batch = batch_for(map, extent, lost, *class);
    if !batch.is_empty() || *class == StorageClass::Flash {
        return batch;
    }
    // Blocks that have not reached the hard disks yet may stay on flash.
    let mut unmoved = on_flash(map, extent);
    unmoved.retain(|index| lost.contains(index));
    batch_for(map, extent, &unmoved, StorageClass::Flash)
}

/// Positions of an extent's blocks on flash.
pub(super) fn on_flash(map: &ClusterMap, extent: &Extent) -> Vec<u8> {
    let class = |block: &ExtentBlock| Some(map.disk(block.location())?.class);
    let numbered = (0u8..).zip(blocks_of(extent));
    numbered
        .filter_map(|(index, block)| (class(block) == Some(StorageClass::Flash)).then_some(index))
        .collect()
}

/// Like [`next_batch`], with disks of one class.
pub(super) fn batch_for(
    map: &ClusterMap,
    extent: &Extent,
    lost: &[u8],
    class: StorageClass,
) -> Vec<u8> {
    let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
        return Vec::new();
    };
    let fits = |info: &DiskInfo| takes_block(info, class, layout.block_bytes());
    let in_memory = BATCH_BYTES_MAX / layout.block_bytes().max(1);
    let in_memory = usize::try_from(in_memory).unwrap_or(usize::MAX).max(1);
    let most = count_placeable(map, extent, lost, fits);
    let most = most.min(in_memory).min(REPAIR_BLOCKS_MAX);
    if most >= lost.len() {
        return lost.to_vec();
    }
    // A block may return to its own failure domain, but not move to that of another lost block.
    let occupancy = Occupancy::of_staying(map, layout.scheme, blocks, lost);
    let free = map
        .disks
        .iter()
        .filter(|it| fits(it) && occupancy.admits(it));
    let free = BTreeSet::from_iter(free.take(FREE_DISKS_MAX).map(|info| info.domain));
    let own_is_free = |index: &u8| {
        let block = blocks.get(usize::from(*index));
        let own = block.and_then(|block| map.disk(block.location()));
        own.is_some_and(|info| free.contains(&info.domain))
    };
    let mut in_order = lost.to_vec();
    in_order.sort_by_key(|index| !own_is_free(index));
    in_order.truncate(most);
    in_order
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, BlockState, Checksum, ExtentLayout, NodeId, ProcessRole, Scheme, StorageClass,
        Time,
    };

    use super::*;

    /// Map with one disk in each failure domain, all with recent reports.
    fn map_of(domains: u32) -> ClusterMap {
        let make_disk = |number: u32| DiskInfo {
            disk_id: DiskId(u64::from(number)),
            node: NodeId::new(ProcessRole::Blocks, number),
            domain: FailureDomainId(number),
            class: StorageClass::Flash,
            state: DiskState::Active,
            capacity_bytes: 2 << 40,
            available_bytes: 1 << 40,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(1_000_000),
        };
        ClusterMap {
            time: Time(1_000_000),
            disks: (1..=domains).map(make_disk).collect(),
            ..ClusterMap::default()
        }
    }

    fn silence(map: &mut ClusterMap, disks: std::ops::RangeInclusive<u64>, ms: u64) {
        for info in &mut map.disks {
            if disks.contains(&info.disk_id.0) {
                info.state = DiskState::Stale;
                info.last_seen = Time(map.time.0 - ms);
            }
        }
    }

    #[test]
    fn one_host_is_given_up_however_large_it_is() {
        let mut map = map_of(10);
        for (info, domain) in map.disks.iter_mut().zip([1, 1, 1, 1, 1, 1, 1, 2, 3, 4]) {
            info.domain = FailureDomainId(domain);
        }
        silence(&mut map, 1..=7, 1);
        assert_eq!(abandoned_disks(&map, Duration::ZERO).len(), 7);
        silence(&mut map, 8..=8, 1);
        assert!(are_too_many_silent(&map, Duration::ZERO));
    }

    /// 2+2 on disks 1 to 4.
    fn extent() -> Extent {
        let block = |number: u64| ExtentBlock {
            block: BlockId(number),
            disk_id: DiskId(number),
            checksum: Checksum(0),
            state: BlockState::Stored,
        };
        let scheme = Scheme { data: 2, parity: 2 };
        Extent::whole(
            0,
            5000,
            ExtentBody::Blocks {
                class: StorageClass::Flash,
                layout: ExtentLayout::for_size(5000, scheme, 1 << 20),
                blocks: (1..=4).map(block).collect(),
            },
        )
    }

    #[test]
    fn silent_disks_are_given_up_after_a_while_but_never_most_of_them() {
        let grace = Duration::from_secs(10);
        let mut map = map_of(9);
        silence(&mut map, 1..=3, 10_000);
        let three: BTreeSet<_> = (1..=3).map(DiskId).collect();
        assert_eq!(abandoned_disks(&map, grace), three);
        silence(&mut map, 3..=3, 9_999);
        assert_eq!(abandoned_disks(&map, grace).len(), 2);
        silence(&mut map, 1..=4, 60_000);
        assert_eq!(abandoned_disks(&map, grace).len(), 0);
        map.disks[0].state = DiskState::Decommissioned;
        assert_eq!(
            abandoned_disks(&map, grace).len(),
            1,
            "a person has decided that"
        );
    }

    #[test]
    fn lost_blocks_have_an_order() {
        let mut extent = extent();
        let mut map = map_of(9);
        silence(&mut map, 3..=3, 60_000);
        map.disks[1].state = DiskState::Decommissioned;
        let lost = LostDisks::from_map(&map, Duration::from_secs(10));
        let [nowhere, third] = [DiskId::NOWHERE, DiskId(3)];
        assert_eq!(lost.gone, [nowhere, third].into());
        assert_eq!(lost.leaving, [DiskId(2)].into());
        let seen = |extent: &Extent| {
            let blocks = lost.blocks_of(extent);
            (lost.rank(&map, extent, &blocks), blocks)
        };
        assert!(matches!(seen(&extent).0, Some(RepairRank::Margin(_))));
        assert_eq!(seen(&extent).1, [1, 2]);
        if let ExtentBody::Blocks { blocks, .. } = &mut extent.body {
            blocks[0].state = BlockState::Missing;
        }
        assert_eq!(seen(&extent), (Some(RepairRank::Endangered), vec![0, 1, 2]));
        extent.body = ExtentBody::Hole;
        assert_eq!(seen(&extent), (None, vec![]));
    }

    #[test]
    fn a_batch_has_room_elsewhere() {
        let mut map = map_of(6);
        let on_own_disks = next_batch(&map, &extent(), &[0, 1, 3]);
        assert_eq!(on_own_disks, [0, 1, 3], "these have only rotted");
        silence(&mut map, 1..=4, 0);
        assert_eq!(next_batch(&map, &extent(), &[0, 1, 3]), [0, 1]);
        map.disks[5].available_bytes = 0;
        assert_eq!(next_batch(&map, &extent(), &[0, 1, 3]), [0]);
        map.disks[4].domain = FailureDomainId(2);
        assert_eq!(next_batch(&map, &extent(), &[0]), [0; 0]);
        assert_eq!(
            next_batch(&map, &extent(), &[1]),
            [1],
            "its own domain is free"
        );
    }
}
