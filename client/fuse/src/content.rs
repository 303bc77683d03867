//! The bytes of a file that is being written, wherever they are.
//!
//! Small files stay in memory. A large file that is written front to back streams into its
//! transient file. Any other access to a large file goes to [`ContentLayers`], which are written
//! front to back when the file is published.
//!
//! **Invariant:** after an error that may have lost bytes the content is broken: it cannot be
//! published until it was truncated to length 0.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::Sought;
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, FILE_BYTES_MAX, InodeId, Name, NewAttributes};
use rangemap::RangeSet;

use crate::backend::{ContentReader, ContentWriter, PublishError, PublishRequest, StorageBackend};
use crate::errno::{Errno, FsResult};
use crate::layers::{ContentLayers, Origin};
use crate::name_claims::NameClaims;

/// Largest content kept in memory, in bytes.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// Unit of copying, in bytes.
const COPY_BYTES: u64 = 1 << 20;
/// Shortest run of written zeros, aligned to its length, that becomes a hole, in bytes.
const HOLE_BYTES: u64 = 256 << 10;
const _: () = assert!(COPY_BYTES.is_multiple_of(HOLE_BYTES));

/// The content of one file being written.
pub struct FileContent {
    backend: Arc<dyn StorageBackend>,
    spool_dir: Arc<Path>,
    dir: InodeId,
    new: NewAttributes,
    note: Name,
    /// The transient file whose inode the kernel knows, until the first write.
    reserved: Option<Box<dyn ContentWriter>>,
    /// Further names that other clients do not see yet.
    pub(crate) claims: NameClaims,
    /// Whether the transient file reserves the name of the file.
    claimed: bool,
    body: Body,
    /// Ranges of a stream that were never written.
    holes: RangeSet<u64>,
    size: u64,
}

enum Body {
    /// All of it. `sequential` as long as each write began at or after the end.
    Memory { bytes: Vec<u8>, sequential: bool },
    /// In the transient file.
    Stream(Box<dyn ContentWriter>),
    /// A published version with changes in a local file.
    Layers(ContentLayers),
    /// In a published file that is unchanged since. Opened on first use.
    Published(InodeId, Option<Arc<dyn ContentReader>>),
    /// Bytes were lost.
    Broken(Errno),
}

/// What is needed to make [`FileContent`].
pub struct NewContent {
    /// The cluster.
    pub backend: Arc<dyn StorageBackend>,
    /// Where local files with changes are.
    pub spool_dir: Arc<Path>,
    /// The directory in which the file is going to appear.
    pub dir: InodeId,
    /// Attributes of the transient file.
    pub new: NewAttributes,
    /// The name, for people.
    pub note: Name,
}

impl FileContent {
    /// Content that is going into a transient file, which `writer` has reserved.
    pub fn new(from: NewContent, writer: Box<dyn ContentWriter>) -> Self {
        Self::with(from, Some(writer), Body::empty(), 0)
    }

    /// The same for a transient file that has reserved the name of the file.
    pub fn claimed(from: NewContent, writer: Box<dyn ContentWriter>) -> Self {
        Self {
            claimed: true,
            ..Self::new(from, writer)
        }
    }

    /// Content of an empty file that exists.
    pub fn empty(from: NewContent) -> Self {
        Self::with(from, None, Body::empty(), 0)
    }

    /// Content that begins as that of a published version.
    pub fn edited(from: NewContent, writer: Box<dyn ContentWriter>, base: &Attributes) -> Self {
        let body = Body::Published(base.inode, None);
        Self::with(from, Some(writer), body, base.size)
    }

    fn with(
        from: NewContent,
        reserved: Option<Box<dyn ContentWriter>>,
        body: Body,
        size: u64,
    ) -> Self {
        let NewContent {
            backend,
            spool_dir,
            dir,
            new,
            note,
        } = from;
        Self {
            backend,
            spool_dir,
            dir,
            new,
            note,
            reserved,
            claims: NameClaims::default(),
            claimed: false,
            body,
            holes: RangeSet::new(),
            size,
        }
    }

    /// The cluster.
    pub const fn backend(&self) -> &Arc<dyn StorageBackend> {
        &self.backend
    }

    /// Bytes so far.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Returns true if it is small and in memory, or in published files.
    pub const fn is_at_hand(&self) -> bool {
        match self.body {
            Body::Memory { .. } | Body::Published(..) => true,
            Body::Stream(_) | Body::Layers(_) | Body::Broken(_) => false,
        }
    }

