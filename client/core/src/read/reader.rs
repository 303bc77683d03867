//! Reading an open file.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::shard::ExtentPage;
use eggs_proto::{
    ContentStamp, Cookie, Extent, ExtentBody, InodeId, InodeKind, PAGE_BYTES, Refusal,
};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::buffers::allocate_buffer;
use super::cached::read_cached;
use super::fetch::ExtentPart;
use super::layout::{EXTENTS_MAX, FileLayout};
use super::segments::{ReadaheadContext, ReadaheadSegments};
use crate::client::Client;
use crate::disks::ExtentPosition;
use crate::error::ClientError;
use crate::leases::KnownContent;
use crate::metadata::ExtentSource;

/// Number of extents to read concurrently for one call.
const PIECES_IN_FLIGHT: usize = 3;
/// Maximum size of one such read, in bytes. It holds a whole stripe of the default policy.
const PIECE_BYTES: u64 = 20 << 20;
const PAGE: u64 = PAGE_BYTES as u64;
const _: () = assert!(PIECE_BYTES.is_multiple_of(PAGE));
/// Pause before retrying because too few disks were reachable.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How often to fetch the layout again before reporting damage. Blocks may have moved.
const RELOADS_MAX: u32 = 1;

/// An open file. Tasks may share it and read concurrently. It keeps the content that the file had
/// when it was opened, whatever other clients append or replace. If they edit the file, a read
/// fails with `NoVersion` rather than mix two versions. That needs a file with more than about 500
/// fragments, or several minutes.
///
/// The reader detects sequential access and reads ahead, as far as its link needs. If a disk is
/// slow or fails, it decodes the missing pages from other blocks.
///
/// ```no_run
/// # async fn copy(client: eggs_client::Client, file: eggs_client::InodeId)
/// # -> Result<(), eggs_client::ClientError> {
/// let reader = client.open(file).await?;
/// let mut offset = 0;
/// while offset < reader.size() {
///     let bytes = reader.read_at(offset, 1 << 20).await?;
///     offset += bytes.len() as u64;
/// }
/// # Ok(())
/// # }
/// ```
pub struct FileReader {
    source: Arc<FileSource>,
    segments: ReadaheadSegments,
}

/// The state that a reader and its background tasks share.
struct FileSource {
    client: Client,
    file: InodeId,
    size: u64,
    version: InodeId,
    layout: Arc<FileLayout>,
}

impl Client {
    /// Opens a published file for reading.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`, `Invalid` for a symlink. Also the [common errors](crate#errors).
    /// A retry is safe.
    pub async fn open(&self, file: InodeId) -> Result<Arc<FileReader>, ClientError> {
        self.open_published(file, None).await
    }

    /// Opens one version of a file.
    ///
    /// # Errors
    /// As [`Client::open`], and `NoVersion` if the version was collected. A retry is safe.
    pub async fn open_version(
        &self,
        file: InodeId,
        version: InodeId,
    ) -> Result<Arc<FileReader>, ClientError> {
        self.open_published(file, Some(version)).await
    }

    async fn open_published(
        &self,
        file: InodeId,
        version: Option<InodeId>,
    ) -> Result<Arc<FileReader>, ClientError> {
        let reader = self.open_content(file, None, version).await?;
        if reader.size() == 0 {
            self.inner.read_reports.report_use(file).await; // no read will follow
        }
        Ok(reader)
    }

    /// Returns a reader of content that the caller knows of, without a request. A draft needs its
    /// cookie.
    pub fn reader_for(
        &self,
        file: InodeId,
        cookie: Option<Cookie>,
        content: ContentStamp,
    ) -> Arc<FileReader> {
        let layout = FileLayout::new(ExtentSource {
            file,
            cookie,
            version: Some(content.version),
        });
        let source = FileSource {
            client: self.clone(),
            file,
            size: content.size,
            version: content.version,
            layout: Arc::new(layout),
        };
        Arc::new(FileReader {
            source: Arc::new(source),
            segments: ReadaheadSegments::default(),
        })
    }

