//! Destroys transient files after their deadline, and ends drafts.

use eggs_client::ClientError;
use eggs_proto::shard::{DestroyTransient, ShardQuery, ShardReply};
use eggs_proto::{InodeId, Refusal, ShardId};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
use crate::drafts;
use crate::pass::unexpected_reply;
use crate::planning::ShardMemory;
use crate::stats::PassStats;

/// Files per query.
const PAGE: u32 = 1024;
/// Most queries per shard and pass.
const PAGES_MAX: u32 = 8;
/// Files of one shard that are destroyed at the same time. The shard batches their changes.
const PARALLEL: usize = 16;

/// Destroys expired files and notes the next deadline.
pub(crate) async fn destroy_expired(
    cluster: &impl Cluster,
    shard: ShardId,
    memory: &mut ShardMemory,
    stats: &mut PassStats,
) -> Result<(), ClientError> {
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let query = ShardQuery::VisitTransients { after, limit: PAGE };
        let reply = cluster.query(shard, query).await?;
        let ShardReply::Transients {
            transients,
            more,
            now,
        } = reply
        else {
            return Err(unexpected_reply(shard));
        };
        let expired = transients.partition_point(|info| info.deadline <= now);
        after = transients.last().map(|info| (info.deadline, info.file));
        let due = transients[..expired].iter();
        let ends = due
            .clone()
            .filter_map(|info| Some(drafts::end(cluster, info.file, info.draft.as_ref()?)));
        let mut ends = stream::iter(ends).buffer_unordered(PARALLEL);
        while let Some(result) = ends.next().await {
            memory.unfinished |= result.is_err();
            stats.note_draft(result);
        }
        let files = due.filter(|info| info.draft.is_none());
        let results: Vec<_> = stream::iter(files)
            .map(|info| destroy(cluster, info.file))
            .buffer_unordered(PARALLEL)
            .collect()
            .await;
        for result in results {
            match result {
                Ok(()) => stats.files += 1,
                // The file was linked or saved as a draft, or its deadline was extended.
                Err(ClientError::Refused(
                    Refusal::Changed | Refusal::NotTransient | Refusal::NeedsCoordinator,
                )) => {}
                Err(error) => {
                    memory.unfinished = true;
                    stats.fail(error);
                }
            }
        }
        if let Some(next) = transients.get(expired) {
            memory.next_transient = Some(next.deadline);
            return Ok(());
        }
        if !more {
            memory.next_transient = None;
            return Ok(());
        }
    }
    memory.unfinished = true;
    Ok(())
}

async fn destroy(cluster: &impl Cluster, file: InodeId) -> Result<(), ClientError> {
    loop {
        // Each request destroys a part of the file.
        let progress = cluster.change(file.shard(), DestroyTransient { file });
        if progress.await?.finished {
            return Ok(());
        }
    }
}
