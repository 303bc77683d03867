//! Decides how many further losses an extent survives.
//!
//! An extent is measured against its own scheme and spread, so a later change of the policy or of
//! the cluster endangers no file.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::redundancy::{ExtentForm, Losses, Occupancy, Spread, StoredBlocks};
use crate::{BlockState, ClusterMap, DiskId, DiskInfo, DiskState, Extent, ExtentBody, Scheme};

/// A decommissioned disk is silent after so many milliseconds. Its state does not show that.
const SILENT_MS: u64 = 10_000;

/// An extent that survives fewer losses than its scheme promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExtentRisk {
    /// What more the extent can lose. `None` if it has lost too many blocks.
    pub spare: Option<Losses>,
    /// What it survives with all its blocks.
    pub promise: Losses,
    pub scheme: Scheme,
    /// Blocks that a check found corrupt or absent.
    pub damaged: u8,
    /// Blocks that were never written.
    pub missing: u8,
    /// Blocks on silent disks. They return with their disks.
    pub silent: u8,
    /// Blocks in a failure domain that has too many blocks of the extent.
    pub crowded: u8,
    /// Whether the extent can be read, and enough failure domains take blocks to restore it.
    pub is_repairable: bool,
}

/// Identifies the set of decommissioned disks that fell silent while they had blocks.
///
/// No other finding covers such a disk. So health waits for a count that includes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostDisks(u64);

impl LostDisks {
    /// The set in a cluster map with current times.
    pub fn from_map(map: &ClusterMap) -> Self {
        let lost = map.disks.iter().filter(|info| {
            info.state == DiskState::Decommissioned && info.blocks > 0 && is_silent(map, info)
        });
        // Disks have random ids, so their sum is a good hash.
        Self(lost.fold(0, |sum, info| sum.wrapping_add(info.disk_id.0)))
    }
}

fn is_silent(map: &ClusterMap, info: &DiskInfo) -> bool {
    match info.state {
        DiskState::Stale => true,
        DiskState::Decommissioned => map.time.ms_since(info.last_seen) >= SILENT_MS,
        DiskState::Active | DiskState::NoRead | DiskState::NoWrite => false,
    }
}

/// What a cluster map says about the safety of blocks.
#[derive(Debug)]
pub struct DiskFacts {
    map: Arc<ClusterMap>,
    suspects: Vec<DiskId>,
    moved: Vec<DiskId>,
    lost_disks: LostDisks,
}

impl DiskFacts {
    /// The facts of a cluster map with current times.
    pub fn from_map(map: Arc<ClusterMap>) -> Self {
        let silent = map.disks.iter().filter(|info| is_silent(&map, info));
        let nowhere = std::iter::once(DiskId::NOWHERE);
        let suspects = nowhere.chain(silent.map(|info| info.disk_id)).collect();
        Self {
            suspects,
            moved: Vec::new(),
            lost_disks: LostDisks::from_map(&map),
            map,
        }
    }

    /// Adds a disk whose blocks may share a failure domain with others, because it has moved.
    pub fn add_moved_disk(&mut self, disk_id: DiskId) {
        self.moved.push(disk_id);
        if !self.suspects.contains(&disk_id) {
            self.suspects.push(disk_id);
        }
    }

    /// Returns true after [`Self::add_moved_disk`]. Many files of the suspects are then safe.
    pub const fn has_moved_disks(&self) -> bool {
        !self.moved.is_empty()
    }

    pub fn map(&self) -> &ClusterMap {
        &self.map
    }

    /// The disks under which shards list all files at risk. The first is
    /// [`DiskId::NOWHERE`].
    pub fn suspects(&self) -> &[DiskId] {
        &self.suspects
    }

    /// See [`LostDisks`].
    pub const fn lost_disks(&self) -> LostDisks {
        self.lost_disks
    }

    /// Returns true if a disk is known and sends heartbeats.
    pub fn is_alive(&self, disk_id: DiskId) -> bool {
        self.live_disk(disk_id).is_some()
    }

    fn live_disk(&self, disk_id: DiskId) -> Option<&DiskInfo> {
        let info = self.map.disk(disk_id)?;
        (!is_silent(&self.map, info)).then_some(info)
    }