    /// Writes anywhere; a gap reads as zeros.
    pub async fn write(&mut self, offset: u64, data: Bytes) -> FsResult<()> {
        let end = offset.saturating_add(data.len() as u64);
        if end > FILE_BYTES_MAX {
            return Err(Errno::FBIG);
        }
        let prepared = self.prepare(offset, end).await;
        self.settle(prepared)?;
        let size = self.size;
        let result = match &mut self.body {
            Body::Memory { bytes, sequential } => {
                *sequential &= offset >= size;
                // Both fit: `prepare` keeps only small contents in memory.
                let (start, end) = (offset as usize, end as usize);
                if bytes.len() < end {
                    bytes.resize(end, 0);
                }
                bytes[start..end].copy_from_slice(&data);
                Ok(())
            }
            Body::Stream(writer) => {
                if offset > size {
                    self.holes.insert(size..offset);
                }
                append(writer.as_mut(), offset - size, data).await
            }
            Body::Layers(layers) => layers.write(offset, data).await,
            Body::Published(..) => Err(Errno::IO), // `prepare` made it changeable
            Body::Broken(errno) => Err(*errno),
        };
        self.settle(result)?;
        self.size = self.size.max(end);
        Ok(())
    }

    /// Takes a part of a published file over without reading it. Returns how many bytes that were;
    /// `None` if they have to be read and written, because this file has other content or is going
    /// to be on another shard.
    pub fn copy_from(
        &mut self,
        source: &Arc<dyn ContentReader>,
        from: u64,
        to: u64,
        len: u64,
    ) -> Option<u64> {
        let continues = match &self.body {
            Body::Memory { .. } => self.size == 0,
            Body::Published(inode, _) => *inode == source.inode(),
            Body::Stream(_) | Body::Layers(_) | Body::Broken(_) => false,
        };
        let same_shard = source.inode().shard() == self.dir.shard();
        if !continues || !same_shard || from != to || from != self.size {
            return None;
        }
        let len = len.min(source.size().saturating_sub(from));
        if len > 0 {
            self.body = Body::Published(source.inode(), Some(source.clone()));
            self.size += len;
        }
        Some(len)
    }

    /// Cuts or extends with zeros.
    pub async fn truncate(&mut self, size: u64) -> FsResult<()> {
        if size > FILE_BYTES_MAX {
            return Err(Errno::FBIG);
        }
        if size == 0 {
            if let Body::Stream(mut writer) = std::mem::replace(&mut self.body, Body::empty()) {
                writer.scrap().await;
            }
            self.size = 0;
            return Ok(());
        }
        if size == self.size {
            return Ok(());
        }
        let prepared = self.prepare_to_truncate(size).await;
        self.settle(prepared)?;
        let old = self.size;
        let result = match &mut self.body {
            Body::Memory { bytes, .. } => {
                bytes.resize(size as usize, 0);
                Ok(())
            }
            Body::Layers(layers) => layers.cut(size.min(old)).await,
            Body::Stream(writer) => {
                self.holes.insert(old..size);
                writer.hole(size - old).await
            }
            Body::Published(..) => Err(Errno::IO), // `prepare_to_truncate` made it changeable
            Body::Broken(errno) => Err(*errno),
        };
        self.settle(result)?;
        self.size = size;
        Ok(())
    }

    /// Reads what is there; fewer than `len` bytes only at the end.
    pub async fn read(&mut self, offset: u64, len: usize) -> FsResult<Bytes> {
        let rest = self.size.saturating_sub(offset);
        let len = len.min(usize::try_from(rest).unwrap_or(usize::MAX));
        if len == 0 {
            return Ok(Bytes::new());
        }
        match &mut self.body {
            Body::Memory { bytes, .. } => {
                let start = offset as usize;
                Ok(Bytes::copy_from_slice(&bytes[start..start + len]))
            }
            Body::Stream(writer) => writer.read_at(offset, len).await,
            Body::Layers(layers) => layers.read(offset, len).await,
            Body::Published(inode, reader) => {
                let reader = opened(&self.backend, *inode, reader).await?;
                reader.read_at(offset, len).await
            }
            Body::Broken(errno) => Err(*errno),
        }
    }

