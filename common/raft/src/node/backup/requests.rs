//! Answers requests of backups, restores and comparisons.

use std::time::{Duration, Instant};

use eggs_machine::StoreRead;
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::meta::{MetaReply, RestoreState, RestoreStep, StatePiece};
use eggs_proto::snapshot::RECORDING_MS;
use eggs_proto::{CallError, CallResult, GroupId};
use openraft::errors::{ClientWriteError, RaftError};

use super::pins::IDLE;
use crate::storage::state::{GroupView, restore_state};
use crate::storage::system_entry::{DigestRange, SystemEntry};
use crate::{Group, Node, ReadError};

/// Time limit for a leader to confirm its leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Pins the state of all groups that this node leads.
    pub(crate) async fn pin_groups(&self, pin: u64, deadline: Instant) -> CallResult<MetaReply> {
        let deadline = deadline.min(Instant::now() + CONFIRM_TIMEOUT);
        let led = self.groups().filter(Group::is_leader);
        let ready = led.map(|group| async move {
            let ready = group.wait_readable(deadline).await;
            ready.is_ok().then(|| group.id())
        });
        let ready = futures::future::join_all(ready).await;
        let groups = ready.into_iter().flatten().collect();
        let pinned = self.shared.pins.pin_groups(&self.shared.state, pin, groups);
        pinned.await.map(MetaReply::Pinned)
    }

    /// Runs `read` on the pinned state of a group, in the thread of the pin. The pin now belongs to
    /// a snapshot, and expires like that: the destruction of files waits for it.
    pub async fn read_pinned<R: Send + 'static>(
        &self,
        pin: u64,
        group: GroupId,
        read: impl FnOnce(&dyn StoreRead) -> R + Send + 'static,
    ) -> CallResult<R> {
        let (pins, idle) = (&self.shared.pins, Duration::from_millis(RECORDING_MS));
        pins.read_view(pin, group, idle, |view| read(view)).await
    }

    /// The time since this process took the oldest of its pins, if it has any.
    pub fn oldest_pin_age(&self) -> Option<Duration> {
        self.shared.pins.oldest().map(|taken| taken.elapsed())
    }

    /// Reads a piece of a pinned state.
    pub(crate) async fn read_piece(
        &self,
        pin: u64,
        group: GroupId,
        after: Option<StateKey>,
        known: Option<PieceId>,
    ) -> CallResult<MetaReply> {
        let piece = self.shared.pins.read_view(pin, group, IDLE, move |view| {
            view.read_piece(after.as_ref()).map(|(bytes, next)| {
                let id = PieceId::of_bytes(&bytes);
                let bytes = (Some(id) != known).then_some(bytes);
                MetaReply::Piece(StatePiece { id, bytes, next })
            })
        });
        (piece.await?).map_err(|fault| CallError::Unavailable(fault.to_string()))
    }

    /// Makes all replicas of a group compute a digest.
    pub(crate) async fn compute_digests(
        &self,
        group: GroupId,
        id: u64,
        deadline: Instant,
    ) -> CallResult<MetaReply> {
        let group = self.group(group).ok_or(CallError::NotHosted)?;
        group
            .propose_system(
                &SystemEntry::Digest {
                    id,
                    range: DigestRange::WHOLE,
                },
                deadline,
            )
            .await?;
        // Health shows the result, too. The next periodic comparison acts on it.
        let node = std::sync::Arc::clone(&self.shared);
        tokio::spawn(
            async move { crate::node::scrub::collect_digests(&node, &group, id, None).await },
        );
        Ok(MetaReply::Done)
    }

    pub(crate) async fn run_restore_step(
        &self,
        group: GroupId,
        restore: u64,
        step: RestoreStep,
        deadline: Instant,
    ) -> CallResult<MetaReply> {
        let group = self.group(group).ok_or(CallError::NotHosted)?;
        let entry = match step {
            RestoreStep::Look => {
                return group
                    .read_restore_state(deadline)
                    .await
                    .map(MetaReply::Restoring);
            }
            RestoreStep::Begin => SystemEntry::RestoreBegin { restore },
            RestoreStep::Part { sequence, chunk } => SystemEntry::RestorePart {
                restore,
                sequence,
                now: eggs_rpc::clock::date(),
                chunk,
            },
            RestoreStep::End { parts } => {
                let now = eggs_rpc::clock::date();
                let skip = SystemEntry::SkipIds { now };
                group.propose_system(&skip, deadline).await?;
                SystemEntry::RestoreEnd { restore, parts }
            }
        };
        let reply = group.propose_system(&entry, deadline).await?;
        let state = postcard::from_bytes(&reply)
            .map_err(|_| CallError::Unavailable("the reply does not decode".into()))?;
        Ok(MetaReply::Restoring(state))
    }
}

impl Group {
    async fn read_restore_state(&self, deadline: Instant) -> CallResult<RestoreState> {
        match self.confirm_leadership(deadline).await {
            Ok(()) => {}
            Err(ReadError::NotLeader { leader }) => return Err(CallError::NotLeader { leader }),
            Err(ReadError::Deadline | ReadError::Overloaded) => return Err(CallError::Deadline),
            Err(error @ (ReadError::Stopped | ReadError::Restoring)) => {
                return Err(CallError::Unavailable(error.to_string()));
            }
        }
        let view = GroupView::capture(&self.replica.state, self.replica.group);
        restore_state(&view, self.replica.machine.as_ref())
            .map_err(|fault| CallError::Unavailable(fault.to_string()))
    }

    /// Proposes a system entry and waits for this replica's reply.
    pub(crate) async fn propose_system(
        &self,
        entry: &SystemEntry,
        deadline: Instant,
    ) -> CallResult<Vec<u8>> {
        self.wake(deadline.into()).await; // a quiesced leader needs a new lease
        let writing = self.replica.raft.client_write(entry.encode());
        let written = tokio::time::timeout_at(deadline.into(), writing).await;
        match written.map_err(|_| CallError::Deadline)? {
            Ok(response) => Ok(response.data.0.into_iter().next().unwrap_or_default()),
            Err(RaftError::APIError(
                ClientWriteError::ForwardToLeader(forward)
                | ClientWriteError::LogEntryDiscarded(forward),
            )) => Err(CallError::NotLeader {
                leader: forward.leader_id.and_then(eggs_proto::NodeId::from_u64),
            }),
            Err(RaftError::APIError(
                error @ (ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            )) => Err(CallError::Unavailable(error.to_string())),
            Err(RaftError::Fatal(_)) => Err(CallError::Unavailable("the group has stopped".into())),
        }
    }
}
