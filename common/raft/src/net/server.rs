//! Server side of the replica protocol: answers the requests of peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{GroupId, NodeId};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::CommitNotices;
use super::checkpoint::CheckpointReceiver;
use super::consensus::AppendAnswer;
use super::wire::{self, PROBE_GROUP, PeerRequest, PeerResponse, ProbeRequest, ProbeResponse};
use crate::ReadError;
use crate::fatal::FaultReporter;
use crate::group::Replica;
use crate::node::backup::DigestStore;
use crate::node::scrub::check_own_digest;
use crate::node::space::PeerSpace;
use crate::published::PublishedState as _;
use crate::quiesce::{ElectionPolicy, PeerMonitor, WakeResult, answer_quiesce};

/// Time limit for one request, so that a slow one does not delay the other responses of its frame.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for a leader without a lease to ask a quorum for a read index. Other requests of the
/// frame wait for it.
const READ_INDEX_TIMEOUT: Duration = Duration::from_millis(300);

struct ServedReplica {
    replica: Arc<Replica>,
    notices: Arc<CommitNotices>,
    /// End of the vote pause, if the replica may have granted a lease before its start.
    votes_from: Option<Instant>,
    receiver: CheckpointReceiver,
    digests: Arc<DigestStore>,
    fatal: FaultReporter,
}

/// Serves the requests of peers to the replicas of this node.
pub(crate) struct PeerServer {
    monitor: Arc<PeerMonitor>,
    replicas: BTreeMap<GroupId, ServedReplica>,
    space: Arc<PeerSpace>,
    digests: Arc<DigestStore>,
    fatal: FaultReporter,
}

impl PeerServer {
    pub(crate) const fn new(
        monitor: Arc<PeerMonitor>,
        space: Arc<PeerSpace>,
        digests: Arc<DigestStore>,
        fatal: FaultReporter,
    ) -> Self {
        Self {
            monitor,
            replicas: BTreeMap::new(),
            space,
            digests,
            fatal,
        }
    }

    pub(crate) fn add_replica(
        &mut self,
        replica: &Arc<Replica>,
        notices: Arc<CommitNotices>,
        votes_from: Option<Instant>,
    ) {
        let served = ServedReplica {
            replica: Arc::clone(replica),
            notices,
            votes_from,
            receiver: CheckpointReceiver::new(replica.group, &replica.state),
            digests: Arc::clone(&self.digests),
            fatal: self.fatal.clone(),
        };
        self.replicas.insert(replica.group, served);
    }

    pub(crate) async fn answer_frame(&self, body: &[u8], payload: &[u8]) -> Bytes {
        let requests = match wire::decode_requests(self.monitor.node, body) {
            Ok(requests) => requests,
            Err(cause) => return wire::encode_refusal(cause),
        };
        let answering = requests
            .into_iter()
            .map(|(group, request)| self.answer_request(group, request, payload));
        wire::encode_answers(&futures::future::join_all(answering).await)
    }

    async fn answer_request(&self, group: GroupId, request: &[u8], payload: &[u8]) -> PeerResponse {
        if group == PROBE_GROUP {
            return match PeerRequest::decode(request) {
                Some(PeerRequest::Probe(request)) => self.answer_probe(&request),
                Some(_) | None => PeerResponse::Malformed,
            };
        }
        let Some(served) = self.replicas.get(&group) else {
            return PeerResponse::NoSuchGroup;
        };
        let Some(request) = PeerRequest::decode(request) else {
            return PeerResponse::Malformed;
        };
        if served.replica.log.is_forked() {
            return PeerResponse::Forked;
        }
        if let PeerRequest::Checkpoint(part) = request {
            let (raft, guard) = (&served.replica.raft, &served.replica.fork_guard);
            if let Some(end) = &part.finish
                && let Some(challenge) = guard
                    .challenge_leader(raft, end.vote(), end.meta().last_log_id)
                    .await
            {
                return challenge;
            }
            return served.receiver.receive_part(raft, part, payload).await;
        }
        tokio::time::timeout(ANSWER_TIMEOUT, served.answer_request(request))
            .await
            .unwrap_or(PeerResponse::Late)
    }

    /// Answers a probe, and disputes wrong claims about quiesced groups.
    fn answer_probe(&self, request: &ProbeRequest) -> PeerResponse {
        let is_right = |group: u16, term: u64| {
            let replica = self.replicas.get(&GroupId(group));
            replica.is_some_and(|replica| replica.may_quiesce_under(term))
        };
        let disputed = request.quiesced.iter();
        let disputed = disputed.filter(|(group, term)| !is_right(*group, *term));
        PeerResponse::Probe(ProbeResponse {
            space: self.space.own_report().level,
            incarnation: self.monitor.incarnation,
            disputed: disputed.map(|(group, _)| *group).collect(),
        })
    }
}

