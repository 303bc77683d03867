//! Administration of a cluster: the library behind `eggscli` and the dashboard.
//!
//! Each operation takes a connected [`eggs_client::Client`] and returns a report. A report
//! implements `Display` for people and `Serialize` for programs, so that the command line and the
//! dashboard return the same JSON. The library parses no arguments and prints nothing.
//!
//! Operations that take many requests need an [`AdminSession`], which also receives their progress.
//! Each operation that sends a request can fail with [`AdminError::Cluster`], besides the errors
//! that its own documentation lists.
//!
//! **Invariant:** an operation returns a report, and its caller prints that as text or as JSON.
//!
//! Read `reports/status.rs` first.

pub mod access;
pub mod audit_log;
pub mod backup;
pub mod bench;
pub mod clock;
pub mod disks;
pub mod drain;
mod error;
pub mod format;
pub mod fsck;
mod outcome;
pub mod recovery;
pub mod redundancy;
pub mod replicas;
pub mod reports;
mod requests;
mod session;
pub mod upgrade;
pub mod work;

pub use error::{AdminError, AdminResult, ErrorContext};
pub use outcome::{ChangeReceipt, ReportVerdict};
pub use requests::{fetch_settings, find_directory_paths, list_transient_files};
pub use session::{AdminSession, ProgressStep, StepProgress};
