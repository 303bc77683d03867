//! Queries about one file, symlink or directory.

use serde::{Deserialize, Serialize};

use super::{QueryClock, QueryFootprint, QueryInput, QueryRequest};
use crate::redundancy::ExtentForms;
use crate::shard::{DirectoryInfo, ExtentPage, LockRange, SymlinkTarget, XattrValue};
use crate::tree::TreeTotals;
use crate::{Attributes, Cookie, DirectorySettings, InodeId, Xattr, XattrName};

/// Attributes. Transient files are found too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatInode {
    pub inode: InodeId,
}

impl QueryRequest for StatInode {
    type Reply = Attributes;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Attributes(self.inode))
    }
}

/// Target of a symlink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadLink {
    pub inode: InodeId,
}

impl QueryRequest for ReadLink {
    type Reply = SymlinkTarget;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.inode))
    }
}

/// Extents from the one that holds byte `offset` on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListExtents {
    pub file: InodeId,
    /// First byte of interest.
    pub offset: u64,
    /// The maximum number of extents.
    pub limit: u32,
    /// To read a transient file.
    pub cookie: Option<Cookie>,
    /// The version to read; `None` for the current one. Refused with `NoVersion` if the file
    /// has another one by now, and this one is gone.
    pub version: Option<InodeId>,
}

impl QueryRequest for ListExtents {
    type Reply = ExtentPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        let input = match self.version {
            None => QueryInput::Content(self.file),
            Some(_) => QueryInput::Record(self.file),
        };
        QueryFootprint::of(input).with_clock(QueryClock::Replica)
    }
}

impl ListExtents {
    /// Up to `limit` extents of a published file, from the byte `offset` on.
    pub const fn current(file: InodeId, offset: u64, limit: u32) -> Self {
        Self {
            file,
            cookie: None,
            version: None,
            offset,
            limit,
        }
    }
}

/// The parent, policies and attributes of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribeDirectory {
    pub dir: InodeId,
}

impl QueryRequest for DescribeDirectory {
    type Reply = DirectoryInfo;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Policies(self.dir))
    }
}

/// One extended attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetXattr {
    pub inode: InodeId,
    pub name: XattrName,
}

impl QueryRequest for GetXattr {
    type Reply = XattrValue;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Content(self.inode))
    }
}

/// All extended attributes, in order of their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListXattrs {
    pub inode: InodeId,
}

impl QueryRequest for ListXattrs {
    type Reply = Vec<Xattr>;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Content(self.inode))
    }
}

/// The totals below a directory. They lag a few seconds per level of directories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetTreeTotals {
    pub dir: InodeId,
}

impl QueryRequest for GetTreeTotals {
    type Reply = TreeTotals;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.dir))
    }
}

/// A lock of another client that conflicts with this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestLock {
    pub file: InodeId,
    /// The client, as in `SetLocks`.
    pub client: u64,
    /// The lock that the client wants.
    pub wanted: LockRange,
}

impl QueryRequest for TestLock {
    type Reply = Option<LockRange>;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Locks(self)).with_clock(QueryClock::Leader)
    }
}

/// The settings of a directory, also of a removed one. It needs
/// [`KEPT_SETTINGS`](crate::KEPT_SETTINGS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetDirectorySettings {
    pub dir: InodeId,
}

impl QueryRequest for GetDirectorySettings {
    type Reply = DirectorySettings;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.dir))
    }
}

/// Like [`DescribeDirectory`], with the policies as they were set. [`DescribeDirectory`] replaces a
/// redundancy policy with schemes that clients of 0.3.0 can write. It needs
/// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetPolicies {
    pub dir: InodeId,
}

impl QueryRequest for GetPolicies {
    type Reply = DirectoryInfo;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Policies(self.dir))
    }
}

/// The forms of extents under the policies that are set on this directory itself. It needs
/// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetForms {
    pub dir: InodeId,
}

impl QueryRequest for GetForms {
    type Reply = ExtentForms;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Record(self.dir))
    }
}

/// The query for a directory with its policies as they were set, in a cluster of any level.
#[derive(Clone, Copy, Debug)]
pub struct DescribeAtLevel {
    pub dir: InodeId,
    pub level: crate::FeatureLevel,
}

impl From<DescribeAtLevel> for super::ShardQuery {
    fn from(DescribeAtLevel { dir, level }: DescribeAtLevel) -> Self {
        match level.permits(&crate::SHARED_DOMAINS) {
            true => GetPolicies { dir }.into(),
            false => DescribeDirectory { dir }.into(),
        }
    }
}

impl QueryRequest for DescribeAtLevel {
    type Reply = DirectoryInfo;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Policies(self.dir))
    }
}
