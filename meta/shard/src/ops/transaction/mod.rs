//! The steps of transactions across shards. Only the CDC sends them.
//!
//! A transaction first locks dentries and bars directories, and then releases each with or without
//! a change. Every step is idempotent, because a new CDC leader repeats the last one.

mod abandon_directory;
mod add_reference;
mod attach_directory;
mod create_directory;
mod detach_directory;
mod lock_dentry;
mod lock_version;
mod release_dentry;
mod restore_dentry;
mod revive_directory;
mod settle_abandoned;
mod settle_directory;
mod trace_ancestors;
