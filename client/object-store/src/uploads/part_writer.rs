//! Writing a part.

use eggs_client::{PublishTarget, Replace};

use super::{OpenUpload, PART_NUMBER_MAX};
use crate::object_error::key_error;
use crate::{FoundObject, ObjectError, ObjectWriter};

/// A part being written. Dropped before [`PartWriter::finish`], it never was.
pub struct PartWriter {
    /// Takes the bytes and the digests of the part.
    pub content: ObjectWriter,
    target: PublishTarget,
}

impl OpenUpload {
    /// Begins a part.
    ///
    /// # Errors
    /// `NoPart` unless the number is 1 to 10,000. Also the [common errors](crate#errors). A retry
    /// is safe.
    pub async fn begin_part(&self, number: u32) -> Result<PartWriter, ObjectError> {
        let (tree, key) = (&self.tree, &self.key);
        if !(1..=PART_NUMBER_MAX).contains(&number) {
            let key = key.to_string();
            return Err(ObjectError::NoPart { key, number });
        }
        // The policies of the object's directory decide how the part is stored.
        let dir = tree.ensure_directory(key).await?;
        let mut content = tree.writer_in(dir, key);
        if dir.shard() != self.spool.shard() || !content.reserve_inode().await? {
            content = tree.writer_in(self.spool, key);
        }
        Ok(PartWriter {
            content,
            target: PublishTarget::Name {
                dir: self.spool,
                name: self.id.part_name(number)?,
                replace: Replace::Files,
            },
        })
    }
}

impl PartWriter {
    /// Makes it a part of the upload, instead of one with the same number.
    ///
    /// # Errors
    /// As [`ObjectWriter::write`]. Uploading the part again is safe.
    pub async fn finish(mut self) -> Result<FoundObject, ObjectError> {
        let size = self.content.len();
        let rights = self.content.rights.clone();
        let published = self.content.publish(self.target, &rights).await;
        let published = published.map_err(key_error(&self.content.key))?;
        Ok(self.content.published_object(published, size))
    }
}
