//! Writes one regular file into a cluster, with as few new blocks as the options allow.

use std::ops::Range;

use eggs_client::snapshot::{ContentHasher, DigestDetail};
use eggs_client::{ClientError, EntryName, FileReader, FileWriter, Refusal, RenameEntry, Replace};
use eggs_proto::{AttributeChange, InodeId};
use futures::TryStreamExt as _;
use tokio::time::Instant;

use super::NewFile;
use super::parts::UploadParts;
use crate::error::{EntryResult, of_source};
use crate::room::QUOTA_DELAY;
use crate::source::ClusterPlace;
use crate::top::SyncRun;
use crate::{ContentChunk, ContentReader, ContentReuse, CopiedFile, NodeRef, SyncEvent};

/// Least bytes between two reports of progress, for a copy that shares extents.
const STEP_BYTES: u64 = 256 << 20;

/// A file that has no name yet. Dropping it aborts it.
struct UnnamedFile<'a> {
    writer: FileWriter,
    first_dir: InodeId,
    dir: &'a ClusterPlace,
    new: &'a NewFile<'a>,
}

impl<'a> UnnamedFile<'a> {
    /// Begins the file with the first bytes of another one, if `prefix` names them. Also returns
    /// how many of them needed new blocks.
    async fn begin(
        dir: &'a ClusterPlace,
        new: &'a NewFile<'a>,
        prefix: Option<(&FileReader, u64)>,
    ) -> Result<(Self, u64), ClientError> {
        let (client, attributes, mut first_dir) = (
            dir.client(),
            new.wanted.to_attributes(),
            dir.attributes.inode,
        );
        let mut is_shared = false;
        if let Some((from, bytes)) = prefix
            && bytes
                > Box::pin(client.policies(first_dir))
                    .await?
                    .inline
                    .inline_bytes_max
                    .into()
        {
            first_dir = new
                .scratch
                .provide(dir, from.inode().shard(), attributes)
                .await?;
            is_shared = true;
        }
        let (mut writer, mut copied) = (
            client.create(first_dir, attributes, &new.name.to_string()),
            0,
        );
        for xattr in &new.wanted.facts.xattrs {
            Box::pin(writer.set_xattr(xattr.clone())).await?;
        }
        match prefix {
            Some((from, bytes)) if is_shared => {
                copied = Box::pin(writer.share_prefix(from, bytes)).await?
            }
            Some((from, bytes)) => Box::pin(writer.append_from(from, 0..bytes)).await?,
            None => {}
        }
        Ok((
            Self {
                writer,
                first_dir,
                dir,
                new,
            },
            copied,
        ))
    }

    async fn publish(&mut self) -> Result<CopiedFile, ClientError> {
        let published =
            self.writer
                .publish_as(self.new.name, Replace::Files, AttributeChange::default());
        let (inode, target) = (
            Some(Box::pin(published).await?.inode),
            self.dir.entry_name(self.new.name),
        );
        if self.first_dir != target.dir {
            let source = EntryName {
                dir: self.first_dir,
                ..target.clone()
            };
            Box::pin(
                self.dir
                    .client()
                    .rename(RenameEntry { source, target }, Replace::Files),
            )
            .await?;
        }
        Ok(CopiedFile {
            inode,
            size: self.writer.len(),
            ..CopiedFile::default()
        })
    }
}

