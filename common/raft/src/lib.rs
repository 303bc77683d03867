//! Many Raft groups in one process (multi-Raft). All groups share one log store, one state store
//! and one channel per peer.
//!
//! A [`Node`] hosts this process's replica of every [`GroupSpec`]. A server proposes commands and
//! reads through a [`Group`]. [openraft](https://docs.rs/openraft) provides consensus, and
//! [RocksDB](https://rocksdb.org) provides storage. Neither appears in the API, so the crates that
//! use this one do not compile their generic code again.
//!
//! Read `group/mod.rs` first. These are the layers, from the top:
//!
//! | module | task |
//! |---|---|
//! | `node` | starts, maintains and backs up all replicas; watches their disk |
//! | `group` | proposes in batches, reads linearizably, changes members |
//! | `quiesce` | stops the heartbeats of idle groups; detects failed peers |
//! | `history` | recognizes a store that was reset, and a group that has lost entries |
//! | `net` | the protocol between replicas |
//! | `storage` | syncs the logs of all groups together; applies entries to their states |
//!
//! **Invariant:** a client gets a reply only for a command that a quorum has on disk.
//! **Invariant:** a linearizable read sees every command that was answered before the read began.
//! **Invariant:** a replica that finds less on its disk than it has acknowledged does not start.
//! **Invariant:** a process refuses a frame that is addressed to another process. So a reply never
//! counts for the wrong member.

// Only builds with the feature `bugs` may contain the deliberate bugs of the state machines.
#[cfg(not(feature = "bugs"))]
const _: () = assert!(!eggs_machine::bugs::COMPILED_IN);

/// True if tests can plant deliberate bugs in this build. Released programs refuse to compile with
/// it.
pub const BUGS: bool = cfg!(feature = "bugs");

/// True if the stores of this build are in memory, for tests. Servers refuse to compile with it.
pub const SIMULATED: bool = cfg!(feature = "sim");

#[cfg(feature = "bugs")]
pub mod bugs;
mod config;
mod counters;
mod error;
mod fatal;
mod group;
mod history;
#[cfg(test)]
#[allow(dead_code)] // the integration tests use the rest
#[path = "../tests/raft/memory_network.rs"]
mod memory_network;
mod net;
mod node;
mod published;
mod quiesce;
#[cfg(feature = "sim")]
pub mod sim;
mod storage;
mod types;

pub use config::{GroupSpec, Limits, NodeConfig, ResetCheck, Timing};
pub use counters::{LOG_COUNTERS, LogCounters};
pub use error::{ProposeError, ReadError, StartError, TransportError};
pub use fatal::{FatalFault, FaultReporter};
pub use group::lease::LeaderLease;
pub use group::members::{ChangeError, LEARNERS_MAX, Members, Progress, VOTERS_MAX};
pub use group::read_index::ReadPoint;
pub use group::{Group, GroupStatus, LeaderWatch, Leadership};
pub use net::rpc_transport::{AddressLookup, RpcTransport};
pub use net::transport::Transport;
pub use node::rebootstrap::RebootstrapError;
pub use node::{Node, lost_store};
