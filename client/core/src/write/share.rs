//! Sharing extents with an existing file, like a reflink.
//!
//! The writer copies small parts, so that a file that grows in small steps keeps few extents. A
//! shared extent is at least as large as all bytes after it, or a quarter of a full extent.

use std::ops::Range;

use eggs_cluster::KnownCluster;
use eggs_proto::shard::{ShareExtents, SharedExtents};
use eggs_proto::{Extent, ExtentBody, InvalidArgument, PAGE_BYTES, PolicySet, Refusal};

use super::writer::FileWriter;
use crate::error::ClientError;
use crate::maintenance::StoredForm;
use crate::read::FileReader;

const PAGE: u64 = PAGE_BYTES as u64;
/// Minimum size of a shared part of an extent, in bytes.
const SHARE_BYTES_MIN: u64 = 64 << 10;
/// An extent of at least a full one divided by this is always worth sharing.
pub(super) const FULL_PART: u64 = 4;
/// Number of bytes to copy at once.
const COPY_BYTES: u64 = 4 << 20;

/// Which extents a writer may share.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SharedKinds {
    /// Those with the scheme and class that the writer would give them.
    Conforming,
    Any,
}

impl FileWriter {
    /// Appends the bytes `range` of an open file.
    ///
    /// The bytes follow the policies of this file's directory. Large extents that do so already are
    /// shared instead of copied, if both files are on one shard and this file has whole pages so
    /// far.
    ///
    /// # Errors
    /// As [`FileReader::read_at`] and [`FileWriter::write`], and `Invalid` if the range exceeds the
    /// file. To retry, start a new writer.
    pub async fn append_from(
        &mut self,
        from: &FileReader,
        range: Range<u64>,
    ) -> Result<(), ClientError> {
        self.append_range(from, range, SharedKinds::Conforming)
            .await
    }

    /// Like [`FileWriter::append_from`], for the unchanged bytes of the file that gets this content
    /// as its next version. They keep their scheme and class, so that a small edit stays cheap.
    ///
    /// # Errors
    /// As [`FileWriter::append_from`]. To retry, start a new writer.
    pub async fn keep_from(
        &mut self,
        from: &FileReader,
        range: Range<u64>,
    ) -> Result<(), ClientError> {
        self.append_range(from, range, SharedKinds::Any).await
    }

    /// Appends the first `bytes` of a file, and shares their extents, whatever their size and
    /// scheme. Returns how many bytes of blocks it had to copy, because the file is on another
    /// shard or too many files share them.
    ///
    /// # Errors
    /// As [`FileWriter::append_from`]. To retry, start a new writer.
    pub async fn share_prefix(
        &mut self,
        from: &FileReader,
        bytes: u64,
    ) -> Result<u64, ClientError> {
        let (mut at, mut copied) = (0, 0);
        while at < bytes {
            let end = if from.inode().shard() == self.shard {
                bytes
            } else {
                at
            };
            let shared = self.share_extents(from, at..end).await?;
            if shared > at {
                at = shared;
                continue;
            }
            let extent = from.extent_at(at).await?;
            let end = extent.end().min(bytes);
            if matches!(extent.body, ExtentBody::Blocks { .. }) {
                copied += end - at;
            }
            self.copy_part(from, &extent, at..end).await?;
            at = end;
        }
        Ok(copied)
    }

    /// Copies a range within one extent.
    async fn copy_part(
        &mut self,
        from: &FileReader,
        extent: &Extent,
        Range { start: mut at, end }: Range<u64>,
    ) -> Result<(), ClientError> {
        if matches!(extent.body, ExtentBody::Hole) {
            return self.write_hole(end - at).await;
        }
        while at < end {
            let len = COPY_BYTES.min(end - at) as usize;
            let bytes = from.read_at(at, len).await?;
            self.write(&bytes).await?;
            at += bytes.len() as u64;
        }
        Ok(())
    }