    pub(crate) async fn open_content(
        &self,
        file: InodeId,
        cookie: Option<Cookie>,
        version: Option<InodeId>,
    ) -> Result<Arc<FileReader>, ClientError> {
        match file.kind() {
            InodeKind::File => {}
            InodeKind::Directory => return Err(Refusal::IsDirectory.into()),
            InodeKind::Symlink => {
                return Err(Refusal::Invalid(eggs_proto::InvalidArgument::Kind).into());
            }
        }
        if (cookie, version) == (None, None)
            && let Some(known) = self
                .inner
                .metadata
                .known_content(file, self.deadline())
                .await
        {
            return Ok(self.reader_of(&known));
        }
        let source = ExtentSource {
            file,
            cookie,
            version,
        };
        let mut page = self
            .inner
            .metadata
            .first_extents(source, self.deadline())
            .await?;
        // The next edit may leave nothing of this version but the blocks of known extents.
        if page.more && page.content.version != file && cookie.is_none() {
            page = self
                .inner
                .metadata
                .fetch_many_extents(source, 0, self.deadline())
                .await?;
        }
        Ok(self.reader_with(file, cookie, page))
    }

    /// Opens the current content of a published file, and fetches as many extents from `offset` on
    /// as one reply holds. So the next reads there succeed, also if another client edits the file.
    ///
    /// # Errors
    /// As [`Client::open`]. A retry is safe.
    pub async fn open_at(
        &self,
        file: InodeId,
        offset: u64,
    ) -> Result<Arc<FileReader>, ClientError> {
        let source = ExtentSource::current(file);
        let page = self
            .inner
            .metadata
            .fetch_many_extents(source, offset, self.deadline());
        Ok(self.reader_with(file, None, page.await?))
    }

    fn reader_with(
        &self,
        file: InodeId,
        cookie: Option<Cookie>,
        page: ExtentPage,
    ) -> Arc<FileReader> {
        let reader = self.reader_for(file, cookie, page.content);
        reader.source.layout.cache_extents(page.extents);
        reader
    }

    /// Returns readers of the next files with blocks in the listing of a file's directory, at most
    /// `count`. Sends no request: it returns only what a lease has told, which may be outdated.
    pub fn following_files(&self, file: InodeId, count: usize) -> Vec<Arc<FileReader>> {
        let following = self.inner.metadata.following_contents(file, count);
        following.iter().map(|it| self.reader_of(it)).collect()
    }

    fn reader_of(&self, known: &KnownContent) -> Arc<FileReader> {
        let reader = self.reader_for(known.attributes.inode, None, known.attributes.content());
        reader.source.layout.cache_extents(known.extents.to_vec());
        reader
    }
}

impl FileReader {
    /// Returns another reader of the same content, which reads ahead by itself.
    #[must_use]
    pub fn fork(&self) -> Arc<Self> {
        Arc::new(Self {
            source: self.source.clone(),
            segments: ReadaheadSegments::default(),
        })
    }

    /// Like [`FileReader::fork`], for a caller that reads just this range, in order.
    pub(super) fn fork_within(&self, range: Range<u64>) -> Arc<Self> {
        Arc::new(Self {
            source: self.source.clone(),
            segments: ReadaheadSegments::within(range),
        })
    }

    /// Identifies the bytes that this reader reads.
    pub fn content(&self) -> ContentStamp {
        ContentStamp {
            version: self.source.version,
            size: self.source.size,
        }
    }

    pub(crate) fn cookie(&self) -> Option<Cookie> {
        self.source.layout.source.cookie
    }

    /// Returns the inode of the file.
    pub fn inode(&self) -> InodeId {
        self.source.file
    }

    /// The inode under which a cache has its content.
    pub(crate) async fn source_inode(&self) -> InodeId {
        self.source
            .client
            .inner
            .metadata
            .source_of(self.inode())
            .await
    }

    /// Returns the size of the file in bytes.
    pub fn size(&self) -> u64 {
        self.source.size
    }

    /// Returns the extent that contains byte `offset`, which must lie within the file.
    ///
    /// # Errors
    /// As [`FileReader::seek`]. A retry is safe.
    pub async fn extent_at(&self, offset: u64) -> Result<Arc<Extent>, ClientError> {
        let source = &self.source;
        let deadline = source.client.deadline();
        let layout = &source.layout;
        layout
            .extent_at(&source.client.inner, offset, deadline)
            .await
    }

    /// Fetches the first 2,048 extents, so that reads of them succeed also after an edit of the
    /// file.
    ///
    /// # Errors
    /// As [`FileReader::seek`]. A retry is safe.
    pub async fn fetch_layout(&self) -> Result<(), ClientError> {
        let (FileSource { client, layout, .. }, mut at) = (&*self.source, 0);
        for _ in 0..EXTENTS_MAX / 2 {
            if at >= self.size() {
                break;
            }
            if layout.end_of_extent(at).is_none() {
                let page =
                    client
                        .inner
                        .metadata
                        .fetch_many_extents(layout.source, at, client.deadline());
                layout.cache_extents(page.await?.extents);
            }
            at = self.extent_at(at).await?.end();
        }
        Ok(())
    }

