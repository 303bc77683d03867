//! Writing a new file.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{
    ContentStamp, FILE_BYTES_MAX, InodeId, InodeKind, Name, NewAttributes, PolicySet, QuotaCharge,
    QuotaRule, Refusal, ShardId, Xattr, XattrMode,
};
use futures::future::BoxFuture;

use super::piece::{PieceContent, gather_bytes, split_hole};
use super::tail::UnsentTail;
use super::transient::{NewFile, TransientFile};
use super::uploader::{ExtentUploader, FilePiece, UploadedPart};
use crate::OptionalResult as _;
use crate::client::Client;
use crate::error::{ClientError, ClosedReason};

/// How long a writer waits for the memory of one chunk before it uses the spool directory.
const MEMORY_WAIT: Duration = Duration::from_millis(200);
/// Smaller holes are written as zeros, in bytes.
const HOLE_BYTES_MIN: u64 = 64 << 10;
/// Zeros to append at once.
const ZEROS: [u8; 4096] = [0; 4096];

/// Writes a new file. Bytes are appended, and the file becomes visible when it is published.
///
/// ```no_run
/// # async fn copy(client: eggs_client::Client, dir: eggs_client::InodeId, attributes:
/// eggs_client::NewAttributes)
/// # -> Result<(), Box<dyn std::error::Error>> {
/// let mut writer = client.create(dir, attributes, "copy");
/// writer.write(b"head").await?;
/// writer.write_hole(1 << 20).await?;
/// assert_eq!(writer.len(), 4 + (1 << 20));
/// # Ok(())
/// # }
/// ```
///
/// Dropping the future of [`FileWriter::write`] may leave the first part of its bytes appended;
/// [`FileWriter::len`] tells how many. After a failed upload the file can no longer be published.
/// Dropping the writer without publishing it deletes the data in the background.
pub struct FileWriter {
    pub(super) client: Client,
    pub(super) dir: InodeId,
    /// The shard of the file. It is that of `dir`, unless the content is for a file that has moved.
    pub(super) shard: ShardId,
    pub(super) attributes: NewAttributes,
    note: String,
    pub(super) uploader: Option<ExtentUploader>,
    /// True if the inode was reserved. It gets its attributes only when the file is published.
    pub(super) reserved: bool,
    /// The preallocation whose blocks have a copy of the tail, until the shard has taken them over.
    pub(super) preallocation: Option<Arc<TransientFile>>,
    /// Bytes that were not handed to the uploader yet.
    pub(super) tail: UnsentTail,
    tail_offset: u64,
    policies: Option<Arc<PolicySet>>,
    pub(super) closed: Option<ClosedReason>,
    /// True if all bytes are going to add to the quotas, and the caller has not checked them.
    pub(super) checks_quota: bool,
    /// The size of the file that has the intended name. It is looked up only if a quota is tight.
    replaced_bytes: Option<u128>,
}

impl Client {
    /// Starts a new file in `dir`. Sends no request before there is data to store.
    ///
    /// `note` helps people to identify the file while it is transient. Pass the intended name if
    /// there is one. Then the writer knows that a file with this name will give its quota back.
    /// Call [`FileWriter::publish_as`] to make the file visible.
    pub fn create(&self, dir: InodeId, attributes: NewAttributes, note: &str) -> FileWriter {
        self.inner.placement.count_inode(dir);
        FileWriter {
            client: self.clone(),
            dir,
            shard: dir.shard(),
            attributes,
            note: note.to_owned(),
            uploader: None,
            reserved: false,
            preallocation: None,
            tail: UnsentTail::default(),
            tail_offset: 0,
            policies: None,
            closed: None,
            checks_quota: self.quota_rule == QuotaRule::Strict,
            replaced_bytes: None,
        }
    }
}

