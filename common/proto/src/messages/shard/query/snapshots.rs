//! Queries about snapshots and what they hold.

use serde::{Deserialize, Serialize};

use super::{DirectoryCursor, QueryFootprint, QueryInput, QueryRequest};
use crate::InodeId;
use crate::shard::{
    DirectoryDifferences, FrozenInode, FrozenPage, FrozenSelection, HeldSpacePage, HoldingFile,
    InodePage,
};
use crate::snapshot::{SnapshotCatalog, SnapshotRange, ThinnedSchedule};

/// The snapshots and the schedule of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetCatalog {
    pub tree: InodeId,
}

impl QueryRequest for GetCatalog {
    type Reply = SnapshotCatalog;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.tree))
    }
}

/// Directories of the shard that have snapshots or a schedule, by their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitCatalogs {
    /// The last entry of the previous page.
    pub after: Option<InodeId>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for VisitCatalogs {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// The ranges of snapshots for which this shard keeps inodes, deleted or not. The listing has ended
/// if the page is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitSnapshots {
    /// The last entry of the previous page.
    pub after: Option<SnapshotRange>,
}

impl QueryRequest for VisitSnapshots {
    type Reply = Vec<SnapshotRange>;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// The first of these frozen inodes, as many as fit into a reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribeFrozen {
    /// At most `FROZEN_BATCH_MAX` inodes.
    pub inodes: Vec<InodeId>,
}

impl QueryRequest for DescribeFrozen {
    type Reply = Vec<FrozenInode>;

    fn footprint(&self) -> QueryFootprint<'_> {
        let first = self.inodes.first().copied();
        QueryFootprint::of(first.map_or(QueryInput::Shard, QueryInput::Record))
    }
}

/// A page of a frozen directory, with digests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListFrozen {
    /// The frozen directory.
    pub dir: InodeId,
    /// The smallest sort key that the page may have.
    #[serde(with = "serde_bytes")]
    pub from: Vec<u8>,
    pub selection: FrozenSelection,
}

impl QueryRequest for ListFrozen {
    type Reply = FrozenPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.dir))
    }
}

/// The content on this shard that only snapshots hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SumHeldSpace {
    /// The `next` of the previous page.
    pub after: Option<(InodeId, InodeId)>,
}

impl QueryRequest for SumHeldSpace {
    type Reply = HeldSpacePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// A part of a directory, with all that a copy of its files needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListImages {
    /// The directory. It is in no snapshot.
    pub dir: InodeId,
    /// A frozen copy of it. The page then has only what differs from that.
    pub unless: Option<InodeId>,
    /// The `next` of the previous page.
    pub after: Option<DirectoryCursor>,
}

impl QueryRequest for ListImages {
    type Reply = DirectoryDifferences;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Listing(self.dir))
    }
}

/// The frozen files that have content of this file or old version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListHoldingFiles {
    pub file: InodeId,
}

impl QueryRequest for ListHoldingFiles {
    type Reply = Vec<HoldingFile>;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}

/// The whole schedule of a directory. [`GetCatalog`] leaves its periods out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetSchedule {
    pub tree: InodeId,
}

impl QueryRequest for GetSchedule {
    type Reply = Option<ThinnedSchedule>;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.tree))
    }
}
