//! Advisory locks between clients (ADR 68).

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeInput, ChangeRequest};
use crate::{Feature, InodeId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockKind {
    /// Excludes exclusive locks.
    Shared,
    /// Excludes all other locks.
    Exclusive,
}

/// Locks of different spaces never conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockSpace {
    /// The locks of `flock(2)`.
    Flock,
    /// The record locks of `fcntl(2)`.
    Record,
    /// The turn to commit. A client takes it after a conflict, so that faster writers cannot starve
    /// it. The shard refuses the commits of other clients with `Locked` meanwhile. A shared turn
    /// keeps the content as it is, so the shard then also refuses to save or publish a replacement.
    Turn,
    /// A mount has the file open. The collector leaves it alone, whatever its retention is.
    Open,
    /// The holder answers recalls, so its locks may be more than its programs have. A request that
    /// meets one of them waits for that answer. It needs [`RECALLED_LOCKS`](crate::RECALLED_LOCKS).
    Recall,
}

/// A lock of some bytes of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LockRange {
    pub space: LockSpace,
    pub first: u64,
    /// The last byte, not before the first one.
    pub last: u64,
    pub kind: LockKind,
}

impl LockRange {
    /// The only lock of [`LockSpace::Recall`].
    pub const RECALLABLE: Self = Self::whole(LockSpace::Recall, LockKind::Shared);

    /// The lock of a mount that has a file open. It keeps the file and this version of it.
    pub const fn open_version(version: InodeId) -> Self {
        Self {
            space: LockSpace::Open,
            first: version.get(),
            last: version.get(),
            kind: LockKind::Shared,
        }
    }

    pub const fn whole(space: LockSpace, kind: LockKind) -> Self {
        Self {
            space,
            first: 0,
            last: u64::MAX,
            kind,
        }
    }

    /// Returns true if both cover a byte in the same space.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.space == other.space && self.first <= other.last && other.first <= self.last
    }

    /// Returns true if two holders cannot have these locks at the same time.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.overlaps(other) && (self.kind, other.kind) != (LockKind::Shared, LockKind::Shared)
    }
}

/// Sets all locks that one client has of a file. The client resolves conflicts between its own
/// processes.
///
/// The reply is a conflicting lock of another client, and then nothing has changed. Otherwise the
/// locks last for [`LOCK_LEASE_MS`](crate::LOCK_LEASE_MS), or for [`TURN_MS`](crate::TURN_MS) if
/// one is a turn. Refused with `Invalid(List)` if there are too many.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetLocks {
    /// A file of this shard. It need not exist any more.
    pub file: InodeId,
    /// The client. The number is random, and no reply contains it.
    pub client: u64,
    /// Whether the client believes that it has locks of the file. Refused with `Expired` if the
    /// shard has dropped them, so that another client may have had them.
    pub continues: bool,
    /// At most [`LOCK_RANGES_MAX`](crate::LOCK_RANGES_MAX); none to unlock.
    pub locks: Vec<LockRange>,
}

impl ChangeRequest for SetLocks {
    type Reply = Option<LockRange>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        let input = match self.locks.is_empty() {
            true => ChangeInput::Nothing,
            false => ChangeInput::File(self.file),
        };
        ChangeFootprint {
            input,
            ..ChangeFootprint::names_file(self.file)
        }
    }

    fn feature(&self) -> Option<&'static Feature> {
        self.is_recallable().then_some(&crate::RECALLED_LOCKS)
    }
}

impl SetLocks {
    /// The owner as which a client awaits the recalls of its locks, apart from those of its drafts.
    pub const fn recall_owner(client: u64) -> u64 {
        !client
    }

    /// Returns true if the client answers recalls. Its request then waits for no other holder,
    /// because two of them could wait for each other. After a conflict it sends `TestLock`.
    pub fn is_recallable(&self) -> bool {
        self.locks.iter().any(|it| it.space == LockSpace::Recall)
    }
}
