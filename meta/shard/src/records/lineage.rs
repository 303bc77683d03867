//! How a file is related to its old versions (ADR 67).
//!
//! Replaced content moves to an inode of its own, whose number is that of its version. The version
//! of the first content is the number of the file, so that content gets a fresh inode.

use eggs_proto::{ContentStamp, InodeId, Time};
use serde::{Deserialize, Serialize};

use super::FileRecord;

/// The relations of a file to earlier and later content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLineage {
    /// The current version; `None` for the first content.
    pub(crate) version: Option<InodeId>,
    /// The inode that got the first content.
    pub(crate) first: Option<InodeId>,
    /// The file that had the first content of this inode before.
    pub(crate) origin: Option<InodeId>,
    /// Set once the file has left an old version.
    pub(crate) kept: Option<KeptVersion>,
    /// See [`eggs_proto::Attributes::generation`].
    pub(crate) generation: u32,
    /// Whether a program has appended to the current content.
    pub(crate) is_log: bool,
    /// Space of the extents that another file counts, in bytes: see `state/shared_space.rs`.
    pub(crate) shared_bytes: u64,
}

/// What decides when an edit leaves the next old version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptVersion {
    /// The steady time from which on it does.
    pub(crate) next_due: Time,
    /// The [`cut_epoch`](crate::PrepareContext::cut_epoch) of the change that left the last one.
    pub(crate) cut_epoch: u64,
    /// The number of extents of the file, without those of later appends.
    pub(crate) extents: u64,
}

impl FileRecord {
    /// Identifies the bytes of the file.
    pub(crate) fn stamp(&self, id: InodeId) -> ContentStamp {
        let version = self.lineage.and_then(|lineage| lineage.version);
        ContentStamp {
            version: version.unwrap_or(id),
            size: self.size(),
        }
    }

    /// The part of [`Self::physical_bytes`] that the file omits as an old version.
    pub(crate) fn shared_bytes(&self) -> u64 {
        let shared = self.lineage.map_or(0, |lineage| lineage.shared_bytes);
        shared.min(self.physical_bytes())
    }
}