    /// Finds data or a hole at or after `offset`. The end of the file counts as a hole.
    pub async fn seek(&mut self, offset: u64, sought: Sought) -> FsResult<Option<u64>> {
        if offset >= self.size {
            return Ok(None);
        }
        match &mut self.body {
            Body::Published(inode, reader) => {
                let reader = opened(&self.backend, *inode, reader).await?;
                let found = reader.seek(offset, sought).await?;
                // A copy may have less than the original.
                Ok(match (found, sought) {
                    (Some(data), Sought::Data) => Some(data).filter(|data| *data < self.size),
                    (hole, Sought::Hole) => hole.map(|hole| hole.min(self.size)),
                    (None, Sought::Data) => None,
                })
            }
            Body::Layers(layers) => Ok(layers.seek(offset, self.size, sought)),
            Body::Memory { .. } | Body::Stream(_) => Ok(Some(match sought {
                Sought::Data => offset,
                Sought::Hole => self.size,
            })),
            Body::Broken(errno) => Err(*errno),
        }
    }

    /// Waits for what is on its way to the disks.
    pub async fn sync(&mut self) -> FsResult<()> {
        match &mut self.body {
            Body::Stream(writer) => writer.sync().await,
            Body::Memory { .. } | Body::Layers(_) | Body::Published(..) => Ok(()),
            Body::Broken(errno) => Err(*errno),
        }
    }

    /// Makes the content visible as one file, and tells its inode. After an error it can be tried
    /// again.
    pub async fn publish(&mut self, publish: PublishRequest) -> Result<InodeId, PublishError> {
        let inode = match &mut self.body {
            Body::Stream(writer) => writer.publish(publish).await?,
            Body::Memory { .. } | Body::Layers(_) | Body::Published(..) => {
                self.publish_local(publish).await?
            }
            Body::Broken(errno) => return Err(PublishError::Failed(*errno)),
        };
        // Small content stays here, in case that a process goes on writing.
        if !matches!(self.body, Body::Memory { .. }) {
            self.body = Body::Published(inode, None);
        }
        Ok(inode)
    }

    /// The file is going to appear in another directory, perhaps of another shard.
    pub async fn relocate(&mut self, dir: InodeId, note: Name) -> FsResult<()> {
        self.note = note;
        if dir == self.dir {
            return Ok(());
        }
        if matches!(self.body, Body::Stream(_)) {
            self.move_to_layers().await?;
        }
        self.dir = dir;
        self.claimed = false;
        if let Some(mut writer) = self.reserved.take() {
            writer.scrap().await;
        }
        Ok(())
    }

    /// Keeps other clients from removing the directory. They do not see the name that this
    /// reserves.
    pub async fn protect_directory(&mut self) -> FsResult<()> {
        if self.claimed {
            return Ok(());
        }
        if self.reserved.is_none() && !matches!(self.body, Body::Stream(_)) {
            self.reserved = Some(self.transient().await?);
        }
        let ((Body::Stream(writer), _) | (_, Some(writer))) = (&mut self.body, &mut self.reserved)
        else {
            return Ok(());
        };
        let file = crate::attr::node(writer.reserve().await?);
        let name = Name::new(format!(".eggsfs-{:x}", file.0))?;
        writer.claim(&name).await
    }

    /// Frees the name that the transient file has reserved, if there is one.
    pub async fn end_claim(&mut self) -> FsResult<()> {
        if std::mem::take(&mut self.claimed) {
            self.protect_directory().await?; // a file reserves only one name
        }
        Ok(())
    }

    /// The file is going to appear under another name, which has to be free. No other client can
    /// take it meanwhile.
    pub async fn claim(&mut self, place: &EntryName) -> FsResult<()> {
        if place.dir != self.dir {
            let writer = self.backend.create_exclusive(place, self.new).await?;
            self.relocate(place.dir, place.name.clone()).await?;
            self.reserved = Some(writer);
            self.claimed = true;
            return Ok(());
        }
        match (&mut self.body, &mut self.reserved) {
            (Body::Stream(writer), _) | (_, Some(writer)) => writer.claim(&place.name).await?,
            (_, reserved) => {
                *reserved = Some(self.backend.create_exclusive(place, self.new).await?)
            }
        }
        self.claimed = true;
        self.note = place.name.clone();
        Ok(())
    }