impl FileWriter {
    /// Chooses the inode of the file now and returns it.
    ///
    /// Usually needs no request, because the client reserves inodes in batches.
    ///
    /// # Errors
    /// `NotFound` or `NotDirectory` for the directory, [`ClientError::Closed`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn reserve_inode(&mut self) -> Result<InodeId, ClientError> {
        self.check_open()?;
        if self.uploader.is_none() {
            let transient = self.file_plan().take_reserved().await?;
            self.reserved = true;
            self.uploader = Some(ExtentUploader::start(self.file_plan(), Some(transient)));
        }
        Ok(self.ensure_uploader().transient().await?.file)
    }

    /// Sets an extended attribute. The file has it from the moment it becomes visible.
    ///
    /// # Errors
    /// As [`FileWriter::reserve_inode`] and [`Client::set_xattr`]. A retry is safe.
    pub async fn set_xattr(&mut self, xattr: Xattr) -> Result<(), ClientError> {
        let file = self.reserve_inode().await?;
        self.client.set_xattr(file, xattr, XattrMode::Set).await
    }

    /// Returns the shard of the file.
    pub const fn shard(&self) -> ShardId {
        self.shard
    }

    /// Returns the number of bytes appended so far.
    pub fn len(&self) -> u64 {
        self.tail_offset + self.tail.len() as u64
    }

    /// Returns true if nothing was appended yet.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends bytes. Waits while the uploads of this file or the memory are at their limit.
    ///
    /// An error may come from earlier bytes, which are uploaded in the background.
    ///
    /// # Errors
    /// `QuotaExceeded`, `NoSpace` or [`ClientError::TooFewBlocks`] if the cluster cannot store the
    /// bytes. `NotFound` if the directory is gone. `Expired` if the writer could not renew its
    /// transient file. [`ClientError::Closed`] after publishing, and beyond 2`60` bytes. Also the
    /// [common errors](crate#errors). A retry is not safe: some bytes may be appended, and a failed
    /// upload is permanent. Start a new writer.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), ClientError> {
        self.check_room(bytes.len() as u64).await?;
        while !bytes.is_empty() {
            let room = self.make_room().await?;
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.client.inner.cluster.pace_bytes(now.len() as u64).await;
            self.tail.append(now);
            bytes = later;
        }
        let full = gather_bytes(&*self.policies().await?);
        if self.tail.len() >= full {
            self.push_tail().await?;
        }
        Ok(())
    }

    /// Appends `size` zeros. Holes of 64 KiB or more use no space on disk.
    ///
    /// # Errors
    /// As [`FileWriter::write`]. To retry, start a new writer.
    pub async fn write_hole(&mut self, size: u64) -> Result<(), ClientError> {
        self.check_room(size).await?;
        if size < HOLE_BYTES_MIN {
            return self.write_zeros(size).await;
        }
        let parts = split_hole(self.tail.len() as u64, size);
        self.write_zeros(parts.before).await?;
        self.push_tail().await?;
        if parts.hole > 0 {
            self.push_piece(PieceContent::Hole(parts.hole), parts.hole)
                .await?;
        }
        self.write_zeros(parts.after).await
    }

    /// Ends the file with `size` zeros, none of which counts as stored. Nothing may follow them.
    ///
    /// # Errors
    /// As [`FileWriter::write`]. To retry, start a new writer.
    pub async fn end_with_hole(&mut self, size: u64) -> Result<(), ClientError> {
        if !self.tail.is_empty() {
            return self.write_hole(size).await;
        }
        self.check_room(size).await?;
        self.push_piece(PieceContent::Hole(size), size).await
    }

    /// Reads what was appended so far; returns fewer than `len` bytes only at the end.
    ///
    /// Waits for running uploads, unless all these bytes are still in memory. The bytes of a failed
    /// upload stay there, so the caller can save them elsewhere.
    ///
    /// # Errors
    /// As [`crate::FileReader::read_at`]. A retry is safe.
    pub async fn read_at(&mut self, offset: u64, len: usize) -> Result<Bytes, ClientError> {
        let end = offset.saturating_add(len as u64).min(self.len());
        if offset >= end {
            return Ok(Bytes::new());
        }
        let in_tail = |at: u64| usize::try_from(at - self.tail_offset).unwrap_or(usize::MAX);
        if offset >= self.tail_offset {
            let bytes = self.tail.read_range(in_tail(offset)..in_tail(end)).await;
            return Ok(bytes.map_err(spool_failed)?.freeze());
        }
        let mut whole = Vec::with_capacity(len.min(1 << 30));
        let (mut rest, uploader) = (offset..end.min(self.tail_offset), self.uploader.as_ref());
        while let Some(uploader) = uploader.filter(|_| !rest.is_empty()) {
            let part = match uploader.find_part(rest.clone()) {
                UploadedPart::InMemory(bytes) => bytes.into(),
                UploadedPart::Stored(size) => read_stored(uploader, rest.start, size).await?,
            };
            whole.extend_from_slice(&part);
            rest.start += part.len() as u64;
        }
        if end > self.tail_offset {
            let bytes = self.tail.read_range(0..in_tail(end)).await;
            whole.extend_from_slice(&bytes.map_err(spool_failed)?);
        }
        Ok(whole.into())
    }

    /// Aborts the file and deletes its data. Dropping the writer does the same in the background.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). No retry is needed, because the file expires.
    pub async fn abort(mut self) -> Result<(), ClientError> {
        if self.closed.is_some() {
            return Ok(());
        }
        self.closed = Some(ClosedReason::Aborted);
        match self.uploader.take().and_then(ExtentUploader::stop) {
            Some(transient) => transient.abort().await,
            None => Ok(()),
        }
    }

    pub(super) fn check_open(&self) -> Result<(), ClientError> {
        self.closed
            .map_or(Ok(()), |why| Err(ClientError::Closed(why)))
    }

    /// Refuses bytes that the file cannot have. The shard checks the quota again when the file is
    /// published, but few programs look at the result of that.
    async fn check_room(&mut self, more: u64) -> Result<(), ClientError> {
        self.check_open()?;
        let size = self.len().saturating_add(more);
        if size > FILE_BYTES_MAX {
            return Err(ClientError::Closed(ClosedReason::TooLarge));
        }
        if !self.checks_quota {
            return Ok(());
        }
        loop {
            let charge = QuotaCharge::of_file(size.into(), self.replaced_bytes.or(Some(0)));
            match self.client.check_quota(self.dir, charge).await {
                Err(ClientError::Refused(Refusal::QuotaExceeded))
                    if self.replaced_bytes.is_none() =>
                {
                    self.replaced_bytes = Some(Box::pin(self.find_replaced_bytes()).await?);
                }
                checked => return checked,
            }
        }
    }

    async fn find_replaced_bytes(&mut self) -> Result<u128, ClientError> {
        let Ok(name) = Name::new(self.note.clone()) else {
            return Ok(0);
        };
        let found = self.client.lookup(self.dir, &name).await.if_found()?;
        let file = found.filter(|it| it.inode.kind() == InodeKind::File);
        Ok((file.and_then(|it| it.attributes)).map_or(0, |it| it.size.into()))
    }

    /// Returns the policies as of their first use by this writer.
    pub(super) async fn policies(&mut self) -> Result<Arc<PolicySet>, ClientError> {
        if let Some(known) = &self.policies {
            return Ok(known.clone());
        }
        let policies = self.client.policies(self.dir).await?;
        Ok(self.policies.insert(policies).clone())
    }

    pub(super) fn file_plan(&self) -> NewFile {
        NewFile {
            client: self.client.clone(),
            dir: self.dir,
            shard: self.shard,
            attributes: self.attributes,
            note: self.note.clone(),
        }
    }

    /// Returns the uploader, started if necessary. It creates the file with the first extent.
    pub(super) fn ensure_uploader(&mut self) -> &ExtentUploader {
        if self.uploader.is_none() {
            self.uploader = Some(ExtentUploader::start(self.file_plan(), None));
        }
        self.uploader.as_ref().expect("it was put there just now")
    }

    /// Returns how many bytes the tail can take now; at least one.
    async fn make_room(&mut self) -> Result<usize, ClientError> {
        let policies = self.policies().await?;
        let full = gather_bytes(&policies);
        loop {
            let len = self.tail.len();
            let room = self.tail.spare_bytes().min(full.saturating_sub(len));
            if room > 0 {
                return Ok(room);
            }
            if len >= full {
                self.push_tail().await?;
                continue;
            }
            self.add_chunk(&policies).await?;
        }
    }

    /// Gives the tail another chunk. If memory is short, its full chunks go to the spool directory.
    async fn add_chunk(&mut self, policies: &PolicySet) -> Result<(), ClientError> {
        let (inner, count) = (self.client.inner.clone(), self.tail.chunk_count());
        let units = budget_for(count, policies);
        // Each writer has one chunk of its own, so that small files never wait.
        if count > 0
            && self.tail.spooled_chunks() == 0
            && let Some(gathered) = inner.memory.try_gather(units)
            && let Ok(permit) =
                tokio::time::timeout(MEMORY_WAIT, inner.memory.reserve_for_writer(units)).await
        {
            let chunk = inner.chunks.empty_chunk(Some(Arc::new(permit)));
            self.tail.add_chunk(chunk, Some(gathered));
            return Ok(());
        }
        let dir = &inner.config.spool_dir;
        if count > 0
            && let Err(error) = Box::pin(self.tail.spool_chunks(dir.clone())).await
        {
            tracing::warn!(dir = %dir.display(), %error, "memory is short, and the spool directory takes no bytes; storing a smaller extent");
            self.push_tail().await?;
        }
        self.tail.add_chunk(inner.chunks.empty_chunk(None), None);
        Ok(())
    }

    /// Waits for memory, and brings the tail back from the spool directory.
    async fn load_tail(&mut self, policies: &PolicySet) -> Result<(), ClientError> {
        if self.tail.spooled_chunks() == 0 {
            return Ok(());
        }
        let (client, memory) = (&self.client, &self.client.inner.memory);
        let units: u32 = (0..self.tail.chunk_count())
            .map(|it| budget_for(it, policies))
            .sum();
        let reserving = memory.reserve_for_writer(units.min(memory.upload_units_max()));
        // Failed uploads keep their memory until their writers end, so this writer goes on without.
        let permit = client
            .timeout_unless_uploading(client.timeout() / 2, reserving)
            .await;
        if permit.is_some() {
            // The queue for memory has moved, so the writers behind this one go on waiting.
            client
                .inner
                .disks
                .uploads
                .note_busy(tokio::time::Instant::now());
        }
        let loading = self
            .tail
            .load_chunks(client.inner.chunks.clone(), permit.map(Arc::new));
        loading.await.map_err(spool_failed)
    }

    async fn write_zeros(&mut self, size: u64) -> Result<(), ClientError> {
        let mut left = size;
        while left > 0 {
            let part = left.min(ZEROS.len() as u64);
            self.write(&ZEROS[..part as usize]).await?;
            left -= part;
        }
        Ok(())
    }

    /// Hands the tail to the uploader.
    pub(super) fn push_tail(&mut self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            if self.tail.is_empty() {
                return Ok(());
            }
            let policies = self.policies().await?;
            self.load_tail(&policies).await?;
            self.ensure_uploader();
            let Some(uploader) = &self.uploader else {
                return Ok(());
            };
            let tail = &mut self.tail;
            let (offset, size) = (self.tail_offset, tail.len() as u64);
            let make = || FilePiece {
                offset,
                content: PieceContent::classify(tail.take_rope(), &policies),
                policies: policies.clone(),
            };
            uploader.push_piece(make).await?;
            self.tail_offset += size;
            Ok(())
        })
    }

    /// Accounts for bytes that did not pass the uploader, such as shared extents.
    pub(super) const fn skip_bytes(&mut self, size: u64) {
        self.tail_offset += size;
    }

    async fn push_piece(&mut self, content: PieceContent, size: u64) -> Result<(), ClientError> {
        let policies = self.policies().await?;
        let offset = self.tail_offset;
        let uploader = self.ensure_uploader();
        let make = || FilePiece {
            offset,
            content,
            policies,
        };
        uploader.push_piece(make).await?;
        self.tail_offset += size;
        Ok(())
    }
}

