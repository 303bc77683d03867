//! What the registry knows about the data (ADR 74): damaged files, the scrub, and refused writes.
//!
//! **Invariant:** the size of this state depends only on the number of shards.

use std::collections::BTreeSet;

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::damage::{
    DataEvent, DataStatus, EXAMPLES_MAX, LostDisks, RefusedWrite, ShardDamage,
};
use eggs_proto::redundancy::{Topology, UsableSpace};
use eggs_proto::registry::SchemeInUse;
use eggs_proto::work::WorkKind;
use eggs_proto::{ClusterMap, GroupId, NodeId, Policy, PolicySet, SHARD_COUNT, Scheme, Time};
use serde::{Deserialize, Serialize};

use crate::record::ClusterRecord;
use crate::schemes;
use crate::tables::{self, DAMAGE, DATA};

/// A write that found no room counts for so long, unless room appears. In observed time.
const NO_ROOM_MS: u64 = 600_000;
/// A write that the disks refused counts for so long. No fact tells when they accept blocks again.
const DISKS_FAILED_MS: u64 = 20_000;
/// Lost changes count for so long. The finding stays among the events.
const CHANGES_LOST_MS: u64 = 60_000;
/// A write with missing blocks counts for so long. A collector has counted its file by then.
const DEGRADED_WRITE_MS: u64 = 20_000;
/// A report of unreachable servers counts for so long. Collectors repeat it.
const UNREACHABLE_MS: u64 = 20_000;
/// A shorter period of the scrub counts as this one.
const SCRUB_PERIOD_MS_MIN: u64 = 3_600_000;
/// A new cluster that stores blocks has so long to get its first collector.
const FIRST_COLLECTOR_MS: u64 = 120_000;

/// The damaged files of a shard. A shard without any has no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DamageRecord(pub ShardDamage);

/// The other events about the data; stored once.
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
    /// The last report of block servers that do not answer, after its observed time.
    pub unreachable: (u64, Vec<NodeId>),
    /// Observed time of the last write with missing blocks.
    pub degraded_write_ms: Option<u64>,
    /// The latest date from which the cluster has stepped back. Files may have dates up to it.
    pub stepped_back_from: Time,
    /// Like `scrubbed`, in observed time, which a wrong clock does not move.
    pub scrubbed_ms: Vec<u64>,
    /// The period of the scrub that a collector has reported last.
    pub scrub_period_ms: Option<u64>,
    /// Observed time at which a mount last reported lost changes.
    pub changes_lost_ms: Option<u64>,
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

    /// For how long a shard has not been scrubbed, if that is more than two periods. One period is
    /// too tight: the collector starts once in a period, and takes longer when the data grows.
    fn scrub_overdue_ms(&self, observed_ms: u64) -> Option<u64> {
        let limit_ms = self
            .scrub_period_ms?
            .max(SCRUB_PERIOD_MS_MIN)
            .saturating_mul(2);
        let oldest_ms = self.scrubbed_ms.iter().copied().min().unwrap_or(0);
        Some(observed_ms.saturating_sub(oldest_ms)).filter(|age_ms| *age_ms > limit_ms)
    }

    /// The effective policies of the root directory, as far as they place blocks.
    pub(crate) fn root_policies(&self, map: &ClusterMap, topology: &Topology) -> PolicySet {
        PolicySet::resolve(self.root.iter().cloned(), map.level, topology)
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
    /// Whether a mount has lately reported changes that it could not store.
    pub(crate) has_lost_changes: bool,
    /// The schemes and classes that the policies of the root directory ask for.
    pub root_schemes: BTreeSet<SchemeInUse>,
    /// The policies of the root directory, as far as they place blocks.
    pub root_policies: PolicySet,
    /// What still fits under these policies.
    pub space: UsableSpace,
    /// Block servers that do not answer the collectors.
    pub unreachable: Vec<NodeId>,
    /// The background work that an operator has paused.
    pub paused: BTreeSet<WorkKind>,
    /// Whether the cluster is in use, and old enough to have a collector.
    pub needs_collector: bool,
    /// Whether a write has missed blocks so recently that the count may lack its file.
    pub has_degraded_write: bool,
    /// Files may have dates up to this one, if it is in the future.
    pub stepped_back_from: Time,
    /// Milliseconds for which a shard has not been scrubbed, if that is too long.
    pub scrub_overdue_ms: Option<u64>,
}