    /// Drops everything that is not published.
    pub async fn discard(&mut self) {
        self.claims.clear().await;
        let body = std::mem::replace(&mut self.body, Body::Broken(Errno::IO));
        let stream = match body {
            Body::Stream(writer) => Some(writer),
            Body::Memory { .. } | Body::Layers(_) | Body::Published(..) | Body::Broken(_) => None,
        };
        for mut writer in stream.into_iter().chain(self.reserved.take()) {
            writer.scrap().await;
        }
    }

    /// Frees a name that was created exclusively, because it was removed. Content that is on its
    /// way to the disks already keeps the name reserved until the file is closed.
    pub async fn free_name(&mut self) {
        if let Some(mut writer) = self.reserved.take() {
            writer.scrap().await;
        }
    }

    /// Chooses where bytes from `offset` to `end` can be written.
    async fn prepare(&mut self, offset: u64, end: u64) -> FsResult<()> {
        self.make_changeable().await?;
        let appending = offset >= self.size;
        match &self.body {
            Body::Memory { .. } if end <= MEMORY_BYTES_MAX as u64 => Ok(()),
            Body::Memory { sequential, .. } if *sequential && appending => {
                self.move_to_stream().await
            }
            Body::Memory { .. } => self.move_to_layers().await,
            Body::Stream(_) if !appending => self.move_to_layers().await,
            Body::Stream(_) | Body::Layers(_) | Body::Published(..) | Body::Broken(_) => Ok(()),
        }
    }

    /// A stream can be extended but not cut. A large extension in memory is probably going to be
    /// written into.
    async fn prepare_to_truncate(&mut self, size: u64) -> FsResult<()> {
        self.make_changeable().await?;
        match &self.body {
            Body::Memory { .. } if size > MEMORY_BYTES_MAX as u64 => self.move_to_layers().await,
            Body::Stream(_) if size < self.size => self.move_to_layers().await,
            Body::Memory { .. }
            | Body::Stream(_)
            | Body::Layers(_)
            | Body::Published(..)
            | Body::Broken(_) => Ok(()),
        }
    }

    /// Takes small published content into memory, and puts a layer for changes above large content.
    async fn make_changeable(&mut self) -> FsResult<()> {
        let Body::Published(inode, reader) = &mut self.body else {
            return Ok(());
        };
        let reader = opened(&self.backend, *inode, reader).await?;
        self.body = if self.size <= MEMORY_BYTES_MAX as u64 {
            let bytes = reader.read_at(0, self.size as usize).await?;
            if bytes.len() as u64 != self.size {
                return Err(Errno::IO);
            }
            Body::Memory {
                bytes: bytes.to_vec(),
                sequential: true,
            }
        } else {
            let mut layers = ContentLayers::new(self.spool_dir.clone(), Some(reader)).await?;
            layers.cut(self.size).await?; // a copy may have less than the original
            Body::Layers(layers)
        };
        Ok(())
    }

    /// From memory to the transient file.
    async fn move_to_stream(&mut self) -> FsResult<()> {
        self.holes.clear();
        let mut writer = self.transient().await?;
        let Body::Memory { bytes, .. } = &mut self.body else {
            return Ok(());
        };
        let bytes = Bytes::from(std::mem::take(bytes));
        let result = if bytes.is_empty() {
            Ok(())
        } else {
            writer.write(bytes).await
        };
        self.body = Body::Stream(writer);
        self.settle(result)
    }

    /// From memory or a stream to a local file.
    async fn move_to_layers(&mut self) -> FsResult<()> {
        if matches!(self.body, Body::Layers(_) | Body::Broken(_)) {
            return Ok(());
        }
        let mut layers = ContentLayers::new(self.spool_dir.clone(), None).await?;
        let holes = std::mem::take(&mut self.holes);
        let mut offset = 0;
        while offset < self.size {
            if let Some(hole) = holes.get(&offset) {
                offset = hole.end;
                continue;
            }
            let data = self.read(offset, COPY_BYTES as usize).await?;
            if data.is_empty() {
                return Err(Errno::IO); // shorter than it was
            }
            let len = data.len() as u64;
            if data.iter().any(|byte| *byte != 0) {
                layers.write(offset, data).await?;
            }
            offset += len;
        }
        if let Body::Stream(mut writer) = std::mem::replace(&mut self.body, Body::Layers(layers)) {
            writer.scrap().await;
        }
        Ok(())
    }

