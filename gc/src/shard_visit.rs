//! The visit of one shard during a pass.

use eggs_client::ClientError;
use eggs_proto::shard::{AdvanceTime, GetUsage, Usage};
use eggs_proto::{ShardId, Time};

use crate::cluster::Cluster;
use crate::directories::DirectoryCache;
use crate::garbage::SilentDisks;
use crate::planning::{ExpiryFacts, InheritanceVersion, ShardMemory};
use crate::snapshots::{CatalogCache, release_snapshots};
use crate::stats::PassStats;
use crate::versions::ExpirySearch;
use crate::{garbage, transients};

/// Returns the steady time that the shard has logged, which determines ages. It stands still on an
/// idle shard, so this advances it when needed.
async fn logged_time(
    cluster: &impl Cluster,
    shard: ShardId,
    known: &Usage,
    memory: &mut ShardMemory,
) -> Result<Time, ClientError> {
    if !memory.should_log_time(known) {
        return Ok(known.logged);
    }
    cluster.change(shard, AdvanceTime).await?;
    let advanced = cluster.query(shard, GetUsage).await?;
    // The collector's own change is no reason for another visit.
    memory.changed = Some(advanced.changed);
    Ok(advanced.logged)
}

/// The state that all visits of a pass share.
pub(crate) struct PassContext<'a, C> {
    pub cluster: &'a C,
    pub directories: DirectoryCache,
    pub down: SilentDisks,
    pub catalogs: CatalogCache,
    /// Whether any shard has changed since the last pass.
    pub cluster_changed: bool,
    pub inheritance: InheritanceVersion,
}

/// Visits one shard. The order matters: snapshots and old versions leave transient files, and
/// these leave garbage.
pub(crate) async fn visit_shard<C: Cluster>(
    shared: &PassContext<'_, C>,
    shard: ShardId,
    usage: &Usage,
    memory: &mut ShardMemory,
) -> PassStats {
    let mut stats = PassStats::default();
    let wanted = memory.wanted_scope(usage);
    let facts = ExpiryFacts {
        now: usage.now,
        versions: usage.counts.versions,
        inheritance: shared.inheritance,
        has_news: shared.cluster_changed || memory.unfinished,
    };
    // The state before the visit. The next pass notices all later changes.
    memory.changed = Some(usage.changed);
    memory.unfinished = false;
    let cluster = shared.cluster;
    let snapshots = &mut memory.snapshots;
    release_snapshots(
        cluster,
        &shared.catalogs,
        shard,
        usage,
        snapshots,
        &mut stats,
    )
    .await;
    let result = async {
        if usage.directories > 0 {
            let search = ExpirySearch {
                cluster,
                directories: &shared.directories,
                shard,
                logged: logged_time(cluster, shard, usage, memory).await?,
            };
            search.collect_due(facts, memory, &mut stats).await?;
        } else {
            memory.expiries = Default::default();
        }
        if wanted.transients || stats.versions > 0 || stats.releases > 0 {
            transients::destroy_expired(cluster, shard, memory, &mut stats).await?;
        }
        if wanted.garbage || stats.files > 0 {
            garbage::erase_garbage(cluster, &shared.down, shard, memory, &mut stats).await?;
        }
        Ok::<_, ClientError>(())
    };
    if let Err(error) = result.await {
        memory.unfinished = true;
        stats.record_failure(error);
    }
    stats
}
