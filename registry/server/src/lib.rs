//! `eggsshuckle`: one replica of the registry, with the dashboard.
//!
//! The leader answers the requests of the wire protocol while it holds its lease, and followers
//! forward these requests to it. The leader collects heartbeats in memory and proposes them
//! together, once a second or soon after a change. Every replica serves HTTP from the state that it
//! has applied.
//!
//! **Invariant:** replies of the wire protocol are linearizable. HTTP may show an old state, but
//! then also shows how old it is.
//!
//! **Invariant:** the registry sends the keys of disks only to peers that have the credentials of a
//! server.
//!
//! **Invariant:** no request of either protocol stops the process.
//!
//! Read `operation.rs` first.

// A server must not keep its data in memory.
const _: () = assert!(!eggs_raft::SIMULATED);

mod activity_reports;
mod authority;
mod chronicle;
mod clock_reports;
mod config;
mod damage_reporters;
mod disk_latencies;
mod error;
mod handler;
mod http;
mod incarnation;
mod leader_forwarding;
mod map_replies;
mod observer;
mod operation;
mod ops;
mod path_probes;
mod rate_allowances;
mod remedies;
mod replica;
mod run;
mod samples;
mod staleness;
mod status;
mod trouble_reports;
mod view_cache;
mod work_reports;

pub use config::{Beginning, Config, DashboardMode};
pub use error::RunError;
pub use run::{Registry, Running, run, start};
