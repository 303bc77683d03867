//! Starts clusters of real processes, injects faults, and cleans up.
//!
//! [`run_chaos`] runs a [`workload`], whose clients record a [`history`] of their calls, while a
//! [`nemesis`] injects faults. Then [`check`] looks for broken promises in that history. The
//! program `eggstests` starts such runs from the command line.
//!
//! **Invariant:** dropping a [`TestCluster`] ends its processes and removes its mount and files,
//! also after a failed test.
//!
//! Read `cluster.rs` first.

mod background_load;
mod browser;
mod chaos;
pub mod check;
mod cleanup_guard;
mod close;
mod cluster;
mod collector;
mod content;
mod extra_mount;
mod file_set;
mod hand_cluster;
pub mod history;
mod http;
pub mod interpose;
pub mod namespaces;
pub mod nemesis;
pub mod network;
mod operator_page;
mod ports;
mod program_folder;
mod programs;
mod random;
mod replicas;
pub mod report;
mod seaweed;
mod small_disk;
mod stored_block;
mod wait;
pub mod workload;

// `Cargo.toml` says why these are dependencies.
use {expect_test as _, indicatif as _};

pub use background_load::{BackgroundLoad, check_moved};
pub use browser::HeadlessBrowser;
pub use chaos::{
    CallLatencies, ChaosPlan, ChaosReport, LatencyQuantiles, LoggedError, copy_logs, run_chaos,
};
pub use cleanup_guard::CleanupGuard;
pub use close::close;
pub use cluster::{ClusterOptions, TestCluster};
pub use collector::ImpatientCollector;
pub use content::SeededContent;
pub use extra_mount::ExtraMount;
pub use file_set::{check_files, write_files};
pub use hand_cluster::HandCluster;
pub use http::{get, get_json};
pub use operator_page::{OperatorPage, PageCommand};
pub use program_folder::ProgramFolder;
pub use programs::{ProgramOutput, program_dir};
pub use random::Random;
pub use replicas::{lose_all_metadata, meta, meta_status, votes};
pub use seaweed::SeaweedServer;
pub use small_disk::DiskBallast;
pub use stored_block::StoredBlock;
pub use wait::{eventually, until};
