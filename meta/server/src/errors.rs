//! Encodes replies, and logs suspicious ones.

use bytes::Bytes;
use eggs_proto::{CallError, CallResult, Refusal, encode};
use eggs_raft::Group;
use eggs_rpc::{Peer, Reply};
use serde::Serialize;

/// Logs replies that only a faulty or malicious peer causes.
pub(crate) fn log_bad_peer<T>(peer: &Peer, answer: &CallResult<T>) {
    if let Err(error) = answer
        && error.is_suspicious()
    {
        peer.log_violation(error);
    }
}

pub(crate) fn encode_reply<T: Serialize>(answer: &CallResult<T>) -> Reply {
    Reply {
        body: Bytes::from(encode(answer)),
        payload: Bytes::new(),
    }
}

pub(crate) fn outcome_label<T>(answer: &CallResult<T>) -> &'static str {
    match answer {
        Ok(_) => "ok",
        Err(CallError::Refused(Refusal::Denied(_))) => "denied",
        Err(CallError::Refused(_)) => "refused",
        Err(CallError::NotLeader { .. }) => "not_leader",
        Err(CallError::NotHosted) => "not_hosted",
        Err(CallError::Overloaded) => "overloaded",
        Err(CallError::Deadline) => "deadline",
        Err(CallError::Unavailable(_)) => "unavailable",
        Err(CallError::Malformed) => "malformed",
        Err(CallError::Forbidden) => "forbidden",
    }
}

/// Sends the client to the leader, unless this replica believes that it leads.
pub(crate) fn require_leader(group: &Group) -> CallResult<()> {
    if group.is_leader() {
        return Ok(());
    }
    let leader = group.leader();
    Err(CallError::NotLeader { leader })
}
