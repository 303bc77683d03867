//! The list of all queries of a shard. Each request is in the file of its subject, and states there
//! what it replies and what it reads.

mod footprint;
mod inodes;
mod maintenance;
mod names;
mod snapshots;

use serde::{Deserialize, Serialize};

use super::{ShardReply, SortedListing};

pub use footprint::{QueryClock, QueryFootprint, QueryInput};
pub use inodes::*;
pub use maintenance::*;
pub use names::*;
pub use snapshots::*;

/// A linearizable read of a shard.
pub trait QueryRequest: Into<ShardQuery> {
    /// What the shard replies unless it refuses the query.
    type Reply: Into<ShardReply> + TryFrom<ShardReply>;

    /// What the answer depends on.
    fn footprint(&self) -> QueryFootprint<'_>;
}

/// Calls the macro `$generate` with the list of all queries: `Kind(Request)`.
///
/// The position of a query is its number on the wire: add new ones at the end.
#[macro_export]
macro_rules! shard_queries {
    ($generate:ident) => {
        $generate! {
            Lookup(LookupName),
            Stat(StatInode),
            List(ListDirectory),
            ReadLink(ReadLink),
            Extents(ListExtents),
            Directory(DescribeDirectory),
            Versions(ListVersions),
            VisitTransients(VisitTransients),
            VisitDirectories(VisitDirectories),
            VisitFiles(VisitFiles),
            VisitGarbage(VisitGarbage),
            FilesOnDisk(FilesOnDisk),
            Usage(GetUsage),
            Walk(WalkPath),
            GetXattr(GetXattr),
            ListXattrs(ListXattrs),
            Fsck(CheckRecords),
            Tree(GetTreeTotals),
            FsckTrees(CheckTrees),
            TestLock(TestLock),
            Owners(GetOwners),
            ListSorted(SortedListing),
            VisitVersionDirectories(VisitVersionDirectories),
            Catalog(GetCatalog),
            VisitCatalogs(VisitCatalogs),
            VisitSnapshots(VisitSnapshots),
            DescribeFrozen(DescribeFrozen),
            ListFrozen(ListFrozen),
            HeldSpace(SumHeldSpace),
            Subdirectories(ListSubdirectories),
            ListImages(ListImages),
            HoldingFiles(ListHoldingFiles),
            Settings(GetDirectorySettings),
            Policies(GetPolicies),
            Forms(GetForms),
            QueuedVersions(ListQueuedVersions),
            Schedule(GetSchedule),
            Uses(GetUses),
            VisitFlashQueues(VisitFlashQueues),
            FlashQueue(ListFlashQueue),
        }
    };
}

macro_rules! define {
    ($($kind:ident($request:ty),)*) => {
        request_enum! {
            /// Any query.
            ShardQuery: $($kind($request),)*
        }

        impl QueryRequest for ShardQuery {
            type Reply = ShardReply;

            fn footprint(&self) -> QueryFootprint<'_> {
                match self {
                    $(Self::$kind(request) => request.footprint(),)*
                }
            }
        }
    };
}

shard_queries!(define);

impl ShardQuery {
    /// The inode that it is about; `None` if it is about the whole shard.
    pub fn subject(&self) -> Option<crate::InodeId> {
        self.footprint().input.subject()
    }
}
