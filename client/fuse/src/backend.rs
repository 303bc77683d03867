//! What the mount needs from a cluster; small, so that a test can play the cluster.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eggs_client::{NameLock, Sought};
use eggs_proto::shard::{DirectoryCursor, ListEntry, Replace};
use eggs_proto::{
    AttributeChange, Attributes, InodeId, Name, NewAttributes, Xattr, XattrMode, XattrName,
};

use crate::errno::{Errno, FsResult};
use crate::file_locks::LockRequest;
use crate::xattrs::Xattrs;
use eggs_proto::cdc::EntryName;

/// A file system of names and immutable files.
#[async_trait]
pub trait StorageBackend: Send + Sync + 'static {
    /// The directory that the mount calls [`InodeId::ROOT`].
    fn root(&self) -> InodeId {
        InodeId::ROOT
    }
    /// Attributes of the inode that has a name.
    async fn lookup(&self, place: &EntryName) -> FsResult<Attributes>;
    /// Attributes of an inode.
    async fn stat(&self, inode: InodeId) -> FsResult<Attributes>;
    /// The directory that holds a directory.
    async fn parent(&self, dir: InodeId) -> FsResult<InodeId>;
    /// A page of a directory in order of (hash, name).
    async fn list(&self, from: ListFrom) -> FsResult<Listing>;
    /// Target of a symlink.
    async fn read_link(&self, inode: InodeId) -> FsResult<Vec<u8>>;
    /// Makes a directory under a free name.
    async fn make_directory(&self, place: &EntryName, new: NewAttributes) -> FsResult<Attributes>;
    /// Removes an empty directory.
    async fn remove_directory(&self, place: &EntryName) -> FsResult<()>;
    /// Removes a file or symlink.
    async fn unlink(&self, place: &EntryName) -> FsResult<()>;
    /// Renames.
    async fn rename(&self, rename: &RenameRequest) -> FsResult<()>;
    /// Makes a symlink under a free name.
    async fn symlink(
        &self,
        place: &EntryName,
        target: &[u8],
        new: NewAttributes,
    ) -> FsResult<Attributes>;
    /// Changes attributes.
    async fn set_attributes(&self, inode: InodeId, change: AttributeChange)
    -> FsResult<Attributes>;
    /// The value of an extended attribute.
    async fn xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<Vec<u8>>;
    /// All extended attributes.
    async fn xattrs(&self, inode: InodeId) -> FsResult<Vec<Xattr>>;
    /// Sets an extended attribute.
    async fn set_xattr(&self, inode: InodeId, xattr: Xattr, mode: XattrMode) -> FsResult<()>;
    /// Removes an extended attribute.
    async fn remove_xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<()>;
    /// Opens a published file for reading.
    async fn open(&self, inode: InodeId) -> FsResult<Arc<dyn ContentReader>>;
    /// Prepares to write a file that will be linked in `dir`; `note` is for people.
    async fn create(
        &self,
        dir: InodeId,
        new: NewAttributes,
        note: &Name,
    ) -> FsResult<Box<dyn ContentWriter>>;
    /// Claims a free name and prepares to write the file that is going to have it. No other client
    /// can claim or create the name meanwhile, and none sees it.
    async fn create_exclusive(
        &self,
        place: &EntryName,
        new: NewAttributes,
    ) -> FsResult<Box<dyn ContentWriter>>;
    /// Gives a file one more name, which must be free. If `over` is given, the name must be in the
    /// same directory, and stand for that inode or be reserved by that transient file; else this
    /// fails with `ESTALE`.
    async fn add_name(
        &self,
        source: EntryName,
        inode: InodeId,
        target: &EntryName,
        over: Option<InodeId>,
    ) -> FsResult<Attributes>;
    /// Makes other clients that look for a name wait, until this one has published a file under it.
    /// Best effort.
    async fn hold_name(&self, place: &EntryName, hold: NameHold);
    /// The same for a free name. No other client can take it until the hold ends. Returns false if
    /// the name may be in use: then nothing is held.
    async fn hold_free_name(&self, place: &EntryName, hold: NameHold) -> bool;
    /// Finds out why a name takes no new content for an inode.
    async fn fate(&self, place: &EntryName, inode: InodeId) -> FsResult<VersionFate>;
    /// Takes an advisory lock against other clients, and against other files of this one. `None` if
    /// one of them has it.
    async fn try_lock(&self, _place: EntryName, _lock: LockRequest) -> FsResult<Option<NameLock>> {
        Err(Errno::NOLCK)
    }
    /// Returns true if the policy of a directory lets programs change its files.
    async fn allows_edits(&self, _dir: InodeId) -> FsResult<bool> {
        Ok(false)
    }
    /// Refuses if a quota lets no file with content into a directory.
    async fn check_quota(&self, _dir: InodeId) -> FsResult<()> {
        Ok(())
    }
    /// Refuses if the cluster takes no new files of this user from this mount.
    fn check_owner(&self, _uid: u32) -> FsResult<()> {
        Ok(())
    }
    /// How much fits into a directory.
    async fn space(&self, dir: InodeId) -> FsResult<FreeSpace>;
}