impl SyncRun<'_> {
    pub(super) async fn write_in_cluster(
        &self,
        dir: &ClusterPlace,
        new: &NewFile<'_>,
        reader: &ContentReader,
    ) -> EntryResult<CopiedFile> {
        let is_near = new
            .source
            .in_cluster()
            .is_some_and(|it| it.client().is_clone_of(dir.client()));
        let (near, size) = (reader.in_cluster().filter(|_| is_near), reader.size);
        if let (Some(from), ContentReuse::Always) = (near, self.options.reuse) {
            let share = async {
                let (mut file, copied) = UnnamedFile::begin(dir, new, Some((from, size))).await?;
                let published = file.publish().await?;
                self.skip_bytes(size);
                Ok(Some(CopiedFile {
                    shared_bytes: size - copied,
                    ..published
                }))
            };
            if let Some(copied) = self.unless_too_large(Box::pin(share)).await? {
                return Ok(copied);
            }
        } else if let Some(former) = self.find_former(new).await?
            && let extend = Box::pin(self.extend_former(dir, new, reader, &former))
            && let Some(copied) = self.unless_too_large(extend).await?
        {
            return Ok(copied);
        }
        let (mut file, _) = UnnamedFile::begin(dir, new, None).await?;
        let written = match near.filter(|_| self.options.reuse == ContentReuse::Conforming) {
            Some(from) => Box::pin(self.share_conforming(&mut file, from)).await,
            None => self.transfer_file(&mut file, reader).await,
        };
        if written.is_err() {
            // The process may end before a dropped writer has done this.
            let _or_it_expires = Box::pin(file.writer.abort()).await;
        }
        written
    }

    /// A file that shares extents may begin in a scratch directory, where a quota counts it beside
    /// the one that it replaces. Returns `None` if only a copy of its bytes can still fit.
    async fn unless_too_large(
        &self,
        share: impl Future<Output = EntryResult<Option<CopiedFile>>>,
    ) -> EntryResult<Option<CopiedFile>> {
        let began = Instant::now();
        match share.await {
            Err(fault) if fault.1.exceeds_quota() && self.room.is_final(began) => Ok(None),
            shared => shared,
        }
    }

    /// Finds a file in the base at the target that may be the new one, or its beginning.
    async fn find_former(&self, new: &NewFile<'_>) -> EntryResult<Option<NodeRef>> {
        let Some(base) = self.options.base else {
            return Ok(None);
        };
        let Some(similar) = base
            .former
            .find_similar(new.source)
            .await
            .map_err(of_source)?
        else {
            return Ok(None);
        };
        Ok(base
            .at_target
            .find_path(&similar.path)
            .await?
            .filter(|it| it.digest == similar.node.digest))
    }

    /// Shares the extents of a former file, and transfers only the rest. Returns `None` if the
    /// digest then shows that the source does not begin with that file.
    async fn extend_former(
        &self,
        dir: &ClusterPlace,
        new: &NewFile<'_>,
        reader: &ContentReader,
        former: &NodeRef,
    ) -> EntryResult<Option<CopiedFile>> {
        let (mut hasher, is_whole) = (
            ContentHasher::new(reader.size, former.detail),
            former.digest == new.source.digest,
        );
        let (from, shared) = (
            ContentReader::open(former).await?,
            if is_whole {
                reader.size
            } else {
                hasher.start()
            },
        );
        let (mut file, _) =
            UnnamedFile::begin(dir, new, from.in_cluster().map(|it| (it, shared))).await?;
        let hash = |chunk: &ContentChunk| {
            hasher.add_chunk(
                chunk.range.start,
                ContentHasher::hash_chunk(&chunk.to_bytes()),
            )
        };
        self.transfer_range(&mut file.writer, reader, shared..reader.size, hash)
            .await?;
        if !is_whole && Some(hasher.finish().0) != new.source.digest {
            return Ok(None);
        }
        self.skip_bytes(shared);
        let copied = file.publish().await?;
        if let (Some(base), Some(inode), DigestDetail::Prefix(_)) =
            (self.options.base, copied.inode, former.detail)
        {
            base.prefixes.borrow_mut().insert(inode, former.detail);
        }
        Ok(Some(copied))
    }

    async fn share_conforming(
        &self,
        file: &mut UnnamedFile<'_>,
        from: &FileReader,
    ) -> EntryResult<CopiedFile> {
        while file.writer.len() < from.size() {
            let start = file.writer.len();
            // A step ends with an extent, because only whole extents are shared.
            let last = from
                .extent_at((start + STEP_BYTES).min(from.size() - 1))
                .await
                .map_err(of_source)?;
            Box::pin(
                file.writer
                    .append_from(from, start..last.end().min(from.size())),
            )
            .await?;
            self.skip_bytes(file.writer.len() - start);
        }
        Ok(file.publish().await?)
    }

    async fn transfer_file(
        &self,
        file: &mut UnnamedFile<'_>,
        reader: &ContentReader,
    ) -> EntryResult<CopiedFile> {
        let (place, owner) = (
            (file.first_dir, file.new.name),
            self.rights.private_attributes(),
        );
        let parts = Box::pin(UploadParts::plan(
            file.dir.client(),
            place,
            reader,
            owner,
            self.options.part_bytes,
        ))
        .await;
        let resumed_bytes = match &parts {
            Some(parts) => Box::pin(self.transfer_parts(&mut file.writer, reader, parts)).await?,
            None => 0,
        };
        let rest = file.writer.len()..reader.size;
        self.transfer_range(&mut file.writer, reader, rest, |_| {})
            .await?;
        let mut published = file.publish().await;
        if let (Some(parts), Ok(_) | Err(ClientError::Refused(Refusal::QuotaExceeded))) =
            (&parts, &published)
        {
            Box::pin(parts.remove_all()).await;
            if published.is_err() {
                // The parts have counted as well, below a quota that this client cannot see.
                tokio::time::sleep(QUOTA_DELAY).await;
                published = file.publish().await;
            }
        }
        Ok(CopiedFile {
            resumed_bytes,
            ..published?
        })
    }

    /// Stores the missing parts, and appends all of them. Returns the bytes of those that existed.
    async fn transfer_parts(
        &self,
        writer: &mut FileWriter,
        reader: &ContentReader,
        parts: &UploadParts<'_>,
    ) -> EntryResult<u64> {
        let mut resumed_bytes = 0;
        for number in 0..parts.count {
            let range = number * parts.bytes..(number + 1) * parts.bytes;
            if reader
                .find_chunk(range.clone())
                .await
                .map_err(of_source)?
                .is_none()
            {
                self.transfer_range(writer, reader, range, |_| {}).await?; // a hole needs no part
                continue;
            }
            let part = if let Some(part) = parts.find_part(number).await {
                self.skip_bytes(parts.bytes);
                resumed_bytes += parts.bytes;
                part
            } else {
                let mut part = parts.create_part(number);
                self.transfer_range(&mut part, reader, range, |_| {})
                    .await?;
                let part = Box::pin(parts.publish_part(number, part)).await?;
                (self.options.on_event)(SyncEvent::PartStored);
                part
            };
            Box::pin(writer.append_from(&parts.open_part(part), 0..parts.bytes)).await?;
        }
        Ok(resumed_bytes)
    }

    /// Appends a range of the source. Fails if that has changed meanwhile.
    async fn transfer_range(
        &self,
        writer: &mut FileWriter,
        reader: &ContentReader,
        range: Range<u64>,
        mut on_chunk: impl FnMut(&ContentChunk),
    ) -> EntryResult<()> {
        let (mut at, end, mut chunks) = (range.start, range.end, reader.stream_chunks(range));
        let write_hole = async |writer: &mut FileWriter, bytes| {
            self.skip_bytes(bytes);
            if bytes > 0 {
                Box::pin(writer.write_hole(bytes)).await
            } else {
                Ok(())
            }
        };
        while let Some(chunk) = chunks.try_next().await.map_err(of_source)? {
            on_chunk(&chunk);
            for (offset, bytes) in chunk.runs {
                write_hole(writer, offset - at).await?;
                self.pace_bytes(bytes.len()).await;
                Box::pin(writer.write(&bytes)).await?;
                at = offset + bytes.len() as u64;
            }
        }
        write_hole(writer, end - at).await?;
        reader.check_unchanged().map_err(of_source)
    }
}
