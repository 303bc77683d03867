//! Why a group did not answer a request.

use std::fmt::Display;

use eggs_proto::Refusal;
use eggs_proto::decode;
use serde::de::DeserializeOwned;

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
    /// A reply breaks the protocol. This is a bug or an incompatible version.
    #[error("{what} sent {problem}")]
    Protocol { what: String, problem: &'static str },
}

impl GroupError {
    /// `problem` says what `sender` has sent, such as "an empty page".
    pub fn protocol(sender: impl Display, problem: &'static str) -> Self {
        let what = sender.to_string();
        Self::Protocol { what, problem }
    }
}

/// Decodes the body of a reply.
pub fn decode_reply<T: DeserializeOwned>(
    sender: impl Display,
    body: &[u8],
) -> Result<T, GroupError> {
    decode(body).map_err(|_| GroupError::protocol(sender, "a reply that does not decode"))
}

/// Takes the reply that a request expects out of the enum of all replies.
pub fn extract_reply<T: TryFrom<Any>, Any>(
    sender: impl Display,
    reply: Any,
) -> Result<T, GroupError> {
    T::try_from(reply).map_err(|_| GroupError::protocol(sender, "the reply to another request"))
}
