//! Adding, removing and restoring names within one directory.

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeInput, ChangeRequest, NewDentry};
use crate::{InodeId, Name, NameHash, NewAttributes, Time};

/// What to do if a name is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replace {
    /// Refuse with `Exists`.
    Never,
    /// A file or symlink in the way becomes an old version; a directory is refused with
    /// `IsDirectory`.
    Files,
    /// The two names swap their inodes (renames only).
    Exchange,
}

/// Names one old version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VersionKey {
    /// The hash of the name, which is the primary sort key.
    pub hash: NameHash,
    pub name: Name,
    /// When the name was given.
    pub created: Time,
}

/// Creates a symlink, or a special file if the mode says so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateSymlink {
    pub dir: InodeId,
    /// The name; must be free.
    pub name: Name,
    /// Where it points; the number of the device in decimal digits for a special file.
    #[serde(with = "serde_bytes")]
    pub target: Vec<u8>,
    pub attributes: NewAttributes,
}

impl ChangeRequest for CreateSymlink {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}

/// Deletes a file or symlink: its dentry becomes an old version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnlinkFile {
    pub dir: InodeId,
    pub name: Name,
    /// Refuse with `Changed` unless the name refers to this file.
    pub expected: Option<crate::ExpectedFile>,
}

impl ChangeRequest for UnlinkFile {
    type Reply = Time;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}

impl UnlinkFile {
    /// Unlinks any file that has the name.
    pub const fn new(dir: InodeId, name: Name) -> Self {
        Self {
            dir,
            name,
            expected: None,
        }
    }
}

/// Gives a file or symlink another name in the directory that has its first one (a hard link).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardLink {
    /// The directory, on the shard of the file.
    pub dir: InodeId,
    /// A name that the file has.
    pub source: Name,
    pub name: Name,
    /// Refuse with `Changed` unless `source` refers to this inode.
    pub file: InodeId,
    /// Refuse with `Changed` unless the new name refers to this inode, or this transient file has
    /// reserved it. `None` if the name must be free.
    pub over: Option<InodeId>,
}

impl ChangeRequest for HardLink {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint {
            file: Some(self.file),
            input: ChangeInput::Entries([(self.dir, &self.source), (self.dir, &self.name)]),
            ..ChangeFootprint::edits_name(self.dir, &self.name)
        }
    }
}

/// Renames within one directory. Two names of one file stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenameDentry {
    pub dir: InodeId,
    pub source: Name,
    pub target: Name,
    /// What to do if it is taken. A directory in the way needs the CDC.
    pub replace: Replace,
}

impl ChangeRequest for RenameDentry {
    type Reply = Option<NewDentry>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::renames((self.dir, &self.source), (self.dir, &self.target))
    }
}

/// Brings an old version of a file or symlink back: it becomes a dentry again.
/// Directories need the CDC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndeleteFile {
    pub dir: InodeId,
    pub key: VersionKey,
    /// The inode that the old version must refer to.
    pub inode: InodeId,
    /// The name it gets, in the same directory.
    pub name: Name,
    /// What to do if the name is taken.
    pub replace: Replace,
}

impl ChangeRequest for UndeleteFile {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint {
            file: Some(self.inode),
            ..ChangeFootprint::edits_name(self.dir, &self.name)
        }
    }
}
