//! Lets a replica follow a leader only after that leader has shown its history.
//!
//! The follower answers the first append of a leader with a claim. The leader sends its proof, and
//! repeats the append. This costs two round trips for each election.
//!
//! Voters compare only the ends of their logs, so a replica of the other history can win an
//! election. Its voters do not freeze for a leader without a majority: they refuse it, and elect
//! one of their own.
//!
//! **Invariant:** a replica freezes at once if it might not recognize the fork again later.

use std::sync::Arc;

use eggs_proto::NodeId;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::fork::{
    ForkVerdict, HistoryClaim, HistoryProof, VoterResets, judge_proofs, lacks_committed_entry,
};
use super::witness::ResetWitness;
use crate::group::members::Members;
use crate::net::{AppendAnswer, PeerResponse};
use crate::published::PublishedState as _;
use crate::quiesce::{ElectionPolicy, PeerMonitor, PeerStatus, ReplicaView};
use crate::storage::log::GroupLog;
use crate::storage::state::Raft;
use crate::types::{LogId, Vote};

/// Guards one replica against leaders that lack its committed entries.
pub(crate) struct ForkGuard {
    log: GroupLog,
    monitor: Arc<PeerMonitor>,
    witness: Arc<ResetWitness>,
    /// The last leader that has shown its history.
    verified: Mutex<Option<Vote>>,
    /// The last leader that is known to have committed an entry of its own term.
    has_majority: Mutex<Option<Vote>>,
    /// The term of the last leader that lacked entries and had no majority.
    refused_term: Mutex<Option<u64>>,
    /// Since when the replica waits for other voters.
    waiting_since: Mutex<Option<Instant>>,
}

impl ForkGuard {
    pub(crate) fn new(log: GroupLog, monitor: Arc<PeerMonitor>) -> Self {
        Self {
            witness: log.witness(),
            log,
            monitor,
            verified: Mutex::default(),
            has_majority: Mutex::default(),
            refused_term: Mutex::default(),
            waiting_since: Mutex::default(),
        }
    }

    /// True if the replica has refused the history of the latest leader, and is not frozen for it.
    pub(crate) fn refuses_leader(&self, replica: ReplicaView<'_>) -> bool {
        let refused = *self.refused_term.lock();
        refused.is_some_and(|term| term >= replica.raft.known_term())
            && !self.has_working_leader(replica)
    }

    /// The response to a leader that may not change this replica yet; `None` if it may.
    /// `committed` is an entry that this leader has committed.
    pub(crate) async fn challenge_leader(
        &self,
        raft: &Raft,
        vote: Vote,
        committed: Option<LogId>,
    ) -> Option<PeerResponse> {
        match self.open_claim(raft, vote).await {
            Ok(None) => None,
            Ok(Some(claim)) => {
                if committed.is_some_and(|id| id.leader_id.term == vote.leader_id.term) {
                    *self.has_majority.lock() = Some(vote);
                }
                Some(PeerResponse::Prove(claim))
            }
            Err(response) => Some(response),
        }
    }

    /// What the leader has to prove; `None` if nothing.
    async fn open_claim(
        &self,
        raft: &Raft,
        vote: Vote,
    ) -> Result<Option<HistoryClaim>, PeerResponse> {
        if self.log.is_forked() {
            return Err(PeerResponse::Forked);
        }
        if *self.verified.lock() == Some(vote) {
            return Ok(None);
        }
        // The log comes first. Whatever a later leader has put there, the term below shows.
        let (stored, last) = (self.log.committed(), self.log.ends().1);
        let known = raft.with_raft_state(|state| {
            let term = state.vote_ref().leader_id.term;
            (term, state.local_committed().copied())
        });
        let (term, committed) = known.await.map_err(|_| PeerResponse::Stopped)?;
        if term > vote.leader_id.term && !self.may_have_lost_terms(raft)? {
            return Ok(None); // consensus rejects a deposed leader
        }
        let committed = committed.max(stored);
        // All replicas begin with the same entry.
        let last = last.max(committed).filter(|last| last.index() > 0);
        if last.is_none() {
            *self.verified.lock() = Some(vote);
        }
        Ok(last.map(|last| HistoryClaim {
            committed: committed.map(Into::into),
            last: last.into(),
        }))
    }