    /// Reads stored bytes of exactly this extent, from the start of a page on, and reads nothing
    /// ahead.
    pub(crate) async fn read_stored(
        &self,
        extent: &Extent,
        range: Range<u64>,
    ) -> Result<Bytes, ClientError> {
        let (FileSource { client, file, .. }, offset) = (&*self.source, extent.offset);
        let (from, to) = (range.start, page_up(range.end));
        let part = match &extent.body {
            ExtentBody::Blocks { layout, blocks, .. }
                if from % PAGE == 0 && layout.can_hold(extent.stored_bytes()) =>
            {
                ExtentPart {
                    place: ExtentPosition {
                        file: *file,
                        offset,
                    },
                    layout: *layout,
                    blocks,
                    from,
                    to,
                }
            }
            ExtentBody::Blocks { .. } | ExtentBody::Inline(_) | ExtentBody::Hole => {
                return Err(self.source.damage_error(offset));
            }
        };
        client.inner.cluster.pace_bytes(to - from).await;
        let (layout, room) = (part.layout, allocate_buffer((to - from) as usize));
        let found = read_cached(&client.inner, extent, part, room, client.deadline()).await;
        Ok(found
            .map_err(|lost| lost.into_error(*file, offset, &layout))?
            .pages
            .freeze()
            .slice(..(range.end - from) as usize))
    }

    /// Reads `len` bytes at `offset`. Returns fewer only at the end of the file.
    ///
    /// # Errors
    /// [`ClientError::TooFewBlocks`] if too few disks are reachable, [`ClientError::Damaged`] if
    /// parity cannot repair the damage, `NotFound` or `NoVersion` if this version was collected.
    /// Also the [common errors](crate#errors). A retry is safe.
    pub fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, Result<Bytes, ClientError>> {
        let (inner, file) = (&self.source.client.inner, self.source.file);
        let reading = self.read_unreported(offset, len);
        if !inner.config.reports_reads
            || self.cookie().is_some()
            || !inner.read_reports.claim_report(file)
        {
            return reading;
        }
        let reporting = inner.read_reports.report_read(file);
        Box::pin(async { futures::join!(reporting, reading).1 })
    }

    fn read_unreported(
        &self,
        offset: u64,
        len: usize,
    ) -> BoxFuture<'_, Result<Bytes, ClientError>> {
        Box::pin(async move {
            let source = &self.source;
            let end = offset.saturating_add(len as u64).min(source.size);
            if offset >= end {
                return Ok(Bytes::new());
            }
            let inner = &source.client.inner;
            inner.cluster.pace_bytes((end - offset).max(PAGE)).await;
            let begin = |range: Range<u64>, permit| {
                let source = source.clone();
                async move { source.read_range(range, Some(permit)).await }
            };
            let context = ReadaheadContext {
                size: source.size,
                inner,
                layout: &source.layout,
            };
            let pending = self.segments.record_read(offset..end, &context, begin);
            if let Some(pending) = pending {
                match pending.wait_for_bytes().await {
                    Ok(bytes) => return Ok(bytes),
                    Err(error) => {
                        self.segments.clear();
                        tracing::debug!(file = %source.file, %error, "readahead failed");
                        if !error.is_retryable() {
                            return Err(error);
                        }
                    }
                }
            }
            source.read_range(offset..end, None).await
        })
    }
}

