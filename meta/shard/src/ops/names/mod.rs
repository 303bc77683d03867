//! Adding, removing and restoring names within one directory.
//!
//! One shard decides these changes alone. A file that loses its name becomes an old version.

mod add_name;
mod discard_version;
pub(super) mod mark_deleted;
mod rename;
mod symlink;
pub(super) mod undelete;
mod unlink;
