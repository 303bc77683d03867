//! Small files and directories that survive a power cut.
//!
//! An fsync of a file covers its content, but not its name. The name needs an fsync of its
//! directory, and so on for each parent. Journaling file systems mostly commit all of them
//! together, but none guarantees it, see
//! [fsync(2)](https://man7.org/linux/man-pages/man2/fsync.2.html).
//!
//! All calls are blocking. Async code has to run them where blocking is allowed.
//!
//! **Invariant:** after a power cut, a replaced file has all of its old or all of its new bytes.
//!
//! Read `whole_file.rs` first.

mod directory;
mod probe;
mod whole_file;

pub use directory::{make_directory, sync_directory};
pub use probe::probe_write;
pub use whole_file::{WholeFile, ignore_missing, replace_file};
