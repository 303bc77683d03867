//! Changes of the content of a file. The file keeps its inode and all its names (ADR 67).

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest, DraftEnding, LastContent};
use crate::cdc::EntryName;
use crate::{Attributes, ContentStamp, Cookie, FileTime, InodeId, QuotaRule};

/// Changes the content of a published file or of a draft, in one step.
///
/// Refused with `Changed` if the base of the change is outdated, and with `Locked` while another
/// client has the [turn](super::LockSpace::Turn). A refusal leaves the new content as it was.
///
/// A published file loses its set-id bits and its capabilities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitContent {
    /// The file. An old version may own it: programs go on writing to a file that was removed.
    pub file: InodeId,
    /// Needed if the file is a draft, which this change then renews. Refused with `NotTransient`
    /// if the file is no draft.
    pub draft: Option<DraftAccess>,
    /// The client number with which the sender locks the turn.
    pub client: u64,
    pub change: ContentChange,
    /// The new time of the content; `None` for the time of this change.
    pub mtime: Option<FileTime>,
    /// How quotas judge the change.
    pub quota: QuotaRule,
}

impl ChangeRequest for CommitContent {
    type Reply = CommittedFile;

    fn footprint(&self) -> ChangeFootprint<'_> {
        match self.draft {
            Some(_) => ChangeFootprint::names_file(self.file),
            None => ChangeFootprint::edits_file(self.file),
        }
    }
}

/// The right to change a draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftAccess {
    pub cookie: Cookie,
    /// What happens at its deadline from now on.
    pub at_deadline: DraftEnding,
}

/// What happens to the content of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContentChange {
    /// Adds bytes at the end, wherever that is, so it never conflicts. They are kept in the
    /// metadata. The version stays the same.
    ///
    /// Refused with `Unsupported` if the file would end with more than
    /// [`TAIL_BYTES_MAX`](crate::TAIL_BYTES_MAX) inline bytes, or if it ends within a page of an
    /// extent in blocks. The client then sends `Extend`.
    Append(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Rewrites the end of the file, and appends more bytes. The version stays the same.
    Extend {
        /// The content that the client has read.
        base: ContentStamp,
        /// Where the new content begins: a multiple of `PAGE_BYTES`, at most
        /// [`REWRITE_BYTES_MAX`](crate::REWRITE_BYTES_MAX) before the end of the file. An extent
        /// that contains this byte is cut there.
        start: u64,
        /// The bytes of the file from `start` on, and then the new ones.
        content: NewContent,
    },
    /// Gives the file a new version, whose number is that of the transient file.
    Replace {
        /// The content that the new one is derived from; `None` if it replaces any.
        base: Option<ContentStamp>,
        /// All bytes, in at most [`COMMIT_EXTENTS_MAX`](crate::COMMIT_EXTENTS_MAX) extents.
        content: NewContent,
        /// The name under which the old content is kept as an old version.
        place: EntryName,
        /// Whether it is kept. Empty content and that of a draft never are.
        keep: KeepOld,
    },
    /// Like `Append`, for bytes that a program has written at an offset. Refused with `Changed`
    /// unless the file still has this content, and so ends at that offset.
    AppendTo {
        /// The content that the bytes follow.
        base: ContentStamp,
        /// The bytes.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Changes some pages of a published file, at a cost that does not depend on its size.
    Edit(Box<PageEdit>),
}

impl ContentChange {
    /// The transient file with the new bytes, unless the request has them.
    pub fn new_content(&self) -> Option<&NewContent> {
        match self {
            Self::Append(_) | Self::AppendTo { .. } => None,
            Self::Extend { content, .. } | Self::Replace { content, .. } => Some(content),
            Self::Edit(edit) => Some(&edit.content),
        }
    }

    /// The name under which the old content may be kept.
    pub fn place(&self) -> Option<&EntryName> {
        match self {
            Self::Append(_) | Self::AppendTo { .. } | Self::Extend { .. } => None,
            Self::Replace { place, .. } => Some(place),
            Self::Edit(edit) => Some(&edit.place),
        }
    }
}

/// Gives a file a new version, whose number is that of the transient file (ADR 101). Unless the old
/// version is kept, it cannot be opened any more.
///
/// Refused with `Unsupported` if more than [`SHARERS_MAX`](crate::SHARERS_MAX) extents would have
/// the same blocks. The client then sends `Replace`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageEdit {
    /// The content that the client has changed.
    pub base: ContentStamp,
    /// The number of its first bytes that stay, apart from `ranges`. That is a multiple of
    /// `PAGE_BYTES`, or both the old and the new size.
    pub kept: u64,
    /// The new size, in bytes. The file has holes from `kept` on, apart from `ranges`.
    pub size: u64,
    /// The changed bytes, in order: at most [`EDIT_RANGES_MAX`](crate::EDIT_RANGES_MAX) runs of
    /// whole pages. Only the end of the file may end one within a page.
    pub ranges: Vec<Range<u64>>,
    /// The bytes of all ranges, one after the other.
    pub content: NewContent,
    /// The name under which the old content is kept as an old version.
    pub place: EntryName,
    pub keep: KeepOld,
}

/// When content becomes an old version. If replaced content does not, open readers can still use it
/// for [`TRANSIENT_MS`](crate::TRANSIENT_MS).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeepOld {
    Always,
    /// If a snapshot or a backup may have the content, or the last old version is older than
    /// [`VERSION_MS_MIN`](crate::VERSION_MS_MIN). That time is longer for a file with many extents.
    /// A database would otherwise leave an old version for each transaction.
    Sometimes,
}

/// A transient file of the same shard. It is gone after its content has moved into another file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewContent {
    pub file: InodeId,
    pub cookie: Cookie,
    /// The part of its content that the client has not sent or certified yet.
    pub last: LastContent,
}

/// A file after a change of its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedFile {
    pub attributes: Attributes,
    /// A draft that belongs among the old versions of a directory of another shard. The client asks
    /// the CDC to set it aside. If it does not, the collector does so at the deadline.
    pub away: Option<InodeId>,
    /// Set if a draft has got its name.
    pub shown: Option<ShownName>,
}

/// What the new name of a draft has changed, for the holder of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownName {
    /// When the name was made.
    pub created: crate::Time,
    /// The modification time of its directory.
    pub mtime: FileTime,
    /// The change time of its directory.
    pub ctime: FileTime,
}
