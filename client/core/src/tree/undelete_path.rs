//! Restoring an old version whose directories may be removed.
//!
//! The client restores the missing directories on the way, without their other content. If another
//! directory has taken one of their names, the client copies the version into that directory.
//! Moving the version would need the former directory under another name. Its other old versions
//! would then lose their paths.

use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{
    AttributeChange, Attributes, InodeId, InodeKind, Name, NewAttributes, Refusal, XattrMode,
};

use crate::client::Client;
use crate::error::ClientError;
use crate::path::{PathVersions, WayDirectory};
use crate::write::FileWriter;

impl Client {
    /// Restores a version from [`Client::path_history`] under `name` at the end of its path, with
    /// the directories on the way. Returns the inode that the name refers to.
    ///
    /// If another directory has a name on the way, the result is a copy, and the old version stays.
    ///
    /// # Errors
    /// Those of [`Client::undelete`]. `Exists` also if a directory would have to be copied, and
    /// `NotDirectory` if a file has a name on the way. A retry may replace a copy by another copy.
    pub async fn undelete_path(
        &self,
        place: &PathVersions,
        version: &OldVersion,
        name: &Name,
        replace: Replace,
    ) -> Result<InodeId, ClientError> {
        let former = place.versions.entry.dir;
        let mut dir = place.way.first().map_or(former, |top| top.entry.dir);
        for step in &place.way {
            dir = self.provide_directory(dir, step).await?;
            if dir != step.inode && version.inode.is_directory() {
                return Err(Refusal::Exists.into());
            }
        }
        if dir == former {
            self.undelete(dir, version, name, replace).await?;
            return Ok(version.inode);
        }
        let old = self.stat(version.inode).await?;
        if old.inode.kind() == InodeKind::Symlink {
            let target = self.read_link(old.inode).await?;
            let symlink = self
                .symlink(dir, name, &target, NewAttributes::copy_of(&old))
                .await?;
            return self.copy_xattrs(&old, symlink).await;
        }
        // The shard checks again, but only after the client has copied all content.
        if replace == Replace::Never && self.lookup(dir, name).await.is_ok() {
            return Err(Refusal::Exists.into());
        }
        let mut writer = self.create(dir, NewAttributes::copy_of(&old), &name.to_string());
        let copied = self.publish_copy(&mut writer, &old, name, replace).await;
        if copied.is_err() {
            let _ = writer.abort().await; // an abandoned transient file expires anyway
        }
        copied
    }

    /// Returns the directory that has the name of a step in `parent`. If there is none, restores
    /// the step's directory, or makes one like it.
    async fn provide_directory(
        &self,
        parent: InodeId,
        step: &WayDirectory,
    ) -> Result<InodeId, ClientError> {
        let is_in_place = parent == step.entry.dir;
        if is_in_place && step.removed.is_none() {
            return Ok(step.inode);
        }
        let name = &step.entry.name;
        match self.lookup(parent, name).await {
            Ok(found) if found.inode.is_directory() => return Ok(found.inode),
            Ok(_) => return Err(Refusal::NotDirectory.into()),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
        if let Some(removed) = step.removed.as_ref().filter(|_| is_in_place) {
            self.undelete(parent, removed, name, Replace::Never).await?;
            return Ok(step.inode);
        }
        let old = self.stat(step.inode).await?;
        let made = self
            .make_directory(parent, name, NewAttributes::copy_of(&old))
            .await?;
        self.copy_xattrs(&old, made).await
    }

    /// Gives an inode the extended attributes of another one, and returns it.
    async fn copy_xattrs(&self, old: &Attributes, new: InodeId) -> Result<InodeId, ClientError> {
        for xattr in self.xattrs(old.inode).await? {
            self.set_xattr(new, xattr, XattrMode::Set).await?;
        }
        Ok(new)
    }

    /// Writes the content and the extended attributes of a file, and publishes the copy.
    async fn publish_copy(
        &self,
        writer: &mut FileWriter,
        old: &Attributes,
        name: &Name,
        replace: Replace,
    ) -> Result<InodeId, ClientError> {
        let reader = self.open(old.inode).await?;
        writer.append_from(&reader, 0..reader.size()).await?;
        for xattr in self.xattrs(old.inode).await? {
            writer.set_xattr(xattr).await?;
        }
        let published = writer.publish_as(name, replace, AttributeChange::default());
        Ok(published.await?.inode)
    }
}
