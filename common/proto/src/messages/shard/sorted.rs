//! Listings in the order of names, as object stores need them.
//!
//! The *sort key* of an entry is its name, followed by `/` if it is a directory. Sort keys are
//! compared bytewise. This is the order of keys in S3.

use serde::{Deserialize, Serialize};

use super::{Dentry, QueryFootprint, QueryInput, QueryRequest};
use crate::{Attributes, InodeId, Name, XattrName};

/// The names that a sorted listing includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NameScope {
    Current,
    /// Also the names that have an old version of a file or symlink, owned or not.
    WithOld,
}

/// Asks for a page of a directory in the order of sort keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortedListing {
    pub dir: InodeId,
    /// The beginning of all sort keys in the page. At most `SORT_BOUND_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub prefix: Vec<u8>,
    /// The smallest sort key that the page may have. At most `SORT_BOUND_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub from: Vec<u8>,
    pub scope: NameScope,
    /// The extended attribute whose values the page includes.
    pub xattr: XattrName,
    /// The maximum number of entries, at most `LIST_ENTRIES_MAX`.
    pub limit: u32,
}

impl QueryRequest for SortedListing {
    type Reply = SortedPage;

    fn footprint(&self) -> QueryFootprint<'_> {
        QueryFootprint::of(QueryInput::Listing(self.dir))
    }
}

/// One entry of a sorted listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortedEntry {
    pub name: Name,
    /// The current dentry; `None` if the sort key has only old versions. A directory has no
    /// attributes here.
    pub dentry: Option<Dentry>,
    /// The value of the extended attribute, if the dentry is not a directory and has one.
    #[serde(with = "serde_bytes")]
    pub xattr: Option<Vec<u8>>,
}

/// A page of a sorted listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortedPage {
    pub own: Attributes,
    /// The value of the extended attribute of the directory itself.
    #[serde(with = "serde_bytes")]
    pub own_xattr: Option<Vec<u8>>,
    /// The entries, in the order of their sort keys. Each sort key appears once.
    pub entries: Vec<SortedEntry>,
    /// Whether there may be more. If so, the page has at least one entry.
    pub more: bool,
}

impl SortedEntry {
    pub fn sort_key(&self) -> Vec<u8> {
        let is_directory = self.dentry.is_some_and(|found| found.inode.is_directory());
        let suffix: &[u8] = if is_directory { b"/" } else { b"" };
        [self.name.as_bytes(), suffix].concat()
    }

    /// Returns the value of [`SortedListing::from`] that continues after this entry.
    pub fn next_from(&self) -> Vec<u8> {
        let mut next = self.sort_key();
        next.push(0);
        next
    }
}
