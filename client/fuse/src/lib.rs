//! `eggsfuse`: EggsFS as a directory of this machine.
//!
//! The file system itself is [`FileSystem`]. The module `adapter` is the thin
//! layer that FUSE calls, and [`mount`] puts it into the directory tree. The crate `eggs-open-file`
//! decides when an open file is stored and shown, and the module `store` executes its steps.
//! `docs/use/mount.md` says what programs see, and `docs/design/life-of-a-file.md` how it works.
//!
//! **Invariant:** the kernel's pages of a node are of the content that the node has. A reader keeps
//! its node when another host replaces the file.
//!
//! **Invariant:** requests are marked in the order in which the kernel queued them: one thread
//! reads them, notes what later ones have to wait for, and hands everything else to tasks.

mod adapter;
mod attr;
pub mod bugs;
pub mod cache_metrics;
mod caller;
mod cluster;
mod content;
mod device;
mod directory;
mod drafts;
mod errno;
mod file_system;
mod handles;
mod interrupts;
mod kernel_link;
mod loans;
mod locks;
pub mod mount;
pub mod mount_metrics;
mod mount_point;
mod names;
mod node;
mod open_files;
mod ops;
mod outside_call;
mod pidfd;
mod process;
mod publish_barrier;
mod quota_claims;
mod reading;
#[cfg(test)]
mod samples;
mod spool;
mod store;
mod takeover;
mod walk_ahead;
mod xattrs;

pub use attr::{SeenAttributes, to_inode};
pub use caller::Caller;
pub use eggs_open_file::ProcessFacts;
pub use errno::{Errno, FsResult};
pub use file_system::{FileSystem, MountSettings};
pub use kernel_link::HostKernel;
pub use ops::{OpenedFile, SetattrRequest, WriteRequest};
pub use takeover::{EarlierMount, Inheritance, Ledger};
