//! The life cycle of a process that hosts Raft replicas, from opening its data directory to its
//! exit.
//!
//! `eggsshard`, `eggscdc` and `eggsshuckle` are such processes. [`ReplicaHost`] takes each through
//! the same steps:
//!
//! 1. [`DataDirectory::claim_label`] reads the label, and checks that the directory belongs to this
//!    process.
//! 2. [`ReplicaHost::check_store`] checks that the store is there. For a new directory, the process
//!    first asks the registry for its name, and calls [`ReplicaHost::bind_name`].
//! 3. [`ReplicaHost::start_replicas`] starts the replicas. If the store is lost, damaged or reset,
//!    the process gives up its name, and the registry gives it a new one.
//! 4. [`ReplicaHost::spawn_reports`] reports to the registry, and restores lost replicas.
//!
//! **Invariant:** if the data directory is new, no replica starts before the registry has bound the
//! name of the process to that directory. A process that has lost its directory has also lost its
//! Raft votes, and this keeps it from voting again under the same name.
//!
//! **Invariant:** a process with a lost or damaged store starts again only under a new name. A
//! directory without its store does not count as new.
//!
//! Read `process.rs` first.

mod error;
mod incarnation;
mod label;
mod levels;
mod location;
mod log_metrics;
mod presence;
mod process;
mod raft_errors;
mod rebuild;
mod recovery;
mod reset;

pub use error::HostError;
pub use label::{DataDirectory, LabelError, NameBinding, ProcessIncarnation};
pub use log_metrics::LogMetrics;
pub use process::{NodePlan, ReplicaHost};
pub use raft_errors::{propose_error, read_error};
pub use recovery::RecoveryAgent;
