//! Nodes on a local file system.
//!
//! **Invariant:** no call follows a symlink below the top directory, even if another user puts one
//! there meanwhile. Each call opens the path name by name, and then works through the descriptor.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use eggs_client::snapshot::DigestDetail;
use eggs_proto::{FileTime, Name, Xattr, XattrName};
use rustix::fs::{FileType, Mode, OFlags};

use crate::node::to_name;
use crate::{
    DirectoryListing, FileLinks, NodeFacts, NodePlace, NodeRef, SyncCause, TreeNode, join_name,
};

const PINNED: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);

/// An inode of a local file system.
#[derive(Clone)]
pub struct LocalPlace {
    top: Arc<File>,
    /// The path below the top.
    path: PathBuf,
    pub(crate) metadata: Metadata,
}

/// A path that leads to the inode of a descriptor, for calls that refuse `O_PATH`. See open(2).
pub(crate) fn descriptor_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Runs system calls on another thread.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SyncCause> + Send + 'static,
) -> Result<T, SyncCause> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::from)?
}

fn pin_entry(dir: &File, name: impl rustix::path::Arg) -> io::Result<File> {
    Ok(rustix::fs::openat(dir, name, PINNED | OFlags::NOFOLLOW, Mode::empty())?.into())
}

/// NFSv4 shows an ACL for each file. Returns true if it names no one and passes nothing on. See
/// `nfsace4` in RFC 7530.
fn only_repeats_mode(mut acl: &[u8]) -> Option<bool> {
    const INHERITED_BY_ENTRIES: u32 = 0x3;
    for _ in 0..acl.try_get_u32().ok()? {
        let [_kind, flags, _rights, length] = [(); 4].map(|()| acl.try_get_u32().ok());
        let who = &acl.split_off(..(length? as usize).next_multiple_of(4))?[..length? as usize];
        if flags? & INHERITED_BY_ENTRIES != 0
            || !matches!(who, b"OWNER@" | b"GROUP@" | b"EVERYONE@")
        {
            return Some(false);
        }
    }
    Some(true)
}

pub(crate) fn read_facts(file: &File) -> io::Result<(Metadata, NodeFacts)> {
    let (metadata, path, mut xattrs) = (file.metadata()?, descriptor_path(file), Vec::new());
    let names = match xattr::list_deref(&path) {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => None,
        listed => Some(listed?),
    };
    for name in names.into_iter().flatten() {
        let value = match xattr::get_deref(&path, &name) {
            // The content is unreadable then, too, which a copy reports.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => None,
            read => read?,
        };
        let value =
            value.filter(|it| name != "system.nfs4_acl" || only_repeats_mode(it) != Some(true));
        let name = XattrName::new(name.into_vec()).map_err(io::Error::other)?;
        xattrs.extend(value.map(|value| Xattr { name, value }));
    }
    xattrs.sort_by(|a, b| a.name.cmp(&b.name));
    let nanos = metadata.mtime().saturating_mul(1_000_000_000);
    let facts = NodeFacts {
        mode: metadata.mode(),
        uid: metadata.uid(),
        gid: metadata.gid(),
        mtime: FileTime(nanos.saturating_add(metadata.mtime_nsec())),
        size: metadata.len(),
        xattrs,
    };
    Ok((metadata, facts.normalized()))
}

impl TreeNode {
    /// Describes a local file or directory. `path` itself may be a symlink to it.
    pub fn open_local(path: &Path) -> io::Result<NodeRef> {
        let top = Arc::new(File::from(rustix::fs::open(path, PINNED, Mode::empty())?));
        let ((metadata, facts), path) = (read_facts(&top)?, PathBuf::new());
        Ok(LocalPlace {
            top,
            path,
            metadata,
        }
        .into_node(facts))
    }

    fn unreadable(cause: SyncCause) -> NodeRef {
        let facts = NodeFacts {
            mode: FileType::RegularFile.as_raw_mode(),
            uid: 0,
            gid: 0,
            mtime: FileTime(0),
            size: 0,
            xattrs: Vec::new(),
        };
        Rc::new(Self {
            facts,
            digest: None,
            detail: DigestDetail::None,
            links: None,
            place: NodePlace::Unreadable(cause),
        })
    }
}

