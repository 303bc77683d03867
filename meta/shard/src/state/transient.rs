//! Changes a transient file. The request must have the right cookie.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::{
    Cookie, Extent, ExtentProblem, FILE_BYTES_MAX, FileTime, InodeId, InodeKind, InvalidArgument,
    Refusal, TRANSIENT_MS, Time,
};

use super::{ShardState, StateReader};
use crate::records::{
    CacheOwner, CachedAttributes, CommonAttributes, ExtentRecord, FileContent, FileLifecycle,
    FileRecord, InodeRecord, TransientState,
};
use crate::result::OpResult;

/// A transient file that is being changed.
#[derive(Debug)]
pub(crate) struct OpenTransient {
    pub(crate) id: InodeId,
    /// The stored record. `None` if this change creates the file.
    pub(crate) stored: Option<InodeRecord>,
    pub(crate) attributes: CommonAttributes,
    pub(crate) size: u64,
    pub(crate) physical_bytes: u64,
    pub(crate) transient: TransientState,
}

impl OpenTransient {
    /// Opens a file that has not expired.
    pub(crate) fn open(state: &ShardState<'_>, id: InodeId, cookie: Cookie) -> OpResult<Self> {
        let file = Self::open_expired(state.read(), id, cookie)?;
        let expired = state.steady >= file.transient.deadline;
        if expired && !planted(Bug::ExpiredTransientPublishable) {
            return Err(Refusal::Expired.into());
        }
        Ok(file)
    }

    /// Opens a file, expired or not. Refuses drafts.
    pub(crate) fn open_expired(
        read: StateReader<'_>,
        id: InodeId,
        cookie: Cookie,
    ) -> OpResult<Self> {
        let file = read.file(id)?;
        let FileLifecycle::Transient(transient) = &file.lifecycle else {
            return Err(Refusal::NotTransient.into());
        };
        if transient.cookie != Some(cookie) {
            return Err(Refusal::BadCookie.into());
        }
        if transient.draft.is_some() {
            return Err(Refusal::NotTransient.into());
        }
        let transient = transient.clone();
        match (id.kind(), &file.content) {
            (
                InodeKind::File,
                &FileContent::Extents {
                    size,
                    physical_bytes,
                },
            ) => Ok(Self {
                id,
                attributes: file.attributes,
                size,
                physical_bytes,
                transient,
                stored: Some(InodeRecord::File(file)),
            }),
            (InodeKind::File | InodeKind::Symlink | InodeKind::Directory, _) => {
                Err(InvalidArgument::Kind.into())
            }
        }
    }

    /// Refuses content that does not start at the end of the file, or makes it too large.
    pub(crate) fn check_end(&self, offset: u64, size: u64) -> OpResult<()> {
        if offset != self.size {
            return Err(ExtentProblem::NotAtEnd.into());
        }
        match offset.checked_add(size) {
            Some(end) if end <= FILE_BYTES_MAX => Ok(()),
            Some(_) | None => Err(InvalidArgument::Range.into()),
        }
    }

    /// Appends an extent that passed [`Self::check_end`].
    pub(crate) fn append_extent(
        &mut self,
        state: &mut ShardState<'_>,
        extent: Extent,
        write_expiry: Time,
    ) -> OpResult<()> {
        let record = ExtentRecord {
            extent,
            write_expiry,
            group: None,
        };
        self.append_record(state, &record)
    }

    /// Appends the record of an extent that passed [`Self::check_end`].
    pub(crate) fn append_record(
        &mut self,
        state: &mut ShardState<'_>,
        record: &ExtentRecord,
    ) -> OpResult<()> {
        let extent = &record.extent;
        self.size = extent.end();
        self.physical_bytes = self.physical_bytes.saturating_add(extent.physical_bytes());
        if !extent.is_certified() {
            self.transient.pending_extents = self.transient.pending_extents.saturating_add(1);
        }
        self.attributes.mtime = FileTime::from(state.now);
        Ok(state.put_fresh_extent(self.id, record)?)
    }

    /// The content of the file so far.
    pub(crate) const fn extents(&self) -> FileContent {
        FileContent::Extents {
            size: self.size,
            physical_bytes: self.physical_bytes,
        }
    }

    /// Writes the file back with its deadline extended.
    pub(crate) fn close(mut self, state: &mut ShardState<'_>) -> OpResult<()> {
        self.transient.deadline = state.steady.plus_ms(TRANSIENT_MS);
        self.close_unextended(state)
    }

    /// Writes the file back with its old deadline.
    pub(crate) fn close_unextended(self, state: &mut ShardState<'_>) -> OpResult<()> {
        let file = FileRecord::new(
            self.attributes,
            self.extents(),
            FileLifecycle::Transient(self.transient),
        );
        Ok(state.put_over(self.id, self.stored.as_ref(), &InodeRecord::File(file))?)
    }

    /// Writes the file back as a published one. Returns the attributes that its new dentry caches.
    pub(crate) fn close_published(
        self,
        state: &mut ShardState<'_>,
        content: FileContent,
        cache_owner: CacheOwner,
    ) -> OpResult<CachedAttributes> {
        let file = FileRecord {
            cache_owner: Some(cache_owner),
            ..FileRecord::new(self.attributes, content, FileLifecycle::NAMED)
        };
        let cached = CachedAttributes::from_file(&file);
        state.put_over(self.id, self.stored.as_ref(), &InodeRecord::File(file))?;
        Ok(cached)
    }
}

/// The largest size of a note, in bytes. The rest is cut off.
const NOTE_BYTES_MAX: usize = 255;

/// Cuts a note between two characters.
pub(crate) fn shorten_note(mut note: String) -> String {
    let end = (0..=NOTE_BYTES_MAX.min(note.len()))
        .rev()
        .find(|at| note.is_char_boundary(*at))
        .unwrap_or(0);
    note.truncate(end);
    note
}
