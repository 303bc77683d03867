//! The upload task: turns pieces into extents, in order.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use eggs_proto::shard::{
    AddExtent, AddHole, AddInline, ChangeRequest, ExtentProofs, NewExtent, PlacedBlock,
};
use eggs_proto::{ExtentPlan, Refusal};
use eggs_trace::{fallible_step, inherit};
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

use super::encode::{EncodedExtent, encode_aside};
use super::exclusions::{avoided_disks, choose_exclusions, plan_around_outage};
use super::interim::store_safely;
use super::piece::PieceContent;
use super::rope::ChunkRope;
use super::transient::{KEEP_ALIVE_PERIOD, NewFile, TransientFile};
use super::uploader::{FilePiece, UploadJob, UploadProgress};
use crate::error::ClientError;

/// A file stores at least so many extents at once, and more if its round trips are long.
const IN_FLIGHT_MIN: usize = 2;
const IN_FLIGHT_MAX: usize = 16;

pub(super) struct UploadWorker {
    plan: NewFile,
    /// Empty until the file exists.
    transient: Arc<OnceLock<Arc<TransientFile>>>,
    stores: JoinSet<Result<ExtentProofs, ClientError>>,
    /// Proofs of stored extents that the shard does not have yet. There are at most
    /// [`IN_FLIGHT_MAX`], because each placement carries one of them.
    proved: VecDeque<ExtentProofs>,
    progress: Arc<UploadProgress>,
}

impl UploadWorker {
    pub(super) fn new(
        plan: NewFile,
        transient: Arc<OnceLock<Arc<TransientFile>>>,
        progress: Arc<UploadProgress>,
    ) -> Self {
        Self {
            plan,
            transient,
            stores: JoinSet::new(),
            proved: VecDeque::new(),
            progress,
        }
    }

    pub(super) async fn run(mut self, mut jobs: mpsc::Receiver<UploadJob>) {
        loop {
            match timeout(KEEP_ALIVE_PERIOD, jobs.recv()).await {
                Ok(Some(UploadJob::Store(piece, request))) => {
                    if self.progress.check().is_ok()
                        && let Err(error) = request.scope(self.store_piece(piece)).await
                    {
                        self.progress.fail(error);
                    }
                }
                // Sending fails if the writer was dropped. Then the reply does not matter.
                Ok(Some(UploadJob::Drain(told))) => {
                    self.wait_for_stores(0).await;
                    // The request that publishes the file carries only a few proofs.
                    if let Err(error) = self.certify_extents(IN_FLIGHT_MIN).await {
                        self.progress.fail(error);
                    }
                    let _ = told.send(self.proved.iter().cloned().collect());
                }
                Ok(Some(UploadJob::Certify(told))) => {
                    self.wait_for_stores(0).await;
                    let _ = told.send(self.certify_extents(0).await);
                }
                Ok(None) => return,
                Err(_idle) => self.keep_alive().await,
            }
        }
    }

    async fn keep_alive(&self) {
        if let Some(transient) = self.transient.get() {
            transient.keep_alive().await;
        }
    }

    async fn wait_for_stores(&mut self, at_most: usize) {
        while self.stores.len() > at_most {
            match self.stores.join_next().await {
                Some(stored) => self.record_stored(stored),
                None => return,
            }
        }
        while let Some(stored) = self.stores.try_join_next() {
            self.record_stored(stored);
        }
    }

    fn record_stored(&mut self, stored: Result<Result<ExtentProofs, ClientError>, JoinError>) {
        match stored {
            Ok(Ok(proofs)) => self.proved.push_back(proofs),
            Ok(Err(error)) => self.progress.fail(error),
            Err(_) => self.progress.fail(ClientError::shutting_down()),
        }
    }

    /// Sends the proofs to the shard, all but the last `kept`.
    async fn certify_extents(&mut self, kept: usize) -> Result<(), ClientError> {
        while self.proved.len() > kept {
            let proofs = self.proved[0].clone();
            self.ensure_file().await?.certify_extent(proofs).await?;
            self.proved.pop_front();
        }
        Ok(())
    }

    /// Returns the file. Creates it if necessary.
    async fn ensure_file(&self) -> Result<Arc<TransientFile>, ClientError> {
        if let Some(made) = self.transient.get() {
            return Ok(made.clone());
        }
        let made = self.plan.clone().create().await?;
        Ok(self.transient.get_or_init(|| made).clone())
    }

