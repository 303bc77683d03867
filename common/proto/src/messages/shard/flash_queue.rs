//! The queues in which files wait for the policy `hdd` (ADR 136). All of these messages need
//! [`COLLECTION_QUEUES`](crate::COLLECTION_QUEUES).
//!
//! The shard of a file queues it for each directory that has a name of it, also for a directory of
//! another shard.

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest, JobProgress};
use crate::{AgePolicy, Attributes, Feature, FileTime, InodeId, InodeKind, Time};

/// Most directories, and most files, in one [`SettleFlashQueues`].
pub const SETTLED_ROWS_MAX: usize = 1024;
/// Most files that one [`FillFlashQueues`] reads.
pub const FILLED_FILES_MAX: usize = 1024;

/// A file that may have blocks on flash. A queue has the order of this type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueuedFile {
    /// The date from which its age counts.
    pub written: Time,
    pub file: InodeId,
}

impl QueuedFile {
    /// Returns `None` for an inode without blocks.
    pub fn of_inode(inode: &Attributes) -> Option<Self> {
        (inode.inode.kind() == InodeKind::File && inode.physical_bytes > 0).then(|| Self {
            written: AgePolicy::written_at(inode),
            file: inode.inode,
        })
    }
}

/// A part of the queue of one directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlashQueuePage {
    /// The oldest file comes first.
    pub files: Vec<QueuedFile>,
    /// Whether there may be more.
    pub more: bool,
}

/// Which queues a shard lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueSelection {
    All,
    /// Those that have got a file since a collector last settled them.
    Grown,
}

/// Queues the files that the shard has already, a bounded number per request. From the first
/// request on, the shard keeps its queues current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FillFlashQueues;

impl ChangeRequest for FillFlashQueues {
    type Reply = JobProgress;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::COLLECTION_QUEUES)
    }
}

/// Tells the shard what the collector has dealt with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleFlashQueues {
    /// [The last change](super::Usage::changed) of the shard before the collector looked. The shard
    /// keeps what it has queued later.
    pub seen: FileTime,
    /// The queues of these directories no longer count as grown.
    pub queues: Vec<InodeId>,
    /// These files have no block on flash, and leave the queue of their directory.
    pub files: Vec<(InodeId, QueuedFile)>,
}

impl ChangeRequest for SettleFlashQueues {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::COLLECTION_QUEUES)
    }
}
