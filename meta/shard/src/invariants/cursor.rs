//! The position of fsck, with its sums so far.
//!
//! The client sends it back with each request. A forged position only spoils the client's own
//! fsck.

use eggs_machine::Fault;
use eggs_proto::fsck::FsckCursor;
use eggs_proto::{FSCK_CURSOR_BYTES_MAX, InvalidArgument, Refusal, Time, decode, encode};
use serde::{Deserialize, Serialize};

use super::tally::InodeTally;
use crate::records::ShardCounters;
use crate::state::StateReader;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FsckPosition {
    /// Log time of the shard's last change when fsck began.
    pub(super) began: Time,
    /// Sums over all inodes and garbage so far. The next numbers are one above the largest found.
    pub(super) sums: ShardCounters,
    pub(super) at: FsckStage,
}

/// The next part of fsck. It reads the tables inode by inode, then the indexes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum FsckStage {
    /// The next inode with any record, from this number on.
    Inodes {
        from: u64,
    },
    LargeInode(Box<InodeProgress>),
    /// The index of deadlines, from a key on.
    Deadlines {
        from: Vec<u8>,
    },
    Garbage {
        from: Vec<u8>,
    },
    /// The index of files by disk.
    Disks {
        from: Vec<u8>,
    },
    /// The lists of extents that share blocks.
    Sharers {
        from: Vec<u8>,
    },
    Drafts {
        from: Vec<u8>,
    },
    Names {
        from: Vec<u8>,
    },
    /// The snapshots, with the balance of references to frozen files so far.
    Snapshots {
        from: Vec<u8>,
        unclaimed: i64,
    },
    End,
}

/// The position within a large inode.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct InodeProgress {
    pub(super) inode: u64,
    pub(super) part: InodePart,
    pub(super) from: Vec<u8>,
    pub(super) tally: InodeTally,
    /// The inode record when its fsck began, or empty. The counts from earlier pages hold as long
    /// as it stays the same.
    pub(super) record: Vec<u8>,
    pub(super) stability: InodeStability,
}

/// The tables with records of an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum InodePart {
    Dentries,
    Versions,
    Extents,
    Children,
    Xattrs,
    References,
}

/// Whether an inode has changed since its first page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum InodeStability {
    Unchanged,
    Changed,
}

impl FsckPosition {
    pub(super) fn begin(read: StateReader<'_>) -> Result<Self, Fault> {
        Ok(Self {
            began: read.counters()?.now,
            sums: ShardCounters::default(),
            at: FsckStage::Inodes { from: 0 },
        })
    }

    pub(super) fn encode(&self) -> FsckCursor {
        FsckCursor(encode(self))
    }

    pub(super) fn decode(cursor: &FsckCursor) -> Result<Self, Refusal> {
        if cursor.0.len() > FSCK_CURSOR_BYTES_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List));
        }
        decode(&cursor.0).map_err(|_| Refusal::Invalid(InvalidArgument::Encoding))
    }
}
