//! Queries about the names in a directory.

use serde::{Deserialize, Serialize};

use super::{QueryFootprint, QueryInput, QueryRequest};
use crate::shard::{Dentry, InodePage, ListingPage, VersionKey, VersionPage, WalkedPath};
use crate::{InodeId, Name, NameHash};

/// Position in a directory listing: the next entry is the first one after it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DirectoryCursor {
    /// Hash of the last name seen, or the hash to begin at.
    pub hash: NameHash,
    /// The last name seen; `None` to begin at the hash itself.
    pub name: Option<Name>,
}

/// The current dentry of a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupName {
    pub dir: InodeId,
    pub name: Name,
}

impl QueryRequest for LookupName {
    type Reply = Dentry;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Entry(self.dir, &self.name))
    }
}

/// A page of a directory in order of (hash, name).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDirectory {
    pub dir: InodeId,
    /// Where to begin; `None` for the beginning.
    pub after: Option<DirectoryCursor>,
    /// The maximum number of entries, at most `LIST_ENTRIES_MAX`.
    pub limit: u32,
}

impl QueryRequest for ListDirectory {
    type Reply = ListingPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Listing(self.dir))
    }
}

/// Old versions in a directory, in order of (hash, name, time of removal).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListVersions {
    pub dir: InodeId,
    /// The last entry of the previous page.
    pub after: Option<VersionKey>,
    /// The maximum number of entries.
    pub limit: u32,
}

impl QueryRequest for ListVersions {
    type Reply = VersionPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::OldVersions(self.dir))
    }
}

/// Resolves a path as far as this shard can: to the last name, to an inode that is not a directory,
/// or to a directory of another shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalkPath {
    pub dir: InodeId,
    /// 1 to `WALK_NAMES_MAX` names.
    pub names: Vec<Name>,
}

impl QueryRequest for WalkPath {
    type Reply = WalkedPath;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Path(self.dir, &self.names))
    }
}

/// The directories below one that are on its shard, the nearest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSubdirectories {
    pub dir: InodeId,
    /// Maximum number to return, at most `DELEGATION_DIRECTORIES_MAX`.
    pub limit: u32,
}

impl QueryRequest for ListSubdirectories {
    type Reply = InodePage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Shard)
    }
}
