//! Copies snapshots to another cluster or to a bucket, and back (ADR 94).
//!
//! A [`Mirror`] joins a [`MirrorSource`] with a [`MirrorTarget`]. Both kinds of source show their
//! snapshots as trees of the same nodes, so one target in a cluster serves mirrors and restores.
//!
//! **Invariant:** a target lists a snapshot only after it has all of it, with the source's digest.
//!
//! **Invariant:** the mirror keeps no state of its own. It learns from the target where to resume.

mod bucket;
mod changes;
mod cluster;
mod error;
mod follow;
mod mirror;
mod node;
mod source;
mod transfer;

pub use bucket::{BucketCheck, BucketKey, MirrorBucket, connect_s3};
pub use cluster::ClusterTarget;
pub use error::{MirrorError, MirrorSide};
pub use follow::FollowOptions;
pub use mirror::{ForeignTarget, Mirror, MirrorEvent, MirrorOptions, MirrorTarget, SentSnapshot};
pub use source::{ClusterSource, MirrorSource, SnapshotSummary};
pub use transfer::{MirrorStage, TransferState};
