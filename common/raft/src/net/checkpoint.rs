//! Sends a checkpoint to a follower that lags too far behind, and receives one.
//!
//! **Invariant:** a transfer has no time limit while its receiver answers. Each part may be
//! repeated, so a lost connection does not begin the transfer again.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_machine::Fault;
use eggs_proto::{GroupId, NodeId};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use openraft::raft::SnapshotResponse;
use tokio::sync::{Mutex, oneshot};
use tokio::time::Instant;

use super::consensus::CheckpointEnd;
use super::wire::{self, CheckpointPart, PeerRequest, PeerResponse};
use crate::storage::blocking;
use crate::storage::log::GroupLog;
use crate::storage::state::{Checkpoint, ChunkWriter, GroupView, Raft, Snapshot, StateDb};
use crate::types::{SnapshotMeta, TypeConfig, Vote};
use crate::{Transport, TransportError};

/// Time limit for one request.
const PART_TIMEOUT: Duration = Duration::from_secs(10);
/// The leader gives up a receiver that has been silent for this long.
pub(crate) const RECEIVER_SILENCE: Duration = Duration::from_secs(60);
/// The receiver answers after this time if the installation goes on.
const INSTALL_POLL: Duration = Duration::from_secs(1);
/// Pause before a part is repeated.
const REPEAT_PAUSE: Duration = Duration::from_millis(100);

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

pub(crate) struct CheckpointTarget {
    pub(crate) group: GroupId,
    pub(crate) peer: NodeId,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) log: GroupLog,
}

