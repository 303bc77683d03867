//! The messages of the consensus as they travel between replicas, and their conversion to and from
//! openraft's types. They are our own structs, so a new version of openraft cannot change their
//! bytes. Log ids and entries have the same form as on disk.
//!
//! **Invariant:** a replica of any release decodes these messages. Their bytes never change.

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use crate::storage::codec::{StoredApplied, StoredEntry, StoredLogId};
use crate::types::{SnapshotMeta, TypeConfig, Vote};

/// A vote, in the bytes that openraft gave it in release 0.3.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVote {
    term: u64,
    /// No release sends `None`. A disk has this number without the byte of the option.
    node: Option<u64>,
    committed: bool,
}

impl From<Vote> for WireVote {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: Some(vote.leader_id.voted_for),
            committed: vote.committed,
        }
    }
}

impl From<WireVote> for Vote {
    fn from(sent: WireVote) -> Self {
        let mut vote = Self::new(sent.term, sent.node.unwrap_or_default());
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
    /// The follower has the entries up to this one. No release sends this.
    PartialSuccess(Option<StoredLogId>),
    /// The follower lacks the previous entry.
    Conflict,
    /// The follower knows a later leader or candidate.
    HigherVote(WireVote),
}

impl From<AppendEntriesResponse<TypeConfig>> for AppendAnswer {
    fn from(response: AppendEntriesResponse<TypeConfig>) -> Self {
        match response {
            AppendEntriesResponse::Success => Self::Success,
            AppendEntriesResponse::PartialSuccess(id) => Self::PartialSuccess(id.map(Into::into)),
            AppendEntriesResponse::Conflict => Self::Conflict,
            AppendEntriesResponse::HigherVote(vote) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<AppendAnswer> for AppendEntriesResponse<TypeConfig> {
    fn from(answer: AppendAnswer) -> Self {
        match answer {
            AppendAnswer::Success => Self::Success,
            AppendAnswer::PartialSuccess(id) => Self::PartialSuccess(id.map(Into::into)),
            AppendAnswer::Conflict => Self::Conflict,
            AppendAnswer::HigherVote(vote) => Self::HigherVote(vote.into()),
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
            is_transfer: request.leadership_transfer,
        }
    }
}

impl From<VoteMessage> for VoteRequest<TypeConfig> {
    fn from(message: VoteMessage) -> Self {
        Self {
            vote: message.vote.into(),
            last_log_id: message.last_log.map(Into::into),
            leadership_transfer: message.is_transfer,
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

impl From<VoteAnswer> for VoteResponse<TypeConfig> {
    fn from(answer: VoteAnswer) -> Self {
        Self {
            vote: answer.vote.into(),
            vote_granted: answer.is_granted,
            last_log_id: answer.last_log.map(Into::into),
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
