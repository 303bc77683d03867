//! Interposes between the servers of a cluster and the system, without privileges and without
//! changes to the servers.
//!
//! `eggsrun` starts the programs in its own directory. For a cluster under test, this directory
//! contains a copy of `eggsrun`, and each server program is a link to `eggstests`. Started under
//! such a name, `eggstests` sends a launch request to the running test. The answer says which
//! program to execute, with which arguments and environment. The process id does not change, so
//! `eggsrun` supervises the process as usual.
//!
//! The new arguments lead connections through the proxies of [`crate::network`]. A preloaded
//! library injects faults of clocks and disks ([`ProcessFaults`]).

mod arguments;
mod exec;
mod faults;
mod power_cut;
mod server;

pub use exec::{exec_as_server, role};
pub use faults::ProcessFaults;
pub(crate) use faults::compile as compile_faults;
pub use server::{Interposer, InterposerOptions, PowerCuts, ProgramReplacement, ServerNetwork};