impl DataView {
    pub(crate) fn read(store: &dyn StoreRead, map: &ClusterMap) -> Result<Self, Fault> {
        let record = DataRecord::read(store)?;
        let shards = damaged_shards(store)?;
        let lost = LostDisks::from_map(map);
        let counted = shards.iter().filter(|shard| shard.lost_disks == lost);
        let cluster = ClusterRecord::read(store)?;
        let (reported_ms, mut unreachable) = record.unreachable.clone();
        if cluster.observed_ms.saturating_sub(reported_ms) >= UNREACHABLE_MS {
            unreachable.clear();
        }
        let work = crate::read_settings(store)?.work.into_iter();
        let paused = work.filter(|(_, setting)| setting.paused_until.0 > cluster.observed_ms);
        let is_recent = |at_ms| cluster.observed_ms.saturating_sub(at_ms) < DEGRADED_WRITE_MS;
        let topology = Topology::from_map(map);
        let root_policies = record.root_policies(map, &topology);
        Ok(Self {
            root_schemes: schemes::asked_by(&root_policies),
            space: root_policies.usable_space(&topology),
            root_policies,
            has_degraded_write: record.degraded_write_ms.is_some_and(is_recent),
            unreachable,
            paused: paused.map(|(kind, _)| kind).collect(),
            needs_collector: cluster.observed_ms >= FIRST_COLLECTOR_MS
                && !schemes::list(store)?.is_empty(),
            uncounted_shards: if lost == LostDisks::default() {
                0
            } else {
                SHARD_COUNT.saturating_sub(counted.count())
            },
            refused: refused_write(store, &record, map, cluster.observed_ms)?,
            has_lost_changes: (record.changes_lost_ms)
                .is_some_and(|at_ms| cluster.observed_ms.saturating_sub(at_ms) < CHANGES_LOST_MS),
            stepped_back_from: record.stepped_back_from,
            scrub_overdue_ms: record.scrub_overdue_ms(cluster.observed_ms),
            status: sum_damage(shards, &record),
        })
    }
}

/// The damaged files of the whole cluster, and its scrub.
pub fn data_status(store: &dyn StoreRead) -> Result<DataStatus, Fault> {
    Ok(sum_damage(
        damaged_shards(store)?,
        &DataRecord::read(store)?,
    ))
}

/// Returns false for what the registry knows already. Collectors repeat their events often.
pub fn is_news(store: &dyn StoreRead, event: &DataEvent) -> Result<bool, Fault> {
    if let DataEvent::BlockAbsent(disk_id) = event {
        let mut reviews = crate::read_reviews(store)?.into_iter();
        return Ok(!reviews.any(|review| review.disk_id == *disk_id && review.is_behind));
    }
    // Any client may say this, so it costs at most one entry for each observation.
    if *event == DataEvent::Refused(RefusedWrite::ChangesLost) {
        return Ok(DataRecord::read(store)?.changes_lost_ms != Some(crate::observed_time(store)?.0));
    }
    let DataEvent::Counted(shards) = event else {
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

fn sum_damage(mut shards: Vec<ShardDamage>, record: &DataRecord) -> DataStatus {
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

fn refused_write(
    store: &dyn StoreRead,
    record: &DataRecord,
    map: &ClusterMap,
    observed_ms: u64,
) -> Result<Option<RefusedWrite>, Fault> {
    let age_ms = |at_ms: u64| observed_ms.saturating_sub(at_ms);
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
