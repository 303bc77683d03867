//! Why a group did not answer a request.

use eggs_proto::Refusal;

/// Why a call to a group failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The group refused the request. A retry would not help, unless a transaction held a lock.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// This process may not send such a request.
    #[error("{}", Refusal::Forbidden)]
    Forbidden,
    /// No replica that could answer was reachable before the deadline.
    #[error("{what} cannot be reached: {cause}")]
    Unreachable { what: String, cause: String },
    /// A replica was reachable but did not answer before the deadline. A change may still happen.
    #[error("no answer from {what} in time")]
    Deadline { what: String },
    /// The cluster does not accept the credential of this process.
    #[error("access denied: {cause}")]
    Unauthorized {
        /// The failure of the handshake.
        cause: String,
    },
    /// The reply does not match the request. This is a bug or an incompatible version.
    #[error("{what} sent an unexpected reply")]
    Protocol { what: String },
}
