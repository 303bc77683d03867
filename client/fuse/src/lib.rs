//! `eggsfuse`: EggsFS as a directory of this machine.
//!
//! Read `file_system.rs` first. A request passes these layers from the top:
//!
//! | module | task |
//! |---|---|
//! | [`mount`], `takeover` | put the file system into the directory tree, or inherit it |
//! | `adapter` | turns FUSE requests into calls of [`FileSystem`] |
//! | `ops` | one file for each family of system calls |
//! | `files`, `delegations` | execute the steps that the crate `eggs-open-file` decides |
//! | `tables` | names, handles, listings and locks |
//! | `kernel` | the data types of Linux, and what the mount asks of it |
//!
//! `docs/use/mount.md` says what programs see, and `docs/design/life-of-a-file.md` how it works.
//!
//! **Invariant:** the kernel's pages of a node are of the content that the node has. A reader keeps
//! its node when another host replaces the file.
//!
//! **Invariant:** requests are marked in the order in which the kernel queued them: one thread
//! reads them, notes what later ones have to wait for, and hands everything else to tasks.

mod adapter;
pub mod bugs;
mod delegations;
mod file_system;
mod files;
mod kernel;
pub mod mount;
mod ops;
#[cfg(test)]
mod samples;
mod tables;
mod takeover;

pub use eggs_open_file::ProcessFacts;
pub use file_system::{FileSystem, MountSettings};
pub use kernel::attr::{SeenAttributes, to_inode};
pub use kernel::caller::Caller;
pub use kernel::errno::{Errno, FsResult};
pub use kernel::link::HostKernel;
pub use ops::{OpenedFile, SetattrRequest, WriteRequest};
pub use takeover::{EarlierMount, Inheritance, Ledger};
