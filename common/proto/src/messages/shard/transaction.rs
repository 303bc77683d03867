//! The steps of transactions across shards. Only the CDC sends them, and each is idempotent.

use serde::{Deserialize, Serialize};

use super::{
    Alteration, ChangeFootprint, ChangeInput, ChangeRequest, LockedDentry, NewDentry, Replace,
    VersionKey,
};
use crate::cdc::{EntryName, RemovalCondition};
use crate::{InodeId, Name, NewAttributes, TransactionId};

/// Creates a directory inode. A repeat by the same transaction succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateDirectory {
    /// Chosen by the CDC.
    pub dir: InodeId,
    pub parent: InodeId,
    pub attributes: NewAttributes,
    pub transaction: TransactionId,
    /// The default ACL of its parent.
    pub default_acl: crate::EncodedAcl,
}

impl ChangeRequest for CreateDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Undoes `CreateDirectory` before the directory was attached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonDirectory {
    pub dir: InodeId,
    pub transaction: TransactionId,
}

impl ChangeRequest for AbandonDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Gives a new directory its name in its parent. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttachDirectory {
    pub parent: InodeId,
    /// The name; must be free.
    pub name: Name,
    pub dir: InodeId,
    pub transaction: TransactionId,
}

impl ChangeRequest for AttachDirectory {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.parent, &self.name)
    }
}

/// Locks a current dentry. Succeeds if this transaction already holds the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockDentry {
    pub dir: InodeId,
    pub name: Name,
    pub purpose: LockPurpose,
    pub transaction: TransactionId,
}

impl ChangeRequest for LockDentry {
    type Reply = LockedDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}

/// What a dentry is locked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockPurpose {
    /// The transaction will remove the dentry, which must exist.
    Source {
        /// Refuse with `Changed` unless it refers to this inode.
        expected: Option<InodeId>,
    },
    /// The transaction will create or overwrite the dentry.
    Target {
        /// What to do if it exists. With `Files` a directory may replace a directory: the CDC makes
        /// sure that it is empty.
        replace: Replace,
        /// The kind of the new inode: a directory only replaces a directory, and a file a file.
        kind: crate::InodeKind,
    },
    /// Its file gets another name.
    Link {
        /// Refuse with `Changed` unless it refers to this file.
        expected: Option<InodeId>,
    },
    /// It gets another old version. It may exist or not, and it stays as it is.
    SetAside,
}

/// Unlocks a dentry, with or without changing it. Succeeds without effect if the lock was released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseDentry {
    pub dir: InodeId,
    pub name: Name,
    pub action: ReleaseAction,
    pub transaction: TransactionId,
}

impl ChangeRequest for ReleaseDentry {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// What happens to a dentry when it is unlocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReleaseAction {
    /// The dentry stays unchanged.
    Keep,
    /// The name now refers to this inode; the previous inode becomes an owned version.
    Set { inode: InodeId },
    /// The name is removed. It leaves an old version that owns nothing, because the inode lives on
    /// elsewhere.
    RemoveMoved,
    /// The name is removed and leaves an owned version.
    RemoveDeleted,
    /// The free name now refers to a file that has other names. `AddReference` has come first.
    SetLink { file: InodeId },
    /// The dentry stays unchanged, but the file now has other names.
    KeepLinked,
    /// The dentry stays unchanged, and its name gets another old version. The shard of the file has
    /// adopted it first.
    SetAside {
        /// The file, of another shard.
        file: InodeId,
        /// The file whose content it was. If the name refers to that, the version was visible.
        successor: Option<InodeId>,
    },
}

/// Bars an empty directory from getting new entries, until `SettleDirectory`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetachDirectory {
    pub dir: InodeId,
    pub transaction: TransactionId,
    /// What the client has asked for, besides that the directory is empty.
    pub condition: Option<RemovalCondition>,
}

impl ChangeRequest for DetachDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint {
            input: ChangeInput::Listing(self.dir),
            ..ChangeFootprint::alters(Alteration::Directory(self.dir))
        }
    }
}

/// Lifts the bar of `DetachDirectory`: the directory stays, is removed, or gets a new parent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleDirectory {
    pub dir: InodeId,
    pub outcome: DirectoryOutcome,
    pub transaction: TransactionId,
}

impl ChangeRequest for SettleDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// What becomes of a detached directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryOutcome {
    /// The directory accepts entries again.
    Attached,
    /// The directory is removed, and remains only as an old version.
    Removed,
    /// Attached to another parent. Also sent for a moved directory that was never detached.
    Moved { parent: InodeId },
}

/// Bars a removed directory from being collected and from getting entries, until `SettleDirectory`.
/// A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviveDirectory {
    pub dir: InodeId,
    pub transaction: TransactionId,
}

impl ChangeRequest for ReviveDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Locks a free name for a directory that is being restored, if its owned version exists and is
/// not being collected. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockVersion {
    pub dir: InodeId,
    pub name: Name,
    /// Its old version, in the same directory.
    pub key: VersionKey,
    /// The directory that the old version must refer to.
    pub inode: InodeId,
    pub transaction: TransactionId,
}

impl ChangeRequest for LockVersion {
    type Reply = LockedDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Gives the locked name to the restored directory, and removes its old version. Succeeds without
/// effect if the lock was released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreDentry {
    pub dir: InodeId,
    pub name: Name,
    pub key: VersionKey,
    pub inode: InodeId,
    pub transaction: TransactionId,
}

impl ChangeRequest for RestoreDentry {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Keeps a file until a locked name in another directory refers to it. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddReference {
    /// The file or symlink.
    pub file: InodeId,
    /// A name that it has. If it is on another shard, this transaction has locked it.
    pub source: EntryName,
    pub transaction: TransactionId,
}

impl ChangeRequest for AddReference {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters_file(self.file)
    }
}

/// Checks, adopts or discards a draft that belongs among the old versions of a directory of another
/// shard. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleAbandoned {
    /// The draft.
    pub file: InodeId,
    /// The name under which it is to be kept.
    pub place: EntryName,
    pub step: AbandonedStep,
}

impl ChangeRequest for SettleAbandoned {
    type Reply = DraftSuccessor;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// The file whose content an abandoned draft was; `None` if no reader has seen the draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftSuccessor(pub Option<InodeId>);

/// What the CDC does with an abandoned draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AbandonedStep {
    /// Checks that the draft waits for this place. Refused with `NotFound` or `NotTransient` if it
    /// has ended, and with `Changed` if it has another place or an unexpired deadline.
    Check,
    /// Turns it into a file that an old version of the place owns. The transaction has locked the
    /// name since before `Check`, so no other transaction can have done so.
    Adopt,
    /// Gives it up, because the directory is gone.
    Expire,
}

/// Tells the CDC the parents that only the shard knows, for its check against loops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceAncestors {
    pub dir: InodeId,
}

impl ChangeRequest for TraceAncestors {
    type Reply = Ancestors;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// The parent of a directory, and its further ancestors up to one that the CDC knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestors(pub Vec<InodeId>);