/// Reads `len` bytes, at least one, that an uploader has stored.
async fn read_stored(
    uploader: &ExtentUploader,
    offset: u64,
    len: u64,
) -> Result<Bytes, ClientError> {
    uploader.certify_all().await?;
    let transient = uploader.transient().await?;
    let (file, size) = (transient.file, offset + len);
    let content = ContentStamp {
        version: file,
        size,
    };
    let reader = transient
        .client
        .reader_for(file, Some(transient.cookie), content);
    match reader.read_at(offset, len as usize).await? {
        bytes if bytes.is_empty() => Err(ClientError::Damaged { file, offset }),
        bytes => Ok(bytes),
    }
}

fn spool_failed(error: std::io::Error) -> ClientError {
    tracing::error!(%error, "cannot read bytes back from the spool directory");
    ClientError::Closed(ClosedReason::SpoolFailed)
}

/// Returns how many units of the memory pool chunk number `chunk` of an extent needs: itself and
/// its part of the parity.
fn budget_for(chunk: usize, policies: &PolicySet) -> u32 {
    let scheme = policies.plan_largest().scheme;
    let data = usize::from(scheme.data);
    // Copies share the same memory.
    let blocks = if data == 1 { 1 } else { scheme.blocks() };
    let up_to = |chunks: usize| (chunks * blocks).div_ceil(data);
    u32::try_from(up_to(chunk + 1) - up_to(chunk)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{ExtentPolicy, ExtentRow, Policy, Scheme};

    use super::super::chunk_pool::CHUNK_BYTES;
    use super::*;

    #[test]
    fn budgets_of_all_chunks_add_up_to_the_extent_with_its_parity() {
        for (data, parity, expected) in [(10, 4, 112), (4, 4, 160), (1, 4, 80), (5, 0, 80)] {
            let mut policies = PolicySet::default();
            policies.set(Policy::Extent(ExtentPolicy {
                rows: vec![ExtentRow {
                    extent_bytes_max: 20 << 20,
                    scheme: Scheme { data, parity },
                }],
            }));
            let chunks = (20 << 20) / CHUNK_BYTES;
            let sum: u32 = (0..chunks).map(|chunk| budget_for(chunk, &policies)).sum();
            assert_eq!(sum, expected, "{data}+{parity}");
        }
    }
}
