//! `eggsfuse`: EggsFS as a directory of this machine.
//!
//! Read `file_system.rs` first. A request passes these layers from the top:
//!
//! | module | task |
//! |---|---|
//! | [`mount`] | puts the file system into the directory tree, or inherits it |
//! | `adapter` | turns FUSE requests into calls of [`FileSystem`] |
//! | `ops`, `file_system` | one file for each family of system calls; they join the parts below |
//! | `takeover` | hands open files and locks to the next daemon, and rebuilds them there |
//! | `locks` | advisory locks between hosts |
//! | `files` | open files; executes the steps that the crate `eggs-open-file` decides |
//! | `delegations` | acquired directories with their queued changes, and recalls |
//! | `context` | what all parts work with |
//! | `tables`, `ledger` | names, listings and closes; what the next daemon needs after a crash |
//! | `kernel` | the data types of Linux, and what the mount asks of it |
//!
//! `docs/use/mount.md` says what programs see, and `docs/design/life-of-a-file.md` how it works.
//!
//! **Invariant:** a module uses only those below it. `layers.rs` tests that.
//!
//! **Invariant:** the kernel's pages of a node are of the content that the node has. A reader keeps
//! its node when another host replaces the file.
//!
//! **Invariant:** requests are marked in the order in which the kernel queued them: one thread
//! reads them, notes what later ones have to wait for, and hands everything else to tasks.

mod adapter;
pub mod bugs;
mod context;
mod delegations;
mod file_system;
mod files;
mod kernel;
#[cfg(test)]
mod layers;
mod ledger;
mod locks;
pub mod metrics;
pub mod mount;
mod ops;
#[cfg(test)]
mod samples;
mod settings;
mod tables;
mod takeover;

pub use eggs_open_file::ProcessFacts;
pub use file_system::FileSystem;
pub use kernel::attr::{SeenAttributes, file_attr, to_inode};
pub use kernel::caller::Caller;
pub use kernel::errno::{Errno, FsResult};
pub use kernel::link::HostKernel;
pub use ledger::Ledger;
pub use mount::earlier_mount::{EarlierMount, Inheritance};
pub use ops::{OpenedFile, ReadPath, SetattrRequest, WRITE_BYTES_MAX, WriteRequest};
pub use settings::MountSettings;
