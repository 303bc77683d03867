//! Destroys transient files after their deadline, and ends drafts.

use eggs_client::ClientError;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DestroyTransient, TransientInfo, TransientPage, VisitTransients};
use eggs_proto::{InodeId, Refusal, ShardId};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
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
        let query = VisitTransients { after, limit: PAGE };
        let reply = cluster.query(shard, query).await?;
        let TransientPage {
            transients,
            more,
            now,
        } = reply;
        let expired = transients.partition_point(|info| info.deadline <= now);
        after = transients.last().map(|info| (info.deadline, info.file));
        let (due, failures) = (&transients[..expired], stats.failures);
        end_drafts(cluster, due, stats).await;
        memory.unfinished |= stats.failures > failures;
        let files = due.iter().filter(|info| info.draft.is_none());
        let results: Vec<_> = stream::iter(files)
            .map(|info| destroy_file(cluster, info.file))
            .buffer_unordered(PARALLEL)
            .collect()
            .await;
        for result in results {
            match result {
                Ok(()) => stats.files += 1,
                // Its deadline was extended, or a snapshot that is being recorded may need it. The
                // end of that recording need not change this shard.
                Err(ClientError::Refused(Refusal::Changed)) => memory.unfinished = true,
                // The file was published or saved as a draft.
                Err(ClientError::Refused(Refusal::NotTransient | Refusal::NeedsCoordinator)) => {}
                Err(error) => {
                    memory.unfinished = true;
                    stats.record_failure(error);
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

async fn destroy_file(cluster: &impl Cluster, file: InodeId) -> Result<(), ClientError> {
    loop {
        // Each request destroys a part of the file.
        let progress = cluster.change(file.shard(), DestroyTransient { file });
        if progress.await?.finished {
            return Ok(());
        }
    }
}

/// Ends the drafts among some expired files.
pub(crate) async fn end_drafts(
    cluster: &impl Cluster,
    expired: &[TransientInfo],
    stats: &mut PassStats,
) {
    let ends = expired
        .iter()
        .filter_map(|info| Some(end_draft(cluster, info.file, info.draft.as_ref()?)));
    let mut ends = stream::iter(ends).buffer_unordered(PARALLEL);
    while let Some(result) = ends.next().await {
        match result {
            Ok(ended) => stats.drafts += u64::from(ended),
            Err(error) => stats.record_failure(error),
        }
    }
}

/// Ends a draft after its deadline. Returns false if it is not due or has ended by now.
async fn end_draft(
    cluster: &impl Cluster,
    file: InodeId,
    place: &EntryName,
) -> Result<bool, ClientError> {
    let ended = match destroy_file(cluster, file).await {
        Err(ClientError::Refused(Refusal::NeedsCoordinator)) => {
            cluster.set_aside(file, place.clone()).await
        }
        ended => ended,
    };
    match ended {
        Ok(()) => Ok(true),
        Err(ClientError::Refused(Refusal::Changed | Refusal::NotTransient)) => Ok(false),
        Err(error) => Err(error),
    }
}