    async fn publish_local(&mut self, publish: PublishRequest) -> Result<InodeId, PublishError> {
        if let Some(mut writer) = self.reserved.take() {
            match self.fill(writer.as_mut(), publish.clone()).await {
                // The transient file expired while no process wrote to it for a long time.
                Err(PublishError::Expired | PublishError::Gone) => {}
                result => return scrap_unless_published(writer, result).await,
            }
        }
        let mut writer = self.transient().await?;
        let result = self.fill(writer.as_mut(), publish).await;
        scrap_unless_published(writer, result).await
    }

    /// Writes the local content front to back and publishes it.
    async fn fill(
        &mut self,
        writer: &mut dyn ContentWriter,
        publish: PublishRequest,
    ) -> Result<InodeId, PublishError> {
        let (mut offset, mut zeros) = (0, 0);
        while offset < self.size {
            let (range, origin) = match &self.body {
                Body::Layers(layers) => layers.next(offset, self.size),
                Body::Published(inode, _) => (offset..self.size, Origin::Base(*inode)),
                Body::Memory { .. } | Body::Stream(_) | Body::Broken(_) => {
                    (offset..self.size, Origin::Written)
                }
            };
            let unit = (offset / COPY_BYTES + 1) * COPY_BYTES;
            offset = match origin {
                Origin::Hole => {
                    zeros += range.end - offset;
                    range.end
                }
                Origin::Base(inode) => {
                    fill_gap(writer, &mut zeros).await?;
                    writer.append_from(inode, range.clone()).await?;
                    range.end
                }
                Origin::Written => {
                    let end = range.end.min(unit);
                    let data = self.read(offset, (end - offset) as usize).await?;
                    for part in parts(offset, &data) {
                        let len = part.len() as u64;
                        if len == HOLE_BYTES && part.iter().all(|byte| *byte == 0) {
                            zeros += len;
                        } else {
                            fill_gap(writer, &mut zeros).await?;
                            writer.write(part).await?;
                        }
                    }
                    end
                }
            };
        }
        fill_gap(writer, &mut zeros).await?;
        writer.publish(publish).await
    }

    /// The reserved transient file, or a new one.
    async fn transient(&mut self) -> FsResult<Box<dyn ContentWriter>> {
        match self.reserved.take() {
            Some(writer) => Ok(writer),
            None => self.backend.create(self.dir, self.new, &self.note).await,
        }
    }

    fn settle(&mut self, result: FsResult<()>) -> FsResult<()> {
        if let Err(errno) = result {
            self.body = Body::Broken(errno);
        }
        result
    }
}

impl Body {
    const fn empty() -> Self {
        Self::Memory {
            bytes: Vec::new(),
            sequential: true,
        }
    }
}

/// Cuts data at the places where a hole may begin or end.
fn parts(offset: u64, data: &Bytes) -> impl Iterator<Item = Bytes> {
    let mut rest = data.clone();
    let mut offset = offset;
    std::iter::from_fn(move || {
        let border = HOLE_BYTES - offset % HOLE_BYTES;
        let part = rest.split_to(rest.len().min(border as usize));
        offset += part.len() as u64;
        (!part.is_empty()).then_some(part)
    })
}

async fn scrap_unless_published(
    mut writer: Box<dyn ContentWriter>,
    result: Result<InodeId, PublishError>,
) -> Result<InodeId, PublishError> {
    if result.is_err() {
        writer.scrap().await;
    }
    result
}

async fn append(writer: &mut dyn ContentWriter, mut gap: u64, data: Bytes) -> FsResult<()> {
    fill_gap(writer, &mut gap).await?;
    writer.write(data).await
}

/// Appends zeros, after which none are missing.
async fn fill_gap(writer: &mut dyn ContentWriter, zeros: &mut u64) -> FsResult<()> {
    match std::mem::take(zeros) {
        0 => Ok(()),
        missing => writer.hole(missing).await,
    }
}

async fn opened(
    backend: &Arc<dyn StorageBackend>,
    inode: InodeId,
    reader: &mut Option<Arc<dyn ContentReader>>,
) -> FsResult<Arc<dyn ContentReader>> {
    match reader {
        Some(reader) => Ok(reader.clone()),
        None => Ok(reader.insert(backend.open(inode).await?).clone()),
    }
}
