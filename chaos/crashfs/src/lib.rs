//! File systems that lose power and disks that fail, for tests of crash consistency.
//!
//! [`MountedCrashFs`] is a file system in memory. A test mounts it with FUSE and uses ordinary
//! system calls. The test chooses how many changes succeed before the power is cut. Each write, new
//! name or fsync counts as one change. All later requests fail, though the kernel still serves its
//! own cache. Then [`CrashPolicy`] chooses at random which unsynced sectors and names survive.
//! LazyFS and dm-log-writes serve the same purpose.
//!
//! [`Ext4Volume`] is a real ext4 in a file. It loses its journal or returns EIO on demand.
//!
//! **Invariant:** data is certain to survive a power cut only if an fsync covered it. An fsync of a
//! file covers its content, not its name. An fsync of a directory covers its names, not their
//! content. Real file systems promise more, so programs that pass here are correct on all of them.
//! See Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014.
//!
//! Deliberately absent: hard links, symlinks, permissions, times, and a limit of space.
//!
//! Read `tree.rs` first.

mod adapter;
mod crash_policy;
mod directory_names;
mod ext4_volume;
mod file_content;
mod mounted;
mod power_budget;
mod tree;

pub use crash_policy::{CrashPolicy, SurvivalRate};
pub use ext4_volume::{Ext4Volume, forget};
pub use mounted::MountedCrashFs;
pub use power_budget::PowerBudget;
pub use tree::CrashTree;
