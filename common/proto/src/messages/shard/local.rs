//! Transactions whose inodes are all on one shard, which runs each as one command (ADR 105).
//!
//! The shard refuses with `NeedsCoordinator` what it cannot do alone.

use serde::{Deserialize, Serialize};

use super::{
    Alteration, ChangeFootprint, ChangeInput, ChangeRequest, NewDentry, NewTransient, Replace,
    ShardChange,
};
use crate::cdc::{CdcOperation, EntryName, RemovalCondition};
use crate::{InodeId, NewAttributes, Time};

/// Makes a directory on the shard of its parent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MakeSubdirectory {
    /// Its name, which must be free.
    pub entry: EntryName,
    pub attributes: NewAttributes,
    /// An empty transient file, if the client has to know the number in advance. The request
    /// removes it, and the directory is its [`InodeId::to_subdirectory`].
    pub reserved: Option<NewTransient>,
}

impl ChangeRequest for MakeSubdirectory {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.entry.dir, &self.entry.name)
    }
}

/// Removes an empty directory that its shard has made, and that has never had another parent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveSubdirectory {
    pub entry: EntryName,
    /// The directory that the client has found under this name.
    pub dir: InodeId,
    /// Refused with `Changed` unless it holds.
    pub condition: Option<RemovalCondition>,
}

impl ChangeRequest for RemoveSubdirectory {
    type Reply = Time;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint {
            input: ChangeInput::Listing(self.dir),
            ..ChangeFootprint::alters(Alteration::RemovedDirectory(&self.entry, self.dir))
        }
    }
}

/// Moves a file or symlink with one name into another directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveFile {
    pub source: EntryName,
    pub target: EntryName,
    /// What to do if the new name is taken. An exchange needs the coordinator.
    pub replace: Replace,
}

impl ChangeRequest for MoveFile {
    type Reply = Option<NewDentry>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        let [source, target] = [&self.source, &self.target].map(|it| (it.dir, &it.name));
        ChangeFootprint::renames(source, target)
    }
}

impl ShardChange {
    /// The operation of the coordinator with the same effect, if there is one. Both need the same
    /// rights, and pass the same checks of quotas and retention.
    pub fn to_transaction(&self) -> Option<CdcOperation> {
        Some(match self {
            Self::MakeSubdirectory(make) => CdcOperation::MakeDirectory {
                entry: make.entry.clone(),
                attributes: make.attributes,
                shard: Some(make.entry.dir.shard()),
                default_acl: Default::default(),
            },
            Self::RemoveSubdirectory(remove) => CdcOperation::RemoveDirectory {
                entry: remove.entry.clone(),
                condition: remove.condition.clone(),
            },
            Self::MoveFile(moved) => CdcOperation::Rename {
                source: moved.source.clone(),
                target: moved.target.clone(),
                replace: moved.replace,
            },
            _other => return None,
        })
    }
}
