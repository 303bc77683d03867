//! The local side of a copy.
//!
//! **Invariant:** a copy never writes through a symlink below its target directory. The content of
//! the cluster must not decide where local files are written.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use eggs_proto::{FileTime, InodeKind};
use futures::{Stream, TryStreamExt as _, stream};

use super::side::{CopySide, EntryState, OWNER_BITS, SideResult};
use crate::tree::error::{PathContext as _, PathResult};

#[derive(Clone)]
pub(super) struct LocalEntry {
    path: PathBuf,
    state: EntryState,
}

impl LocalEntry {
    /// Opens the top of a tree, which the caller may name by a symlink.
    pub(super) fn open(path: &Path) -> PathResult<Self> {
        let state = EntryState::from(&path.metadata().with_path("read", path)?);
        let path = path.to_owned();
        Ok(Self { path, state })
    }
}

impl From<&Metadata> for EntryState {
    fn from(metadata: &Metadata) -> Self {
        let mtime = metadata.mtime().saturating_mul(1_000_000_000) + metadata.mtime_nsec();
        Self {
            kind: match metadata.file_type() {
                kind if kind.is_file() => Some(InodeKind::File),
                kind if kind.is_dir() => Some(InodeKind::Directory),
                kind => kind.is_symlink().then_some(InodeKind::Symlink),
            },
            size: metadata.len(),
            mtime: metadata.is_file().then_some(FileTime(mtime)),
            mode: metadata.mode(),
            uid: metadata.uid(),
            gid: metadata.gid(),
        }
    }
}

/// The permissions of a local copy. A program never gets the set-id bits, because the content of
/// the cluster must not gain the rights of the local user.
pub(super) fn local_mode(source: EntryState) -> u32 {
    source.mode
        & if source.is_directory() {
            0o7777
        } else {
            0o1777
        }
}

/// Lets the owner change all directories of a tree. Follows no symlink.
fn open_tree(top: &Path) -> io::Result<()> {
    let mut left = vec![top.to_owned()];
    while let Some(dir) = left.pop() {
        let mode = dir.symlink_metadata()?.mode();
        if mode & OWNER_BITS != OWNER_BITS {
            fs::set_permissions(&dir, Permissions::from_mode(mode | OWNER_BITS))?;
        }
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            left.extend(entry.file_type()?.is_dir().then(|| entry.path()));
        }
    }
    Ok(())
}

impl CopySide for LocalEntry {
    // This frees space for the new files.
    const REMOVES_EXTRA_FIRST: bool = true;

    fn path(&self) -> &Path {
        &self.path
    }

    fn state(&self) -> EntryState {
        self.state
    }

    fn list_entries(&self) -> impl Stream<Item = PathResult<Self>> {
        let opened = fs::read_dir(&self.path).with_path("read", &self.path);
        let entries = opened.map(|entries| {
            stream::iter(entries.map(|entry| {
                let entry = entry.with_path("read", &self.path)?;
                let path = entry.path();
                let state = EntryState::from(&entry.metadata().with_path("read", &path)?);
                Ok(Self { path, state })
            }))
        });
        stream::iter([entries]).try_flatten()
    }

    async fn find_entry(&self, name: &OsStr) -> SideResult<Self> {
        let path = self.path.join(name);
        let state = EntryState::from(&path.symlink_metadata()?);
        Ok(Self { path, state })
    }

    async fn read_link(&self) -> SideResult<PathBuf> {
        Ok(fs::read_link(&self.path)?)
    }

    async fn make_directory(&self, name: &OsStr, state: EntryState) -> SideResult<Self> {
        let path = self.path.join(name);
        DirBuilder::new().mode(0o700).create(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(local_mode(state)))?;
        Ok(Self { path, state })
    }

    async fn make_symlink(&self, name: &OsStr, text: &Path, _: EntryState) -> SideResult<()> {
        Ok(symlink(text, self.path.join(name))?)
    }

    /// Only removes permissions: the local user may have restricted the copy on purpose. But the
    /// owner gets all permissions of a directory, so that the copy can fill it.
    async fn update_mode(&self, source: EntryState) -> SideResult<bool> {
        let current = fs::symlink_metadata(&self.path)?;
        let excess = current.mode() & !local_mode(source) & 0o777;
        let mode = current.mode() & !excess | if current.is_dir() { OWNER_BITS } else { 0 };
        if mode == current.mode() || current.is_symlink() {
            return Ok(false);
        }
        fs::set_permissions(&self.path, Permissions::from_mode(mode))?;
        Ok(true)
    }

    async fn close_directory(&self, source: EntryState) -> SideResult<()> {
        let current = fs::symlink_metadata(&self.path)?;
        if current.is_dir() {
            let mode = current.mode() & (source.mode | !OWNER_BITS);
            fs::set_permissions(&self.path, Permissions::from_mode(mode))?;
        }
        Ok(())
    }

    async fn unlink_entry(&self, entry: &Self) -> SideResult<()> {
        Ok(fs::remove_file(&entry.path)?)
    }

    async fn remove_subtree(&self, entry: &Self) -> SideResult<()> {
        match fs::remove_dir_all(&entry.path) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                open_tree(&entry.path)?;
                Ok(fs::remove_dir_all(&entry.path)?)
            }
            removed => Ok(removed?),
        }
    }
}
