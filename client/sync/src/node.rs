//! A file or directory of any tree.

use std::any::Any;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use eggs_client::snapshot::{DigestDetail, MerkleDigest, TreeFingerprint};
use eggs_proto::{FileTime, InodeId, InodeKind, Name, SPECIAL_MASK, SYMLINK_BYTES_MAX, Xattr};
use futures::TryStreamExt as _;
use futures::future::LocalBoxFuture;
use rustix::fs::FileType;
use serde::{Deserialize, Serialize};

use crate::SyncCause;
use crate::source::{ClusterPlace, LocalPlace};

/// A node that listings and jobs share.
pub type NodeRef = Rc<TreeNode>;

pub type DirectoryListing = BTreeMap<Name, NodeRef>;

/// The attributes that a copy keeps. Buckets store them, so the fields are part of their format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFacts {
    /// As `st_mode`, with the type. A symlink has all permissions.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub mtime: FileTime,
    /// Bytes of a regular file. Zero for all other types.
    pub size: u64,
    /// The extended attributes, in the order of their names.
    pub xattrs: Vec<Xattr>,
}

impl NodeFacts {
    pub(crate) fn normalized(mut self) -> Self {
        if self.kind() != InodeKind::File {
            self.size = 0;
        }
        if self.file_type() == FileType::Symlink {
            self.mode = self.mode & SPECIAL_MASK | 0o777;
        }
        self
    }

    pub(crate) const fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    /// Special files count as symlinks, as they do in a shard.
    pub const fn kind(&self) -> InodeKind {
        match self.file_type() {
            FileType::Directory => InodeKind::Directory,
            FileType::RegularFile => InodeKind::File,
            _ => InodeKind::Symlink,
        }
    }

    /// Compares type, size and modification time, like the quick check of rsync.
    pub fn resembles(&self, other: &Self) -> bool {
        (self.file_type(), self.size, self.mtime) == (other.file_type(), other.size, other.mtime)
    }

    /// Compares mode, owner, group and extended attributes.
    pub fn has_rights_of(&self, other: &Self) -> bool {
        (self.mode, self.uid, self.gid) == (other.mode, other.uid, other.gid)
            && self.xattrs == other.xattrs
    }
}

/// A file with several names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileLinks {
    /// Its device and its inode, which identify it within its tree.
    pub file: (u64, u64),
    /// The number of its names, also outside of the tree.
    pub count: u64,
}

/// A file or directory, as it was when its directory was listed.
pub struct TreeNode {
    pub facts: NodeFacts,
    pub digest: Option<MerkleDigest>,
    /// What was computed with the digest.
    pub detail: DigestDetail,
    /// `None` for a directory, and for a file with one name.
    pub links: Option<FileLinks>,
    pub place: NodePlace,
}

/// Where the content of a node is.
pub enum NodePlace {
    /// On a local file system.
    Local(LocalPlace),
    /// In a cluster, live or frozen.
    Cluster(ClusterPlace),
    Stored(Rc<dyn StoredContent>),
    /// The listing has only its name. Each use fails with this cause.
    Unreadable(SyncCause),
}

/// The content of a node in a bucket.
pub trait StoredContent: Any {
    fn list_entries(&self) -> LocalBoxFuture<'_, Result<DirectoryListing, SyncCause>>;

    /// The first run of stored bytes that ends after `offset`.
    fn find_run(&self, offset: u64) -> Option<Range<u64>>;

    /// Reads and verifies a range, up to the end of the run in which it begins.
    fn read_run(&self, range: Range<u64>) -> LocalBoxFuture<'_, Result<Bytes, SyncCause>>;
}

impl TreeNode {
    pub fn is_directory(&self) -> bool {
        self.facts.kind() == InodeKind::Directory
    }

    /// The fingerprint of a directory with a digest.
    pub const fn fingerprint(&self) -> Option<TreeFingerprint> {
        match self.detail {
            DigestDetail::Tree(tree) => Some(tree),
            DigestDetail::None | DigestDetail::Prefix(_) => None,
        }
    }

    pub(crate) const fn in_cluster(&self) -> Option<&ClusterPlace> {
        let NodePlace::Cluster(place) = &self.place else {
            return None;
        };
        Some(place)
    }

    pub fn inode(&self) -> Option<InodeId> {
        self.in_cluster().map(|it| it.attributes.inode)
    }

    /// The inode of which this node of a snapshot is a copy.
    pub fn original(&self) -> Option<InodeId> {
        self.in_cluster()?.original
    }

    /// The inode number of a file with several names. It stays the same from snapshot to snapshot.
    pub fn link_number(&self) -> Option<u64> {
        let original = self.original();
        self.links
            .map(|links| original.map_or(links.file.1, InodeId::get))
    }

    /// Lists a directory. It follows no symlink.
    pub async fn list_entries(&self) -> Result<DirectoryListing, SyncCause> {
        match &self.place {
            NodePlace::Local(dir) => dir.list_entries().await,
            NodePlace::Cluster(dir) => Ok(dir.stream_entries().try_collect().await?),
            NodePlace::Stored(dir) => dir.list_entries().await,
            NodePlace::Unreadable(cause) => Err(cause.clone()),
        }
    }

    /// Looks up a name. A node that is no directory has none.
    pub async fn find_entry(&self, name: &Name) -> Result<Option<NodeRef>, SyncCause> {
        match &self.place {
            _any if !self.is_directory() => Ok(None),
            NodePlace::Local(dir) => dir.find_entry(name),
            NodePlace::Cluster(dir) => Ok(Box::pin(dir.find_entry(name)).await?),
            NodePlace::Stored(_) | NodePlace::Unreadable(_) => {
                Ok(self.list_entries().await?.remove(name))
            }
        }
    }

    /// Looks up a relative path.
    pub async fn find_path(self: &NodeRef, path: &Path) -> Result<Option<NodeRef>, SyncCause> {
        let mut node = self.clone();
        for name in path {
            let Some(next) = node.find_entry(&to_name(name)?).await? else {
                return Ok(None);
            };
            node = next;
        }
        Ok(Some(node))
    }

    /// Returns the target of a symlink, or the device number of a special file in decimal digits.
    pub async fn read_target(&self) -> Result<Bytes, SyncCause> {
        match &self.place {
            NodePlace::Local(link) => link.read_target(),
            NodePlace::Cluster(link) => Ok(Box::pin(link.client().read_target(&link.attributes))
                .await?
                .into()),
            NodePlace::Stored(link) => link.read_run(0..SYMLINK_BYTES_MAX as u64).await,
            NodePlace::Unreadable(cause) => Err(cause.clone()),
        }
    }
}

pub fn join_name(dir: &Path, name: &Name) -> PathBuf {
    dir.join(OsStr::from_bytes(name.as_bytes()))
}

pub(crate) fn to_name(name: &OsStr) -> Result<Name, SyncCause> {
    Name::new(name.as_bytes()).map_err(|bad| SyncCause::Cluster(bad.into()))
}
