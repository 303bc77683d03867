//! Copies snapshots to another cluster or to a bucket, and back (ADR 94 and 112).
//!
//! A [`Mirror`] joins a [`MirrorSource`] with a [`MirrorTarget`]. Read `mirror.rs` first. `plan.rs`
//! and `keep.rs` decide what it sends and deletes.
//!
//! **Invariant:** a target lists a snapshot as whole only if it has the source's digest.
//!
//! **Invariant:** the mirror overwrites only what a snapshot has, and deletes only snapshots that
//! its source knows.
//!
//! **Invariant:** the mirror keeps no state of its own. It learns from the target where to resume.
//!
//! Read `mirror.rs` first.

mod bucket;
mod cluster;
mod error;
mod follow;
mod keep;
mod mirror;
mod plan;
mod source;
mod transfer;

pub use bucket::{BucketCheck, BucketKey, MirrorBucket, connect_s3};
pub use cluster::ClusterTarget;
pub use error::{MirrorError, MirrorSide};
pub use follow::FollowOptions;
pub use keep::KeepPolicy;
pub use mirror::{ForeignTarget, Mirror, MirrorEvent, MirrorOptions, MirrorTarget, SentSnapshot};
pub use plan::{MissingEntries, SnapshotCondition, SnapshotSummary};
pub use source::{ClusterSource, MirrorSource};
pub use transfer::{MirrorStage, TransferState};
