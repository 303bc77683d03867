//! What the copy of a tree needs from a file system.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use eggs_proto::{FileTime, InodeKind, NewAttributes};
use futures::Stream;
use rustix::process::{getegid, geteuid};

use crate::tree::error::{PathCause, PathResult};

const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;

/// The permissions that the owner needs to fill a directory.
pub(super) const OWNER_BITS: u32 = 0o700;

pub(super) type SideResult<T> = Result<T, PathCause>;

/// The attributes that a copy compares and transfers.
#[derive(Clone, Copy)]
pub(super) struct EntryState {
    /// `None` for a pipe, a socket or a device.
    pub(super) kind: Option<InodeKind>,
    pub(super) size: u64,
    pub(super) mtime: Option<FileTime>,
    pub(super) mode: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
}

impl EntryState {
    pub(super) fn is_directory(self) -> bool {
        self.kind == Some(InodeKind::Directory)
    }

    /// The state of a directory while the copy fills it.
    pub(super) const fn opened(mut self) -> Self {
        self.mode |= OWNER_BITS;
        self
    }

    /// The attributes for a copy that this user owns. Another owner's program must not run as this
    /// user, so it loses its setuid and setgid bits. A directory keeps its setgid bit.
    pub(super) fn for_copy(self) -> NewAttributes {
        let mut new = own_attributes(self.mode & 0o7777);
        new.mtime = self.mtime;
        if self.uid != new.uid {
            new.mode &= !SETUID;
        }
        if self.gid != new.gid && !self.is_directory() {
            new.mode &= !SETGID;
        }
        new
    }
}

/// Returns the attributes for a new inode that belongs to the user of this process.
pub fn own_attributes(mode: u32) -> NewAttributes {
    NewAttributes {
        mode,
        uid: geteuid().as_raw(),
        gid: getegid().as_raw(),
        mtime: None,
        atime: None,
    }
}

/// An existing entry on one side of a copy: on a local file system, or in the cluster.
pub(super) trait CopySide: Clone {
    /// Whether extra entries are removed before the files of their directory are copied, or after.
    const REMOVES_EXTRA_FIRST: bool;

    fn path(&self) -> &Path;

    fn state(&self) -> EntryState;

    /// Lists this directory without following symlinks. An unreadable entry does not end the list.
    fn list_entries(&self) -> impl Stream<Item = PathResult<Self>>;

    /// Looks a name up in this directory, without following a symlink.
    async fn find_entry(&self, name: &OsStr) -> SideResult<Self>;

    async fn read_link(&self) -> SideResult<PathBuf>;

    /// Creates a subdirectory of this directory.
    async fn make_directory(&self, name: &OsStr, source: EntryState) -> SideResult<Self>;

    /// Creates a symlink in this directory.
    async fn make_symlink(&self, name: &OsStr, text: &Path, source: EntryState) -> SideResult<()>;

    /// Applies the permissions of the source, because what has become private must not stay
    /// readable. Returns true if they have changed.
    async fn update_mode(&self, source: EntryState) -> SideResult<bool>;

    /// Takes those permissions from the owner of this directory that the source lacks.
    async fn close_directory(&self, source: EntryState) -> SideResult<()>;

    /// Removes an entry of this directory. Fails for a subdirectory.
    async fn unlink_entry(&self, entry: &Self) -> SideResult<()>;

    /// Removes a subdirectory of this directory with its content.
    async fn remove_subtree(&self, entry: &Self) -> SideResult<()>;

    fn name(&self) -> &OsStr {
        self.path().file_name().unwrap_or_default()
    }
}
