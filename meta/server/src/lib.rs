//! The metadata servers. `eggsshard` hosts replicas of all shards, and `eggscdc` hosts a replica of
//! the coordinator.
//!
//! The state machines in `eggs-shard` and `eggs-cdc` make all decisions. This crate receives
//! requests, replicates commands with Raft, and sends the replies. [`start_shard`] and
//! [`start_cdc`] start the servers.
//!
//! **Invariant:** each request gets a reply. A request that cannot be decoded has no effect besides
//! that reply.
//!
//! **Invariant:** the refusal of a change goes through the Raft log, so a retry gets the same
//! refusal. The exception is a full metadata disk: the leader then refuses clients without a log
//! entry ([`eggs_shard::leader::admit`]).
//!
//! Read `shard/service.rs` first.

// A server must not keep its data in memory only.
const _: () = assert!(!eggs_raft::SIMULATED);

pub mod args;
mod audited_change;
mod barriers;
mod cdc;
mod config;
mod errors;
mod fault;
mod gauges;
mod incarnation;
mod launch;
mod metrics;
mod router;
mod shard;

pub use cdc::start_cdc;
pub use config::{InitialMembership, ServerConfig};
pub use launch::RunningServer;
pub use shard::start_shard;
