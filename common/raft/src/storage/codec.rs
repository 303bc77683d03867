//! The disk format of Raft's data. It is our own encoding, so a new version of openraft cannot
//! change it. The messages between replicas use the same structs, except for votes.
//!
//! **Invariant:** every later version decodes the records of every earlier one. Changes only append
//! variants, because a new field would also change the messages.

use std::collections::BTreeSet;

use bytes::Bytes;
use eggs_proto::encode;
use openraft::entry::EntryPayload;
use serde::{Deserialize, Serialize};

use crate::types::{LogEntry, LogId, Membership, Proposal, StoredMembership, Vote};

/// A stored value does not decode.
#[derive(Debug, thiserror::Error)]
#[error("{what} does not decode: {cause}")]
pub(crate) struct Undecodable {
    what: &'static str,
    cause: String,
}

/// Term and index of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredLogId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

impl From<LogId> for StoredLogId {
    fn from(id: LogId) -> Self {
        Self {
            term: **id.committed_leader_id(),
            index: id.index(),
        }
    }
}

impl From<StoredLogId> for LogId {
    fn from(id: StoredLogId) -> Self {
        Self::new_term_index(id.term, id.index)
    }
}

#[derive(Serialize, Deserialize)]
struct StoredVote {
    term: u64,
    node: u64,
    committed: bool,
}

impl From<Vote> for StoredVote {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: vote.leader_id.voted_for,
            committed: vote.committed,
        }
    }
}

impl From<StoredVote> for Vote {
    fn from(stored: StoredVote) -> Self {
        let mut vote = Self::new(stored.term, stored.node);
        vote.committed = stored.committed;
        vote
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredMembers {
    configs: Vec<BTreeSet<u64>>,
    nodes: BTreeSet<u64>,
}

impl From<&Membership> for StoredMembers {
    fn from(membership: &Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(node, _)| *node).collect(),
        }
    }
}

impl StoredMembers {
    fn into_membership(self) -> Membership {
        Membership::new_with_defaults(self.configs, self.nodes)
    }
}

#[derive(Serialize, Deserialize)]
enum StoredPayload {
    Blank,
    Commands(Bytes),
    Members(StoredMembers),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredEntry {
    id: StoredLogId,
    payload: StoredPayload,
}

impl From<&LogEntry> for StoredEntry {
    fn from(entry: &LogEntry) -> Self {
        let payload = match &entry.payload {
            EntryPayload::Blank => StoredPayload::Blank,
            EntryPayload::Normal(proposal) => StoredPayload::Commands(proposal.0.clone()),
            EntryPayload::Membership(members) => StoredPayload::Members(members.into()),
        };
        Self {
            id: entry.log_id.into(),
            payload,
        }
    }
}

impl From<StoredEntry> for LogEntry {
    fn from(stored: StoredEntry) -> Self {
        let payload = match stored.payload {
            StoredPayload::Blank => EntryPayload::Blank,
            StoredPayload::Commands(bytes) => EntryPayload::Normal(Proposal(bytes)),
            StoredPayload::Members(members) => EntryPayload::Membership(members.into_membership()),
        };
        Self {
            log_id: stored.id.into(),
            payload,
        }
    }
}

/// The last applied membership, and the id of its entry.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StoredApplied {
    members_id: Option<StoredLogId>,
    members: StoredMembers,
}

impl From<&StoredMembership> for StoredApplied {
    fn from(stored: &StoredMembership) -> Self {
        Self {
            members_id: stored.log_id().map(StoredLogId::from),
            members: stored.membership().into(),
        }
    }
}

impl From<StoredApplied> for StoredMembership {
    fn from(stored: StoredApplied) -> Self {
        Self::new(
            stored.members_id.map(LogId::from),
            stored.members.into_membership(),
        )
    }
}

fn decode<'a, T: Deserialize<'a>>(what: &'static str, bytes: &'a [u8]) -> Result<T, Undecodable> {
    postcard::from_bytes(bytes).map_err(|cause| Undecodable {
        what,
        cause: cause.to_string(),
    })
}

pub(crate) fn encode_entry(entry: &LogEntry) -> Vec<u8> {
    encode(&StoredEntry::from(entry))
}

pub(crate) fn decode_entry(bytes: &[u8]) -> Result<LogEntry, Undecodable> {
    Ok(decode::<StoredEntry>("a log record", bytes)?.into())
}

pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    encode(&StoredVote::from(*vote))
}

pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, Undecodable> {
    Ok(decode::<StoredVote>("a vote", bytes)?.into())
}

pub(crate) fn encode_log_id(id: &LogId) -> Vec<u8> {
    encode(&StoredLogId::from(*id))
}

pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, Undecodable> {
    Ok(decode::<StoredLogId>("a log id", bytes)?.into())
}

pub(crate) fn encode_membership(stored: &StoredMembership) -> Vec<u8> {
    encode(&StoredApplied::from(stored))
}

pub(crate) fn decode_membership(bytes: &[u8]) -> Result<StoredMembership, Undecodable> {
    Ok(decode::<StoredApplied>("a membership", bytes)?.into())
}