/// What another client has done to a version of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionFate {
    /// It has given the name other content.
    Replaced,
    /// It has removed the last name.
    Removed,
    /// The version may have another name.
    Moved,
}

/// For how long other clients wait for a name.
#[derive(Clone, Copy, Debug)]
pub struct NameHold {
    /// The number of the hold.
    pub id: u64,
    /// How long it lasts without a publication; zero ends it.
    pub time: Duration,
}

/// A published file: its content never changes.
#[async_trait]
pub trait ContentReader: Send + Sync {
    /// The file.
    fn inode(&self) -> InodeId;
    /// Its size in bytes.
    fn size(&self) -> u64;
    /// Up to `len` bytes from `offset`; fewer only at the end of the file.
    async fn read_at(&self, offset: u64, len: usize) -> FsResult<Bytes>;
    /// The first byte at or after `offset` that is data, or in a hole; the end of the file counts
    /// as a hole.
    async fn seek(&self, offset: u64, sought: Sought) -> FsResult<Option<u64>>;
}

/// A transient file.
#[async_trait]
pub trait ContentWriter: Send + Sync {
    /// Makes sure that the transient file exists and tells its inode.
    async fn reserve(&mut self) -> FsResult<InodeId>;
    /// Reserves a free name in the directory of the file, and frees the one that it had reserved.
    async fn claim(&mut self, name: &Name) -> FsResult<()>;
    /// Appends.
    async fn write(&mut self, data: Bytes) -> FsResult<()>;
    /// Appends a part of a published file, most of which is not stored again where that is
    /// possible.
    async fn append_from(&mut self, file: InodeId, range: Range<u64>) -> FsResult<()>;
    /// Appends zeros.
    async fn hole(&mut self, bytes: u64) -> FsResult<()>;
    /// Reads what was appended.
    async fn read_at(&mut self, offset: u64, len: usize) -> FsResult<Bytes>;
    /// Waits for what is on its way to the disks, and tells what went wrong with it. The rest
    /// becomes durable with the link.
    async fn sync(&mut self) -> FsResult<()>;
    /// Makes the file visible, durably, and tells the inode that has the content.
    async fn publish(&mut self, publish: PublishRequest) -> Result<InodeId, PublishError>;
    /// Gives the file up.
    async fn scrap(&mut self);
}

/// How a file becomes visible.
#[derive(Clone, Debug)]
pub struct PublishRequest {
    /// The name in the directory for which the writer was made.
    pub name: Name,
    /// What becomes of the content.
    pub target: PublishTarget,
    /// All attributes; size and inode are ignored.
    pub attributes: Attributes,
    /// Extended attributes that it has from the beginning; none for [`PublishTarget::Content`].
    pub xattrs: Xattrs,
}

/// What becomes of published content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishTarget {
    /// A file of its own under the name.
    Name(Replace),
    /// A file of its own under the name, if the name still stands for this inode.
    Version {
        /// The inode that the new one replaces.
        of: InodeId,
    },
    /// The content of this inode, if that is still empty.
    Content {
        /// The empty file.
        of: InodeId,
    },
}

/// Why a file did not become visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// The transient file is gone: another one will do.
    #[error("the transient file has expired")]
    Expired,
    /// Another client published another version meanwhile.
    #[error("another client changed the file meanwhile")]
    Conflict,
    /// The name, or its directory, is gone.
    #[error("the name is gone")]
    Gone,
    /// Anything else.
    #[error("{0}")]
    Failed(Errno),
}

impl From<Errno> for PublishError {
    /// For writes to a transient file.
    fn from(errno: Errno) -> Self {
        match errno {
            Errno::STALE | Errno::ROFS | Errno::NOENT => Self::Expired,
            other => Self::Failed(other),
        }
    }
}

impl From<PublishError> for Errno {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::Expired => Self::IO,
            PublishError::Conflict => Self::STALE,
            PublishError::Gone => Self::NOENT,
            PublishError::Failed(errno) => errno,
        }
    }
}

/// A rename.
#[derive(Clone, Debug)]
pub struct RenameRequest {
    /// The old name.
    pub source: EntryName,
    /// The new name.
    pub target: EntryName,
    /// What to do if it is taken.
    pub replace: Replace,
}

/// What part of a directory is wanted.
#[derive(Clone, Debug)]
pub struct ListFrom {
    /// The directory.
    pub dir: InodeId,
    /// Where to begin.
    pub after: Option<DirectoryCursor>,
    /// Most entries wanted.
    pub limit: u32,
    /// How much is wanted of each entry.
    pub detail: ListDetail,
}

/// How much is wanted of each entry of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListDetail {
    /// Names and inodes.
    Names,
    /// Attributes as well.
    Attributes,
}

/// Part of a directory.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// In order of (hash, name).
    pub entries: Vec<ListEntry>,
    /// Whether there may be more.
    pub more: bool,
}

/// How much fits, for `statfs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreeSpace {
    /// Bytes on all disks, or the limit of a quota.
    pub total_bytes: u64,
    /// Bytes not in use.
    pub free_bytes: u64,
    /// Inodes in use.
    pub files: u64,
    /// Inodes that still fit; `None` without a limit.
    pub free_files: Option<u64>,
}
