//! Access to the dashboard: sign-in codes, sessions, and tokens for metrics (ADR 83).
//!
//! Each is a random token. The registry replicates its hash, together with what it grants.
//!
//! **Invariant:** no message, Raft log or backup contains a token.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Time;
use crate::registry::TypedRequest;

/// How long a code can be used, in milliseconds.
pub const SIGN_IN_CODE_MS: u64 = 10 * 60_000;
/// How long a session lasts, in milliseconds.
pub const SESSION_MS: u64 = 12 * 3_600_000;
/// Most sessions of one role, and most codes. A further one displaces another.
pub const SESSIONS_MAX: usize = 256;
pub const METRICS_TOKENS_MAX: usize = 64;
/// Longest name of a token for metrics, in bytes.
pub const TOKEN_NAME_BYTES_MAX: usize = 64;

/// What a person may do on the dashboard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DashboardRole {
    /// Has the client secret: may read and change files and policies.
    User,
    /// Has the cluster secret: may also change the state of disks.
    Operator,
}

impl DashboardRole {
    pub const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Operator => "operator",
        }
    }
}

/// Returns the text of a new token. The bytes must come from the kernel's random generator.
pub fn token_text(random: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(random))
}

/// Returns true if a token for metrics may have this name.
pub fn is_token_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=TOKEN_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// SHA-256 of the text of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

impl TokenHash {
    pub fn of_token(token: &str) -> Self {
        Self(Sha256::digest(token).into())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenKind {
    /// Starts a session, once.
    Code(DashboardRole),
    /// Accompanies each request of a browser.
    Session(DashboardRole),
    /// Reads metrics and status until an operator revokes it.
    Metrics {
        /// The name by which operators know it.
        name: String,
    },
}

/// What the registry knows about a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    pub kind: TokenKind,
    /// The name of the credential that asked for the token, or for the code of this session.
    pub holder: String,
    /// When the registry accepted the token.
    pub issued: Time,
}

impl TokenRecord {
    /// The time from which the token is refused, if there is one.
    pub const fn expires_at(&self) -> Option<Time> {
        match self.kind {
            TokenKind::Code(_) => Some(self.issued.plus_ms(SIGN_IN_CODE_MS)),
            TokenKind::Session(_) => Some(self.issued.plus_ms(SESSION_MS)),
            TokenKind::Metrics { .. } => None,
        }
    }
}

/// Exchanges a sign-in code for a session. Refused with `NotFound` unless the code is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeExchange {
    pub code: TokenHash,
    pub session: TokenHash,
}

impl TypedRequest for CodeExchange {
    type Reply = TokenRecord;
}
