//! Advisory locks between clients (ADR 64).

use serde::{Deserialize, Serialize};

use crate::{InodeId, Name};

/// The kind of an advisory lock, as in `flock(2)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockKind {
    /// Excludes exclusive locks.
    Shared,
    /// Excludes all other locks.
    Exclusive,
}

/// Names one lock. Locks of the same client never conflict: the client keeps its users apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// The client. The number is random, and no reply contains it.
    pub client: u64,
    /// A number that the client uses only once.
    pub serial: u64,
}

/// What happens to a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockAction {
    /// Takes it for [`LOCK_LEASE_MS`](crate::LOCK_LEASE_MS). Refused with `Exists` if another
    /// client has a conflicting one, and with `Invalid(List)` if there are too many.
    Take(LockKind),
    /// Extends it to that time from now. Refused with `NotFound` if it has ended.
    Renew,
    /// Ends it. Refused with `NotFound` if it has ended.
    End,
}

/// Takes, renews or ends an advisory lock. The name need not exist, and no other change looks at
/// the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockName {
    /// A directory of this shard.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// The lock.
    pub holder: LockHolder,
    /// What happens to it.
    pub action: LockAction,
}
