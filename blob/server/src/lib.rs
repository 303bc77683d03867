//! `eggsblocks`: the block server. It serves the disks of one host over the network.
//!
//! One thread serves the network. Every disk has a few threads of its own, started on demand, so a
//! slow disk never delays another.
//!
//! **Invariant:** memory is bounded. The RPC server limits the number of requests, a shared budget
//! limits the memory for pages in transit, and each disk has bounded queues. The server refuses
//! requests beyond these limits as overloaded. A disk gets memory only while it holds no more of
//! the budget than it leaves free, so a slow disk cannot starve the others.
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
