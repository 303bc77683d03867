//! Converts errors of Raft to errors of the protocol.

use eggs_proto::{CallError, InvalidArgument, Refusal};
use eggs_raft::{ProposeError, ReadError};

/// The error for the client if a proposal failed.
pub fn propose_error(error: ProposeError) -> CallError {
    match error {
        ProposeError::NotLeader { leader } => CallError::NotLeader { leader },
        ProposeError::Overloaded => CallError::Overloaded,
        ProposeError::Deadline => CallError::Deadline,
        error @ ProposeError::Restoring => CallError::Unavailable(error.to_string()),
        ProposeError::Stopped => stopped_error(),
        ProposeError::TooLarge => CallError::Refused(Refusal::Invalid(InvalidArgument::Range)),
    }
}

/// The error for the client if a read failed.
pub fn read_error(error: ReadError) -> CallError {
    match error {
        ReadError::NotLeader { leader } => CallError::NotLeader { leader },
        ReadError::Deadline => CallError::Deadline,
        ReadError::Overloaded => CallError::Overloaded,
        error @ ReadError::Restoring => CallError::Unavailable(error.to_string()),
        ReadError::Stopped => stopped_error(),
    }
}

fn stopped_error() -> CallError {
    CallError::Unavailable("the replica is stopping".into())
}
