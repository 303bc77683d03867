//! Delegations of directories (ADR 85).
//!
//! The holder of a delegation changes names in its memory, and sends the changes of each shard in
//! ordered batches. A request of another client makes the leader recall the delegation, and waits
//! until it has ended. A silent holder delays such a request by at most
//! [`DELEGATION_MS`](crate::DELEGATION_MS).

use serde::{Deserialize, Serialize};

use super::{
    ChangeFootprint, ChangeRequest, MakeSubdirectory, NewContent, NewTransient, Publish,
    PublishTarget, RemoveSubdirectory, RenameDentry, Replace, SetAttributes, ShardChange,
    UnlinkFile,
};
use crate::cdc::EntryName;
use crate::{AttributeChange, FileTime, InodeId, Name, NewAttributes};

/// Acquires directories. The reply lacks those that are removed, or in which another client has a
/// delegation or a draft. Restricted clients get no delegations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegateDirectories {
    /// The client that answers recalls, as in the ids of its changes.
    pub holder: u64,
    /// At most [`DELEGATION_DIRECTORIES_MAX`](crate::DELEGATION_DIRECTORIES_MAX) of this shard. The
    /// leader recalls another delegation only for the first one.
    pub directories: Vec<InodeId>,
}

impl ChangeRequest for DelegateDirectories {
    type Reply = Vec<DelegatedDirectory>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::claims(self.directories.iter().copied())
    }
}

/// A directory that is delegated, and what lookups do not show about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegatedDirectory {
    pub dir: InodeId,
    /// Whether open files have reserved names. Then only the shard knows that a name is free.
    pub has_reservations: bool,
    /// Whether [`RemoveSubdirectory`] succeeds once it has no names.
    pub is_removable: bool,
}

/// Applies changes of the holder of a delegation: all of them, or none.
///
/// The shard refuses with `Expired` if the delegation of one of the directories has ended. A
/// delegation ends after its deadline only when another client changes the directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegationBatch {
    pub holder: u64,
    /// At most [`DELEGATION_CHANGES_MAX`](crate::DELEGATION_CHANGES_MAX), no two with the same
    /// name.
    pub changes: Vec<DelegatedChange>,
    /// Directories of the holder. The shard skips those that are not made yet, or removed.
    pub directories: Vec<InodeId>,
    pub stage: DelegationStage,
}

impl ChangeRequest for DelegationBatch {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        let changed = self.changes.iter().flat_map(|change| change.directories());
        ChangeFootprint::claims(changed.chain(self.directories.iter().copied()))
    }
}

/// What a batch does to delegations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DelegationStage {
    /// They get a new deadline.
    Continue,
    /// They end, unless they have ended already.
    End,
}

/// A change that the holder of a delegation has made in its memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegatedChange {
    pub dir: InodeId,
    /// The time that programs have seen on the directory since.
    pub time: FileTime,
    pub action: DelegatedAction,
}

/// What the holder of a delegation does in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DelegatedAction {
    /// A transient file gets a name. A file that has this name becomes an old version.
    Publish { name: Name, file: Box<FinishedFile> },
    /// A file or symlink loses its name.
    Unlink { name: Name },
    /// A file or symlink gets another name. A file that has this name becomes an old version.
    Rename {
        source: Name,
        target: Name,
        /// The inode of the old name.
        inode: InodeId,
    },
    /// A new directory gets a free name. It is delegated, too.
    MakeDirectory {
        name: Name,
        /// As in [`MakeSubdirectory`].
        reserved: NewTransient,
        attributes: NewAttributes,
    },
    /// An empty, delegated directory loses its name.
    RemoveDirectory { name: Name, inode: InodeId },
    /// The directory itself gets other attributes.
    SetAttributes(AttributeChange),
}

/// A transient file whose blocks are stored, with all that it needs to get a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedFile {
    /// The file, and the last part of its content.
    pub content: NewContent,
    pub attributes: NewAttributes,
    /// When content or attributes were last changed.
    pub ctime: FileTime,
}

impl DelegatedChange {
    /// The names that it changes, each with its inode afterwards.
    pub fn names(&self) -> impl Iterator<Item = (&Name, Option<InodeId>)> {
        let (freed, taken) = match &self.action {
            DelegatedAction::Publish { name, file } => {
                (None, Some((name, Some(file.content.file))))
            }
            DelegatedAction::MakeDirectory { name, .. } => {
                (None, Some((name, self.made_directory())))
            }
            DelegatedAction::Unlink { name } | DelegatedAction::RemoveDirectory { name, .. } => {
                (Some((name, None)), None)
            }
            DelegatedAction::Rename {
                source,
                target,
                inode,
            } => (Some((source, None)), Some((target, Some(*inode)))),
            DelegatedAction::SetAttributes(_) => (None, None),
        };
        freed.into_iter().chain(taken)
    }

    pub const fn made_directory(&self) -> Option<InodeId> {
        let DelegatedAction::MakeDirectory { reserved, .. } = &self.action else {
            return None;
        };
        Some(reserved.file.to_subdirectory())
    }

    pub const fn removed_directory(&self) -> Option<InodeId> {
        let DelegatedAction::RemoveDirectory { inode, .. } = &self.action else {
            return None;
        };
        Some(*inode)
    }

    /// Its directory, and the one that it makes or removes.
    pub fn directories(&self) -> impl Iterator<Item = InodeId> + use<> {
        std::iter::once(self.dir).chain(self.made_directory().or(self.removed_directory()))
    }

    /// The request that makes the same change without a delegation.
    pub fn into_request(self) -> ShardChange {
        let (dir, replace) = (self.dir, Replace::Files);
        match self.action {
            DelegatedAction::Publish { name, file } => ShardChange::Publish(Publish {
                file: file.content.file,
                cookie: file.content.cookie,
                content: file.content.last,
                target: PublishTarget::Name { dir, name, replace },
                attributes: file.attributes,
                ctime: Some(file.ctime),
                quota: crate::QuotaRule::Accepted,
            }),
            DelegatedAction::Unlink { name } => ShardChange::Unlink(UnlinkFile::new(dir, name)),
            DelegatedAction::Rename { source, target, .. } => ShardChange::Rename(RenameDentry {
                dir,
                source,
                target,
                replace,
            }),
            DelegatedAction::MakeDirectory {
                name,
                reserved,
                attributes,
            } => ShardChange::MakeSubdirectory(MakeSubdirectory {
                entry: EntryName { dir, name },
                attributes,
                reserved: Some(reserved),
            }),
            DelegatedAction::RemoveDirectory { name, inode } => {
                ShardChange::RemoveSubdirectory(RemoveSubdirectory {
                    entry: EntryName { dir, name },
                    dir: inode,
                    condition: None,
                })
            }
            DelegatedAction::SetAttributes(change) => SetAttributes { inode: dir, change }.into(),
        }
    }
}
