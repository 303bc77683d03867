//! Writing a part.

use std::ops::Range;

use eggs_client::{FileWriter, Publication};
use eggs_proto::InodeId;
use eggs_proto::shard::{PublishTarget, Replace};

use super::{PART_NUMBER_MAX, UploadId, UploadedPart};
use crate::object_error::failed;
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, ObjectVersion};

/// A part being written. Dropped before [`PartWriter::finish`], it never was.
pub struct PartWriter {
    tree: ObjectTree,
    key: ObjectKey,
    spool: InodeId,
    id: UploadId,
    number: u32,
    writer: FileWriter,
}

impl ObjectTree {
    /// Begins a part of an upload. `NoPart` if its number is out of range.
    pub async fn begin_part(
        &self,
        key: &ObjectKey,
        id: UploadId,
        number: u32,
    ) -> Result<PartWriter, ObjectError> {
        if !(1..=PART_NUMBER_MAX).contains(&number) {
            let key = key.to_string();
            return Err(ObjectError::NoPart { key, number });
        }
        let (spool, _) = self.upload(key, id).await?;
        // The policies of the object's directory decide how the part is stored.
        let dir = self.directory_for(key).await?;
        let dir = if dir.shard() == spool.shard() {
            dir
        } else {
            spool
        };
        let note = format!("{key} {number}");
        Ok(PartWriter {
            tree: self.clone(),
            key: key.clone(),
            spool,
            id,
            number,
            writer: self.client.create(dir, self.owner.of_file(), &note),
        })
    }
}

impl PartWriter {
    /// Appends bytes.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), ObjectError> {
        self.writer.write(bytes).await.map_err(failed(&self.key))
    }

    /// Appends a part of an object, which must have that many bytes.
    pub async fn copy_from(
        &mut self,
        object: &FoundObject,
        range: Range<u64>,
    ) -> Result<(), ObjectError> {
        let reader = self.tree.read(object).await?;
        let copied = self.writer.append_from(&reader, range).await;
        copied.map_err(failed(&object.key))
    }

    /// Makes it a part of the upload, instead of one with the same number.
    pub async fn finish(mut self) -> Result<UploadedPart, ObjectError> {
        let size = self.writer.len();
        let publication = Publication {
            target: PublishTarget::Name {
                dir: self.spool,
                name: self.id.part_name(self.number)?,
                replace: Replace::Files,
            },
            attributes: self.tree.owner.of_file(),
            ctime: None,
        };
        let linked = self.writer.publish(publication).await;
        let id = linked.map_err(failed(&self.key))?.inode;
        Ok(UploadedPart {
            number: self.number,
            version: ObjectVersion { id, size },
        })
    }
}
