//! Makes a snapshot: it begins one in the catalog, takes a cut, records the tree, and publishes.
//!
//! **Invariant:** a snapshot is recorded from one cut. After a failure, the client begins another.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, CaptureReply, ShardChange, ShardReply, SnapshotUpdate,
};
use eggs_proto::snapshot::{RECORDING_MS, SnapshotId, SnapshotInfo, SnapshotStage};
use eggs_proto::tree::TreeSums;
use eggs_proto::{CallError, DIRTY_NAMES, GroupId, InodeId, Refusal, ShardId};
use futures::future::join_all;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::dirty::find_dirty_sources;
use super::pacer::RowPacer;
use super::{CaptureTarget, SnapshotProgress, record_tree};
use crate::client::Client;
use crate::cut::{ConsistentCut, CutPurpose};
use crate::error::ClientError;

const CUTS_MAX: u32 = 8;
/// Most attempts to read a pinned state, and the pause between them. They outlast an election.
const READS_MAX: u32 = 6;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Time between two renewals of an unfinished snapshot, and of its pins.
const RENEW_PAUSE: Duration = Duration::from_millis(RECORDING_MS / 5);

/// A snapshot that `.snapshots` does not show yet. Its frozen inodes can be read.
///
/// A task renews it. If this is dropped, the snapshot expires after 15 seconds.
#[must_use = "the snapshot expires unless it is published"]
pub struct RecordedSnapshot {
    client: Client,
    info: SnapshotInfo,
    _renewal: AbortOnDropHandle<()>,
}

impl RecordedSnapshot {
    /// Describes the snapshot.
    pub const fn info(&self) -> &SnapshotInfo {
        &self.info
    }

    /// Publishes the snapshot in `.snapshots`.
    ///
    /// # Errors
    /// `NoSnapshot` if it has expired. Also the [common errors](crate#errors): the snapshot then
    /// appears whole or not at all.
    pub async fn publish(self) -> Result<SnapshotInfo, ClientError> {
        let (id, update) = (self.info.id, SnapshotUpdate::Publish(self.info.sums));
        self.client.update_snapshot(id, update).await?;
        // The catalog also knows a digest that was computed meanwhile.
        let listed = self.client.find_snapshot(id.tree, &self.info.name).await;
        let listed = listed.ok().filter(|info| info.id == id);
        Ok(listed.unwrap_or(SnapshotInfo {
            stage: SnapshotStage::Published,
            ..self.info
        }))
    }

    /// Deletes the snapshot. If that fails, it expires.
    pub async fn abandon(self) {
        if let Err(error) = self.client.delete_snapshot(self.info.id).await {
            tracing::debug!(%error, "cannot delete an unfinished snapshot");
        }
    }
}

impl Client {
    /// Records the tree below a directory at one moment, and publishes it as `.snapshots/NAME`. It
    /// copies no content, and computes no digest: see [`Client::digest_snapshot`].
    ///
    /// The snapshot has all changes that were acknowledged before the call. It takes time for each
    /// name that has changed since the last snapshot, and for the directories above. All writers of
    /// the cluster wait briefly, a second at most. While another client records a snapshot of the
    /// same directory, the call waits for it without a time limit.
    ///
    /// # Errors
    /// `Exists`, `SnapshotName`, `TooManySnapshots`, `CatalogHidden`, `NotDirectory`, `ReadOnly`,
    /// and `Denied` for a restricted identity. Also the [common errors](crate#errors). The snapshot
    /// then appears whole or not at all.
    pub async fn create_snapshot(
        &self,
        request: BeginSnapshot,
        progress: &SnapshotProgress,
    ) -> Result<SnapshotInfo, ClientError> {
        let recorded = self.record_snapshot(request, progress).await?;
        recorded.publish().await
    }

    /// Like [`Client::create_snapshot`], but leaves it to the caller to publish the snapshot.
    ///
    /// # Errors
    /// As [`Client::create_snapshot`]. A retry is safe.
    pub async fn record_snapshot(
        &self,
        request: BeginSnapshot,
        progress: &SnapshotProgress,
    ) -> Result<RecordedSnapshot, ClientError> {
        let mut cuts = 0;
        loop {
            let mut begun = self.begin_snapshot(&request, progress).await?;
            cuts += 1;
            let recorded = match Box::pin(self.take_cut(CutPurpose::Snapshot)).await {
                Ok(cut) => Box::pin(self.record_cut(cut, begun.info.id, progress)).await,
                Err(error) => {
                    begun.abandon().await;
                    return Err(error);
                }
            };
            let error = match recorded {
                Ok(sums) => {
                    begun.info.sums = sums;
                    return Ok(begun);
                }
                Err(error) => error,
            };
            begun.abandon().await;
            if cuts == CUTS_MAX || !needs_new_cut(&error) {
                return Err(error);
            }
            tracing::info!(%error, "recording the snapshot again, from a new cut");
        }
    }

