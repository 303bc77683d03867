//! Stores the blocks of one [`Disk`], which is a directory. A large block has a file of its own.
//! Small blocks share files, which are called packs.
//!
//! A block file starts with the data, so that the kernel can send it straight from the file. A
//! checksum per page and a footer follow. `docs/design/formats.md` describes the bytes, and
//! `format.rs` implements them.
//!
//! All calls are blocking, and the caller passes the time. `blob/server` decides which thread waits
//! for a disk.
//!
//! **Invariant:** the disk proves a write or an erasure only after it is durable.
//!
//! **Invariant:** a block file that has its final name is complete, even after a crash.
//!
//! **Invariant:** an erased block cannot be written again, because its write capabilities have
//! expired or a tombstone makes the disk refuse them.
//!
//! **Invariant:** after an fsync or a change of its files has failed, the disk acknowledges no
//! writes until the process restarts.
//!
//! Read `disk.rs` first.

mod access;
mod check;
mod counting;
mod disk;
mod disk_errors;
mod erase;
mod error;
mod format;
mod forwards;
mod frames;
mod label;
mod list;
mod open_blocks;
mod options;
mod packs;
mod paths;
mod pinned;
mod pipes;
mod presence;
mod read;
mod shared_sync;
mod tombstones;
mod usage;
mod write;
mod write_contents;

pub use check::BlockSummary;
pub use disk::Disk;
pub use erase::EraseOrder;
pub use error::{OpenError, StoreError};
pub use format::{BadFooter, FOOTER_BYTES, Footer, build_trailer, data_bytes};
pub use label::{DiskLabel, DiskLayout};
pub use list::BlockList;
pub use options::DiskOptions;
pub use pinned::PinnedPages;
pub use pipes::PipePool;
pub use read::BlockPages;
pub use usage::DiskUsage;
pub use write::WriteOrder;
