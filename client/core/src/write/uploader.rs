//! Handle of the task that uploads the extents of one file.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use eggs_proto::PolicySet;
use eggs_proto::shard::ExtentProofs;
use eggs_trace::TraceContext;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::piece::PieceContent;
use super::transient::{NewFile, TransientFile};
use super::upload_worker::UploadWorker;
use crate::error::ClientError;

/// Maximum number of queued pieces.
const WAITING_MAX: usize = 1;

/// Consecutive bytes of the file.
pub(super) struct FilePiece {
    pub(super) offset: u64,
    pub(super) content: PieceContent,
    pub(super) policies: Arc<PolicySet>,
}

pub(super) enum UploadJob {
    /// Stores a piece for the request that wrote it.
    Store(FilePiece, TraceContext),
    /// Replies when all earlier pieces are stored, with the proofs that the shard does not have
    /// yet.
    Drain(oneshot::Sender<Vec<ExtentProofs>>),
    /// Replies when all earlier pieces have failed, or are stored and certified.
    Certify(oneshot::Sender<Result<(), ClientError>>),
}

/// Handle of the upload task. Dropping it stops the task.
pub(super) struct ExtentUploader {
    /// Empty until the file exists.
    transient: Arc<OnceLock<Arc<TransientFile>>>,
    jobs: mpsc::Sender<UploadJob>,
    progress: Arc<UploadProgress>,
    _task: AbortOnDropHandle<()>,
}

/// What the task shares with its handle.
#[derive(Default)]
pub(super) struct UploadProgress {
    /// The first error. The file accepts no more data after it.
    failure: OnceLock<ClientError>,
    /// The pieces that are not stored yet, by offset. They stay readable after an error.
    unstored: Mutex<BTreeMap<u64, PieceContent>>,
}

/// Where the first bytes of a range are.
pub(super) enum UploadedPart {
    InMemory(Vec<u8>),
    /// The cluster has this many.
    Stored(u64),
}

impl ExtentUploader {
    /// Starts the task. Without `made`, it creates the file with the first piece.
    pub(super) fn start(plan: NewFile, made: Option<Arc<TransientFile>>) -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        let progress = Arc::new(UploadProgress::default());
        let transient = Arc::new(made.map_or_else(OnceLock::new, OnceLock::from));
        let runtime = plan.client.inner.runtime.clone();
        let upload_worker = UploadWorker::new(plan, transient.clone(), progress.clone());
        let task = runtime.spawn(upload_worker.run(receiver));
        Self {
            transient,
            jobs: sender,
            progress,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Waits for room in the queue, then adds the piece that `make` returns.
    pub(super) async fn push_piece(
        &self,
        make: impl FnOnce() -> FilePiece,
    ) -> Result<(), ClientError> {
        self.progress.check()?;
        let place = self
            .jobs
            .reserve()
            .await
            .map_err(|_| ClientError::shutting_down())?;
        let piece = make();
        (self.progress.unstored.lock()).insert(piece.offset, piece.content.clone());
        place.send(UploadJob::Store(piece, TraceContext::current()));
        Ok(())
    }

    /// Finds the start of a range of the pieces.
    pub(super) fn find_part(&self, range: Range<u64>) -> UploadedPart {
        let unstored = self.progress.unstored.lock();
        if let Some((offset, piece)) = unstored.range(..=range.start).next_back() {
            let bytes = piece.copy_range(range.start - offset..range.end - offset);
            if !bytes.is_empty() {
                return UploadedPart::InMemory(bytes);
            }
        }
        let next = unstored.range(range.clone()).next();
        UploadedPart::Stored(next.map_or(range.end, |(offset, _)| *offset) - range.start)
    }

    /// Waits until all pieces are stored. Returns the proofs that the shard does not have yet.
    pub(super) async fn wait_stored(&self) -> Result<Vec<ExtentProofs>, ClientError> {
        let (sender, receiver) = oneshot::channel();
        let sent = self.jobs.send(UploadJob::Drain(sender)).await;
        sent.map_err(|_| ClientError::shutting_down())?;
        let proofs = receiver.await.map_err(|_| ClientError::shutting_down())?;
        self.progress.check()?;
        Ok(proofs)
    }

    /// Waits until each piece has failed, or is stored and certified, and therefore readable.
    pub(super) async fn certify_all(&self) -> Result<(), ClientError> {
        let (sender, receiver) = oneshot::channel();
        let sent = self.jobs.send(UploadJob::Certify(sender)).await;
        sent.map_err(|_| ClientError::shutting_down())?;
        receiver.await.map_err(|_| ClientError::shutting_down())?
    }

    /// Returns the transient file. Waits for its creation.
    pub(super) async fn transient(&self) -> Result<&Arc<TransientFile>, ClientError> {
        if self.transient.get().is_none() {
            self.wait_stored().await?;
        }
        self.transient.get().ok_or_else(ClientError::shutting_down)
    }

    /// Marks the file as published.
    pub(super) fn disarm_abort(&self) {
        if let Some(transient) = self.transient.get() {
            transient.disarm_abort();
        }
    }

    /// Stops the task and returns the file, if it exists.
    pub(super) fn stop(self) -> Option<Arc<TransientFile>> {
        self.transient.get().cloned()
    }
}

impl UploadProgress {
    pub(super) fn check(&self) -> Result<(), ClientError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    pub(super) fn fail(&self, error: ClientError) {
        self.failure.get_or_init(|| error);
    }

    pub(super) fn note_stored(&self, offset: u64) {
        self.unstored.lock().remove(&offset);
    }
}
