//! Where a file is, according to a restricted client (ADR 57).

use serde::{Deserialize, Serialize};

use crate::cdc::EntryName;
use crate::{Cookie, InodeId, Ownership};

/// Evidence that a client may use a file. A shard knows the directory of most of its files. For the
/// others, it checks what the client says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilePlace {
    /// A name that the file has or had.
    Name(EntryName),
    /// The cookie of a file that is being written.
    Writer(Cookie),
}

/// What holds an inode, according to its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InodeOwner {
    /// This directory holds the file, or is the inode itself.
    Directory(InodeId),
    /// The client that knows the cookie is writing the file.
    Writer,
    /// The shard does not know.
    Unknown,
    /// It has no name and no old version: it does not exist, is transient, or is kept only for
    /// snapshots.
    Nameless,
}

/// The holder and owner of an inode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldInode {
    pub holder: InodeOwner,
    /// Its owner, group and mode; `None` if the shard has no such inode.
    pub ownership: Option<Ownership>,
}
