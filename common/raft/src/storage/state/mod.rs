//! The state of all groups in one RocksDB: one column family per table, and keys that begin with
//! the group number.
//!
//! **Invariant:** one batch contains an entry's changes, its index and the membership. So the store
//! always holds the state after a whole entry. The changes of the newest entries wait in the
//! [`write_buffer`].
//! **Invariant:** there is no write-ahead log, and a flush is atomic over all tables. A crash
//! leaves an older state. The log still has all later entries, because a purge follows the flush.

mod apply_view;
mod change_marks;
mod checkpoint;
mod compaction;
mod db;
mod delete_group;
mod group_cache;
mod install;
mod machine;
mod pieces;
mod reader;
mod reclaimed;
mod restore;
mod row_cache;
pub(super) mod view;
mod write_buffer;

pub(crate) use checkpoint::{Checkpoint, ChunkWriter};
#[cfg(test)]
pub(crate) use checkpoint::{RowChunk, for_each};
pub(crate) use compaction::{CompactionPolicy, FILES_WHEN_BUSY};
#[cfg(test)]
#[cfg(not(feature = "sim"))]
pub(crate) use db::AppliedState;
pub(crate) use db::StateDb;
pub(crate) use group_cache::GroupSlot;
pub(crate) use machine::{GroupMachine, Raft, ReplicaContext, RestoreStatus, Snapshot};
pub(crate) use reader::GroupReader;
pub(crate) use reclaimed::ReclaimState;
pub(crate) use restore::restore_state;
pub(crate) use view::GroupView;
