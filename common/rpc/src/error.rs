//! Errors of calls, and whether to repeat them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use eggs_proto::{AdmissionVerdict, BODY_BYTES_MAX, PAYLOAD_BYTES_MAX};

/// What is known about a request without a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The server did not execute the request.
    NotExecuted,
    /// The server may have executed the request, or may still do so.
    Unknown,
}

/// Why a call has no reply.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RpcError {
    /// The client could not connect.
    #[error("connect to {address}: {source}")]
    Connect {
        address: SocketAddr,
        /// The cause. All callers that waited for this connection share it.
        source: Arc<io::Error>,
    },
    /// One side does not trust the authority of the other.
    #[error("the credential belongs to another cluster than {address}, or to a replaced authority")]
    Unauthorized { address: SocketAddr },
    /// The server does not accept the credential of this client.
    #[error("{address} refuses this client: {verdict}")]
    NotAdmitted {
        address: SocketAddr,
        verdict: AdmissionVerdict,
    },
    /// The two sides have no protocol version in common, or the server speaks another protocol.
    #[error("{address} speaks an incompatible protocol: {reason}")]
    Version {
        address: SocketAddr,
        /// What the client received instead.
        reason: String,
    },
    /// The reply did not arrive in time.
    #[error("no answer from {address} in time")]
    Deadline {
        address: SocketAddr,
        /// Whether the server may have executed the request.
        delivery: Delivery,
    },
    /// The connection broke before the reply arrived.
    #[error("connection to {address} was lost")]
    Closed {
        address: SocketAddr,
        /// Whether the server may have executed the request.
        delivery: Delivery,
    },
    #[error(
        "a request of {body} + {payload} bytes exceeds the limit of \
         {BODY_BYTES_MAX} + {PAYLOAD_BYTES_MAX}"
    )]
    TooLarge {
        /// Size of the body, in bytes.
        body: usize,
        /// Size of the payload, in bytes.
        payload: usize,
    },
}

impl RpcError {
    /// Returns whether the server may have executed the request.
    pub const fn delivery(&self) -> Delivery {
        match self {
            Self::Deadline { delivery, .. } | Self::Closed { delivery, .. } => *delivery,
            Self::Connect { .. }
            | Self::Unauthorized { .. }
            | Self::NotAdmitted { .. }
            | Self::Version { .. }
            | Self::TooLarge { .. } => Delivery::NotExecuted,
        }
    }

    /// Returns true if a repetition may succeed, on this server or another one.
    ///
    /// If [`RpcError::delivery`] is [`Delivery::Unknown`], repeat only idempotent requests or use
    /// the same request id.
    pub const fn is_retryable(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Deadline { .. } | Self::Closed { .. } => true,
            Self::Unauthorized { .. }
            | Self::NotAdmitted { .. }
            | Self::Version { .. }
            | Self::TooLarge { .. } => false,
        }
    }
}
