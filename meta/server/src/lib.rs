//! The metadata servers. `eggsshard` hosts replicas of all shards, and `eggscdc` hosts a replica of
//! the coordinator.
//!
//! The state machines in `eggs-shard` and `eggs-cdc` make all decisions. This crate receives
//! requests, replicates commands with Raft, and sends the replies. [`start_shard`] and
//! [`start_cdc`] start the servers.
//!
//! **Invariant:** each request gets a reply. Bytes that do not decode have no other effect.
//!
//! **Invariant:** refusals of changes go through the log, so a retry gets the same refusal.
//! Exception: a full metadata disk refuses clients without logging
//! ([`eggs_shard::leader::admit`]).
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
