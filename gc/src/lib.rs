//! `eggsgc`: the garbage collector. It also repairs and scrubs blocks.
//!
//! Each pass over all shards has four steps:
//!
//! 1. Release what deleted and abandoned snapshots hold ([`snapshots`]).
//! 2. Destroy transient files after their deadline. Their blocks become garbage. A draft is
//!    published or set aside instead, usually by a faster loop ([`drafts`]).
//! 3. Collect old versions that the policy of their directory no longer protects. Their files
//!    become expired transient files, and their directories are removed.
//! 4. Erase garbage at the disks, and pass the proofs to the shard.
//!
//! Background loops run beside these passes:
//!
//! - [`repair`] rebuilds blocks that are missing or on lost disks.
//! - [`reported`] repairs the damage that clients have reported.
//! - [`scrub`] verifies every block from time to time.
//! - [`balance`] evens out how full the disks are.
//! - [`ageing`] moves old files to HDD.
//! - [`convert`] rewrites existing files as their policies say, if an operator asks for that.
//! - [`scheduler`] takes and prunes scheduled snapshots.
//! - [`census`] counts the damaged files for the health report.
//! - [`control`] lets operators pause and throttle the other loops.
//!
//! **Invariant:** every request may be repeated. So the collector can be killed at any point.
//!
//! Several collectors may run. They divide the shards ([`planning::is_shard_of`]).
//!
//! **Invariant:** [`planning`] decides what to collect. It is pure, and the shards check each
//! decision.
//!
//! **Invariant:** memory and concurrent requests are bounded. If a pass reaches a limit, it leaves
//! the remaining work to the next pass.
//!
//! Read `run.rs` first.

// The collector runs on one thread, so its futures need not be `Send`.
#![allow(async_fn_in_trait)]

mod ageing;
mod args;
mod background;
mod balance;
mod census;
mod cluster;
mod control;
mod convert;
mod digests;
mod directories;
mod drafts;
mod forwards;
mod garbage;
#[cfg(test)]
mod growth_tests;
mod metrics;
mod pass;
pub mod planning;
mod position_file;
mod quiet;
mod repair;
mod repair_limits;
mod repairer;
mod reported;
mod review;
mod run;
mod scheduler;
mod scrub;
mod shard_reader;
mod shard_visit;
mod snapshots;
mod stats;
mod transients;
mod unused;
mod version_pages;
mod versions;
mod worker;

pub use args::Args;
pub use cluster::{Cluster, Erasure};
pub use pass::{PassMemory, PassResult, run_pass as pass};
pub use repair::{RepairMemory, run_pass as repair_pass};
pub use repairer::{Reform, RepairCluster};
pub use run::main;
pub use shard_reader::ShardReader;
pub use stats::{PassStats, RepairStats};

#[cfg(test)]
mod content_tests;
#[cfg(test)]
mod repair_tests;
#[cfg(test)]
mod review_tests;
#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