    async fn store_piece(&mut self, piece: FilePiece) -> Result<(), ClientError> {
        let offset = piece.offset;
        match piece.content {
            PieceContent::Inline(bytes) => {
                let transient = self.ensure_file().await?;
                self.simple_change(AddInline {
                    file: transient.file,
                    cookie: transient.cookie,
                    offset,
                    content: bytes,
                })
                .await?;
            }
            PieceContent::Hole(size) => {
                let transient = self.ensure_file().await?;
                self.simple_change(AddHole {
                    file: transient.file,
                    cookie: transient.cookie,
                    offset,
                    size,
                })
                .await?;
            }
            PieceContent::Blocks(bytes) => {
                let needed = self.plan.client.inner.disks.uploads.stream_bytes(0)
                    / piece.policies.extent_bytes_max();
                let in_flight = (needed as usize / 2).clamp(IN_FLIGHT_MIN, IN_FLIGHT_MAX);
                self.wait_for_stores(in_flight - 1).await;
                self.progress.check()?;
                let plan = piece.policies.plan_extent(bytes.len() as u64);
                let (encoded, (transient, placed)) =
                    self.begin_extent(offset, &bytes, plan).await?;
                let progress = self.progress.clone();
                self.stores.spawn(inherit(async move {
                    let stored = store_safely(&transient, offset, bytes, encoded, placed).await;
                    stored.inspect(|_| progress.note_stored(offset))
                }));
                return Ok(());
            }
        }
        self.progress.note_stored(offset);
        Ok(())
    }

    async fn simple_change(
        &self,
        change: impl ChangeRequest<Reply = ()>,
    ) -> Result<(), ClientError> {
        let shard = self.plan.shard;
        self.plan.client.shard_change(shard, change).await
    }

    /// Encodes an extent and lets the shard place it. During an outage it may get its interim form.
    async fn begin_extent(
        &mut self,
        offset: u64,
        bytes: &ChunkRope,
        mut plan: ExtentPlan,
    ) -> Result<(EncodedExtent, PlacedExtent), ClientError> {
        let inner = self.plan.client.inner.clone();
        if plan.interim.is_some() {
            let failed = avoided_disks(&inner.disks).failed;
            plan = plan_around_outage(&inner.cluster.map(), plan, &failed).unwrap_or(plan);
        }
        loop {
            let encoding = encode_aside(bytes.clone(), plan, &inner.chunks);
            let encoded = fallible_step(|| "encode".to_owned(), encoding).await?;
            match (self.place_extent(offset, &encoded).await, plan.to_interim()) {
                (Err(ClientError::Refused(Refusal::UnsafePlacement)), Some(interim)) => {
                    inner.cluster.refresh_soon();
                    plan = interim;
                }
                (placed, _) => return Ok((encoded, placed?)),
            }
        }
    }

    /// Asks the shard to place the blocks. Avoids unhealthy disks if possible.
    async fn place_extent(
        &mut self,
        offset: u64,
        encoded: &EncodedExtent,
    ) -> Result<PlacedExtent, ClientError> {
        let inner = &self.plan.client.inner;
        let (map, block_bytes) = (inner.cluster.map(), encoded.layout.block_bytes());
        let exclude = choose_exclusions(
            &map,
            encoded.plan,
            block_bytes,
            &avoided_disks(&inner.disks),
        );
        let all_welcome = exclude.is_empty();
        let mut extent = encoded.to_request(exclude);
        match self.place_at(offset, extent.clone()).await {
            Err(ClientError::Refused(Refusal::NoSpace { .. } | Refusal::UnsafePlacement))
                if !all_welcome =>
            {
                extent.exclude.clear();
                self.place_at(offset, extent).await
            }
            placed => placed,
        }
    }

    /// Creates the file with its first extent, or adds an extent and certifies an earlier one.
    async fn place_at(
        &mut self,
        offset: u64,
        extent: NewExtent,
    ) -> Result<PlacedExtent, ClientError> {
        let Some(transient) = self.transient.get().cloned() else {
            let (made, placed) = self.plan.clone().create_with(extent).await?;
            return Ok((self.transient.get_or_init(|| made).clone(), placed));
        };
        let certify = self.proved.front();
        let change = AddExtent {
            file: transient.file,
            cookie: transient.cookie,
            offset,
            extent,
            certify: certify.map(|extent| (extent.offset, extent.proofs.clone())),
        };
        let shard = transient.file.shard();
        let placed = transient.client.shard_change(shard, change).await?;
        self.proved.pop_front();
        Ok((transient, placed))
    }
}

type PlacedExtent = (Arc<TransientFile>, Vec<PlacedBlock>);
