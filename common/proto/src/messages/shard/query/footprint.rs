//! What the answer to a query depends on.
//!
//! Clients and leaders decide by this alone where a query goes and what it waits for.

use super::TestLock;
use crate::{InodeId, Name};

/// What a query reads, judged by the request alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueryFootprint<'a> {
    pub input: QueryInput<'a>,
    pub clock: QueryClock,
}

/// The part of a shard that a query reads. If another client has a draft, a delegation or a lock
/// there, the leader recalls it before it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryInput<'a> {
    /// One name of a directory.
    Entry(InodeId, &'a Name),
    /// A path that begins in a directory.
    Path(InodeId, &'a [Name]),
    /// All names of a directory.
    Listing(InodeId),
    /// The old versions in a directory.
    OldVersions(InodeId),
    /// The attributes of an inode. Those of a directory change with its names.
    Attributes(InodeId),
    /// The current extents or the extended attributes of an inode.
    Content(InodeId),
    /// The locks of a file that are in the way of this one.
    Locks(&'a TestLock),
    /// The parent and the policies of a directory, which its names do not affect.
    Policies(InodeId),
    /// Something else about an inode. The leader recalls nothing for it.
    Record(InodeId),
    /// Records from anywhere in the shard. The leader recalls nothing for it.
    Shard,
    /// So many records that the query keeps a replica busy for long. Only the leader answers it.
    Check,
}

/// Whether the answer depends on the steady time, because deadlines pass between changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryClock {
    Unused,
    /// The time of the replica that answers is good enough.
    Replica,
    /// The answer needs the present time, which only the leader knows.
    Leader,
}

impl<'a> QueryFootprint<'a> {
    /// The footprint of a query whose answer does not depend on the time.
    pub const fn of(input: QueryInput<'a>) -> Self {
        let clock = QueryClock::Unused;
        Self { input, clock }
    }

    #[must_use]
    pub const fn with_clock(self, clock: QueryClock) -> Self {
        Self { clock, ..self }
    }

    /// Returns true if a follower must not answer the query.
    pub fn needs_leader(&self) -> bool {
        self.clock == QueryClock::Leader || self.input == QueryInput::Check
    }
}

impl QueryInput<'_> {
    /// The inode that is read; `None` for the whole shard.
    pub const fn subject(self) -> Option<InodeId> {
        match self {
            Self::Entry(inode, _)
            | Self::Path(inode, _)
            | Self::Listing(inode)
            | Self::OldVersions(inode)
            | Self::Attributes(inode)
            | Self::Content(inode)
            | Self::Policies(inode)
            | Self::Record(inode) => Some(inode),
            Self::Locks(test) => Some(test.file),
            Self::Shard | Self::Check => None,
        }
    }
}
