//! Expires abandoned snapshots, and releases what a shard keeps for snapshots that are gone
//! (ADR 93).
//!
//! **Invariant:** a part is released only if a catalog that was read *after* the shard's list lacks
//! all its snapshots. An earlier catalog may lack a snapshot that has begun since.
//!
//! **Invariant:** a catalog that cannot be read releases nothing, and delays no other collection.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use eggs_client::ClientError;
use eggs_proto::shard::{ReleaseSnapshot, SnapshotUpdate, UpdateSnapshot, Usage, VisitSnapshots};
use eggs_proto::snapshot::{SnapshotId, SnapshotRange};
use eggs_proto::{Refusal, ShardId};

use crate::cluster::Cluster;
use crate::planning::SnapshotMemory;
use crate::shard_reader::{InodeList, read_catalog};
use crate::stats::PassStats;

/// Catalogs per query.
const PAGE: u32 = 1024;
/// Most requests to release parts, per shard and pass.
const RELEASES_MAX: u64 = 256;
/// Most snapshots that a pass remembers.
const CACHED_MAX: usize = 1 << 20;

/// What one pass has read from catalogs. It saves each shard from reading them again.
pub(crate) struct CatalogCache {
    /// The sum of the counts of all shards before the pass. It tells the next pass of each deletion
    /// that this cache hides.
    cluster_count: u64,
    existing: RefCell<BTreeSet<SnapshotId>>,
    /// Shards that have not answered, so that each costs the pass only one timeout.
    failed: RefCell<BTreeMap<ShardId, ClientError>>,
}

impl CatalogCache {
    pub(crate) fn new(cluster_count: u64) -> Self {
        Self {
            cluster_count,
            existing: RefCell::default(),
            failed: RefCell::default(),
        }
    }

    /// Returns those ranges of one directory in which no snapshot exists.
    async fn select_gone(
        &self,
        cluster: &impl Cluster,
        listed: &[SnapshotRange],
    ) -> Result<Vec<SnapshotRange>, ClientError> {
        let mut unknown = listed.to_vec();
        unknown.retain(|range| {
            let next = self.existing.borrow().range(range.first..).next().copied();
            !next.is_some_and(|id| range.contains(id))
        });
        let Some(tree) = unknown.first().map(|range| range.first.tree) else {
            return Ok(unknown);
        };
        if let Some(error) = self.failed.borrow().get(&tree.shard()) {
            return Err(error.clone());
        }
        let catalog = read_catalog(cluster, tree).await.inspect_err(|error| {
            self.failed.borrow_mut().insert(tree.shard(), error.clone());
        })?;
        let mut existing = self.existing.borrow_mut();
        if existing.len() < CACHED_MAX {
            existing.extend(catalog.snapshots.iter().map(|info| info.id));
        }
        unknown.retain(|range| !catalog.intersects(*range));
        Ok(unknown)
    }
}

/// Looks after the snapshots of one shard. The next pass repeats what fails.
pub(crate) async fn release_snapshots(
    cluster: &impl Cluster,
    catalogs: &CatalogCache,
    shard: ShardId,
    usage: &Usage,
    memory: &mut SnapshotMemory,
    stats: &mut PassStats,
) {
    let wanted = memory.wanted_scope(usage, catalogs.cluster_count);
    if wanted.catalogs {
        match visit_catalogs(cluster, shard, usage, stats).await {
            Ok(found) => {
                let parts_count = memory.parts_count;
                *memory = SnapshotMemory {
                    parts_count,
                    ..found
                };
            }
            Err(error) => {
                (memory.catalogs_count, memory.next_deadline) = (None, None);
                stats.record_failure(error);
            }
        }
    }
    if wanted.parts {
        let failures = stats.failures;
        if let Err(error) = release_parts(cluster, catalogs, shard, stats).await {
            stats.record_failure(error);
        }
        let is_done = stats.failures == failures && stats.releases < RELEASES_MAX;
        memory.parts_count = is_done.then_some(catalogs.cluster_count);
    }
}

/// Reads all catalogs of a shard, and removes their expired snapshots.
async fn visit_catalogs(
    cluster: &impl Cluster,
    shard: ShardId,
    usage: &Usage,
    stats: &mut PassStats,
) -> Result<SnapshotMemory, ClientError> {
    let mut found = SnapshotMemory {
        catalogs_count: Some(usage.counts.snapshots),
        ..SnapshotMemory::default()
    };
    let mut pages = InodeList::Catalogs.pages(shard, PAGE);
    while pages.has_more {
        for tree in pages.read_next(cluster).await? {
            let catalog = read_catalog(cluster, tree).await?;
            if let Some(snapshot) = found.note_catalog(tree, &catalog, usage.now) {
                stats.expired_snapshots += u64::from(expire_snapshot(cluster, snapshot).await?);
            }
        }
    }
    Ok(found)
}

/// Returns false if the client of the snapshot has renewed, published or deleted it meanwhile.
async fn expire_snapshot(
    cluster: &impl Cluster,
    snapshot: SnapshotId,
) -> Result<bool, ClientError> {
    let update = SnapshotUpdate::Expire;
    let expire = UpdateSnapshot { snapshot, update };
    match cluster.change(snapshot.tree.shard(), expire).await {
        Ok(()) => Ok(true),
        Err(ClientError::Refused(Refusal::Changed | Refusal::NoSnapshot)) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn release_parts(
    cluster: &impl Cluster,
    catalogs: &CatalogCache,
    shard: ShardId,
    stats: &mut PassStats,
) -> Result<(), ClientError> {
    let mut after = None;
    while stats.releases < RELEASES_MAX {
        let page = cluster.query(shard, VisitSnapshots { after }).await?;
        for of_tree in page.chunk_by(|a, b| a.first.tree == b.first.tree) {
            let gone = catalogs.select_gone(cluster, of_tree).await;
            let gone = gone.map_err(|error| stats.record_failure(error));
            for range in gone.unwrap_or_default() {
                release_part(cluster, shard, range, stats).await?;
            }
        }
        after = page.last().copied();
        if after.is_none() {
            break;
        }
    }
    Ok(())
}

async fn release_part(
    cluster: &impl Cluster,
    shard: ShardId,
    range: SnapshotRange,
    stats: &mut PassStats,
) -> Result<(), ClientError> {
    let mut is_finished = false;
    while !is_finished && stats.releases < RELEASES_MAX {
        let progress = cluster.change(shard, ReleaseSnapshot { range }).await?;
        is_finished = progress.finished;
        stats.releases += 1;
    }
    Ok(())
}
