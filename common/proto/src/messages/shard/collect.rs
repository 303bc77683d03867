//! Garbage collection: removing expired versions and files, and erasing their blocks.

use serde::{Deserialize, Serialize};

use super::{
    Alteration, ChangeFootprint, ChangeRequest, JobProgress, OldVersion, VersionKey, VersionKind,
};
use crate::{BlockId, Feature, InodeId, MacTag, ReferenceId, Time};

/// Old versions of a directory in the order of their removal. Under any policy, those in one queue
/// reach their age in this order (ADR 132).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VersionQueue {
    /// Those that expire even in a versioned bucket: discarded ones, and those being collected.
    Ending,
    /// All others.
    Kept,
}

impl VersionQueue {
    pub const ALL: [Self; 2] = [Self::Ending, Self::Kept];

    /// The queue of an old version, and its time there. One that is being collected comes first.
    pub fn place_of(version: &OldVersion) -> (Self, Time) {
        match (version.collecting, version.kind == VersionKind::Discarded) {
            (true, _) => (Self::Ending, Time(0)),
            (false, true) => (Self::Ending, version.removed_steady),
            (false, false) => (Self::Kept, version.removed_steady),
        }
    }
}

/// Enters the old versions of a directory into its [queues](VersionQueue), a bounded number per
/// request. The shard then keeps the queues current for as long as the directory has old versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueVersions {
    pub dir: InodeId,
}

impl ChangeRequest for QueueVersions {
    type Reply = JobProgress;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::COLLECTION_QUEUES)
    }
}

/// Marks an owned version as being collected, so that undelete refuses it. The collector removes a
/// marked old version under any policy, so this is also how an operator purges one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginCollect {
    pub dir: InodeId,
    pub key: VersionKey,
    /// The inode that the old version must refer to.
    pub inode: InodeId,
}

impl ChangeRequest for BeginCollect {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Removes an old version. An owned file of this shard becomes an expired transient file; for an
/// owned inode of another shard see `AbortForeign`, which must have come first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectVersion {
    pub dir: InodeId,
    pub key: VersionKey,
    /// The inode that the old version must refer to.
    pub inode: InodeId,
}

impl ChangeRequest for CollectVersion {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Expires a file or symlink because its old version on another shard is being collected. Succeeds
/// without effect if it no longer exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortForeign {
    pub inode: InodeId,
}

impl ChangeRequest for AbortForeign {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Ends a reference of another shard, whose old version is being collected. The file expires with
/// its last reference. Succeeds without effect if the reference was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropReference {
    /// The file or symlink.
    pub file: InodeId,
    pub reference: ReferenceId,
}

impl ChangeRequest for DropReference {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Removes a detached directory without dentries and old versions. Succeeds without effect if it no
/// longer exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveDirectory {
    pub dir: InodeId,
}

impl ChangeRequest for RemoveDirectory {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Directory(self.dir))
    }
}

/// Moves blocks of an expired transient file to the garbage, a bounded number per request, then
/// removes the inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestroyTransient {
    pub file: InodeId,
}

impl ChangeRequest for DestroyTransient {
    type Reply = JobProgress;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Reports blocks as erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageErased {
    pub erased: Vec<ErasedBlock>,
    /// The last forward that the collector has stored on disks. The shard drops all up to it.
    pub forwarded: Option<BlockId>,
}

impl ChangeRequest for GarbageErased {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedBlock {
    pub block: BlockId,
    /// The disk's proof of the erasure.
    pub proof: MacTag,
}

/// Logs the steady time that the leader has counted, and changes nothing else. A new leader
/// continues from the last logged time. → `Done`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceTime;

impl ChangeRequest for AdvanceTime {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}
