//! Garbage collection.
//!
//! An expired old version becomes an expired transient file. Destroying that file moves its blocks
//! to the garbage, where they stay until a disk proves that it has erased them.

mod abort_foreign;
mod advance_time;
mod begin_collect;
pub(super) mod collect_version;
mod destroy_transient;
mod drop_reference;
mod garbage_erased;
mod queue_versions;
mod record_uses;
mod remove_directory;