    /// Judges the proof of a leader.
    pub(crate) async fn verify_proof(
        &self,
        replica: ReplicaView<'_>,
        vote: Vote,
        proof: &HistoryProof,
    ) -> PeerResponse {
        let claim = match self.open_claim(replica.raft, vote).await {
            Ok(Some(claim)) if claim == proof.claim => claim,
            Ok(Some(claim)) => return PeerResponse::Prove(claim),
            Ok(None) => return PeerResponse::Proven,
            Err(response) => return response,
        };
        let Ok(own) = self.log.prove_claim(claim) else {
            return PeerResponse::Stopped;
        };
        let resets = self.voter_resets(replica.raft);
        match judge_proofs(&own, vote.leader_id.term, proof, resets) {
            // Nothing is lost, but consensus cannot go from one leader to another within a term.
            ForkVerdict::Follow if self.log.knows_other_leader(vote) => {
                let next = Vote::new(
                    vote.leader_id.term.saturating_add(1),
                    self.monitor.node.get(),
                );
                PeerResponse::Append(AppendAnswer::HigherVote(next.into()))
            }
            ForkVerdict::Follow => {
                *self.verified.lock() = Some(vote);
                *self.waiting_since.lock() = None;
                *self.refused_term.lock() = None;
                PeerResponse::Proven
            }
            ForkVerdict::Wait => {
                self.waiting_since.lock().get_or_insert_with(Instant::now);
                PeerResponse::Late
            }
            // The side with a majority goes on. The other one learns of the fork from it.
            ForkVerdict::Forked if self.has_working_leader(replica) => PeerResponse::HasLeader,
            ForkVerdict::Forked
                if lacks_committed_entry(&own, proof)
                    && *self.has_majority.lock() != Some(vote) =>
            {
                self.log.note_committed(claim.committed.map(Into::into));
                let term = vote.leader_id.term;
                if self.refused_term.lock().replace(term) != Some(term) {
                    tracing::warn!(
                        group = %eggs_proto::GroupId(replica.group), term,
                        "the new leader lacks acknowledged entries; this replica does not follow it"
                    );
                }
                PeerResponse::Forked
            }
            ForkVerdict::Forked => {
                tracing::error!(
                    group = %eggs_proto::GroupId(replica.group), entry = claim.last.index,
                    "the leader lacks acknowledged entries; this replica keeps them and stops voting: see `eggscli status`"
                );
                self.log.note_fork();
                PeerResponse::Forked
            }
        }
    }

    fn other_voters(&self, raft: &Raft) -> Vec<NodeId> {
        let members = Members::from_stored(&raft.metrics().borrow_watched().membership_config);
        let voters = members.voters.into_iter();
        voters.filter(|voter| *voter != self.monitor.node).collect()
    }

    /// True if the group may have gone back to an older term while this process was down. Its
    /// leader is not deposed then, and a rejection would only stop the group.
    fn may_have_lost_terms(&self, raft: &Raft) -> Result<bool, PeerResponse> {
        if self.verified.lock().is_some() {
            return Ok(false);
        }
        let others = self.other_voters(raft);
        let is_unknown = |voter: &NodeId| self.monitor.status(*voter) == PeerStatus::Unknown;
        if others.iter().any(is_unknown) {
            return Err(PeerResponse::Late);
        }
        Ok(others.iter().any(|voter| self.witness.is_suspect(*voter)))
    }

    fn voter_resets(&self, raft: &Raft) -> VoterResets {
        let others = self.other_voters(raft);
        // The witness has seen the stamp of a peer before that peer counts as alive.
        let have_answered = others
            .iter()
            .all(|voter| self.monitor.status(*voter).is_alive());
        let timeout = self.monitor.timing.peer_silence();
        let waiting_since = *self.waiting_since.lock();
        if others.iter().any(|voter| self.witness.is_suspect(*voter)) {
            VoterResets::Found
        } else if have_answered || waiting_since.is_some_and(|at| at.elapsed() >= timeout) {
            VoterResets::None
        } else {
            VoterResets::Pending
        }
    }

    /// True if this replica leads with a majority, or follows a live leader that it has verified.
    fn has_working_leader(&self, replica: ReplicaView<'_>) -> bool {
        let (leader, vote) = replica.raft.leader_and_vote();
        if leader != Some(self.monitor.node) {
            let is_verified = *self.verified.lock() == Some(vote);
            return is_verified && self.monitor.election_policy(replica) == ElectionPolicy::Stay;
        }
        let lately = self.monitor.timing.group_silence();
        replica.raft.is_acked_within(lately) || replica.quiesce_state.was_quiesced_within(lately)
    }
}
