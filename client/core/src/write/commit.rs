//! Changing the content of a file that keeps its inode (ADR 67).

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftAccess, KeepOld, LastContent, NewContent,
};
use eggs_proto::{
    Attributes, ContentStamp, ExtentBody, FileTime, InodeId, NewAttributes, PAGE_BYTES,
    REWRITE_BYTES_MAX, Refusal, TAIL_BYTES_MAX,
};
use futures::future::BoxFuture;

use super::share::FULL_PART;
use super::writer::FileWriter;
use crate::client::Client;
use crate::error::{ClientError, ClosedReason};
use crate::namespace::CommitTurn;
use crate::read::FileReader;

const PAGE: u64 = PAGE_BYTES as u64;
/// A writer with the turn meets a conflict only if it has lost the turn meanwhile.
const CONFLICTS_MAX: u32 = 8;
/// Attributes of a transient file whose content moves into another file.
pub(super) const NO_ATTRIBUTES: NewAttributes = NewAttributes::new(0o600, 0, 0);

/// The file that a commit changes.
#[derive(Clone, Copy, Debug)]
pub struct CommitTarget<'a> {
    /// The directory whose policies the new content follows.
    pub dir: InodeId,
    /// The file.
    pub file: InodeId,
    /// Needed if it is a draft.
    pub draft: Option<DraftAccess>,
    /// The turn, if the caller has taken it.
    pub turn: Option<&'a CommitTurn>,
    /// The new time of the content; `None` for the time of the commit.
    pub mtime: Option<FileTime>,
}

/// Which content a new version replaces, and what becomes of that.
#[derive(Clone, Debug)]
pub struct ReplacedContent {
    /// Fail with `Changed` unless the file has this content; `None` to replace any.
    pub base: Option<ContentStamp>,
    /// The name under which the old content is kept.
    pub place: EntryName,
    /// Whether it is kept.
    pub keep: KeepOld,
}

impl Client {
    /// Appends bytes to a file of `dir`, durably and in one piece, also beside other writers.
    ///
    /// A few bytes take one request. The end of a file is kept in the metadata, and moves to blocks
    /// every 64 KiB. Small extents are merged then, so their number stays logarithmic. The policy
    /// `edit` is not checked.
    ///
    /// # Errors
    /// `NotFound`, `RetentionLocked`, `Changed` if other writers win eight conflicts in a row, and
    /// the errors of [`FileWriter::write`]. Also the [common errors](crate#errors). A retry after a
    /// time-out may append the bytes twice; [`Client::extend`] prevents that.
    pub async fn append(
        &self,
        dir: InodeId,
        file: InodeId,
        bytes: &[u8],
    ) -> Result<Attributes, ClientError> {
        let target = CommitTarget {
            dir,
            file,
            draft: None,
            turn: None,
            mtime: None,
        };
        self.append_to(target, bytes).await
    }

