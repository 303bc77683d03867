//! The options and the result of a copy.

use std::cell::RefCell;
use std::path::Path;

use eggs_client::RunMode;
use eggs_client::snapshot::KnownPrefixes;
use eggs_rpc::TokenBucket;
use serde::Serialize;

use crate::{ExcludePattern, FormerContent, NodeRef, SyncError};

/// The default for [`Synchronizer::part_bytes`]: 50 extents.
pub const PART_BYTES: u64 = 1000 << 20;

/// Copies files and trees. Repeating a copy resumes or updates it.
///
/// It holds the listings of the directories in work in memory, and all names of hard links.
#[derive(Clone, Copy)]
pub struct Synchronizer<'a> {
    pub mode: RunMode,
    /// What happens to entries that only the target has.
    pub extra: ExtraEntries,
    /// When a file counts as copied.
    pub check: ContentCheck,
    /// Whether copies within a cluster share blocks.
    pub reuse: ContentReuse,
    /// Which owners a copy in a cluster may get.
    pub owners: OwnerRule,
    /// The entries that the copy neither writes nor removes.
    pub exclude: &'a [ExcludePattern],
    /// The relative path of the only entry to copy. It is empty for the whole tree.
    pub only: &'a Path,
    /// What the target is known to have. The copy then visits only what differs from that.
    pub base: Option<&'a BaseTree>,
    /// A cluster receives files of at least twice this size in resumable parts. 0 disables them.
    pub part_bytes: u64,
    /// Limits the transferred bytes.
    pub throttle: Option<&'a TokenBucket>,
    pub on_event: &'a dyn Fn(SyncEvent<'_>),
    /// Receives the failure of each entry, and returns it to end the copy. An outage always ends
    /// it.
    pub on_failure: &'a dyn Fn(SyncError) -> Result<(), SyncError>,
}

impl Default for Synchronizer<'_> {
    fn default() -> Self {
        Self {
            mode: RunMode::Do,
            extra: ExtraEntries::Keep,
            check: ContentCheck::SizeAndTime,
            reuse: ContentReuse::Never,
            owners: OwnerRule::OfProcess,
            exclude: &[],
            only: Path::new(""),
            base: None,
            part_bytes: PART_BYTES,
            throttle: None,
            on_event: &|_| {},
            on_failure: &Err,
        }
    }
}

/// A snapshot that a target in a cluster is equal to.
pub struct BaseTree {
    /// Compares that snapshot, or its original at the source, with the source.
    pub former: FormerContent,
    /// The snapshot in the cluster of the target. New files share its extents.
    pub at_target: NodeRef,
    /// Receives the prefixes that new files share.
    pub prefixes: RefCell<KnownPrefixes>,
}

/// What happens to entries that only the target has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraEntries {
    Keep,
    /// They are removed, so that the copy is exact.
    Remove,
}

/// When a file of the target counts as a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentCheck {
    /// It has the size and the modification time of the source.
    SizeAndTime,
    /// It has the bytes of the source.
    Bytes,
}

/// Which extents a copy shares with a source that the same client reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentReuse {
    Never,
    /// Large ones on the same shard that follow the policies of the target.
    Conforming,
    /// All. A file with other attributes is then replaced, too, so that `undelete` brings it back.
    Always,
}

/// Which owners a copy in a cluster may get. An identity can limit them further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerRule {
    /// Those that this process could give to a local file.
    OfProcess,
    Any,
}

/// What a copy does with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryAction {
    /// The entry is equal to its source.
    Keep,
    Create,
    /// The entry gets other content or attributes. The time of a directory does not count.
    Change,
    /// The source lacks the entry. A directory counts once.
    Remove,
}

/// The progress of a copy.
#[derive(Clone, Copy, Debug)]
pub enum SyncEvent<'a> {
    /// The copy has handled the entry with this path at the target.
    Entry(EntryAction, &'a Path),
    /// So many bytes were read and written.
    Transferred(u64),
    /// So many bytes needed no transfer.
    Skipped(u64),
    /// A part of a large file is stored, at which a later copy can resume.
    PartStored,
    /// A file, symlink or special file was written.
    FileWritten,
}

/// The result of copying a tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SyncCounts {
    /// Entries with [`EntryAction::Create`].
    pub created: u64,
    /// Entries with [`EntryAction::Change`].
    pub changed: u64,
    /// Entries with [`EntryAction::Remove`].
    pub removed: u64,
    /// Entries with [`EntryAction::Keep`] that are no directories.
    pub unchanged: u64,
    /// Created or changed entries that are no directories.
    pub files: u64,
    pub directories: u64,
    /// Directories that only got another modification time.
    pub retimed: u64,
    /// Bytes of the new files.
    pub bytes: u64,
    /// Those of them that needed no new blocks, with [`ContentReuse::Always`].
    pub shared_bytes: u64,
    /// The others.
    pub copied_bytes: u64,
    /// Entries whose owner or group the user may not set.
    pub other_owners: u64,
    /// Failures that were reported.
    pub failed: u64,
}
