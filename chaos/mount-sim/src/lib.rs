//! Two mounts and one shard in one thread, from one seed (ADR 67).
//!
//! The decisions come from production code: `eggs-open-file`, the shard machine and the pure
//! leader. The kernel, the programs and the network are models. So is the shell around the core,
//! which follows `client/fuse`. An oracle sees only what programs do and what the shard stores.
//!
//! All bytes of one write have the same value, and no other write has it. So each stored byte tells
//! where it came from. All content is inline, and all names are in one directory.

mod cluster;
mod dice;
mod kernel;
#[cfg(test)]
mod loans;
mod mount;
mod network;
mod opened;
mod oracle;
mod plan;
mod run;
mod store;
#[cfg(test)]
mod tests;
mod world;

pub use oracle::{MountPromise, Violation};
pub use plan::PlantedBug;
pub use run::{RunReport, TraceMode, simulate};
