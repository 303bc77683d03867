//! The options and the result of a copy.

use serde::Serialize;

use crate::client::Client;
use crate::tree::error::PathError;

/// The default for [`FileCopier::part_bytes`]: 50 extents.
pub const UPLOAD_PART_BYTES: u64 = 1000 << 20;

/// Copies files and trees. Each file appears atomically, and replaces a file of the same name.
///
/// A copy keeps the mode and the modification time, and belongs to the user of this process. The
/// copy of a tree skips files whose size and modification time match. Repeating it therefore
/// resumes or updates the copy. An upload, or a copy that removes extra entries, holds the listing
/// of one target directory in memory.
///
/// Most local file operations block the calling thread.
pub struct FileCopier<'a> {
    /// The connection to the cluster.
    pub client: &'a Client,
    /// Files of at least twice this size are uploaded in resumable parts. 0 disables parts.
    pub part_bytes: u64,
    /// What happens to entries that exist only in the target tree.
    pub extra: ExtraEntries,
    /// Receives the number of bytes that were just written or skipped.
    pub on_progress: &'a (dyn Fn(u64) + Sync),
    /// Receives the failure of each entry of a tree. The copy continues with the next entry.
    pub on_failure: &'a (dyn Fn(PathError) + Sync),
}

/// What happens to entries that exist only in the target tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraEntries {
    /// They are kept.
    Keep,
    /// They are removed, so that the copy is exact.
    Remove,
}

/// The result of copying a tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CopyCounts {
    /// Files and symlinks that were copied, or whose mode was updated.
    pub files: u64,
    /// Bytes of the copied files.
    pub bytes: u64,
    /// Created directories.
    pub directories: u64,
    /// Files and symlinks that were up to date.
    pub unchanged: u64,
    /// Removed extra entries. A directory counts once.
    pub removed: u64,
    /// Entries that could not be copied or removed.
    pub failed: u64,
}
