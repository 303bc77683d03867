//! What the registry knows about the data (ADR 74): damaged files, the scrub, and refused writes.
//!
//! **Invariant:** the size of this state depends only on the number of shards.

use std::collections::BTreeSet;

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::damage::{
    DataNews, DataStatus, EXAMPLES_MAX, LostDisks, RefusedWrite, ShardDamage,
};
use eggs_proto::registry::SchemeInUse;
use eggs_proto::{ClusterMap, GroupId, Policy, PolicySet, SHARD_COUNT, Scheme, Time};
use serde::{Deserialize, Serialize};

use crate::record::ClusterRecord;
use crate::schemes;
use crate::tables::{self, CLUSTER, DAMAGE, DATA};

/// A write that found no room counts for so long, unless room appears. In observed time.
const NO_ROOM_MS: u64 = 600_000;
/// A write that the disks refused counts for so long. No fact tells when they accept blocks again.
const DISKS_FAILED_MS: u64 = 20_000;

/// The damaged files of a shard. A shard without any has no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DamageRecord(pub ShardDamage);

/// The other news about the data; stored once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DataRecord {
    /// When the scrub last reached the end of each shard. Empty before the first report.
    pub scrubbed: Vec<Option<Time>>,
    /// The last write that found no room: observed time, scheme, and bytes of a block.
    pub no_room: Option<(u64, Scheme, u64)>,
    /// Observed time of the last write that the disks refused.
    pub disks_failed_ms: Option<u64>,
    /// The extent and class policies that are set on the root directory.
    pub root: Vec<Policy>,
}

impl Stored for DamageRecord {
    const WHAT: &'static str = "registry_damage";
}
impl Stored for DataRecord {
    const WHAT: &'static str = "registry_data";
}

impl DataRecord {
    pub(crate) fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        Ok(tables::get(store, DATA, ())?.unwrap_or_default())
    }

    /// The schemes and classes that the policies of the root directory ask for.
    pub(crate) fn root_schemes(&self) -> BTreeSet<SchemeInUse> {
        let mut set = PolicySet::default();
        self.root.iter().for_each(|policy| set.set(policy.clone()));
        let (mut used, mut smallest) = (BTreeSet::new(), 1);
        for row in &set.extent.rows {
            for plan in [smallest, row.extent_bytes_max].map(|size| set.plan(size)) {
                let (class, scheme) = (plan.class, plan.scheme);
                used.insert(SchemeInUse { class, scheme });
            }
            smallest = row.extent_bytes_max.saturating_add(1);
        }
        used
    }
}

/// The data as part of the [`ClusterView`](crate::ClusterView).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataView {
    /// Damaged files and the scrub.
    pub status: DataStatus,
    /// Shards whose count is older than the loss of a disk.
    pub uncounted_shards: usize,
    /// The cause for which shards refuse writes now.
    pub refused: Option<RefusedWrite>,
    /// The schemes and classes that the policies of the root directory ask for.
    pub root_schemes: BTreeSet<SchemeInUse>,
}

impl DataView {
    pub(crate) fn read(store: &dyn StoreRead, map: &ClusterMap) -> Result<Self, Fault> {
        let record = DataRecord::read(store)?;
        let shards = damaged_shards(store)?;
        let lost = LostDisks::of(map);
        let counted = shards.iter().filter(|shard| shard.lost_disks == lost);
        Ok(Self {
            uncounted_shards: if lost == LostDisks::default() {
                0
            } else {
                SHARD_COUNT.saturating_sub(counted.count())
            },
            refused: refused(store, &record, map)?,
            root_schemes: record.root_schemes(),
            status: sum(shards, &record),
        })
    }
}

/// The damaged files of the whole cluster, and its scrub.
pub fn data_status(store: &dyn StoreRead) -> Result<DataStatus, Fault> {
    Ok(sum(damaged_shards(store)?, &DataRecord::read(store)?))
}

/// Returns false for counts that the registry has already. Collectors repeat them often.
pub fn is_news(store: &dyn StoreRead, news: &DataNews) -> Result<bool, Fault> {
    let DataNews::Counted(shards) = news else {
        return Ok(true);
    };
    for (shard, damage) in shards {
        let known: Option<DamageRecord> = tables::get(store, DAMAGE, GroupId::of_shard(*shard))?;
        if known.unwrap_or_default().0 != *damage {
            return Ok(true);
        }
    }
    Ok(false)
}

fn damaged_shards(store: &dyn StoreRead) -> Result<Vec<ShardDamage>, Fault> {
    let records = tables::list::<GroupId, DamageRecord>(store, DAMAGE)?;
    Ok(records.into_iter().map(|(_, record)| record.0).collect())
}

fn sum(mut shards: Vec<ShardDamage>, record: &DataRecord) -> DataStatus {
    shards.sort_by_key(|shard| shard.unreadable == 0);
    let total = |of: fn(&ShardDamage) -> u32| shards.iter().map(of).map(u64::from).sum();
    let examples = shards.iter().flat_map(|shard| &shard.examples);
    DataStatus {
        unreadable: total(|shard| shard.unreadable),
        endangered: total(|shard| shard.endangered),
        old_unreadable: total(|shard| shard.old_unreadable),
        is_partial: shards.iter().any(|shard| shard.is_partial),
        examples: examples.copied().take(EXAMPLES_MAX).collect(),
        scrubbed: record.scrubbed.iter().copied().min().flatten(),
    }
}

fn refused(
    store: &dyn StoreRead,
    record: &DataRecord,
    map: &ClusterMap,
) -> Result<Option<RefusedWrite>, Fault> {
    let cluster: ClusterRecord = tables::get(store, CLUSTER, ())?.unwrap_or_default();
    let age_ms = |at_ms: u64| cluster.observed_ms.saturating_sub(at_ms);
    if let Some((at_ms, scheme, block_bytes)) = record.no_room
        && age_ms(at_ms) < NO_ROOM_MS
        && let still @ RefusedWrite::NoRoom { .. } =
            RefusedWrite::of_extent(map, scheme, block_bytes)
    {
        // A new policy may have ended the use of the scheme.
        let in_use = schemes::list(store)?;
        if in_use.iter().any(|(used, _)| used.scheme == scheme) {
            return Ok(Some(still));
        }
    }
    let is_recent = |at_ms: &u64| age_ms(*at_ms) < DISKS_FAILED_MS;
    let recent = record.disks_failed_ms.filter(is_recent);
    Ok(recent.map(|_| RefusedWrite::DisksFailed))
}
