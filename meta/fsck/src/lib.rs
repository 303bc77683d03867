//! Checks the invariants that involve several pages, shards, or the coordinator.
//!
//! Each shard and the CDC check page by page what they can see alone (`meta/shard/src/invariants/`,
//! `meta/cdc/src/invariants.rs`). They also list names, inodes, locks and parents. This crate joins
//! these lists: first within one shard ([`ShardJoin`]), then across the cluster ([`Join`]).
//!
//! While a cluster is in use, its pages are read at different moments. So a join only finds
//! *suspects*. It skips inodes of running transactions. A suspect is confirmed if several runs find
//! exactly the same evidence ([`Suspects`]). The evidence contains creation times and the old
//! versions that a rename leaves, so each rename changes it.
//!
//! **Invariant:** if a cluster is consistent, fsck confirms no suspect, even while clients work.
//! There is one exception: a file is renamed between all runs, and the collector removes each of
//! its old versions at once.
//!
//! The joins merge sorted streams (ADR 91), so only the findings have to fit into memory. The crate
//! opens nothing itself: `eggs-client` fetches the pages, and provides the [`ScratchSpace`].
//!
//! Read `join.rs` first.

mod join;
mod loops;
mod names;
mod shard_join;
mod suspects;

pub use eggs_collections::ScratchSpace;
pub use join::Join;
pub use shard_join::ShardJoin;
pub use suspects::{LOOKS, Suspects};

/// Records that a join sorts in memory.
const RUN_RECORDS: usize = if cfg!(test) { 3 } else { 1 << 17 };

#[cfg(test)]
mod tests;
