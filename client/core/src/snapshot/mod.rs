//! Snapshots of directory trees, and their digests.
//!
//! A snapshot is read like any other tree, through the path `DIR/.snapshots/NAME`. The methods here
//! make, compare and delete snapshots. ADR 93 explains the design.

mod catalog;
mod create;
mod diff;
mod digest;
mod listing;
mod local_digest;
mod merkle;
mod pacer;
mod record;
mod restore;

use std::sync::atomic::{AtomicBool, AtomicU64};

pub use create::RecordedSnapshot;
pub use diff::{DirectoryDiff, EntryDiff};
pub use eggs_proto::shard::{BeginSnapshot, FrozenInode};
pub use eggs_proto::snapshot::{
    MerkleDigest, SnapshotCatalog, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotSchedule,
};
pub use local_digest::digest_local;
pub use merkle::{DirectoryHasher, full_mode, hash_bytes};
pub use record::{CaptureTarget, record_tree};
pub use restore::{RestoreAction, RestoreCounts, RestoreRequest, SnapshotRestorer};

/// Most requests, or files, that one operation on a snapshot works on at once.
const REQUESTS_IN_FLIGHT: usize = 64;

/// How far the recording of a snapshot and the computation of its digest have come.
#[derive(Debug, Default)]
pub struct SnapshotProgress {
    /// Files and symlinks recorded. The count starts again with a new cut.
    pub files: AtomicU64,
    /// Directories recorded, without the top one.
    pub directories: AtomicU64,
    /// Files and symlinks hashed.
    pub hashed_files: AtomicU64,
    /// Bytes of files hashed.
    pub hashed_bytes: AtomicU64,
    /// Whether the client waits for another snapshot of the same directory.
    pub is_waiting: AtomicBool,
}
