//! The cluster's side of a copy, and the copy of one file within the cluster.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, Attributes, InodeId, Name, Refusal, SpecialKind};
use futures::future::join_all;
use futures::{Stream, StreamExt as _, stream};

use super::copier::FileCopier;
use super::side::{CopySide, EntryState, SideResult};
use crate::error::ClientError;
use crate::tree::error::{OptionalResult as _, PathCause, PathContext as _, PathResult};
use crate::tree::remove::EntryPath;
use crate::write::FileWriter;

/// Most concurrent requests for attributes from other shards.
const STATS_IN_FLIGHT: usize = 32;
/// Least number of bytes between two progress reports for one file.
const STEP_BYTES: u64 = 256 << 20;

#[derive(Clone)]
pub(super) struct ClusterEntry<'a> {
    copier: &'a FileCopier<'a>,
    path: PathBuf,
    pub(super) attributes: Attributes,
}

impl<'a> ClusterEntry<'a> {
    pub(super) fn new(
        copier: &'a FileCopier<'a>,
        path: impl Into<PathBuf>,
        attributes: Attributes,
    ) -> Self {
        Self {
            copier,
            path: path.into(),
            attributes,
        }
    }

    /// A name in this directory.
    pub(super) fn child(&self, name: &OsStr) -> Result<EntryPath, ClientError> {
        Ok(EntryPath {
            dir: self.attributes.inode,
            name: Name::new(name.as_bytes())?,
            path: self.path.join(name),
        })
    }
}

impl From<&Attributes> for EntryState {
    fn from(attributes: &Attributes) -> Self {
        let is_special = SpecialKind::of_mode(attributes.mode).is_some();
        Self {
            kind: (!is_special).then_some(attributes.inode.kind()),
            size: attributes.size,
            mtime: Some(attributes.mtime),
            mode: attributes.mode,
            uid: attributes.uid,
            gid: attributes.gid,
        }
    }
}

impl CopySide for ClusterEntry<'_> {
    // The parts of interrupted uploads are extra entries until their files are complete.
    const REMOVES_EXTRA_FIRST: bool = false;

    fn path(&self) -> &Path {
        &self.path
    }

    fn state(&self) -> EntryState {
        EntryState::from(&self.attributes)
    }

    fn list_entries(&self) -> impl Stream<Item = PathResult<Self>> {
        let client = self.copier.client;
        let entries = client.stream_entries(self.attributes.inode);
        let entries = entries.map(move |entry| async move {
            let entry = entry.with_path("list", &self.path)?;
            let path = self.path.join(OsStr::from_bytes(entry.name.as_bytes()));
            let attributes = client.dentry_attributes(entry.dentry).await;
            let attributes = attributes.with_path("read", &path)?;
            Ok(Self::new(self.copier, path, attributes))
        });
        // With `buffered`, requests would time out while the caller copies files.
        let chunks = entries.chunks(STATS_IN_FLIGHT).then(join_all);
        chunks.flat_map(stream::iter)
    }

    async fn find_entry(&self, name: &OsStr) -> SideResult<Self> {
        let EntryPath { dir, name, path } = self.child(name)?;
        let dentry = self.copier.client.lookup(dir, &name).await?;
        let attributes = self.copier.client.dentry_attributes(dentry).await?;
        Ok(Self::new(self.copier, path, attributes))
    }

    async fn read_link(&self) -> SideResult<PathBuf> {
        let text = self.copier.client.read_link(self.attributes.inode).await?;
        Ok(OsString::from_vec(text).into())
    }

    async fn make_directory(&self, name: &OsStr, source: EntryState) -> SideResult<Self> {
        let client = self.copier.client;
        let EntryPath { dir, name, path } = self.child(name)?;
        let inode = client.make_directory(dir, &name, source.for_copy()).await?;
        Ok(Self::new(self.copier, path, client.stat(inode).await?))
    }

    async fn make_symlink(&self, name: &OsStr, text: &Path, source: EntryState) -> SideResult<()> {
        let (client, text) = (self.copier.client, text.as_os_str().as_bytes());
        let EntryPath { dir, name, .. } = self.child(name)?;
        client.symlink(dir, &name, text, source.for_copy()).await?;
        Ok(())
    }

    async fn update_mode(&self, source: EntryState) -> SideResult<bool> {
        let (client, mode) = (self.copier.client, source.for_copy().mode);
        if self.attributes.mode & 0o7777 == mode {
            return Ok(false);
        }
        let change = AttributeChange {
            mode: Some(mode),
            ..AttributeChange::default()
        };
        client.set_attributes(self.attributes.inode, change).await?;
        Ok(true)
    }

    async fn close_directory(&self, source: EntryState) -> SideResult<()> {
        let (client, inode) = (self.copier.client, self.attributes.inode);
        let change = AttributeChange {
            mode: Some(source.for_copy().mode),
            ..AttributeChange::default()
        };
        client.set_attributes(inode, change).await?;
        Ok(())
    }

    async fn unlink_entry(&self, entry: &Self) -> SideResult<()> {
        let (client, expected) = (self.copier.client, Some(entry.attributes.inode));
        let EntryPath { dir, name, .. } = self.child(entry.name())?;
        client.unlink(dir, &name, expected).await.if_found()?;
        Ok(())
    }

    async fn remove_subtree(&self, entry: &Self) -> SideResult<()> {
        let (top, inode) = (self.child(entry.name())?, entry.attributes.inode);
        let removal = self.copier.client.remove_tree(&top, inode, |path, error| {
            (self.copier.on_failure)(PathCause::from(error).at_path("remove", path));
            Ok(())
        });
        match removal.await?.failed {
            0 => Ok(()),
            _ => Err(PathCause::Cluster(Refusal::NotEmpty.into())),
        }
    }
}

impl FileCopier<'_> {
    /// Copies a file within the cluster, and returns its size. The copy shares large extents with
    /// the source where possible.
    ///
    /// # Errors
    /// [`PathCause::SpecialFile`], or an error of reading or publishing a file. A retry is safe.
    pub async fn copy_file(&self, source: &Attributes, target: &EntryPath) -> PathResult<u64> {
        let (state, note) = (EntryState::from(source), target.name.to_string());
        if state.kind.is_none() {
            return Err(PathCause::SpecialFile.at_path("copy", &target.path));
        }
        let mut writer = self.client.create(target.dir, state.for_copy(), &note);
        let copied = self
            .write_copy(source.inode, &mut writer, &target.name)
            .await;
        if copied.is_err() {
            let _ = writer.abort().await; // an abandoned transient file expires anyway
        }
        copied.with_path("write", &target.path)
    }

    async fn write_copy(
        &self,
        source: InodeId,
        writer: &mut FileWriter,
        name: &Name,
    ) -> Result<u64, ClientError> {
        // All steps use one reader, so that they copy the same version.
        let reader = self.client.open(source).await?;
        let size = reader.size();
        // A step ends with an extent, because only whole extents are shared.
        let extents = if size > STEP_BYTES {
            self.client.extents(source).await?
        } else {
            Vec::new()
        };
        let starts = extents.into_iter().map(|extent| extent.offset);
        for end in starts.filter(|start| *start < size).chain([size]) {
            let done = writer.len();
            if end >= done + STEP_BYTES || end == size {
                writer.append_from(&reader, done..end).await?;
                (self.on_progress)(end - done);
            }
        }
        let change = AttributeChange::default();
        writer.publish_as(name, Replace::Files, change).await?;
        Ok(size)
    }
}
