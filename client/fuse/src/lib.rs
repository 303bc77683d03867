//! `eggsfuse`: the FUSE daemon that mounts EggsFS on this machine.
//!
//! Read `file_system.rs` first. A request passes these layers from the top:
//!
//! | module | task |
//! |---|---|
//! | [`mount`] | mounts the file system, or inherits the mount of an earlier daemon |
//! | `adapter` | turns FUSE requests into calls of [`FileSystem`] |
//! | `ops`, `file_system` | one file for each family of system calls; they join the parts below |
//! | `takeover` | hands open files and locks to the next daemon, and rebuilds them there |
//! | `locks` | advisory locks between hosts |
//! | `files` | open files; executes the steps that the crate `eggs-open-file` decides |
//! | `delegations` | delegated directories with their queued changes, and recalls |
//! | `context` | the state that all modules share |
//! | `tables`, `ledger` | names, listings and closes; what the next daemon needs after a crash |
//! | `kernel` | the data types of Linux, and the requests of the mount to the kernel |
//!
//! `docs/use/mount.md` says what programs see, and `docs/design/life-of-a-file.md` how it works.
//!
//! **Invariant:** a module uses only the modules below it in this table. `layers.rs` tests that.
//!
//! **Invariant:** the pages that the kernel has cached for a node belong to the content of that
//! node. (A node is the kernel's inode for a file.) When another host replaces the file, an open
//! reader keeps its node, and with it the old content.
//!
//! **Invariant:** if a RELEASE publishes a file, each request that the kernel queued after it waits
//! for that, provided that it touches the same file or directory. To know this order, one thread
//! reads all requests and notes what later ones have to wait for. It leaves the waiting to tasks.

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
