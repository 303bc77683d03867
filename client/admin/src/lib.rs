//! Administration of a cluster: the library behind `eggscli` and the dashboard.
//!
//! Each operation takes a connected [`eggs_client::Client`] and returns a report. A report
//! implements `Display` for people and `Serialize` for programs, so that the command line and the
//! dashboard return the same JSON. The library parses no arguments and prints nothing.

mod error;
pub mod format;
pub mod reports;

pub use error::{AdminError, AdminResult, ErrorContext};