impl ServedReplica {
    async fn answer_request(&self, request: PeerRequest) -> PeerResponse {
        let replica = &self.replica;
        match request {
            // Consensus would answer after the installation, and delay the whole frame.
            PeerRequest::Append(_) if self.receiver.is_installing() => PeerResponse::Installing,
            PeerRequest::Append(message) => {
                let request = AppendEntriesRequest::from(message);
                let Some(_guard) = replica.reclaimed.begin_append() else {
                    return PeerResponse::Reclaimed;
                };
                let (raft, guard) = (&replica.raft, &replica.fork_guard);
                let challenge = guard.challenge_leader(raft, request.vote, request.leader_commit);
                if let Some(challenge) = challenge.await {
                    return challenge;
                }
                let term = request.vote.leader_id.term;
                if !request.entries.is_empty() {
                    replica.quiesce_state.wake_follower();
                }
                let done = replica.raft.append_entries(request).await;
                let done = done.map(AppendAnswer::from);
                if let Ok(answer) = &done
                    && !matches!(answer, AppendAnswer::HigherVote(_))
                {
                    replica.quiesce_state.record_leader(term);
                }
                done.map_or(PeerResponse::Stopped, PeerResponse::Append)
            }
            PeerRequest::Quiesce(request) => answer_quiesce(replica, &request),
            PeerRequest::Vote(_) | PeerRequest::PreVote(_) | PeerRequest::Transfer(_)
                if self.votes_from.is_some_and(|end| Instant::now() < end) =>
            {
                PeerResponse::VotesPaused
            }
            PeerRequest::Vote(message) => {
                let request = message.into_request(replica.raft.leader_and_vote().1);
                let done = replica.raft.vote(request).await;
                done.map_or(PeerResponse::Stopped, |it| PeerResponse::Vote(it.into()))
            }
            PeerRequest::PreVote(_) if self.has_live_leader().await => PeerResponse::HasLeader,
            PeerRequest::PreVote(message) => {
                let request = message.into_request(replica.raft.leader_and_vote().1);
                let done = replica.raft.pre_vote(request).await;
                done.map_or(PeerResponse::Stopped, |it| PeerResponse::Vote(it.into()))
            }
            PeerRequest::Transfer(_) if replica.reclaimed.is_set() => PeerResponse::Reclaimed,
            PeerRequest::Transfer(request) => {
                let done = replica.raft.handle_transfer_leader(request.into()).await;
                let done = done.map(|answer| answer.map_err(Into::into));
                done.map_or(PeerResponse::Stopped, PeerResponse::Transfer)
            }
            PeerRequest::Checkpoint(_) => PeerResponse::Malformed, // see `answer_one`
            PeerRequest::Probe(_) => PeerResponse::Malformed,      // belongs to no replica
            PeerRequest::Proof { vote, proof } => {
                replica
                    .fork_guard
                    .verify_proof(replica.view(), vote.into(), &proof)
                    .await
            }
            PeerRequest::ReadIndex => self.read_index().await,
            PeerRequest::Digest { id } => {
                PeerResponse::Digest(self.digests.find_digest(replica.group, id))
            }
            PeerRequest::Differs { id, right } => {
                check_own_digest(&self.digests, &self.fatal, replica.group, id, &right);
                PeerResponse::Digest(None)
            }
        }
    }

    async fn read_index(&self) -> PeerResponse {
        let replica = &self.replica;
        replica.quiesce_state.record_request(); // without a lease, a quorum confirms below
        match replica.lease_reader.read_index(READ_INDEX_TIMEOUT).await {
            Ok(index) => {
                self.notices.want_index(index);
                PeerResponse::ReadIndex(index)
            }
            Err(ReadError::NotLeader { leader }) => PeerResponse::NotLeading {
                leader: leader.map(NodeId::get),
            },
            Err(ReadError::Deadline | ReadError::Overloaded) => PeerResponse::Late,
            Err(ReadError::Stopped | ReadError::Restoring) => PeerResponse::Stopped,
        }
    }

    /// True if a follower may stay quiesced under this replica: it leads in this term, and its
    /// group is either quiesced or makes progress.
    fn may_quiesce_under(&self, term: u64) -> bool {
        let replica = &self.replica;
        let works = replica
            .raft
            .metrics()
            .borrow_watched()
            .running_state
            .is_ok();
        if replica.raft.term_led_by(replica.node) != Some(term) || !works {
            return false;
        }
        // The successor may be dead, so the followers need their election timers.
        if replica.quiesce_state.has_handed_over(term) {
            return false;
        }
        let silence = replica.monitor.timing.group_silence();
        replica.quiesce_state.is_quiesced()
            || replica.quiesce_state.idle_time() < silence
            || replica.raft.is_acked_within(silence)
    }

    /// True if this replica rejects a pre-vote because its leader is alive. The leader of a
    /// quiesced group sends a heartbeat instead.
    async fn has_live_leader(&self) -> bool {
        let replica = &self.replica;
        if let Some(term) = replica.raft.term_led_by(replica.node) {
            if replica.quiesce_state.has_handed_over(term) {
                return false;
            }
            if replica.quiesce_state.record_request() == WakeResult::Woken {
                // An error means that the group has stopped.
                let _ = replica.raft.trigger().heartbeat().await;
            }
            // Until it has had time to renew its lease. A leader without a quorum must not block
            // elections any longer.
            let lately = replica.monitor.timing.peer_silence();
            return replica.quiesce_state.was_quiesced_within(lately);
        }
        let follows = replica.monitor.election_policy(replica.view()) == ElectionPolicy::Stay;
        if follows {
            // The candidate may know that the leader is dead.
            replica.monitor.doubt.notify_one();
        }
        follows
    }
}
