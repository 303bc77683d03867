//! Client side of the replica protocol: openraft's network interface. All groups share one channel
//! per peer.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{GroupId, NodeId};
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkV2};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::channel::{CallTimeout, PeerChannel};
use super::checkpoint::{self, CheckpointTarget};
use super::commit_index::{AnnouncedCommit, CommitDelay, CommitNotices, committed_end};
use super::consensus::AppendAnswer;
use super::server::ANSWER_TIMEOUT;
use super::stalls::Stalls;
use super::wire::{PeerRequest, PeerResponse};
use crate::node::catch_up::CatchUps;
use crate::storage::log::GroupLog;
use crate::storage::state::{Checkpoint, ReclaimState, Snapshot};
use crate::types::{TypeConfig, Vote};
use crate::{Timing, Transport, TransportError};

/// Time limit for a follower's answer to entries, once they have arrived. The follower gives up
/// first, because otherwise one group that hangs would fail all groups that share its frames.
const APPEND_TIMEOUT: Duration = ANSWER_TIMEOUT.saturating_add(Duration::from_millis(500));
/// Maximum number of concurrent checkpoint transfers to one peer.
const CHECKPOINTS_MAX: usize = 2;

/// The channels to all peers, shared by all groups of a node.
pub(crate) struct PeerChannels {
    transport: Arc<dyn Transport>,
    channels: Mutex<BTreeMap<u64, PeerChannel>>,
    /// Read index requests have their own channels, so that a leader's quorum check does not delay
    /// log entries in the same frame.
    read_channels: Mutex<BTreeMap<u64, PeerChannel>>,
    /// Each peer has its own turns, so that a silent one delays no other.
    checkpoints: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
    timing: Timing,
}

impl PeerChannels {
    pub(crate) fn new(transport: Arc<dyn Transport>, timing: Timing) -> Arc<Self> {
        Arc::new(Self {
            transport,
            timing,
            channels: Mutex::default(),
            read_channels: Mutex::default(),
            checkpoints: Mutex::default(),
        })
    }

    pub(crate) fn channel_to(&self, peer: NodeId) -> PeerChannel {
        self.channel_in(&self.channels, peer)
    }

    pub(crate) fn read_channel(&self, peer: NodeId) -> PeerChannel {
        self.channel_in(&self.read_channels, peer)
    }

    fn checkpoint_turns(&self, peer: NodeId) -> Arc<Semaphore> {
        let mut turns = self.checkpoints.lock();
        let turns = turns.entry(peer.get());
        Arc::clone(turns.or_insert_with(|| Arc::new(Semaphore::new(CHECKPOINTS_MAX))))
    }

    fn channel_in(
        &self,
        channels: &Mutex<BTreeMap<u64, PeerChannel>>,
        peer: NodeId,
    ) -> PeerChannel {
        let mut channels = channels.lock();
        let channel = channels
            .entry(peer.get())
            .or_insert_with(|| PeerChannel::start(peer, Arc::clone(&self.transport), self.timing));
        channel.clone()
    }
}

/// The follower's responses to a stream of append requests.
type AppendResults<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// The network of one group. Each of its clients has a clone.
#[derive(Clone)]
pub(crate) struct GroupNetwork {
    pub(crate) group: GroupId,
    pub(crate) shared: Arc<PeerChannels>,
    pub(crate) notices: Arc<CommitNotices>,
    pub(crate) reclaimed: ReclaimState,
    pub(crate) log: GroupLog,
    pub(crate) catch_ups: Arc<CatchUps>,
    pub(crate) stalls: Arc<Stalls>,
    /// The commit index that each peer has received, shared by all clients to it.
    pub(crate) announced: BTreeMap<u64, Arc<AnnouncedCommit>>,
}

pub(crate) struct PeerClient {
    net: GroupNetwork,
    target: u64,
    /// `None` if the target is not a valid process id.
    peer: Option<(NodeId, PeerChannel)>,
    announced: Arc<AnnouncedCommit>,
    /// The turn for the next attempt to send a checkpoint.
    turn: Option<OwnedSemaphorePermit>,
}

impl RaftNetworkFactory<TypeConfig> for GroupNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, _node: &openraft::EmptyNode) -> PeerClient {
        let peer = NodeId::from_u64(target).map(|peer| (peer, self.shared.channel_to(peer)));
        PeerClient {
            net: self.clone(),
            target,
            peer,
            announced: Arc::clone(self.announced.entry(target).or_default()),
            turn: None,
        }
    }
}