    /// [`Client::append`] for any target.
    ///
    /// # Errors
    /// As [`Client::append`]. A retry after a time-out may append the bytes twice.
    pub fn append_to<'a>(
        &'a self,
        target: CommitTarget<'a>,
        bytes: &'a [u8],
    ) -> BoxFuture<'a, Result<Attributes, ClientError>> {
        Box::pin(async move {
            let (mut turn, mut conflicts) = (None, 0);
            loop {
                let target = CommitTarget {
                    turn: target.turn.or(turn.as_ref()),
                    ..target
                };
                if bytes.len() <= TAIL_BYTES_MAX {
                    let change = ContentChange::Append(bytes.to_vec());
                    match self.commit_content(target, change).await {
                        Err(ClientError::Refused(Refusal::Unsupported)) => {}
                        appended => return Ok(appended?.attributes),
                    }
                }
                let cookie = target.draft.map(|draft| draft.cookie);
                let base = self.open_content(target.file, cookie, None).await?;
                match self.rewrite_end(target, &base, bytes).await {
                    Err(ClientError::Refused(Refusal::Changed | Refusal::NoVersion))
                        if conflicts < CONFLICTS_MAX =>
                    {
                        conflicts += 1;
                    }
                    extended => return extended,
                }
                if target.turn.is_none() {
                    turn = Some(self.take_turn(target.file).await?);
                }
            }
        })
    }

    /// Returns false if an unanswered append has certainly not happened: the file has only grown
    /// since it had the content `base`, and the added part lacks the bytes. True proves nothing.
    /// Another writer may have appended equal bytes, or made a version that hides the outcome.
    ///
    /// # Errors
    /// Those of reading the file. A retry is safe.
    pub async fn may_have_appended(
        &self,
        file: InodeId,
        base: ContentStamp,
        bytes: &[u8],
    ) -> Result<bool, ClientError> {
        const STEP_BYTES: usize = 4 << 20;
        // This change follows the append in the log, so the read sees its outcome.
        drop(self.take_turn(file).await?);
        let reader = self.open_content(file, None, None).await?;
        if reader.content().version != base.version {
            return Ok(true);
        }
        for start in (base.size..reader.size()).step_by(STEP_BYTES) {
            let window = reader.read_at(start, STEP_BYTES + bytes.len()).await?;
            if memchr::memmem::find(&window, bytes).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Appends bytes if the file still has the content of `base`. As with [`Client::append`], a few
    /// bytes take one request. But the first bytes of a file are stored as its policies say.
    ///
    /// # Errors
    /// As [`Client::append`], and `Changed` if the file has other content. A retry is safe, but
    /// fails with `Changed` if the first attempt succeeded.
    pub async fn extend(
        &self,
        target: CommitTarget<'_>,
        base: &FileReader,
        bytes: &[u8],
    ) -> Result<Attributes, ClientError> {
        if base.size() == 0 {
            let mut writer = self.create_content(target.dir, target.file);
            writer.reserve_inode().await?; // so that a small file can use preallocated blocks
            writer.write(bytes).await?;
            return writer.commit_end(target, base.content(), 0).await;
        }
        if bytes.len() <= TAIL_BYTES_MAX {
            let change = ContentChange::AppendTo {
                base: base.content(),
                bytes: bytes.to_vec(),
            };
            match self.commit_content(target, change).await {
                Err(ClientError::Refused(Refusal::Unsupported)) => {}
                appended => return Ok(appended?.attributes),
            }
        }
        self.rewrite_end(target, base, bytes).await
    }

    /// Stores the end of `base` anew, followed by more bytes.
    async fn rewrite_end(
        &self,
        target: CommitTarget<'_>,
        base: &FileReader,
        bytes: &[u8],
    ) -> Result<Attributes, ClientError> {
        let mut writer = self.create_content(target.dir, target.file);
        let full = writer.policies().await?.extent_bytes_max();
        let start = rewrite_start(base, bytes.len() as u64, full / FULL_PART).await?;
        let tail = base.read_at(start, (base.size() - start) as usize).await?;
        // The last partial page stays in the metadata, where the next bytes can follow it.
        let mut whole_pages = (tail.len() + bytes.len()) / PAGE_BYTES * PAGE_BYTES;
        for part in [&tail[..], bytes] {
            let (pages, rest) = part.split_at(whole_pages.min(part.len()));
            writer.write(pages).await?;
            whole_pages -= pages.len();
            if whole_pages == 0 && writer.len().is_multiple_of(PAGE) {
                writer.push_tail().await?;
            }
            writer.write(rest).await?;
        }
        writer.commit_end(target, base.content(), start).await
    }

    /// Starts content for an existing file of `dir`. See [`FileWriter::replace_content`].
    pub fn create_content(&self, dir: InodeId, file: InodeId) -> FileWriter {
        let mut writer = self.create(dir, NO_ATTRIBUTES, &format!("content of {file}"));
        writer.shard = file.shard();
        writer.checks_quota = false; // only the shard knows by how much the file grows
        writer
    }

    pub(super) async fn commit_content(
        &self,
        target: CommitTarget<'_>,
        change: ContentChange,
    ) -> Result<CommittedFile, ClientError> {
        let request = CommitContent {
            file: target.file,
            draft: target.draft,
            client: target.turn.map_or(0, |turn| turn.number),
            change,
            mtime: target.mtime,
            quota: self.quota_rule,
        };
        self.shard_change(target.file.shard(), request).await
    }

    /// Enters an old version in a directory of another shard. The collector is the fallback.
    pub(super) async fn set_aside_away(&self, committed: CommittedFile, place: EntryName) {
        if let Some(file) = committed.away
            && let Err(error) = self
                .run_transaction::<()>(CdcOperation::SetAside { file, place })
                .await
        {
            tracing::debug!(%file, %error, "an old version appears later");
        }
    }
}

impl FileWriter {
    /// Makes the bytes of this writer the end of a file, from `start` on.
    async fn commit_end(
        &mut self,
        target: CommitTarget<'_>,
        base: ContentStamp,
        start: u64,
    ) -> Result<Attributes, ClientError> {
        let change = ContentChange::Extend {
            base,
            start,
            content: self.new_content().await?,
        };
        let committed = self.client.commit_content(target, change).await?;
        self.disarm_abort();
        Ok(committed.attributes)
    }

    /// Uploads the remaining bytes and makes them the next version of a file, atomically.
    ///
    /// The writer comes from [`Client::create_content`].
    ///
    /// # Errors
    /// As [`FileWriter::write`], and `NotFound`, `RetentionLocked`, or `Changed` unless the file
    /// has the content `old.base`. A retry is safe: the content is committed at most once.
    pub async fn replace_content(
        &mut self,
        target: CommitTarget<'_>,
        old: ReplacedContent,
    ) -> Result<Attributes, ClientError> {
        let change = ContentChange::Replace {
            base: old.base,
            content: self.new_content().await?,
            place: old.place.clone(),
            keep: old.keep,
        };
        let committed = self.client.commit_content(target, change).await?;
        self.disarm_abort();
        self.client.set_aside_away(committed, old.place).await;
        Ok(committed.attributes)
    }

    /// Uploads the remaining bytes, except those that fit into the last request. A caller that
    /// sends that request itself calls [`FileWriter::disarm_abort`] when the shard has accepted it.
    ///
    /// # Errors
    /// As [`FileWriter::sync`]. A failed upload cannot be retried.
    pub fn new_content(&mut self) -> BoxFuture<'_, Result<NewContent, ClientError>> {
        Box::pin(async move {
            self.check_open()?;
            self.preallocation = None; // of an attempt that has failed
            let inline = self.fits_inline().await?;
            if self.uploader.is_none() && inline {
                self.reserve_inode().await?;
            }
            let last = if self.reserved && inline {
                LastContent::Inline(self.tail.to_vec())
            } else if let Some(preallocated) = self.store_preallocated().await? {
                LastContent::Preallocated(preallocated)
            } else {
                self.push_tail().await?;
                LastContent::Proofs(self.ensure_uploader().wait_stored().await?)
            };
            let transient = self.ensure_uploader().transient().await?;
            Ok(NewContent {
                file: transient.file,
                cookie: transient.cookie,
                last,
            })
        })
    }

    /// The shard has taken the transient file over, so dropping the writer must not abort it.
    pub fn disarm_abort(&mut self) {
        self.closed = Some(ClosedReason::Published);
        if let Some(uploader) = self.uploader.take() {
            uploader.disarm_abort();
        }
        if let Some(preallocation) = self.preallocation.take() {
            preallocation.disarm_abort();
        }
    }
}

/// Returns from where the end of a file is stored anew when it grows by `more` bytes.
///
/// That covers inline extents, and each extent smaller than `large` that is no larger than all
/// bytes after it. So extents double like the digits of a binary counter, and a byte is rewritten
/// a logarithmic number of times.
async fn rewrite_start(base: &FileReader, more: u64, large: u64) -> Result<u64, ClientError> {
    let size = base.size();
    let mut start = size;
    if size > 0 {
        base.extent_at(size.saturating_sub(2 * large)).await?; // one request fetches all of them
    }
    while start > 0 {
        let extent = base.extent_at(start - 1).await?;
        let merges = match extent.body {
            ExtentBody::Inline(_) => true,
            ExtentBody::Blocks { .. } => extent.size < large && extent.size <= size - start + more,
            ExtentBody::Hole => false,
        };
        if !merges || size - extent.offset > REWRITE_BYTES_MAX {
            break;
        }
        start = extent.offset;
    }
    Ok(start / PAGE * PAGE)
}
