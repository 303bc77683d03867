//! Finds damaged or diverged state before a client reads it (ADR 50).
//!
//! Leaders [`compare`] the states of their groups' replicas. Every process [rereads](reread) its
//! state files from the disk, past all caches. A process with damaged state ends, and is rebuilt
//! from the other replicas when it restarts.

mod compare;
mod comparisons;
#[cfg(not(feature = "sim"))]
pub(crate) mod reread;

pub(crate) use compare::{check_own_digest, collect_digests, compare_groups};
pub(crate) use comparisons::Comparisons;

/// Part of the error message when a replica differs from the majority.
pub(crate) const DIFFERS: &str = "holds other rows than a majority of its group";

/// Scrubbing uses at most one 400th of the time of one core.
const PAUSE_FACTOR: u32 = 400;
