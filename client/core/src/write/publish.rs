//! Making a file visible.

use eggs_proto::shard::{
    CreateFile, NewContent, NewDentry, Publish, PublishTarget, Replace, ReserveName,
};
use eggs_proto::{AttributeChange, FileTime, InodeId, Name, NewAttributes, NewTime, Time};
use futures::future::BoxFuture;

use super::writer::FileWriter;
use crate::error::ClientError;

/// Result of publishing a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Published {
    /// The inode of the file.
    pub inode: InodeId,
    /// When the file was published.
    pub created: Time,
}

/// How a file becomes visible, for [`FileWriter::publish`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// The name that the file gets. It must be in the writer's directory.
    pub target: PublishTarget,
    /// All attributes of the file.
    pub attributes: NewAttributes,
    /// Change time of the file; `None` for the time of publication.
    pub ctime: Option<FileTime>,
}

impl FileWriter {
    /// Uploads the remaining bytes and makes the file visible under `name`, atomically.
    ///
    /// # Errors
    /// As [`FileWriter::write`], and `Exists` or `IsDirectory` if the name cannot be replaced.
    /// After these two, the caller may try another name. After a time-out, look the name up before
    /// a retry, which may publish a small file twice.
    pub async fn publish_as(
        &mut self,
        name: &Name,
        replace: Replace,
        attributes: AttributeChange,
    ) -> Result<Published, ClientError> {
        let target = PublishTarget::Name {
            dir: self.dir,
            name: name.clone(),
            replace,
        };
        self.publish(Publication {
            target,
            attributes: with_change(self.attributes, attributes),
            ctime: None,
        })
        .await
    }

    /// Uploads the remaining bytes and makes the file visible, atomically.
    ///
    /// # Errors
    /// As [`FileWriter::publish_as`], with the same rules for a retry, and `Changed` if the target
    /// is no longer the expected version.
    pub fn publish(
        &mut self,
        publication: Publication,
    ) -> BoxFuture<'_, Result<Published, ClientError>> {
        Box::pin(async move {
            self.check_open()?;
            let inline = self.fits_inline().await?;
            let shard = self.shard;
            let NewDentry { inode, created } = match (&publication.target, publication.ctime) {
                (PublishTarget::Name { dir, name, replace }, None)
                    if self.uploader.is_none() && inline =>
                {
                    let create = CreateFile {
                        dir: *dir,
                        name: name.clone(),
                        replace: *replace,
                        attributes: publication.attributes,
                        content: self.tail.to_vec(),
                    };
                    self.client.shard_change(shard, create).await?
                }
                (_, _) => {
                    let NewContent { file, cookie, last } = self.new_content().await?;
                    let publish = Publish {
                        file,
                        cookie,
                        content: last,
                        target: publication.target,
                        attributes: publication.attributes,
                        ctime: publication.ctime,
                        quota: eggs_proto::QuotaRule::Strict,
                    };
                    self.client.shard_change(shard, publish).await?
                }
            };
            self.disarm_abort();
            Ok(Published { inode, created })
        })
    }

    /// Reserves a free name for this file until it is published or aborted. Readers do not see it.
    /// If several clients reserve or create the name concurrently, one succeeds.
    ///
    /// # Errors
    /// `Exists` if another file has or reserves the name, `NotFound` for the directory. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn reserve_name(&mut self, name: &Name) -> Result<(), ClientError> {
        self.reserve_inode().await?;
        let transient = self.ensure_uploader().transient().await?;
        let change = ReserveName {
            file: transient.file,
            cookie: transient.cookie,
            dir: self.dir,
            name: name.clone(),
        };
        self.client.shard_change(self.dir.shard(), change).await
    }

    /// Returns the cookie of the transient file. With it, another process can abort the file.
    ///
    /// # Errors
    /// As [`FileWriter::reserve_inode`]. A retry is safe.
    pub async fn cookie(&mut self) -> Result<eggs_proto::Cookie, ClientError> {
        self.reserve_inode().await?;
        Ok(self.ensure_uploader().transient().await?.cookie)
    }

    /// Returns true if the whole file fits into the metadata.
    pub(super) async fn fits_inline(&mut self) -> Result<bool, ClientError> {
        if self.len() > self.tail.len() as u64 {
            return Ok(false);
        }
        if self.tail.is_empty() {
            return Ok(true);
        }
        let policies = self.policies().await?;
        Ok(self.tail.len() <= policies.inline.inline_bytes_max as usize)
    }
}

fn with_change(old: NewAttributes, change: AttributeChange) -> NewAttributes {
    let time = |old, new: Option<NewTime>| match new {
        None => old,
        Some(NewTime::Now) => None,
        Some(NewTime::At(time)) => Some(time),
    };
    NewAttributes {
        mtime: time(old.mtime, change.mtime),
        atime: time(old.atime, change.atime),
        umask: old.umask,
        ..NewAttributes::new(
            change.mode.unwrap_or(old.mode),
            change.uid.unwrap_or(old.uid),
            change.gid.unwrap_or(old.gid),
        )
    }
}