impl LocalPlace {
    fn into_node(self, facts: NodeFacts) -> NodeRef {
        let (file, count) = (
            (self.metadata.dev(), self.metadata.ino()),
            self.metadata.nlink(),
        );
        let links = (count > 1 && !self.metadata.is_dir()).then_some(FileLinks { file, count });
        Rc::new(TreeNode {
            facts,
            digest: None,
            detail: DigestDetail::None,
            links,
            place: NodePlace::Local(self),
        })
    }

    /// Opens the inode with `O_PATH`. Fails if its name now has another type or owner.
    pub(crate) fn pin_inode(&self) -> Result<File, SyncCause> {
        let file = self
            .path
            .iter()
            .try_fold(self.top.try_clone()?, |dir, name| pin_entry(&dir, name))?;
        // Some file systems number their inodes anew when they leave the cache.
        let (now, then) = (file.metadata()?, &self.metadata);
        if now.file_type() != then.file_type()
            || (now.ino() != then.ino() && now.uid() != then.uid())
        {
            return Err(SyncCause::Changed);
        }
        Ok(file)
    }

    fn to_child(&self, name: &Name, read: io::Result<(Metadata, NodeFacts)>) -> Option<NodeRef> {
        let (top, path) = (self.top.clone(), join_name(&self.path, name));
        match read {
            Ok((metadata, facts)) => Some(
                Self {
                    top,
                    path,
                    metadata,
                }
                .into_node(facts),
            ),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => Some(TreeNode::unreadable(error.into())),
        }
    }

    pub(crate) fn find_entry(&self, name: &Name) -> Result<Option<NodeRef>, SyncCause> {
        let entry = pin_entry(&self.pin_inode()?, name.as_bytes());
        Ok(self.to_child(name, entry.and_then(|it| read_facts(&it))))
    }

    pub(crate) async fn list_entries(&self) -> Result<DirectoryListing, SyncCause> {
        let dir = self.pin_inode()?;
        let names = run_blocking(move || {
            let entries = fs::read_dir(descriptor_path(&dir))?;
            entries.map(|entry| to_name(&entry?.file_name())).collect()
        });
        self.describe_names(names.await?).await
    }

    /// Leaves out the names that this directory does not have.
    pub(crate) async fn describe_names(
        &self,
        names: Vec<Name>,
    ) -> Result<DirectoryListing, SyncCause> {
        let dir = self.pin_inode()?;
        let entries = run_blocking(move || {
            let describe = |name: Name| {
                let read = pin_entry(&dir, name.as_bytes()).and_then(|it| read_facts(&it));
                (name, read)
            };
            Ok(Vec::from_iter(names.into_iter().map(describe)))
        });
        let entries = entries.await?.into_iter();
        Ok(entries
            .filter_map(|(name, read)| self.to_child(&name, read).map(|it| (name, it)))
            .collect())
    }

    pub(crate) fn read_target(&self) -> Result<Bytes, SyncCause> {
        if !self.metadata.is_symlink() {
            return Ok(self.metadata.rdev().to_string().into());
        }
        Ok(rustix::fs::readlinkat(self.pin_inode()?, "", Vec::new())?
            .into_bytes()
            .into())
    }
}

#[cfg(test)]
mod tests {
    use super::only_repeats_mode;

    #[test]
    fn nfs4_acl_counts_if_it_names_someone_or_is_inherited() {
        for (flags, who, expected) in [
            (0x40, "GROUP@\0\0", Some(true)),
            (2, "GROUP@\0\0", Some(false)),
            (0, "ann@ab\0\0", Some(false)),
            (0, "GR", None),
        ] {
            let head = [1, 0, flags, 0x20, 6].map(u32::to_be_bytes);
            assert_eq!(
                only_repeats_mode(&[head.as_flattened(), who.as_bytes()].concat()),
                expected
            );
        }
    }
}
