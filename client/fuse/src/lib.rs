//! `eggsfuse`: EggsFS as a directory of this machine, for write-once files.
//!
//! The file system itself is [`FileSystem`], over a small [`backend::StorageBackend`]; [`adapter`]
//! is the thin layer that FUSE calls, and [`mount`] puts it into the directory tree.
//!
//! **Invariant:** content that was published never changes, so its pages stay in the kernel's cache
//! for ever; content that is not published never enters the cache of a published inode.
//!
//! **Invariant:** requests are marked in the order in which the kernel queued them: one thread
//! reads them, notes what later ones have to wait for, and hands everything else to tasks.
//!
//! # What a program sees
//!
//! - All processes of this mount that open a file being written share it ([`shared_file`]). Other
//!   clients see it, whole, when its last descriptor is closed, and that close tells whether it
//!   worked. [`process`] finds out which process closes, and how; [`publication`] decides.
//! - A rename after `fsync` publishes at once, as does the link of an `O_TMPFILE`.
//! - An empty file is filled and keeps its inode. A file with content can only be replaced
//!   (`O_TRUNC`), or edited with `--edit`: the open is answered with `ESTALE` once, see [`ops`]; so
//!   the new content has an inode of its own from the beginning, and no page, size or mapping of
//!   the old one is touched.
//! - Without `--edit`, EROFS refuses to open a file with content for appending (`>>`, reflogs of
//!   git) or for reading and writing. A file opened for writing only may be truncated and written
//!   anew, as editors and `sort -o` do.
//! - A process that has the file as its standard output may still write: `{ sleep 9 & } > f`
//!   publishes `f` after 9 seconds. One that only inherited another descriptor does not hold back
//!   what the writer closed.
//! - A write error (say ENOSPC) makes the last close fail too, and the file is not published.
//! - Of all clients that create a name with `O_EXCL` at the same time, one wins at once; the others
//!   get EEXIST.

pub mod acl;
pub mod adapter;
mod answers;
pub mod attr;
pub mod backend;
pub mod backlog;
pub mod cache_metrics;
pub mod client_backend;
pub mod content;
pub mod directory;
pub mod errno;
mod failed_reads;
pub mod file_locks;
pub mod file_system;
pub mod groups;
pub mod handles;
mod interrupts;
pub mod late_changes;
pub mod layers;
mod lookup_cache;
pub mod mount;
pub mod mount_metrics;
mod mount_request;
mod name_claims;
pub mod names;
pub mod open_files;
mod ops;
pub mod process;
pub mod publication;
pub mod publish_barrier;
mod reopening;
pub mod shared_file;
pub mod spool;
pub mod versions;
pub mod write_behind;
pub mod xattrs;

pub use errno::{Errno, FsResult};
pub use file_system::{Caller, FileSystem, MountSettings};
pub use ops::{
    CopyRequest, OpenedAs, OpenedFile, ReleaseWork, SeenAttributes, SetattrRequest, WriteRequest,
};
