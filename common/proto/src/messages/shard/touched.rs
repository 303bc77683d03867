//! Which directories a change may alter: their names, what those stand for, and their own
//! attributes. And which file a change may alter without touching its name.

use super::arguments::{Publish, PublishTarget};
use super::{
    AbandonDirectory, AddName, ClearPolicy, CreateDirectory, CreateFile, CreateSymlink,
    DetachDirectory, DiscardVersion, EndDraft, LinkDirectory, LoanBatch, LockDentry, LockVersion,
    MarkDeleted, ReleaseDentry, RemoveDirectory, RemoveXattr, RenameDentry, RenewDraft,
    RestoreDentry, ReviveDirectory, SaveDraft, SetAttributes, SetPolicy, SetXattr, SettleDirectory,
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
            | C::Loan(LoanBatch { dir, .. })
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
            | C::AllowLongLeases(_)
            | C::SettleAbandoned(_)
            | C::AdvanceTime(_)
            | C::BeginHeal { .. }
            | C::FinishHeal { .. } => Self::None,
        }
    }

    /// The file or symlink whose attributes a change may alter although its name stays. A draft
    /// counts as a change of the file that it replaces from the moment it is saved.
    pub fn file(change: &C) -> Option<InodeId> {
        let inode = match change {
            C::SetAttributes(SetAttributes { inode, .. })
            | C::SetXattr(SetXattr { inode, .. })
            | C::RemoveXattr(RemoveXattr { inode, .. })
            | C::Undelete(UndeleteFile { inode, .. }) => Some(*inode),
            C::Commit(commit) => Some(commit.file).filter(|_| commit.draft.is_none()),
            C::SaveDraft(SaveDraft { terms, .. }) | C::RenewDraft(RenewDraft { terms, .. }) => {
                terms.replaces
            }
            C::AddName(added) => Some(added.file),
            C::AddReference(added) => Some(added.file),
            C::ConvertExtent(converted) => Some(converted.file),
            C::RelinkExtent(relinked) => Some(relinked.file),
            C::Repair(ShardRepair::File { file } | ShardRepair::Owners { file, .. }) => Some(*file),
            C::Repair(_)
            | C::CreateTransient(_)
            | C::AddInline(_)
            | C::AddHole(_)
            | C::AddExtent(_)
            | C::ReplaceBlocks(_)
            | C::CertifyExtent(_)
            | C::Publish(_)
            | C::CreateFile(_)
            | C::Symlink(_)
            | C::KeepAlive(_)
            | C::Scrap(_)
            | C::Unlink(_)
            | C::Rename(_)
            | C::SetPolicy(_)
            | C::ClearPolicy(_)
            | C::DestroyTransient(_)
            | C::CollectSnapshot(_)
            | C::BeginCollect(_)
            | C::ScrapForeign(_)
            | C::RemoveDirectory(_)
            | C::GarbageErased(_)
            | C::CreateDirectory(_)
            | C::AbandonDirectory(_)
            | C::LinkDirectory(_)
            | C::LockDentry(_)
            | C::ReleaseDentry(_)
            | C::DetachDirectory(_)
            | C::SettleDirectory(_)
            | C::CreateWithExtent(_)
            | C::ReviveDirectory(_)
            | C::LockVersion(_)
            | C::RestoreDentry(_)
            | C::Reserve(_)
            | C::ReserveName(_)
            | C::ReportTrees(_)
            | C::SettleTrees(_)
            | C::AdvanceTime(_)
            | C::BeginHeal(_)
            | C::FinishHeal(_)
            | C::ShareExtents(_)
            | C::DropReference(_)
            | C::ReportReferences(_)
            | C::SettleReferences(_)
            | C::AssignToHdd(_)
            | C::SetLocks(_)
            | C::EndDraft(_)
            | C::WatchFiles(_)
            | C::AllowLongLeases(_)
            | C::SettleAbandoned(_)
            | C::MarkBlocks(_)
            | C::DiscardUnnamed(_)
            | C::Loan(_)
            | C::MarkDeleted(_)
            | C::DiscardVersion(_) => None,
        };
        inode.filter(|inode| !inode.is_directory())
    }
}
