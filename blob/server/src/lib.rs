//! `eggsblocks`: serves disks over the network.
//!
//! One thread serves the network. Every disk has a few threads of its own, started on demand, so a
//! slow disk never delays another.
//!
//! **Invariant:** memory is bounded. The RPC server limits requests, a budget limits pages in
//! transit, and each disk has bounded queues. Requests beyond these limits are refused as
//! overloaded. No disk holds more of the budget than it leaves to the others.
//!
//! **Invariant:** no request stops the process.
//!
//! Read `service.rs` first.

mod args;
mod damage_reports;
mod devices;
mod disk_claims;
mod disk_threads;
mod disks;
mod file_systems;
mod identity_reads;
mod known_disks;
mod latencies;
mod memory;
mod memory_budget;
mod metrics;
mod open_disks;
mod queued_request;
mod read;
mod reports;
mod run;
mod search;
mod service;

pub use args::{Args, BadDisk, DiskArg};
pub use disks::{ServedDisk, ServedDisks};
pub use metrics::BlockMetrics;
pub use run::main;
pub use service::{BlockServer, DiskLimits};