    /// Returns the directories at and above all changes of a tree since one of its snapshots. It
    /// leaves out directories that are new. It takes time for each change, and all writers of the
    /// cluster wait briefly, as for a snapshot.
    ///
    /// Returns `None` if the caller has to compare the whole tree: for example if another snapshot
    /// has begun since, or below feature level 2.
    ///
    /// # Errors
    /// `Denied` for a restricted identity, and the [common errors](crate#errors). A retry is safe.
    pub async fn find_changed_directories(
        &self,
        since: SnapshotId,
    ) -> Result<Option<BTreeSet<InodeId>>, ClientError> {
        // The recorder of a later snapshot removes the notes of the changes before it.
        let is_last = async || {
            let catalog = self.snapshot_catalog(since.tree).await?;
            Ok::<_, ClientError>(catalog.last_root == Some(since.root))
        };
        if !self.map().level.permits(&DIRTY_NAMES) || !is_last().await? {
            return Ok(None);
        }
        let pinned = PinnedCluster {
            client: self,
            cut: Box::pin(self.take_cut(CutPurpose::Snapshot)).await?,
            pacer: RowPacer::default(),
        };
        let found = tokio::select! {
            found = find_dirty_sources(&pinned, since) => found,
            never = pinned.keep_pins(since) => match never {},
        };
        self.release_cut(&pinned.cut).await;
        if is_last().await? { found } else { Ok(None) }
    }

    async fn begin_snapshot(
        &self,
        request: &BeginSnapshot,
        progress: &SnapshotProgress,
    ) -> Result<RecordedSnapshot, ClientError> {
        let info = loop {
            let begun = self.shard_change(request.tree.shard(), request.clone());
            let begun = begun.await;
            let is_busy = begun == Err(Refusal::SnapshotBusy.into());
            progress.is_waiting.store(is_busy, Relaxed);
            if !is_busy {
                break *begun?;
            }
            sleep(RETRY_PAUSE).await;
        };
        let (client, id) = (self.clone(), info.id);
        let renewal = tokio::spawn(async move {
            loop {
                sleep(RENEW_PAUSE).await;
                let renewed = client.update_snapshot(id, SnapshotUpdate::Renew).await;
                if renewed == Err(Refusal::NoSnapshot.into()) {
                    return; // the next change of the snapshot reports it
                }
            }
        });
        Ok(RecordedSnapshot {
            client: self.clone(),
            info,
            _renewal: AbortOnDropHandle::new(renewal),
        })
    }

    async fn record_cut(
        &self,
        cut: ConsistentCut,
        snapshot: SnapshotId,
        progress: &SnapshotProgress,
    ) -> Result<TreeSums, ClientError> {
        progress.files.store(0, Relaxed);
        progress.directories.store(0, Relaxed);
        let pinned = PinnedCluster {
            client: self,
            cut,
            pacer: RowPacer::default(),
        };
        let sums = tokio::select! {
            sums = record_tree(&pinned, snapshot, progress) => sums,
            never = pinned.keep_pins(snapshot) => match never {},
        };
        self.release_cut(&pinned.cut).await;
        sums
    }
}

/// Returns true if a pin, or content that it names, is gone.
const fn needs_new_cut(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Unreachable { .. }
            | ClientError::Deadline { .. }
            | ClientError::Refused(Refusal::NoVersion | Refusal::NoSnapshot)
    )
}

struct PinnedCluster<'a> {
    client: &'a Client,
    cut: ConsistentCut,
    pacer: RowPacer,
}

impl PinnedCluster<'_> {
    /// Reads from each server now and then, also while the walk needs only others.
    async fn keep_pins(&self, snapshot: SnapshotId) -> Infallible {
        let mut shards: Vec<ShardId> = ShardId::all().collect();
        let server = |shard: &ShardId| self.cut.groups[&GroupId::of_shard(*shard)].0;
        shards.sort_by_key(server);
        shards.dedup_by_key(|shard| server(shard));
        loop {
            sleep(RENEW_PAUSE).await;
            let mut reads = Vec::new();
            for shard in &shards {
                let inodes = Vec::new();
                reads.push(self.read_pinned(*shard, CaptureQuery::Images { snapshot, inodes }));
            }
            join_all(reads).await; // the walk finds out if it needs a lost pin
        }
    }
}

impl CaptureTarget for PinnedCluster<'_> {
    type Error = ClientError;

    fn tracking_shards(&self) -> Vec<ShardId> {
        let level = self.client.inner.cluster.map().level;
        Vec::from_iter(ShardId::all().filter(|_| level.permits(&DIRTY_NAMES)))
    }

    async fn read_pinned(
        &self,
        shard: ShardId,
        query: CaptureQuery,
    ) -> Result<CaptureReply, ClientError> {
        let (pin, (node, _)) = (self.cut.pin, self.cut.groups[&GroupId::of_shard(shard)]);
        let request = MetaRequest::Capture { pin, shard, query };
        let mut cause = String::new();
        for _ in 0..READS_MAX {
            cause = match self.client.call_meta(node, &request).await {
                Ok(Ok(MetaReply::Captured(reply))) => return Ok(reply),
                Ok(Ok(_)) => return Err(ClientError::from_shard(shard, "no captured state")),
                Ok(Err(CallError::Refused(refusal))) => return Err(refusal.into()),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            sleep(RETRY_PAUSE).await;
        }
        let what = format!("the pinned state on {node}");
        Err(ClientError::Unreachable { what, cause })
    }

    async fn apply_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        self.pacer.send_change(self.client, shard, change).await
    }
}