impl FileSource {
    /// Reads a range within the file. The returned bytes hold `permit` until they are dropped.
    async fn read_range(
        &self,
        range: Range<u64>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<Bytes, ClientError> {
        let start = range.start / PAGE * PAGE;
        let end = page_up(range.end);
        let len = usize::try_from(end - start).unwrap_or(usize::MAX);
        let (memory, lease) = self.client.inner.buffers.take_buffer(len, permit);
        let filled = self.fill_pages(start..end, memory).await?;
        let (skip, end) = (range.start - start, range.end - start);
        Ok(lease.into_bytes(filled).slice(skip as usize..end as usize))
    }

    /// Fills `memory` with whole pages, one extent after the other.
    async fn fill_pages(
        &self,
        pages: Range<u64>,
        mut memory: BytesMut,
    ) -> Result<BytesMut, ClientError> {
        let inner = &self.client.inner;
        let mut at = pages.start;
        let mut wanted = Vec::new();
        loop {
            let extent = self
                .layout
                .extent_at(inner, at, self.client.deadline())
                .await?;
            let end = page_up(extent.end());
            let end = end.min(at.saturating_add(PIECE_BYTES)).min(pages.end);
            if end == pages.end && wanted.is_empty() {
                return self.read_extent(at..end, extent, memory).await;
            }
            let rest = memory.split_off((end - at) as usize);
            wanted.push((at..end, extent, memory));
            if end == pages.end {
                break;
            }
            (at, memory) = (end, rest);
        }
        let reads = wanted
            .into_iter()
            .map(|(range, extent, memory)| self.read_extent(range, extent, memory));
        let mut pieces = stream::iter(reads).buffered(PIECES_IN_FLIGHT);
        let mut whole = BytesMut::new();
        while let Some(piece) = pieces.try_next().await? {
            whole.unsplit(piece);
        }
        Ok(whole)
    }

    /// Reads whole pages of one extent. Retries with a new layout while disks are unreachable.
    async fn read_extent(
        &self,
        pages: Range<u64>,
        mut extent: Arc<Extent>,
        memory: BytesMut,
    ) -> Result<BytesMut, ClientError> {
        let inner = &self.client.inner;
        let len = (pages.end - pages.start) as usize;
        let mut memory = Some(memory);
        let (mut deadline, mut is_first, mut reloads) = (self.client.deadline(), true, 0);
        loop {
            let from = (pages.start - extent.offset).saturating_add(extent.skipped_bytes());
            let to = from.saturating_add(len as u64);
            if !from.is_multiple_of(PAGE) {
                return Err(self.damage_error(pages.start));
            }
            let mut room = memory.take().unwrap_or_else(|| allocate_buffer(len));
            let (layout, blocks) = match &extent.body {
                ExtentBody::Inline(bytes) => {
                    let part = bytes.get(from as usize..(to as usize).min(bytes.len()));
                    let whole = bytes.len() as u64 == extent.size;
                    let part = part.filter(|_| whole);
                    room.extend_from_slice(part.ok_or_else(|| self.damage_error(pages.start))?);
                    room.resize(len, 0);
                    return Ok(room);
                }
                ExtentBody::Hole => {
                    room.resize(len, 0);
                    return Ok(room);
                }
                ExtentBody::Blocks { layout, blocks, .. } => (*layout, blocks),
            };
            if !layout.can_hold(extent.stored_bytes()) || to > layout.capacity() {
                return Err(self.damage_error(pages.start));
            }
            let part = ExtentPart {
                place: ExtentPosition {
                    file: self.file,
                    offset: extent.offset,
                },
                layout,
                blocks,
                from,
                to,
            };
            let lost = match read_cached(inner, &extent, part, room, deadline).await {
                Ok(found) => {
                    if found.may_have_moved {
                        self.layout.refresh_in_background(inner, extent.offset);
                    }
                    return Ok(found.pages);
                }
                Err(lost) => lost,
            };
            // A repetition fetches the same pages again, which is no progress.
            if std::mem::take(&mut is_first) {
                deadline = lost.deadline.unwrap_or(deadline);
            }
            if lost.may_recover {
                if deadline.remaining().is_none_or(|left| left < RETRY_PAUSE) {
                    return Err(lost.into_error(self.file, pages.start, &layout));
                }
                inner.cluster.refresh_soon();
                sleep(RETRY_PAUSE).await;
            } else {
                reloads += 1;
                if reloads > RELOADS_MAX {
                    Box::pin(inner.disks.damage_reports.wait_until_sent()).await;
                    return Err(self.damage_error(pages.start));
                }
            }
            self.layout.forget_extent(inner, extent.offset);
            let now = self.layout.extent_at(inner, pages.start, deadline).await?;
            if (now.offset, now.size) != (extent.offset, extent.size) {
                // An append has merged extents. The pages may lie in several by now.
                return Box::pin(self.fill_pages(pages, allocate_buffer(len))).await;
            }
            extent = now;
        }
    }

    const fn damage_error(&self, offset: u64) -> ClientError {
        ClientError::Damaged {
            file: self.file,
            offset,
        }
    }
}

/// Rounds up to a multiple of the page size.
const fn page_up(offset: u64) -> u64 {
    offset.saturating_add(PAGE - 1) / PAGE * PAGE
}
