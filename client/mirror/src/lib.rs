//! Copies snapshots to another cluster or to a bucket, and back (ADR 94 and 112).
//!
//! A [`Mirror`] connects a [`MirrorSource`] to a [`MirrorTarget`]. `plan.rs` decides which
//! snapshots it sends, and `keep.rs` which ones it deletes.
//!
//! **Invariant:** a target lists a snapshot as whole only if the copy has the same digest as the
//! source.
//!
//! **Invariant:** the mirror overwrites data at the target only if a snapshot preserves that data.
//! It deletes a snapshot there only if the source knows that snapshot.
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
