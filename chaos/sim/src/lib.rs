//! Deterministic simulation of a whole cluster in one thread. Time and random numbers are
//! arguments.
//!
//! The state machines of shards, coordinator and registry, and the rules of a shard's leader, are
//! the production code. The replicated log ([`group`]), network, clocks and disks are models.
//! Clients, the transaction driver and the collector are tasks of a small executor ([`tasks`]). All
//! events go through one queue ([`world`]).
//!
//! [`run()`] executes a [`Plan`] of operations and faults, which the seed determines. The
//! [`oracle`] checks each committed command, each read and each answer. It reports the first
//! violation.
//!
//! **Invariant:** two runs of one [`Config`] are equal, event by event.
//!
//! Read `run.rs` first.

mod announce;
mod client;
mod clocks;
mod cluster;
mod collector;
mod commit;
mod coverage;
pub mod determinism;
mod disk;
mod driver;
mod expected;
mod faults;
pub mod group;
mod leader;
mod limits;
mod message;
mod network;
mod operations;
pub mod oracle;
mod pins;
mod plan;
mod preamble;
mod process;
mod repairer;
mod run;
mod serve;
mod shrink;
mod sim;
pub mod tasks;
mod totals;
mod trace;
pub mod world;

use eggs_generator::random;

pub use coverage::Coverage;
pub use expected::{EXPECTED, RACES, UNREACHABLE_CHANGES, UNREACHABLE_REFUSALS};
pub use plan::{Config, Fault, Item, Operation, Plan, What, Workload};
pub use run::{Log, Report, record, run};
pub use shrink::shrink;
