//! Listing uploads, and removing old ones.

use eggs_client::proto::LIST_ENTRIES_MAX;
use eggs_client::{ClientError, InodeId, InodeKind, SortedEntry, SortedListing, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::{IN_FLIGHT, ListedUpload, UploadTarget, parse_name};
use crate::directories::listing_of;
use crate::object_error::key_error;
use crate::{ObjectError, ObjectTree};

/// Largest description of an upload, in bytes.
const TARGET_BYTES_MAX: usize = 2 << 20;

impl ObjectTree {
    /// The open uploads of this tree, by key and id. It reads the uploads of all buckets.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn open_uploads(&self) -> Result<Vec<ListedUpload>, ObjectError> {
        let spools = self.all_spools().await.map_err(key_error(self))?;
        let each = stream::iter(spools).map(|spool| self.uploads_in(spool));
        let mut uploads = each
            .buffer_unordered(IN_FLIGHT)
            .try_concat()
            .await
            .map_err(key_error(self))?;
        uploads.sort();
        Ok(uploads)
    }

    /// Removes what was uploaded before a time and did not become an object. Returns the number of
    /// files.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn expire_uploads(&self, before: Time) -> Result<usize, ObjectError> {
        let mut removed = 0;
        let spools = self.all_spools().await.map_err(key_error(self))?;
        for spool in spools {
            let mut old = self.list_spool(spool, "").await.map_err(key_error(self))?;
            old.retain(|entry| entry.dentry.is_some_and(|file| file.created < before));
            removed += old.len();
            self.unlink_all(spool, old).await.map_err(key_error(self))?;
        }
        Ok(removed)
    }

    /// `None` if the file is gone or describes no upload.
    pub(super) async fn read_intent(
        &self,
        file: InodeId,
    ) -> Result<Option<UploadTarget>, ClientError> {
        let reader = match self.client.open(file).await {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        Ok(serde_json::from_slice(&reader.read_at(0, TARGET_BYTES_MAX).await?).ok())
    }

    async fn uploads_in(&self, spool: InodeId) -> Result<Vec<ListedUpload>, ClientError> {
        let mut uploads = Vec::new();
        for entry in self.list_spool(spool, "").await? {
            let (Some((id, None)), Some(file)) = (parse_name(&entry.name), entry.dentry) else {
                continue;
            };
            let intent = self.read_intent(file.inode).await?;
            let mine = intent.filter(|intent| intent.tree == self.root.get());
            uploads.extend(mine.map(|intent| ListedUpload {
                key: intent.key,
                id,
                began: file.created,
            }));
        }
        Ok(uploads)
    }

    pub(super) async fn unlink_all(
        &self,
        dir: InodeId,
        files: Vec<SortedEntry>,
    ) -> Result<(), ClientError> {
        let each = files.into_iter().map(|file| async move {
            match self.client.unlink(dir, &file.name, None).await {
                Err(error) if error.is_not_found() => Ok(()),
                removed => removed,
            }
        });
        let each = stream::iter(each).buffer_unordered(IN_FLIGHT);
        each.try_collect::<()>().await
    }

    /// The files of a spool whose names have a prefix.
    pub(super) async fn list_spool(
        &self,
        spool: InodeId,
        prefix: &str,
    ) -> Result<Vec<SortedEntry>, ClientError> {
        let mut listing = SortedListing {
            prefix: prefix.into(),
            ..listing_of(spool, LIST_ENTRIES_MAX)
        };
        let mut files = Vec::new();
        loop {
            let page = self.client.list_sorted(listing.clone()).await?;
            for entry in page.entries {
                let kind = entry.dentry.map(|found| found.inode.kind());
                listing.from = entry.next_from();
                files.extend((kind == Some(InodeKind::File)).then_some(entry));
            }
            if !page.more {
                return Ok(files);
            }
        }
    }
}
