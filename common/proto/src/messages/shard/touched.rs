//! Which directories a change may alter: their names, what those stand for, and their own
//! attributes.

use super::arguments::{Publish, PublishTarget};
use super::{
    AbandonDirectory, AddName, ClearPolicy, CreateDirectory, CreateFile, CreateSymlink,
    DetachDirectory, DiscardVersion, EndDraft, LinkDirectory, LockDentry, LockVersion, MarkDeleted,
    ReleaseDentry, RemoveDirectory, RemoveXattr, RenameDentry, RenewDraft, RestoreDentry,
    ReviveDirectory, SaveDraft, SetAttributes, SetPolicy, SetXattr, SettleDirectory,
    ShardChange as C, UndeleteFile, UnlinkFile,
};
use crate::InodeId;
use crate::audit::ShardRepair;

/// What a change may alter of directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Touched {
    /// No directory.
    None,
    /// One directory.
    One(InodeId),
    /// Any directory of the shard.
    Any,
}

impl Touched {
    /// What this change may alter, as far as the change itself tells. Too much is fine.
    pub fn by(change: &C) -> Self {
        match change {
            C::Publish(Publish { target, .. }) => match target {
                PublishTarget::Name { dir, .. } | PublishTarget::Version { dir, .. } => {
                    Self::One(*dir)
                }
            },
            C::EndDraft(EndDraft { new_name, .. }) => new_name
                .as_ref()
                .map_or(Self::None, |place| Self::One(place.dir)),
            C::SaveDraft(SaveDraft { terms, .. }) | C::RenewDraft(RenewDraft { terms, .. }) => {
                match terms.replaces {
                    None => Self::One(terms.place.dir),
                    Some(_) => Self::None,
                }
            }
            C::CreateFile(CreateFile { dir, .. })
            | C::Symlink(CreateSymlink { dir, .. })
            | C::Unlink(UnlinkFile { dir, .. })
            | C::AddName(AddName { dir, .. })
            | C::Rename(RenameDentry { dir, .. })
            | C::SetPolicy(SetPolicy { dir, .. })
            | C::ClearPolicy(ClearPolicy { dir, .. })
            | C::RemoveDirectory(RemoveDirectory { dir })
            | C::CreateDirectory(CreateDirectory { dir, .. })
            | C::AbandonDirectory(AbandonDirectory { dir, .. })
            | C::LinkDirectory(LinkDirectory { parent: dir, .. })
            | C::LockDentry(LockDentry { dir, .. })
            | C::LockVersion(LockVersion { dir, .. })
            | C::ReleaseDentry(ReleaseDentry { dir, .. })
            | C::DetachDirectory(DetachDirectory { dir, .. })
            | C::SettleDirectory(SettleDirectory { dir, .. })
            | C::Undelete(UndeleteFile { dir, .. })
            | C::MarkDeleted(MarkDeleted { dir, .. })
            | C::DiscardVersion(DiscardVersion { dir, .. })
            | C::ReviveDirectory(ReviveDirectory { dir, .. })
            | C::RestoreDentry(RestoreDentry { dir, .. }) => Self::One(*dir),
            C::SetAttributes(SetAttributes { inode, .. })
            | C::SetXattr(SetXattr { inode, .. })
            | C::RemoveXattr(RemoveXattr { inode, .. }) => {
                if inode.is_directory() {
                    Self::One(*inode)
                } else {
                    Self::None
                }
            }
            C::Repair(
                ShardRepair::File { .. }
                | ShardRepair::ServiceIndex { .. }
                | ShardRepair::DeadlineIndex { .. }
                | ShardRepair::Owners { .. },
            ) => Self::None,
            C::Repair(_) => Self::Any,
            C::CreateTransient { .. }
            | C::CreateWithExtent { .. }
            | C::Reserve { .. }
            | C::ReserveName { .. }
            | C::AddInline { .. }
            | C::AddHole { .. }
            | C::AddExtent(_)
            | C::ShareExtents(_)
            | C::ReplaceBlocks { .. }
            | C::CertifyExtent { .. }
            | C::KeepAlive { .. }
            | C::Scrap { .. }
            | C::DestroyTransient { .. }
            | C::CollectSnapshot { .. }
            | C::BeginCollect { .. }
            | C::ScrapForeign { .. }
            | C::AddReference { .. }
            | C::DropReference { .. }
            | C::ReportReferences { .. }
            | C::AssignToHdd(_)
            | C::RelinkExtent(_)
            | C::DiscardUnnamed(_)
            | C::MarkBlocks(_)
            | C::ConvertExtent(_)
            | C::SetLocks(_)
            | C::Commit(_)
            | C::SettleReferences { .. }
            | C::GarbageErased { .. }
            | C::ReportTrees { .. }
            | C::SettleTrees { .. }
            | C::WatchFiles(_)
            | C::SettleAbandoned(_)
            | C::AdvanceTime(_)
            | C::BeginHeal { .. }
            | C::FinishHeal { .. } => Self::None,
        }
    }
}
