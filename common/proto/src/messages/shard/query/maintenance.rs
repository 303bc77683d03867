//! Queries of the collector and of fsck.

use serde::{Deserialize, Serialize};

use super::{QueryClock, QueryFootprint, QueryInput, QueryRequest};
use crate::fsck::{FsckCursor, FsckPage, TreeCursor, TreeFsckPage};
use crate::shard::{
    FileOwners, FlashQueuePage, GarbagePage, InodePage, QueueSelection, QueuedFile, TransientPage,
    Usage, UseRecords, VersionKey, VersionPage, VersionQueue,
};
use crate::{BlockId, DiskId, InodeId, Time};

/// Transient files in order of their deadlines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitTransients {
    /// The last entry of the previous page.
    pub after: Option<(Time, InodeId)>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitTransients {
    type Reply = TransientPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard).with_clock(QueryClock::Replica)
    }
}

/// Directories of the shard in order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitDirectories {
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitDirectories {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// Files and symlinks of the shard in order of their ids, transient ones included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitFiles {
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitFiles {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// Servers only: blocks to be erased, with capabilities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitGarbage {
    /// The last entry of the previous page.
    pub after: Option<BlockId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitGarbage {
    type Reply = GarbagePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// Files that have blocks on a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesOnDisk {
    pub disk_id: DiskId,
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for FilesOnDisk {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// Counters of the shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetUsage;

impl QueryRequest for GetUsage {
    type Reply = Usage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard).with_clock(QueryClock::Replica)
    }
}

/// Checks a part of the shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRecords {
    /// Where to resume; `None` for the beginning.
    pub after: Option<FsckCursor>,
    /// Number of records to check, roughly. At most `FSCK_RECORDS_MAX`.
    pub limit: u32,
}

impl QueryRequest for CheckRecords {
    type Reply = FsckPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Check)
    }
}

/// The totals that directories of the shard store for their children, and those to be reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckTrees {
    /// Where to resume; `None` for the beginning.
    pub after: Option<TreeCursor>,
    /// Most directories and most children, at most `LIST_ENTRIES_MAX`.
    pub limit: u32,
}

impl QueryRequest for CheckTrees {
    type Reply = TreeFsckPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Check)
    }
}

/// Where the names of a published file or a draft are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetOwners {
    pub file: InodeId,
}

impl QueryRequest for GetOwners {
    type Reply = FileOwners;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.file))
    }
}

/// Like [`VisitDirectories`], only those with old versions. The others cost nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitVersionDirectories {
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
    /// An earlier [`ChangeCounts::versions`](crate::shard::ChangeCounts::versions). The shard lists
    /// only the directories whose old versions have changed since, if it still knows them all.
    pub since: Option<u64>,
}

impl QueryRequest for VisitVersionDirectories {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// Old versions in a queue of a directory, in its order. Refused with `NotFound` until
/// [`QueueVersions`](crate::shard::QueueVersions) has finished. It needs
/// [`COLLECTION_QUEUES`](crate::COLLECTION_QUEUES).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListQueuedVersions {
    pub dir: InodeId,
    pub queue: VersionQueue,
    /// The earliest [time in the queue](crate::shard::VersionQueue::place_of).
    pub from: Time,
    /// The last entry of the previous page, which has that time.
    pub after: Option<VersionKey>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for ListQueuedVersions {
    type Reply = VersionPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.dir))
    }
}

/// The records of up to [`USE_BATCH_MAX`](crate::last_use::USE_BATCH_MAX) subjects. It needs
/// [`LAST_USE`](crate::LAST_USE).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetUses {
    pub subjects: Vec<InodeId>,
}

impl QueryRequest for GetUses {
    type Reply = UseRecords;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard).with_clock(QueryClock::Leader)
    }
}

/// Directories of any shard for which this shard has queued files. Refused with `NotFound` until
/// [`FillFlashQueues`](crate::shard::FillFlashQueues) has finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitFlashQueues {
    pub selection: QueueSelection,
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitFlashQueues {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// The files that this shard has queued for a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListFlashQueue {
    pub dir: InodeId,
    /// The last entry of the previous page.
    pub after: Option<QueuedFile>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for ListFlashQueue {
    type Reply = FlashQueuePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}