/// Sends the newest state of a group, chunk by chunk.
pub(crate) async fn send_checkpoint(
    to: &CheckpointTarget,
    state: Arc<StateDb>,
    vote: Vote,
) -> Result<SnapshotResponse<TypeConfig>, SendError> {
    let (meta_sender, meta) = oneshot::channel();
    let (chunk_sender, mut chunks) = blocking::channel::<Bytes>(2);
    let group = to.group;
    let reading = blocking::spawn_blocking(move || {
        let view = GroupView::capture(&state, group);
        let applied = view.applied_state()?;
        let _ = meta_sender.send(applied); // `send` waits for it below
        state.stream_checkpoint(&view, &mut |chunk| chunk_sender.send(chunk))
    });
    let transfer = rand::random();
    let mut sequence = 0;
    while let Some(chunk) = chunks.recv().await {
        let part = CheckpointPart {
            transfer,
            sequence,
            finish: None,
        };
        match deliver_part(to, vote, part, chunk).await? {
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
        finish: Some(CheckpointEnd::new(vote, &meta)),
    };
    match deliver_part(to, vote, part, Bytes::new()).await? {
        PeerResponse::CheckpointDone(vote) => Ok(SnapshotResponse::new(vote.into())),
        _ => Err(SendError::Refused),
    }
}

/// Repeats a part until the receiver has decided on it.
async fn deliver_part(
    to: &CheckpointTarget,
    vote: Vote,
    part: CheckpointPart,
    chunk: Bytes,
) -> Result<PeerResponse, SendError> {
    let mut heard = Instant::now();
    let request = PeerRequest::Checkpoint(part).encode();
    loop {
        match call_peer(to, &request, chunk.clone()).await {
            Ok(PeerResponse::Installing) => heard = Instant::now(),
            Ok(PeerResponse::Prove(claim)) => {
                let proof = to.log.prove_as_leader(vote, claim);
                let proof = proof.ok_or(SendError::Refused)?;
                let vote = vote.into();
                // The next answer to the part tells the result.
                let _ = call_peer(
                    to,
                    &PeerRequest::Proof { vote, proof }.encode(),
                    Bytes::new(),
                )
                .await;
            }
            Err(SendError::Transport(_)) if heard.elapsed() < RECEIVER_SILENCE => {}
            decided => return decided,
        }
        tokio::time::sleep(REPEAT_PAUSE).await;
    }
}

async fn call_peer(
    to: &CheckpointTarget,
    request: &Bytes,
    chunk: Bytes,
) -> Result<PeerResponse, SendError> {
    let body = wire::encode_requests(to.peer, [(to.group, request)].into_iter());
    let (body, _) = to
        .transport
        .send(to.peer, body, chunk, PART_TIMEOUT)
        .await?;
    let mut answers = wire::decode_answers(&body)
        .map_err(|bad| TransportError::Unreachable(to.peer, bad.to_string()))?;
    answers.pop().ok_or(SendError::Refused)
}

/// The result of an installation; `None` if it has failed.
type Installation = Shared<BoxFuture<'static, Option<SnapshotResponse<TypeConfig>>>>;

/// How far the last transfer has got.
enum TransferStage {
    Receiving { next: u32, file: ChunkWriter },
    Complete(Installation),
}

/// Receives checkpoints of one group, one at a time.
pub(crate) struct CheckpointReceiver {
    group: GroupId,
    staging: PathBuf,
    incoming: Mutex<Option<(u64, TransferStage)>>,
    installing: Arc<AtomicBool>,
}

impl CheckpointReceiver {
    pub(crate) fn new(group: GroupId, state: &StateDb) -> Self {
        Self {
            group,
            staging: state.staging.clone(),
            incoming: Mutex::new(None),
            installing: Arc::default(),
        }
    }

    pub(crate) fn is_installing(&self) -> bool {
        self.installing.load(Ordering::SeqCst)
    }

    /// Stores one part. The last part begins the installation, and its repetitions ask for the end.
    pub(crate) async fn receive_part(
        &self,
        raft: &Raft,
        part: CheckpointPart,
        chunk: &[u8],
    ) -> PeerResponse {
        let mut slot = self.incoming.lock().await;
        let stage = match slot.take_if(|(transfer, _)| *transfer == part.transfer) {
            Some((_, stage)) => stage,
            // A new transfer must not overwrite the file before it is installed.
            None if part.sequence > 0 || self.is_installing() => {
                return PeerResponse::CheckpointRestart;
            }
            None => {
                *slot = None; // a new transfer replaces an unfinished one
                match ChunkWriter::create(self.staging.join(self.group.0.to_string())) {
                    Ok(file) => TransferStage::Receiving { next: 0, file },
                    Err(cause) => return self.fail_staging(&cause),
                }
            }
        };
        let stage = match stage {
            TransferStage::Receiving { next, .. } if part.sequence > next => {
                return PeerResponse::CheckpointRestart;
            }
            TransferStage::Receiving { next, mut file } if part.sequence == next => {
                if let Err(cause) = file.write_chunk(chunk) {
                    return self.fail_staging(&cause);
                }
                let next = next.saturating_add(1);
                match part.finish {
                    None => TransferStage::Receiving { next, file },
                    Some(end) => TransferStage::Complete(self.begin_install(raft, file, end)),
                }
            }
            repeated => repeated,
        };
        let installation = match &slot.insert((part.transfer, stage)).1 {
            TransferStage::Receiving { .. } => return PeerResponse::CheckpointNext,
            TransferStage::Complete(installation) => installation.clone(),
        };
        drop(slot);
        match tokio::time::timeout(INSTALL_POLL, installation).await {
            Ok(Some(response)) => PeerResponse::CheckpointDone(response.vote.into()),
            Ok(None) => PeerResponse::CheckpointRestart,
            Err(_) => PeerResponse::Installing,
        }
    }

    fn fail_staging(&self, cause: &std::io::Error) -> PeerResponse {
        tracing::warn!(group = %self.group, %cause, "cannot write a received checkpoint to disk");
        PeerResponse::CheckpointRestart
    }

    /// Installs in a task of its own, which outlives the request.
    fn begin_install(&self, raft: &Raft, file: ChunkWriter, end: CheckpointEnd) -> Installation {
        let (raft, installing) = (raft.clone(), Arc::clone(&self.installing));
        installing.store(true, Ordering::SeqCst);
        let task = tokio::spawn(async move {
            let installed = install_checkpoint(&raft, file, end).await;
            installing.store(false, Ordering::SeqCst);
            installed
        });
        task.map(|ended| ended.ok().flatten()).boxed().shared()
    }
}

async fn install_checkpoint(
    raft: &Raft,
    file: ChunkWriter,
    end: CheckpointEnd,
) -> Option<SnapshotResponse<TypeConfig>> {
    let staged = blocking::spawn_blocking(move || file.finish()).await;
    let snapshot = Snapshot {
        meta: end.meta(),
        snapshot: Checkpoint::Staged(staged.ok()?.ok()?),
    };
    raft.install_full_snapshot(end.vote(), snapshot).await.ok()
}