    /// Returns `None` if the extent has all the redundancy of its scheme.
    pub fn assess_risk(&self, extent: &Extent) -> Option<ExtentRisk> {
        let ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } = &extent.body
        else {
            return None;
        };
        let (mut damaged, mut missing, mut silent) = (0u8, 0u8, 0u8);
        let mut good = Vec::new();
        for block in blocks {
            match (block.state, self.live_disk(block.disk_id)) {
                (BlockState::Damaged, _) => damaged += 1,
                (BlockState::Missing | BlockState::Pending, _) => missing += 1,
                (BlockState::Stored, None) => silent += 1,
                (BlockState::Stored, Some(info)) => good.push(info),
            }
        }
        let is_complete = good.len() == blocks.len();
        if is_complete && !blocks.iter().any(|it| self.moved.contains(&it.disk_id)) {
            return None;
        }
        let scheme = layout.scheme;
        let spread = Spread::of_blocks(&self.map, scheme, blocks, &self.moved);
        let form = ExtentForm { scheme, spread };
        let spare = StoredBlocks::on_disks(scheme.data, good.iter().copied()).tolerance();
        if is_complete && spare >= Some(form.promise()) {
            return None;
        }
        good.sort_by_key(|info| info.disk_id);
        good.dedup_by_key(|info| info.disk_id);
        let uncrowded = Occupancy::empty(spread).count_places(good.iter().copied(), good.len());
        let writable = self.map.disks.iter();
        let writable = writable.filter(|it| it.class == *class && it.state.takes_writes());
        let places = Occupancy::empty(spread).count_places(writable, form.disks());
        Some(ExtentRisk {
            spare,
            promise: form.promise(),
            scheme,
            damaged,
            missing,
            silent,
            crowded: (good.len() - uncrowded) as u8,
            is_repairable: spare.is_some() && places == form.disks(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BlockId, Checksum, ExtentBlock, ExtentLayout, FailureDomainId, NodeId, ProcessRole,
        StorageClass, Time,
    };

    /// Disk `n` is in the failure domain `domains[n - 1]`.
    fn map_of(domains: &[u32]) -> ClusterMap {
        let disk = |(id, domain): (u64, &u32)| DiskInfo {
            disk_id: DiskId(id),
            node: NodeId::new(ProcessRole::Blocks, *domain),
            domain: FailureDomainId(*domain),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: 2 << 40,
            available_bytes: 1 << 40,
            used_bytes: 1,
            blocks: 1,
            last_seen: Time(0),
        };
        ClusterMap {
            disks: (1..).zip(domains).map(disk).collect(),
            ..ClusterMap::default()
        }
    }

    /// An extent on the first disks, with a letter for the state of each block.
    fn extent(data: u8, states: &str) -> Extent {
        let block = |(id, letter)| ExtentBlock {
            block: BlockId(id),
            disk_id: DiskId(id),
            checksum: Checksum(0),
            state: match letter {
                'd' => BlockState::Damaged,
                'm' => BlockState::Missing,
                _ => BlockState::Stored,
            },
        };
        let parity = states.len() as u8 - data;
        Extent::whole(
            0,
            5000,
            ExtentBody::Blocks {
                class: StorageClass::Hdd,
                layout: ExtentLayout::for_size(5000, Scheme { data, parity }, 1 << 20),
                blocks: (1..).zip(states.chars()).map(block).collect(),
            },
        )
    }

    fn facts(map: &ClusterMap) -> DiskFacts {
        DiskFacts::from_map(Arc::new(map.clone()))
    }

    /// The risk of a complete extent after its first disks have moved.
    fn after_move(domains: &[u32], data: u8, moved: u64) -> Option<ExtentRisk> {
        let mut facts = facts(&map_of(domains));
        (1..=moved).for_each(|id| facts.add_moved_disk(DiskId(id)));
        facts.assess_risk(&extent(data, &".".repeat(domains.len())))
    }

    fn spare(map: &ClusterMap, data: u8, states: &str) -> Option<Option<u8>> {
        let risk = facts(map).assess_risk(&extent(data, states));
        risk.map(|risk| risk.spare.map(|spare| spare.domains))
    }

    #[test]
    fn each_lost_block_costs_one_failure_domain() {
        let map = map_of(&[1, 2, 3, 4]);
        assert_eq!(spare(&map, 2, "...."), None);
        assert_eq!(spare(&map, 4, "...."), None, "no parity was promised");
        assert_eq!(spare(&map, 2, "d..."), Some(Some(1)));
        assert_eq!(spare(&map, 2, "d..m"), Some(Some(0)));
        assert_eq!(spare(&map, 2, "dd.m"), Some(None));
        assert_eq!(spare(&map, 2, "....."), Some(Some(2)), "an unknown disk");
    }

    #[test]
    fn blocks_in_one_failure_domain_fail_together() {
        let spare = |domains: &[u32], data, moved| after_move(domains, data, moved)?.spare;
        assert_eq!(spare(&[1, 2, 1], 1, 1), Some(Losses::ONE_DOMAIN));
        assert_eq!(spare(&[1, 1, 1], 1, 2), Some(Losses::new(0, 2)));
        assert_eq!(spare(&[1, 1, 2, 3], 2, 1), Some(Losses::ONE_DOMAIN));
        assert_eq!(spare(&[1, 1, 2, 2, 3, 3], 3, 1), None, "it was placed so");
        let risk = after_move(&[1, 1, 1, 2], 2, 2).unwrap();
        assert_eq!((risk.spare, risk.crowded), (Some(Losses::new(0, 2)), 2));
        assert!(!risk.is_repairable, "two domains cannot hold four blocks");
    }

    #[test]
    fn decommissioned_disk_counts_until_silent() {
        let mut map = map_of(&[1, 2, 3, 4]);
        map.disks[0].state = DiskState::Decommissioned;
        assert_eq!(spare(&map, 1, "..."), None);
        assert_eq!(LostDisks::from_map(&map), LostDisks::default());
        map.time = Time(SILENT_MS);
        let facts = facts(&map);
        let risk = facts.assess_risk(&extent(1, "...")).unwrap();
        assert_eq!((risk.spare, risk.silent), (Some(Losses::ONE_DOMAIN), 1));
        assert!(risk.is_repairable);
        assert_eq!(facts.suspects(), [0, 1].map(DiskId));
        assert_ne!(facts.lost_disks(), LostDisks::default());
    }
}
