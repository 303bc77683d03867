//! Fills the answer to READDIR.
//!
//! The mount does not use READDIRPLUS. `fuser` 0.21 sends attributes with each entry, and those of
//! each subdirectory would cost a request to another shard.

use fuser::ReplyDirectory;

use crate::answers::{mode_of, named, shown_number, taken};
use crate::attr::file_type;
use crate::directory::{DirectoryItem, OpenDirectory};
use crate::file_system::FileSystem;

/// Answers with the names from `offset` on.
pub(super) async fn names(
    fs: &FileSystem,
    directory: &OpenDirectory,
    offset: u64,
    mut reply: ReplyDirectory,
) {
    let take = |next, item: DirectoryItem<'_>| {
        let (inode, name) = named(&item);
        let kind = file_type(inode.kind(), mode_of(&item));
        taken(reply.add(shown_number(fs, inode), next, kind, name))
    };
    match directory.read(fs, offset, take).await {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno.into()),
    }
}
