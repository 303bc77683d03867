//! Messages of the cross-directory coordinator.

use serde::{Deserialize, Serialize};

use crate::fsck::CdcFsckPage;
use crate::shard::{Replace, VersionKey};
use crate::{
    FileTime, InodeId, Name, NewAttributes, RequestId, ShardId, TransactionId, UnexpectedReply,
    XattrName,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CdcRequest {
    /// Runs a transaction to its end and answers with its outcome; a retry carries the same id and
    /// waits for the same transaction.
    Run {
        /// Identifies the transaction across retries.
        id: RequestId,
        operation: CdcOperation,
    },
    /// Lists the running transactions. → `Status`
    Status,
    /// Checks a part of the state. → `Fsck`
    Fsck {
        /// The last directory seen.
        after: Option<InodeId>,
        /// Maximum number of directories to return, at most `LIST_ENTRIES_MAX`.
        limit: u32,
    },
    /// Servers only: corrects the parent that the coordinator stores for a directory. Idempotent.
    /// Refused with `Changed` if the stored parent is not `known`, and with `Loop` if the new
    /// parent is below the directory. → `Done`
    FixParent {
        dir: InodeId,
        /// The parent that the caller expects to be stored.
        known: Option<InodeId>,
        parent: Option<InodeId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EntryName {
    pub dir: InodeId,
    pub name: Name,
}

impl EntryName {
    pub const fn new(dir: InodeId, name: Name) -> Self {
        Self { dir, name }
    }
}

/// What a program that tidies up has seen of a directory, before it decided to remove it. Such a
/// removal also needs a directory without [settings](crate::DirectorySettings).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalCondition {
    /// The name still refers to this directory.
    pub dir: InodeId,
    /// The directory still lacks this extended attribute.
    pub without: XattrName,
}

impl RemovalCondition {
    /// The condition of a program that looks at no extended attribute.
    pub fn of_directory(dir: InodeId) -> Self {
        let without = XattrName::new("/").expect("the name is valid, but in no namespace");
        Self { dir, without }
    }

    /// The condition that the directory still has this ctime, so that nothing about it has changed.
    /// It needs [`CONTENT_TIMES`](crate::CONTENT_TIMES). The time travels in the name of the
    /// attribute, because servers of 0.3.0 have fixed the fields of this message.
    pub fn of_unchanged(dir: InodeId, FileTime(ctime): FileTime) -> Self {
        let without = XattrName::new(format!("/{ctime}")).expect("the name is a short text");
        Self { dir, without }
    }

    /// The time that [`RemovalCondition::of_unchanged`] was given.
    pub fn expected_ctime(&self) -> Option<FileTime> {
        let digits = std::str::from_utf8(self.without.as_bytes().strip_prefix(b"/")?).ok()?;
        digits.parse().ok().map(FileTime)
    }
}

/// Changes that span shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CdcOperation {
    /// → `Made`
    MakeDirectory {
        entry: EntryName,
        attributes: NewAttributes,
        /// Its shard; `None` lets the coordinator choose. Files share extents only within a shard,
        /// so a clone puts each directory on the shard of its original.
        shard: Option<ShardId>,
        /// The default ACL of the parent, which the new shard cannot know. For the same reason, the
        /// caller applies the setgid bit of the parent.
        default_acl: crate::EncodedAcl,
    },
    /// → `Done`
    RemoveDirectory {
        entry: EntryName,
        /// Refused with `Changed` unless it holds.
        condition: Option<RemovalCondition>,
    },
    /// Renames across directories, and in one directory if the target is a directory. → `Done`
    Rename {
        source: EntryName,
        target: EntryName,
        /// What to do if the new name is taken: `Files` also replaces an empty directory by a
        /// directory.
        replace: Replace,
    },
    /// Brings a removed directory back, with its policies and its own old versions. → `Done`
    UndeleteDirectory {
        /// The parent and the new name, which must be free.
        entry: EntryName,
        /// Its old version in the same directory.
        key: VersionKey,
        /// The directory to which that version must refer.
        inode: InodeId,
    },
    /// Gives a file or symlink another name, in any directory. → `Done`
    Link {
        file: InodeId,
        /// A name that it has. Refused with `Changed` if the name refers to another file.
        source: EntryName,
        /// The new name, which must be free.
        target: EntryName,
    },
    /// Makes an abandoned draft an old version in a directory of another shard. If the directory is
    /// gone, the draft expires. Succeeds without effect if the draft has ended. → `Done`
    SetAside {
        /// The draft.
        file: InodeId,
        /// The name of the draft. Refused with `Changed` if the draft has another name, or an owner
        /// whose deadline has not passed.
        place: EntryName,
    },
}

impl CdcOperation {
    /// The names that it reads or changes, the old one first.
    pub fn entries(&self) -> impl Iterator<Item = &EntryName> {
        let (first, second) = match self {
            Self::MakeDirectory { entry, .. }
            | Self::RemoveDirectory { entry, .. }
            | Self::UndeleteDirectory { entry, .. }
            | Self::SetAside { place: entry, .. } => (entry, None),
            Self::Rename { source, target, .. } | Self::Link { source, target, .. } => {
                (source, Some(target))
            }
        };
        std::iter::once(first).chain(second)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CdcReply {
    Done,
    Made(InodeId),
    Status(CdcStatus),
    /// A part of the state was checked.
    Fsck(CdcFsckPage),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CdcStatus {
    /// Transactions under way, oldest first, at most `LIST_ENTRIES_MAX`.
    pub running: Vec<TransactionId>,
    /// Transactions finished since the beginning.
    pub finished: u64,
}

variants! {
    CdcReply, UnexpectedReply = UnexpectedReply;
    Done
    Made(InodeId)
    Status(CdcStatus)
    Fsck(CdcFsckPage)
}
