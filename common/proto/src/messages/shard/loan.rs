//! Loans of directories (ADR 85).
//!
//! The holder of a loan changes names in its memory, and sends the changes of each shard in ordered
//! batches. A request of another client makes the leader recall the loan, and waits until it has
//! ended. A silent holder delays such a request by at most [`LOAN_MS`](crate::LOAN_MS).

use serde::{Deserialize, Serialize};

use super::{
    MakeSubdirectory, NewContent, NewTransient, Publish, PublishTarget, RemoveSubdirectory,
    RenameDentry, Replace, SetAttributes, ShardChange, UnlinkFile,
};
use crate::cdc::EntryName;
use crate::{AttributeChange, FileTime, InodeId, Name, NewAttributes};

/// Borrows directories. The reply lacks those that are removed, or in which another client has a
/// loan or a draft. Restricted clients get no loans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BorrowDirectories {
    /// The client that answers recalls, as in the ids of its changes.
    pub holder: u64,
    /// At most [`LOAN_DIRECTORIES_MAX`](crate::LOAN_DIRECTORIES_MAX) of this shard. The leader
    /// recalls another loan only for the first one.
    pub directories: Vec<InodeId>,
}

/// A directory that is lent, and what lookups do not show about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BorrowedDirectory {
    /// The directory.
    pub dir: InodeId,
    /// Whether open files have reserved names. Then only the shard knows that a name is free.
    pub has_reservations: bool,
    /// Whether [`RemoveSubdirectory`] succeeds once it has no names.
    pub is_removable: bool,
}

/// Applies changes of the holder of a loan: all of them, or none.
///
/// The shard refuses with `Expired` if the loan of one of the directories has ended. A loan ends
/// after its deadline only when another client changes the directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoanBatch {
    /// The holder.
    pub holder: u64,
    /// At most [`LOAN_CHANGES_MAX`](crate::LOAN_CHANGES_MAX), no two with the same name.
    pub changes: Vec<LentChange>,
    /// Directories of the holder. The shard skips those that are not made yet, or removed.
    pub directories: Vec<InodeId>,
    /// What happens to their loans.
    pub stage: LoanStage,
}

/// What a batch does to loans.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoanStage {
    /// They get a new deadline.
    Continue,
    /// They end, unless they have ended already.
    End,
}

/// A change that the holder of a loan has made in its memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LentChange {
    /// The borrowed directory.
    pub dir: InodeId,
    /// The time that programs have seen on the directory since.
    pub time: FileTime,
    /// What has happened.
    pub action: LentAction,
}

/// What the holder of a loan does in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LentAction {
    /// A transient file gets a name. A file that has this name becomes an old version.
    Publish {
        /// The name.
        name: Name,
        /// The file.
        file: Box<FinishedFile>,
    },
    /// A file or symlink loses its name.
    Unlink {
        /// The name.
        name: Name,
    },
    /// A file or symlink gets another name. A file that has this name becomes an old version.
    Rename {
        /// The old name.
        source: Name,
        /// The new name.
        target: Name,
        /// The inode of the old name.
        inode: InodeId,
    },
    /// A new directory gets a free name. It is lent, too.
    MakeDirectory {
        /// The name.
        name: Name,
        /// As in [`MakeSubdirectory`].
        reserved: NewTransient,
        /// Its attributes.
        attributes: NewAttributes,
    },
    /// An empty, borrowed directory loses its name.
    RemoveDirectory {
        /// The name.
        name: Name,
        /// The directory.
        inode: InodeId,
    },
    /// The directory itself gets other attributes.
    SetAttributes(AttributeChange),
}

/// A transient file whose blocks are stored, with all that it needs to get a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedFile {
    /// The file, and the last part of its content.
    pub content: NewContent,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// When content or attributes were last changed.
    pub ctime: FileTime,
}

impl LentChange {
    /// The names that it changes, each with its inode afterwards.
    pub fn names(&self) -> impl Iterator<Item = (&Name, Option<InodeId>)> {
        let (freed, taken) = match &self.action {
            LentAction::Publish { name, file } => (None, Some((name, Some(file.content.file)))),
            LentAction::MakeDirectory { name, .. } => (None, Some((name, self.made_directory()))),
            LentAction::Unlink { name } | LentAction::RemoveDirectory { name, .. } => {
                (Some((name, None)), None)
            }
            LentAction::Rename {
                source,
                target,
                inode,
            } => (Some((source, None)), Some((target, Some(*inode)))),
            LentAction::SetAttributes(_) => (None, None),
        };
        freed.into_iter().chain(taken)
    }

    /// The directory that it makes.
    pub const fn made_directory(&self) -> Option<InodeId> {
        let LentAction::MakeDirectory { reserved, .. } = &self.action else {
            return None;
        };
        Some(reserved.file.to_subdirectory())
    }

    /// The directory that it removes.
    pub const fn removed_directory(&self) -> Option<InodeId> {
        let LentAction::RemoveDirectory { inode, .. } = &self.action else {
            return None;
        };
        Some(*inode)
    }

    /// Its directory, and the one that it makes or removes.
    pub fn directories(&self) -> impl Iterator<Item = InodeId> + use<> {
        std::iter::once(self.dir).chain(self.made_directory().or(self.removed_directory()))
    }

    /// The request that makes the same change without a loan.
    pub fn into_request(self) -> ShardChange {
        let (dir, replace) = (self.dir, Replace::Files);
        match self.action {
            LentAction::Publish { name, file } => ShardChange::Publish(Publish {
                file: file.content.file,
                cookie: file.content.cookie,
                content: file.content.last,
                target: PublishTarget::Name { dir, name, replace },
                attributes: file.attributes,
                ctime: Some(file.ctime),
                quota: crate::QuotaRule::Accepted,
            }),
            LentAction::Unlink { name } => ShardChange::Unlink(UnlinkFile {
                dir,
                name,
                expected: None,
            }),
            LentAction::Rename { source, target, .. } => ShardChange::Rename(RenameDentry {
                dir,
                source,
                target,
                replace,
            }),
            LentAction::MakeDirectory {
                name,
                reserved,
                attributes,
            } => ShardChange::MakeSubdirectory(MakeSubdirectory {
                entry: EntryName { dir, name },
                attributes,
                reserved: Some(reserved),
            }),
            LentAction::RemoveDirectory { name, inode } => {
                ShardChange::RemoveSubdirectory(RemoveSubdirectory {
                    entry: EntryName { dir, name },
                    dir: inode,
                    condition: None,
                })
            }
            LentAction::SetAttributes(change) => SetAttributes { inode: dir, change }.into(),
        }
    }
}
