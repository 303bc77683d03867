//! The messages of the consensus as they travel between replicas, and their conversion to and from
//! openraft's types. They are our own structs, so a new version of openraft cannot change their
//! bytes. Log ids and entries have the same form as on disk.
//!
//! **Invariant:** a replica of any release decodes these messages. Their bytes never change.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use crate::storage::codec::{StoredApplied, StoredEntry, StoredLogId};
use crate::types::{SnapshotMeta, TypeConfig, Vote};

/// A vote, in the bytes that openraft gave it in release 0.3.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVote {
    term: u64,
    node: VotedFor,
    committed: bool,
}

/// Has the bytes of an `Option<u64>` that must be `Some`. A disk has only the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Option<u64>", into = "Option<u64>")]
struct VotedFor(u64);

impl TryFrom<Option<u64>> for VotedFor {
    type Error = &'static str;

    fn try_from(node: Option<u64>) -> Result<Self, Self::Error> {
        node.map(Self).ok_or("the vote names no node")
    }
}

impl From<VotedFor> for Option<u64> {
    fn from(node: VotedFor) -> Self {
        Some(node.0)
    }
}

impl From<Vote> for WireVote {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: VotedFor(vote.leader_id.voted_for),
            committed: vote.committed,
        }
    }
}

impl From<WireVote> for Vote {
    fn from(sent: WireVote) -> Self {
        let mut vote = Self::new(sent.term, sent.node.0);
        vote.committed = sent.committed;
        vote
    }
}

/// Entries for a follower. A heartbeat has none.
#[derive(Serialize, Deserialize)]
pub(crate) struct AppendMessage {
    vote: WireVote,
    /// The entry before `entries`, which the follower must have.
    previous: Option<StoredLogId>,
    entries: Vec<StoredEntry>,
    committed: Option<StoredLogId>,
}

impl From<&AppendEntriesRequest<TypeConfig>> for AppendMessage {
    fn from(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.iter().map(Into::into).collect(),
            committed: request.leader_commit.map(Into::into),
        }
    }
}

