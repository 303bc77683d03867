//! Snapshots of directory trees, and their digests.
//!
//! A snapshot is read like any other tree, through the path `DIR/.snapshots/NAME`. The methods here
//! make, compare and delete snapshots. ADR 93 explains the design.

mod catalog;
mod create;
mod diff;
mod digest;
mod dirty;
mod listing;
mod local_digest;
mod merkle;
mod pacer;
mod record;

use std::sync::atomic::{AtomicBool, AtomicU64};

pub use create::RecordedSnapshot;
pub use diff::{DirectoryDiff, EntryDiff};
pub use digest::KnownPrefixes;
pub use eggs_proto::shard::{BeginSnapshot, FrozenInode, SnapshotUpdate};
pub use eggs_proto::snapshot::{
    DigestDetail, HashedPrefix, KeptPeriods, MerkleDigest, SnapshotCatalog, SnapshotId,
    SnapshotIdentity, SnapshotInfo, SnapshotLineage, SnapshotOrigin, SnapshotSchedule,
    ThinnedSchedule, TreeFingerprint,
};
pub use local_digest::{digest_local, find_local_data};
pub use merkle::{
    CHUNK_BYTES, ContentHasher, DirectoryHasher, FingerprintHasher, HashedEntry, full_mode,
    hash_bytes, is_zero,
};
pub use record::{CaptureTarget, record_tree};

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
