//! Sends a checkpoint to a follower that lags too far behind, and receives one.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_machine::Fault;
use eggs_proto::{GroupId, NodeId};
use tokio::sync::{Mutex, oneshot};

use super::wire::{self, CheckpointEnd, CheckpointPart, PeerRequest, PeerResponse};
use crate::storage::blocking;
use crate::storage::state::{Checkpoint, ChunkWriter, GroupView, Raft, Snapshot, StateDb};
use crate::types::{SnapshotMeta, TypeConfig, Vote};
use crate::{Transport, TransportError};

/// Time limit for sending one chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the installation.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(110);

/// Why a checkpoint transfer failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error("the receiver refused a part")]
    Refused,
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The receiver of a checkpoint.
pub(crate) struct CheckpointTarget {
    pub(crate) group: GroupId,
    pub(crate) peer: NodeId,
    pub(crate) transport: Arc<dyn Transport>,
}

/// Sends the newest state of a group, chunk by chunk.
pub(crate) async fn send(
    to: &CheckpointTarget,
    state: Arc<StateDb>,
    vote: Vote,
) -> Result<openraft::raft::SnapshotResponse<TypeConfig>, SendError> {
    let (meta_sender, meta) = oneshot::channel();
    let (chunk_sender, mut chunks) = blocking::channel::<Bytes>(2);
    let group = to.group;
    let reading = blocking::spawn_blocking(move || {
        let view = GroupView::moment(&state, group);
        let applied = view.applied()?;
        let _ = meta_sender.send(applied); // `send` waits for it below
        state.stream(&view, &mut |chunk| chunk_sender.send(chunk))
    });
    let transfer = rand::random();
    let mut sequence = 0;
    while let Some(chunk) = chunks.recv().await {
        let part = CheckpointPart {
            transfer,
            sequence,
            finish: None,
        };
        match ask(to, part, chunk, CHUNK_TIMEOUT).await? {
            PeerResponse::CheckpointNext => sequence += 1,
            _ => return Err(SendError::Refused),
        }
    }
    let read = reading
        .await
        .map_err(|cause| Fault::Store(cause.to_string()))?;
    read?;
    let applied = meta
        .await
        .map_err(|_| Fault::Store("the reader stopped".into()))?;
    let meta = SnapshotMeta {
        last_log_id: applied.last,
        last_membership: applied.members,
    };
    let part = CheckpointPart {
        transfer,
        sequence,
        finish: Some(CheckpointEnd { vote, meta }),
    };
    match ask(to, part, Bytes::new(), INSTALL_TIMEOUT).await? {
        PeerResponse::CheckpointDone(response) => Ok(response),
        _ => Err(SendError::Refused),
    }
}

async fn ask(
    to: &CheckpointTarget,
    part: CheckpointPart,
    chunk: Bytes,
    timeout: Duration,
) -> Result<PeerResponse, SendError> {
    let request = PeerRequest::Checkpoint(part).encode();
    let body = wire::encode_requests(to.peer, [(to.group, &request)].into_iter());
    let (body, _) = to.transport.send(to.peer, body, chunk, timeout).await?;
    let mut answers = wire::decode_answers(&body)
        .map_err(|bad| TransportError::Unreachable(to.peer, bad.to_string()))?;
    answers.pop().ok_or(SendError::Refused)
}

struct IncomingCheckpoint {
    transfer: u64,
    next: u32,
    file: ChunkWriter,
}

/// Receives checkpoints of one group, one at a time.
pub(crate) struct CheckpointReceiver {
    group: GroupId,
    staging: PathBuf,
    incoming: Mutex<Option<IncomingCheckpoint>>,
}

impl CheckpointReceiver {
    pub(crate) fn new(group: GroupId, state: &StateDb) -> Self {
        Self {
            group,
            staging: state.staging.clone(),
            incoming: Mutex::new(None),
        }
    }

    /// Stores one part. The last part installs the checkpoint.
    pub(crate) async fn take(
        &self,
        raft: &Raft,
        part: CheckpointPart,
        chunk: &[u8],
    ) -> PeerResponse {
        let mut slot = self.incoming.lock().await;
        if part.sequence == 0 {
            // A new transfer replaces an unfinished one.
            let path = self.staging.join(format!("{}", self.group.0));
            *slot = ChunkWriter::create(path)
                .ok()
                .map(|file| IncomingCheckpoint {
                    transfer: part.transfer,
                    next: 0,
                    file,
                });
        }
        let expected = slot
            .as_ref()
            .is_some_and(|i| i.transfer == part.transfer && i.next == part.sequence);
        let Some(mut incoming) = slot.take().filter(|_| expected) else {
            return PeerResponse::CheckpointRestart;
        };
        if let Err(cause) = incoming.file.push(chunk) {
            tracing::warn!(group = %self.group, %cause, "a checkpoint cannot be staged");
            return PeerResponse::CheckpointRestart;
        }
        incoming.next += 1;
        match part.finish {
            None => {
                *slot = Some(incoming);
                PeerResponse::CheckpointNext
            }
            // Keep the lock: a new transfer must not overwrite the file before it is installed.
            Some(end) => install(raft, incoming.file, end).await,
        }
    }
}

async fn install(raft: &Raft, file: ChunkWriter, end: CheckpointEnd) -> PeerResponse {
    let staged = match blocking::spawn_blocking(move || file.finish()).await {
        Ok(Ok(staged)) => staged,
        Ok(Err(_)) | Err(_) => return PeerResponse::CheckpointRestart,
    };
    let snapshot = Snapshot {
        meta: end.meta,
        snapshot: Checkpoint::Staged(staged),
    };
    match raft.install_full_snapshot(end.vote, snapshot).await {
        Ok(response) => PeerResponse::CheckpointDone(response),
        Err(_) => PeerResponse::Stopped,
    }
}