impl From<AppendMessage> for AppendEntriesRequest<TypeConfig> {
    fn from(message: AppendMessage) -> Self {
        Self {
            vote: message.vote.into(),
            prev_log_id: message.previous.map(Into::into),
            entries: message.entries.into_iter().map(Into::into).collect(),
            leader_commit: message.committed.map(Into::into),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendAnswer {
    /// The follower has all entries of the message.
    Success,
    /// No release sends this. It only keeps the numbers of the later variants.
    PartialSuccess(Option<StoredLogId>),
    /// The follower lacks the previous entry.
    Conflict,
    /// The follower knows a later leader or candidate.
    HigherVote(WireVote),
}

/// openraft's hint about a conflict is left out. The leader finds the last common entry by a binary
/// search instead.
impl From<AppendResult<TypeConfig>> for AppendAnswer {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_last) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

/// The vote that the sender of `sent` adopts after `peer` has refused it with the vote `answered`.
///
/// After a fork (ADR 118), a refusal can name a later term of the sender itself, which the sender
/// has forgotten. Raft has no such case, so openraft would keep the sender's old role, and be
/// refused for ever. A vote for the peer in that term ends the role. It is safe, because it only
/// keeps the sender from voting for others in that term.
fn vote_after_refusal(sent: Vote, answered: Vote, peer: u64) -> Vote {
    let (own, other) = (sent.leader_id, answered.leader_id);
    if other.term > own.term && other.voted_for == own.voted_for {
        Vote::new(other.term, peer)
    } else {
        answered
    }
}

impl AppendAnswer {
    /// The leader's result, which names entries of its `request` to `peer`. `None` if no follower
    /// can give this answer to that request.
    pub(crate) fn into_result(
        self,
        peer: u64,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult<TypeConfig>> {
        match self {
            Self::Success => Some(Ok(request.last_log_id())),
            Self::PartialSuccess(_) => None,
            Self::Conflict => {
                let log_id = request.prev_log_id?;
                Some(Err(AppendError::Conflict { log_id, hint: None }))
            }
            Self::HigherVote(vote) => {
                let vote = vote_after_refusal(request.vote, vote.into(), peer);
                Some(Err(AppendError::HigherVote(vote)))
            }
        }
    }
}

/// A candidate asks for a vote or a pre-vote.
#[derive(Serialize, Deserialize)]
pub(crate) struct VoteMessage {
    vote: WireVote,
    last_log: Option<StoredLogId>,
    /// The leader has asked this candidate to take over, so the voter ignores that leader's lease.
    is_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for VoteMessage {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last_log: request.last_log_id.map(Into::into),
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteMessage {
    /// The request for a voter whose vote is `own`.
    ///
    /// The message does not name the leader that has handed over. But a successor campaigns in the
    /// term after that leader's, and a term has one leader. So a voter ignores the lease of its
    /// leader only if that one leads the term before the candidate's.
    pub(crate) fn into_request(self, own: Vote) -> VoteRequest<TypeConfig> {
        let vote = Vote::from(self.vote);
        let is_next_term = own.leader_id.term.checked_add(1) == Some(vote.leader_id.term);
        let has_handed_over = self.is_transfer && own.committed && is_next_term;
        VoteRequest {
            vote,
            last_log_id: self.last_log.map(Into::into),
            leadership_transfer_from: has_handed_over.then_some(own),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteAnswer {
    /// The voter's vote after the request.
    vote: WireVote,
    pub(crate) is_granted: bool,
    last_log: Option<StoredLogId>,
}

impl From<VoteResponse<TypeConfig>> for VoteAnswer {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        Self {
            vote: response.vote.into(),
            is_granted: response.vote_granted,
            last_log: response.last_log_id.map(Into::into),
        }
    }
}

impl VoteAnswer {
    /// The response for the candidate that has asked `peer` for the vote `sent`.
    pub(crate) fn into_response(self, peer: u64, sent: Vote) -> VoteResponse<TypeConfig> {
        VoteResponse {
            vote: vote_after_refusal(sent, self.vote.into(), peer),
            vote_granted: self.is_granted,
            last_log_id: self.last_log.map(Into::into),
        }
    }
}

/// The leader tells all voters that it hands over to `successor`.
#[derive(Serialize, Deserialize)]
pub(crate) struct TransferMessage {
    vote: WireVote,
    successor: u64,
    /// The successor campaigns once it has this entry.
    last_log: Option<StoredLogId>,
}

impl From<TransferLeaderRequest<TypeConfig>> for TransferMessage {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            vote: (*request.from_leader()).into(),
            successor: *request.to_node_id(),
            last_log: request.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferMessage> for TransferLeaderRequest<TypeConfig> {
    fn from(message: TransferMessage) -> Self {
        let last_log = message.last_log.map(Into::into);
        Self::new(message.vote.into(), message.successor, last_log)
    }
}

/// Why the successor does not campaign.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum TransferRefusal {
    VoteChanged {
        expected: WireVote,
        actual: WireVote,
    },
    LogNotFlushed {
        expected: Option<StoredLogId>,
        actual: Option<StoredLogId>,
    },
}

impl From<TransferLeaderError<TypeConfig>> for TransferRefusal {
    fn from(error: TransferLeaderError<TypeConfig>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            TransferLeaderError::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        }
    }
}

impl From<TransferRefusal> for TransferLeaderError<TypeConfig> {
    fn from(refusal: TransferRefusal) -> Self {
        match refusal {
            TransferRefusal::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            TransferRefusal::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        }
    }
}

/// Metadata of a complete checkpoint.
#[derive(Serialize, Deserialize)]
pub(crate) struct CheckpointEnd {
    vote: WireVote,
    last_log: Option<StoredLogId>,
    members: StoredApplied,
    /// Always empty. Release 0.3.0 expects a name of the checkpoint here, and ignores it.
    name: String,
}

impl CheckpointEnd {
    pub(crate) fn new(vote: Vote, meta: &SnapshotMeta) -> Self {
        Self {
            vote: vote.into(),
            last_log: meta.last_log_id.map(Into::into),
            members: (&meta.last_membership).into(),
            name: String::new(),
        }
    }

    /// The vote of the sender.
    pub(crate) fn vote(&self) -> Vote {
        self.vote.into()
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last_log.map(Into::into),
            last_membership: self.members.clone().into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::raft::ConflictHint;

    use super::*;
    use crate::types::{LogEntry, LogId};

    fn log_id(index: u64) -> LogId {
        LogId::new_term_index(3, index)
    }

    fn append(previous: Option<u64>, entries: &[u64]) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index: &u64| LogEntry {
            log_id: log_id(*index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(3, 1),
            prev_log_id: previous.map(log_id),
            entries: entries.iter().map(entry).collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn success_acknowledges_the_end_of_the_request() {
        for (request, last) in [
            (append(Some(6), &[7, 8]), Some(log_id(8))),
            (append(Some(6), &[]), Some(log_id(6))),
            (append(None, &[]), None),
        ] {
            let answer = AppendAnswer::from(Ok(last));
            assert_eq!(answer, AppendAnswer::Success);
            assert_eq!(answer.into_result(2, &request), Some(Ok(last)));
        }
    }

    #[test]
    fn partial_success_is_refused() {
        let answer = AppendAnswer::PartialSuccess(Some(log_id(7).into()));
        assert_eq!(answer.into_result(2, &append(Some(6), &[7, 8])), None);
    }

    #[test]
    fn vote_without_a_node_is_refused() {
        let decode = |bytes| postcard::from_bytes::<WireVote>(bytes).map(Vote::from).ok();
        assert_eq!(decode(&[3, 1, 0, 1]), Some(Vote::new_committed(3, 0)));
        assert_eq!(decode(&[3, 0, 1]), None);
    }

    #[test]
    fn conflict_names_the_previous_entry() {
        let conflict = |hint| {
            Err(AppendError::Conflict {
                log_id: log_id(6),
                hint,
            })
        };
        let answer = AppendAnswer::from(conflict(Some(ConflictHint::new(vec![log_id(2)]))));
        assert_eq!(answer, AppendAnswer::Conflict);
        assert_eq!(
            answer.into_result(2, &append(Some(6), &[7])),
            Some(conflict(None))
        );
        assert_eq!(answer.into_result(2, &append(None, &[0])), None);
    }

    #[test]
    fn higher_vote_reaches_the_leader() {
        let refusal = Err(AppendError::HigherVote(Vote::new(4, 2)));
        let answer = AppendAnswer::from(refusal.clone());
        assert_eq!(answer.into_result(2, &append(Some(6), &[])), Some(refusal));
    }

    #[test]
    fn refusal_from_another_history_ends_the_role_of_the_sender() {
        let (leader, candidate) = (Vote::new_committed(4, 1), Vote::new(4, 1));
        for (sent, answered, adopted) in [
            (leader, Vote::new(7, 1), Vote::new(7, 2)),
            (leader, Vote::new_committed(7, 1), Vote::new(7, 2)),
            (candidate, Vote::new_committed(7, 1), Vote::new(7, 2)),
        ] {
            assert_eq!(vote_after_refusal(sent, answered, 2), adopted);
        }
        for (sent, answered) in [
            (leader, Vote::new_committed(5, 3)),
            (candidate, candidate),
            (candidate, Vote::new(4, 3)),
            (candidate, Vote::new_committed(4, 3)),
        ] {
            assert_eq!(vote_after_refusal(sent, answered, 2), answered);
        }
    }

    #[test]
    fn transfer_overrides_only_the_lease_of_the_leader_that_handed_over() {
        let leader = Vote::new_committed(4, 1);
        let campaign = |leadership_transfer_from| VoteRequest {
            leadership_transfer_from,
            ..VoteRequest::new(Vote::new(5, 2), Some(log_id(6)))
        };
        let received = |sent, own| VoteMessage::from(campaign(sent)).into_request(own);
        assert_eq!(received(Some(leader), leader), campaign(Some(leader)));
        assert_eq!(received(None, leader), campaign(None));
        for own in [
            Vote::new_committed(3, 3),
            Vote::new(4, 3),
            Vote::new_committed(5, 3),
        ] {
            assert_eq!(received(Some(leader), own), campaign(None));
        }
    }
}
