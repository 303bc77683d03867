//! A large upload in hidden parts. A later upload resumes it after an interruption.
//!
//! Each part is a file beside the target. The whole file shares their extents, so no byte is sent
//! or stored twice.
//!
//! **Invariant:** only its owner can read a part.
//!
//! **Invariant:** an upload uses a part only if the same user made it from the same, unchanged
//! source.

use std::sync::Arc;

use eggs_client::{Client, ClientError, FileReader, FileWriter, Replace};
use eggs_proto::{
    AttributeChange, ContentStamp, InodeId, Name, NewAttributes, PAGE_BYTES, QuotaCharge, Xattr,
    XattrName,
};

use super::partial_name;
use crate::ContentReader;

/// Larger files have larger parts.
const PARTS_MAX: u64 = 100;
const SOURCE: &str = "user.eggsfs.source";

pub(super) struct UploadParts<'a> {
    client: &'a Client,
    dir: InodeId,
    owner: NewAttributes,
    /// The beginning of their names.
    prefix: String,
    /// Changes whenever the source changes.
    source: Xattr,
    /// The size of each part.
    pub(super) bytes: u64,
    /// The number of parts. The rest of the file is smaller than a part.
    pub(super) count: u64,
}

impl<'a> UploadParts<'a> {
    /// Plans parts of at least `part_bytes`. Returns `None` for less than two parts, and if a quota
    /// has no room for both the parts and the file.
    pub(super) async fn plan(
        client: &'a Client,
        (dir, name): (InodeId, &Name),
        source: &ContentReader,
        owner: NewAttributes,
        part_bytes: u64,
    ) -> Option<Self> {
        let size = source.size;
        if size.checked_div(part_bytes)? < 2 {
            return None;
        }
        // Only whole pages can be shared.
        let part_bytes = part_bytes.next_multiple_of(PAGE_BYTES as u64);
        let bytes = part_bytes * (size / part_bytes).div_ceil(PARTS_MAX).max(1);
        let count = size / bytes;
        let both = QuotaCharge {
            bytes: 2 * u128::from(size),
            files: count + 1,
            old_bytes: 0,
        };
        let value = source.version.clone();
        let parts = Self {
            client,
            dir,
            owner,
            prefix: partial_name(name.as_bytes()),
            source: Xattr {
                name: XattrName::new(SOURCE).expect("the name is valid"),
                value: value.into_bytes(),
            },
            bytes,
            count,
        };
        let has_begun = parts.find_part(0).await.is_some(); // then the quota counts parts already
        (has_begun || client.check_quota(dir, both).await.is_ok()).then_some(parts)
    }

    fn part_name(&self, number: u64) -> Name {
        Name::new(format!("{}.{number}", self.prefix)).expect("the name is short and plain")
    }

    /// Returns a part that an earlier run has stored.
    pub(super) async fn find_part(&self, number: u64) -> Option<InodeId> {
        let part = self
            .client
            .lookup(self.dir, &self.part_name(number))
            .await
            .ok()?
            .inode;
        let found = self.client.stat(part).await.ok()?;
        let source = self.client.xattr(part, &self.source.name).await.ok()?;
        let is_own = found.uid == self.owner.uid && found.mode & 0o077 == 0;
        let is_unchanged = found.version == part && found.size == self.bytes;
        (is_own && is_unchanged && source == self.source.value).then_some(part)
    }

    /// Reads a part as it was stored.
    pub(super) fn open_part(&self, part: InodeId) -> Arc<FileReader> {
        let content = ContentStamp {
            version: part,
            size: self.bytes,
        };
        self.client.reader_for(part, None, content)
    }

    pub(super) fn create_part(&self, number: u64) -> FileWriter {
        let note = self.part_name(number).to_string();
        self.client.create(self.dir, self.owner, &note)
    }

    /// Gives a complete part its name.
    pub(super) async fn publish_part(
        &self,
        number: u64,
        mut writer: FileWriter,
    ) -> Result<InodeId, ClientError> {
        writer.set_xattr(self.source.clone()).await?;
        let (name, change) = (self.part_name(number), AttributeChange::default());
        Ok(writer
            .publish_as(&name, Replace::Files, change)
            .await?
            .inode)
    }

    /// Removes all parts, also those of a larger source. What stays does no harm.
    pub(super) async fn remove_all(&self) {
        for number in 0..PARTS_MAX {
            let removed = self
                .client
                .unlink(self.dir, &self.part_name(number), None)
                .await;
            if removed.is_err_and(|error| number >= self.count || !error.is_not_found()) {
                return;
            }
        }
    }
}