impl PeerClient {
    /// Each call needs a `timeout`, because openraft waits for its end, even after it has stopped
    /// leading.
    async fn call_peer(
        &self,
        request: &PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, RPCError<TypeConfig>> {
        let Some((_, channel)) = &self.peer else {
            return Err(self.unreachable("unknown process"));
        };
        let asked = channel
            .call_peer(self.net.group, request.encode(), timeout)
            .await;
        asked.map_err(|error| self.unreachable(error))
    }

    /// All failures make openraft back off. Immediate retries to a dead peer would multiply by
    /// hundreds of groups.
    fn unreachable(&self, cause: impl std::fmt::Display) -> RPCError<TypeConfig> {
        RPCError::Unreachable(self.as_unreachable(cause))
    }

    fn as_unreachable(&self, cause: impl std::fmt::Display) -> Unreachable<TypeConfig> {
        Unreachable::from_string(format!("{} at {}: {cause}", self.net.group, self.target))
    }

    fn unexpected_response(&self, answer: &PeerResponse) -> RPCError<TypeConfig> {
        self.unreachable(format_args!("the peer answered {answer:?}"))
    }

    async fn ask_vote(
        &self,
        vote: Vote,
        request: PeerRequest,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.call_peer(&request, option.soft_ttl()).await? {
            PeerResponse::Vote(answer) => Ok(answer.into_response(self.target, vote)),
            other => Err(self.unexpected_response(&other)),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = Checkpoint;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let timeout = if rpc.entries.is_empty() {
            CallTimeout::Fixed(option.hard_ttl())
        } else {
            CallTimeout::WithoutProgress(APPEND_TIMEOUT.max(option.soft_ttl()))
        };
        let Some((peer, channel)) = &self.peer else {
            return Err(self.unreachable("unknown process"));
        };
        let committed = committed_end(&rpc);
        let vote = rpc.vote;
        let request = PeerRequest::Append((&rpc).into()).encode();
        let mut asked = channel
            .call_as_leader(self.net.group, request.clone(), timeout)
            .await;
        if let Ok(PeerResponse::Prove(claim)) = asked
            && let Some(proof) = self.net.log.prove_as_leader(vote, claim)
        {
            let proof = PeerRequest::Proof {
                vote: vote.into(),
                proof,
            };
            asked = channel
                .call_peer(self.net.group, proof.encode(), timeout.duration())
                .await;
            if matches!(asked, Ok(PeerResponse::Proven)) {
                asked = channel
                    .call_as_leader(self.net.group, request, timeout)
                    .await;
            }
        }
        if let Err(TransportError::Timeout(_)) | Ok(PeerResponse::Late) = asked
            && let Some(first) = rpc.entries.first()
        {
            self.net.stalls.record_timeout(*peer, first.log_id);
        }
        match asked.map_err(|error| self.unreachable(error))? {
            PeerResponse::Append(answer) => {
                if answer == AppendAnswer::Success {
                    self.announced.record_commit(committed);
                }
                let impossible = || self.unexpected_response(&PeerResponse::Append(answer));
                answer.into_result(self.target, &rpc).ok_or_else(impossible)
            }
            other => {
                if matches!(other, PeerResponse::Reclaimed) {
                    self.net.catch_ups.forget_installed(*peer);
                    self.net.reclaimed.note_follower();
                }
                Err(self.unexpected_response(&other))
            }
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin + Send + 'static,
    {
        let heartbeat = Duration::from_millis(self.net.shared.timing.heartbeat_ms);
        let delay = CommitDelay {
            notices: Arc::clone(&self.net.notices),
            announced: Arc::clone(&self.announced),
            timeout: heartbeat * 3,
        };
        stream_append_sequential(self, delay.delay_notices(input), option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_vote(rpc.vote, PeerRequest::Vote(rpc.into()), option)
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_vote(rpc.vote, PeerRequest::PreVote(rpc.into()), option)
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let Some((peer, _)) = &self.peer else {
            return Err(self.as_unreachable("unknown process").into());
        };
        let to = CheckpointTarget {
            group: self.net.group,
            peer: *peer,
            transport: Arc::clone(&self.net.shared.transport),
            log: self.net.log.clone(),
        };
        let Checkpoint::Live(state) = snapshot.snapshot else {
            return Err(self
                .as_unreachable("only the local state can be sent")
                .into());
        };
        // A replica that is down or forked takes no turn, and no state is read for it.
        match self
            .call_peer(&PeerRequest::Digest { id: 0 }, APPEND_TIMEOUT)
            .await
        {
            Ok(PeerResponse::Digest(_)) => {}
            Ok(_) | Err(_) => {
                self.turn = None;
                return Err(self.as_unreachable("takes no checkpoint now").into());
            }
        }
        let turns = self.net.shared.checkpoint_turns(to.peer);
        let turn = self.turn.take();
        let Some(_turn) = turn.or_else(|| Arc::clone(&turns).try_acquire_owned().ok()) else {
            // The log is not kept for a group that waits. So openraft has to ask again, with a
            // newer checkpoint. It does so at once after this kind of error.
            tokio::select! {
                turn = turns.acquire_owned() => self.turn = turn.ok(),
                closed = cancel => return Err(closed.into()),
            }
            return Err(StreamingError::Timeout(Timeout {
                action: RPCTypes::InstallSnapshot,
                id: vote.leader_id.voted_for,
                target: self.target,
                timeout: Duration::ZERO,
            }));
        };
        let next = snapshot.meta.last_log_id.map_or(0, |id| id.index() + 1);
        let transfer = self.net.catch_ups.begin_transfer(to.peer, next);
        let sent = tokio::select! {
            sent = checkpoint::send_checkpoint(&to, state, vote) => sent,
            closed = cancel => return Err(closed.into()),
        };
        let response = sent.map_err(|error| self.as_unreachable(error))?;
        transfer.mark_installed();
        tracing::info!(group = %self.net.group, peer = %to.peer, "a replica has installed the state");
        Ok(response)
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = PeerRequest::Transfer(rpc.into());
        match self.call_peer(&request, option.soft_ttl()).await? {
            PeerResponse::Transfer(answer) => Ok(answer.map_err(Into::into)),
            other => Err(self.unexpected_response(&other)),
        }
    }
}