    async fn append_range(
        &mut self,
        from: &FileReader,
        range: Range<u64>,
        kinds: SharedKinds,
    ) -> Result<(), ClientError> {
        if range.end > from.size() {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        let mut at = range.start;
        while at < range.end {
            let shareable = self.shareable_range(from, at..range.end, kinds).await?;
            let shared = self.share_extents(from, shareable).await?;
            if shared > at {
                at = shared;
                continue;
            }
            let extent = from.extent_at(at).await?;
            let end = extent.end().min(range.end);
            self.copy_part(from, &extent, at..end).await?;
            at = end;
        }
        Ok(())
    }

    /// Returns the first part of `range` that is worth sharing.
    async fn shareable_range(
        &mut self,
        from: &FileReader,
        range: Range<u64>,
        kinds: SharedKinds,
    ) -> Result<Range<u64>, ClientError> {
        let mut end = range.start;
        let aligned = self.len().is_multiple_of(PAGE);
        if !aligned || from.inode().shard() != self.shard {
            return Ok(range.start..end);
        }
        let policies = self.policies().await?;
        let (full, known) = (
            policies.extent_bytes_max(),
            self.client.inner.cluster.known_cluster(),
        );
        while end < range.end {
            let extent = from.extent_at(end).await?;
            if kinds == SharedKinds::Conforming && !matches_policy(&extent, &policies, &known) {
                break;
            }
            match shared_part(&extent, end..range.end, full) {
                0 => break,
                part => end += part,
            }
            if end < extent.end() {
                break;
            }
        }
        Ok(range.start..end)
    }

    /// Shares the extents of a range. Returns its new end, or its start if the shard refuses.
    async fn share_extents(
        &mut self,
        from: &FileReader,
        range: Range<u64>,
    ) -> Result<u64, ClientError> {
        if range.is_empty() {
            return Ok(range.start);
        }
        let file = self.reserve_inode().await?;
        self.push_tail().await?;
        let offset = self.len();
        let uploader = self.ensure_uploader();
        uploader.wait_stored().await?;
        let change = ShareExtents {
            file,
            cookie: uploader.transient().await?.cookie,
            offset,
            from: from.inode(),
            version: from.content().version,
            from_cookie: from.cookie(),
            start: range.start,
            end: range.end,
        };
        let shard = file.shard();
        match self.client.shard_change(shard, change).await {
            Ok(SharedExtents { end }) if end > range.start && end <= range.end => {
                self.skip_bytes(end - range.start);
                Ok(end)
            }
            Ok(_other) => Err(ClientError::from_shard(
                shard,
                "shared extents that end outside the range",
            )),
            // Too many files share the extent, or the file has another version by now.
            Err(ClientError::Refused(
                Refusal::Unsupported | Refusal::Changed | Refusal::NotFound,
            )) => Ok(range.start),
            Err(error) => Err(error),
        }
    }
}

/// Returns true if a writer would store an extent with the same scheme and class, and no safer.
fn matches_policy(extent: &Extent, policies: &PolicySet, known: &KnownCluster) -> bool {
    let plan = policies.plan_extent(extent.size);
    let plan = plan.on_present_class(known.topology());
    StoredForm::of_extent(&known.map, extent).is_some_and(|stored| stored.follows(plan))
}

/// Returns how many bytes of the extent to share if `rest` follows; 0 if copying is better.
fn shared_part(extent: &Extent, rest: Range<u64>, full: u64) -> u64 {
    let ExtentBody::Blocks { .. } = extent.body else {
        return 0;
    };
    // The next extent must start at a page boundary.
    let end = extent.end().min(rest.end) / PAGE * PAGE;
    let part = end.saturating_sub(rest.start);
    let worth = part >= rest.end.saturating_sub(end).min(full / FULL_PART);
    // At least half of the extent must be in use.
    if extent.offset == rest.start && part >= SHARE_BYTES_MIN.max(extent.size / 2) && worth {
        part
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{ExtentLayout, Scheme, StorageClass};

    use super::*;

    const MIB: u64 = 1 << 20;
    const FULL: u64 = 20 * MIB;

    fn extent(offset: u64, size: u64) -> Extent {
        let scheme = Scheme { data: 1, parity: 0 };
        let body = ExtentBody::Blocks {
            class: StorageClass::Hdd,
            layout: ExtentLayout::for_size(size, scheme, 1 << 20),
            blocks: Vec::new(),
        };
        Extent::whole(offset, size, body)
    }

    #[test]
    fn full_extents_are_shared_and_a_small_tail_is_copied() {
        let part = |extent: &Extent, end| shared_part(extent, extent.offset..end, FULL);
        assert_eq!(part(&extent(0, FULL), 1000 * MIB), FULL);
        assert_eq!(part(&extent(FULL, MIB), FULL + MIB), MIB);
        assert_eq!(part(&extent(FULL, MIB), FULL + 3 * MIB), 0, "more follows");
        assert_eq!(part(&extent(FULL, 1000), FULL + 1000), 0);
    }

    #[test]
    fn an_extent_is_cut_between_pages_and_never_by_more_than_half() {
        let whole = extent(0, MIB);
        assert_eq!(shared_part(&whole, 0..MIB - 1, FULL), MIB - PAGE);
        assert_eq!(shared_part(&whole, 0..MIB / 2 - 1, FULL), 0);
        assert_eq!(
            shared_part(&whole, PAGE..MIB, FULL),
            0,
            "its beginning is missing"
        );
    }

    /// Simulates a file that grows in many small steps.
    #[test]
    fn a_log_keeps_few_extents() {
        let mut sizes: Vec<u64> = Vec::new();
        let (mut written, mut most) = (0, 0);
        for _ in 0..20_000 {
            let total: u64 = sizes.iter().sum();
            let (mut at, mut kept) = (0, Vec::new());
            for size in &sizes {
                let part = shared_part(&extent(at, *size), at..total, FULL);
                if part == 0 {
                    break;
                }
                at += part;
                kept.push(part);
            }
            written += total - at + 1000;
            kept.push(total - at + 1000);
            sizes = kept;
            most = most.max(sizes.len());
        }
        let size: u64 = sizes.iter().sum();
        assert_eq!(size, 20_000 * 1000);
        assert!(most < 20, "{most} extents");
        assert!(
            written < 60 * size,
            "{written} bytes were written for {size}"
        );
    }
}
