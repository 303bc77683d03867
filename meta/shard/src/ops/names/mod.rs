//! Adding, removing and restoring names within one directory.
//!
//! One shard decides these changes alone. A file that loses its name becomes an old version.

mod discard_version;
mod expire_file;
mod hard_link;
pub(super) mod mark_deleted;
mod rename;
mod symlink;
pub(super) mod undelete;
mod unlink;
