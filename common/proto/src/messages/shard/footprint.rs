//! What each change reads and alters, as far as clients can observe it.
//!
//! Leases, drafts, rights, quotas, retention locks and the audit log each need a rule for every
//! change. Most changes concern none of them, and the patterns here list those once. A new change
//! does not compile until it joins a pattern, or gets an arm in each of these matches.

use super::{PublishTarget, ShardChange as C};
use crate::fsck::ShardFix;
use crate::{InodeId, Name};

/// The pattern of the changes that alter only transient files, which other clients cannot see.
#[macro_export]
macro_rules! transient_write {
    () => {
        $crate::shard::ShardChange::CreateTransient(_)
            | $crate::shard::ShardChange::CreateWithExtent(_)
            | $crate::shard::ShardChange::Reserve(_)
            | $crate::shard::ShardChange::Preallocate(_)
            | $crate::shard::ShardChange::AddInline(_)
            | $crate::shard::ShardChange::AddHole(_)
            | $crate::shard::ShardChange::AddExtent(_)
            | $crate::shard::ShardChange::ShareExtents(_)
            | $crate::shard::ShardChange::ReplaceBlocks(_)
            | $crate::shard::ShardChange::RestartExtent(_)
            | $crate::shard::ShardChange::CertifyExtent(_)
            | $crate::shard::ShardChange::KeepAlive(_)
            | $crate::shard::ShardChange::Abort(_)
    };
}

/// The pattern of the changes by servers that invalidate no cache of a client.
#[macro_export]
macro_rules! housekeeping {
    () => {
        $crate::shard::ShardChange::DestroyTransient(_)
            | $crate::shard::ShardChange::AbortForeign(_)
            | $crate::shard::ShardChange::DropReference(_)
            | $crate::shard::ShardChange::GarbageErased(_)
            | $crate::shard::ShardChange::AdvanceTime(_)
            | $crate::shard::ShardChange::TraceAncestors(_)
            | $crate::shard::ShardChange::BeginRepair(_)
            | $crate::shard::ShardChange::FinishRepair(_)
            | $crate::shard::ShardChange::MarkBlocks(_)
            | $crate::shard::ShardChange::AssignToHdd(_)
            | $crate::shard::ShardChange::DiscardUnnamed(_)
            | $crate::shard::ShardChange::ReportTrees(_)
            | $crate::shard::ShardChange::SettleTrees(_)
            | $crate::shard::ShardChange::WatchFiles(_)
            | $crate::shard::ShardChange::ReportReferences(_)
            | $crate::shard::ShardChange::SettleReferences(_)
            | $crate::shard::ShardChange::AllowLongLeases(_)
            | $crate::shard::ShardChange::SettleAbandoned(_)
            | $crate::shard::ShardChange::ReleaseSnapshot(_)
            | $crate::shard::ShardChange::QueueVersions(_)
            | $crate::shard::ShardChange::RecordUses(_)
            | $crate::shard::ShardChange::FillFlashQueues(_)
            | $crate::shard::ShardChange::SettleFlashQueues(_)
    };
}

/// The pattern of the changes that make and delete snapshots. They alter no file and no name of the
/// tree itself.
#[macro_export]
macro_rules! snapshot_change {
    () => {
        $crate::shard::ShardChange::BeginSnapshot(_)
            | $crate::shard::ShardChange::UpdateSnapshot(_)
            | $crate::shard::ShardChange::ScheduleSnapshots(_)
            | $crate::shard::ShardChange::ScheduleThinned(_)
            | $crate::shard::ShardChange::FreezeInodes(_)
            | $crate::shard::ShardChange::FreezeAndClean(_)
            | $crate::shard::ShardChange::RecordEntries(_)
            | $crate::shard::ShardChange::StoreDigests(_)
    };
}

/// The pattern of the changes by servers that a shard neither audits nor checks against quotas and
/// retention locks. The CDC does that for a transaction as a whole.
#[macro_export]
macro_rules! server_change {
    () => {
        $crate::housekeeping!()
            | $crate::shard::ShardChange::CreateDirectory(_)
            | $crate::shard::ShardChange::AbandonDirectory(_)
            | $crate::shard::ShardChange::AttachDirectory(_)
            | $crate::shard::ShardChange::LockDentry(_)
            | $crate::shard::ShardChange::ReleaseDentry(_)
            | $crate::shard::ShardChange::DetachDirectory(_)
            | $crate::shard::ShardChange::SettleDirectory(_)
            | $crate::shard::ShardChange::ReviveDirectory(_)
            | $crate::shard::ShardChange::LockVersion(_)
            | $crate::shard::ShardChange::RestoreDentry(_)
            | $crate::shard::ShardChange::AddReference(_)
            | $crate::shard::ShardChange::RemoveDirectory(_)
            | $crate::shard::ShardChange::ConvertExtent(_)
            | $crate::shard::ShardChange::RelinkExtent(_)
            | $crate::shard::ShardChange::Fix(_)
    };
}

/// The pattern of the changes that have a [`to_transaction`](super::ShardChange::to_transaction).
#[macro_export]
macro_rules! local_transaction {
    () => {
        $crate::shard::ShardChange::MakeSubdirectory(_)
            | $crate::shard::ShardChange::RemoveSubdirectory(_)
            | $crate::shard::ShardChange::MoveFile(_)
    };
}

/// The directories whose entries or attributes a change may alter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Touched {
    None,
    One(InodeId),
    /// Several different directories.
    Many(Vec<InodeId>),
    /// Any directory of the shard.
    Any,
}

impl Touched {
    /// The directories that it names. [`Touched::Any`] names none.
    pub fn named(&self) -> &[InodeId] {
        match self {
            Self::None | Self::Any => &[],
            Self::One(dir) => std::slice::from_ref(dir),
            Self::Many(dirs) => dirs,
        }
    }
}

impl FromIterator<InodeId> for Touched {
    fn from_iter<I: IntoIterator<Item = InodeId>>(dirs: I) -> Self {
        let mut dirs = Vec::from_iter(dirs);
        dirs.sort_unstable();
        dirs.dedup();
        match dirs[..] {
            [] => Self::None,
            [dir] => Self::One(dir),
            _ => Self::Many(dirs),
        }
    }
}

/// What the outcome of a change depends on. The change waits for drafts of other clients there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeInput<'a> {
    /// The change never waits for a draft.
    Nothing,
    Entry(InodeId, &'a Name),
    /// Two names, each with its directory.
    Entries([(InodeId, &'a Name); 2]),
    /// All names of a directory.
    Listing(InodeId),
    /// A file or symlink.
    File(InodeId),
}

/// What a change reads and alters, judged by the request alone. It may name more than necessary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeFootprint<'a> {
    /// The directories that it may alter.
    pub touched: Touched,
    /// The file or symlink that it may alter although the name stays. A draft alters the file that
    /// it replaces from the moment it is saved.
    pub file: Option<InodeId>,
    pub input: ChangeInput<'a>,
}

impl C {
    /// Returns what this change reads and alters.
    pub fn footprint(&self) -> ChangeFootprint<'_> {
        use ChangeInput::{Entries, Entry, File, Listing, Nothing};
        use Touched::One;
        let nothing = (Touched::None, None, Nothing);
        let alters_dir = |dir| (One(dir), None, Nothing);
        let alters_file = |file| (Touched::None, Some(file), Nothing);
        let edits_name = |dir, name| (One(dir), None, Entry(dir, name));
        let edits_file = |file| (Touched::None, Some(file), File(file));
        let edits_inode = |inode: InodeId| match inode.is_directory() {
            true => alters_dir(inode),
            false => edits_file(inode),
        };
        let (touched, file, input) = match self {
            C::Publish(c) => match &c.target {
                PublishTarget::Name { dir, name, .. }
                | PublishTarget::Version { dir, name, .. } => edits_name(*dir, name),
            },
            C::CreateFile(c) => edits_name(c.dir, &c.name),
            C::Symlink(c) => edits_name(c.dir, &c.name),
            C::Unlink(c) | C::ExpireFile(super::ExpireFile(c)) => edits_name(c.dir, &c.name),
            C::MarkDeleted(c) => edits_name(c.dir, &c.name),
            C::DiscardVersion(c) => edits_name(c.dir, &c.name),
            C::LockDentry(c) => edits_name(c.dir, &c.name),
            C::AttachDirectory(c) => edits_name(c.parent, &c.name),
            C::Rename(c) => (
                One(c.dir),
                None,
                Entries([(c.dir, &c.source), (c.dir, &c.target)]),
            ),
            C::HardLink(c) => (
                One(c.dir),
                Some(c.file),
                Entries([(c.dir, &c.source), (c.dir, &c.name)]),
            ),
            C::Undelete(c) => (One(c.dir), Some(c.inode), Entry(c.dir, &c.name)),
            C::ReserveName(c) => (Touched::None, None, Entry(c.dir, &c.name)),
            C::DetachDirectory(c) => (One(c.dir), None, Listing(c.dir)),
            C::SetAttributes(c) => edits_inode(c.inode),
            C::SetXattr(c) => edits_inode(c.inode),
            C::RemoveXattr(c) => edits_inode(c.inode),
            C::Commit(c) if c.draft.is_some() => nothing,
            C::Commit(c) => edits_file(c.file),
            C::SetLocks(c) if c.locks.is_empty() => nothing,
            C::SetLocks(c) => (Touched::None, None, File(c.file)),
            // A new draft waits for older ones, which could otherwise become visible after it.
            C::SaveDraft(c) => match c.terms.replaces {
                Some(file) => edits_file(file),
                None => edits_name(c.terms.place.dir, &c.terms.place.name),
            },
            // An owner never waits to renew or end a draft.
            C::RenewDraft(c) => match c.terms.replaces {
                Some(file) => alters_file(file),
                None => alters_dir(c.terms.place.dir),
            },
            C::EndDraft(c) => c.new_name.as_ref().map_or(nothing, |at| alters_dir(at.dir)),
            C::SetPolicy(c) => alters_dir(c.dir),
            C::ClearPolicy(c) => alters_dir(c.dir),
            C::Delegate(c) => (c.directories.iter().copied().collect(), None, Nothing),
            C::Delegation(c) => {
                let changed = c.changes.iter().flat_map(|change| change.directories());
                (
                    changed.chain(c.directories.iter().copied()).collect(),
                    None,
                    Nothing,
                )
            }
            C::MakeSubdirectory(c) => edits_name(c.entry.dir, &c.entry.name),
            C::RemoveSubdirectory(c) => (
                Touched::from_iter([c.entry.dir, c.dir]),
                None,
                Listing(c.dir),
            ),
            C::MoveFile(c) => (
                Touched::from_iter([c.source.dir, c.target.dir]),
                None,
                Entries([&c.source, &c.target].map(|it| (it.dir, &it.name))),
            ),
            C::CreateDirectory(c) => alters_dir(c.dir),
            C::AbandonDirectory(c) => alters_dir(c.dir),
            C::SettleDirectory(c) => alters_dir(c.dir),
            C::ReviveDirectory(c) => alters_dir(c.dir),
            C::RemoveDirectory(c) => alters_dir(c.dir),
            C::LockVersion(c) => alters_dir(c.dir),
            C::ReleaseDentry(c) => alters_dir(c.dir),
            C::RestoreDentry(c) => alters_dir(c.dir),
            C::AddReference(c) => alters_file(c.file),
            C::ConvertExtent(c) => alters_file(c.file),
            C::RelinkExtent(c) => alters_file(c.file),
            C::Fix(fix) => match fix {
                ShardFix::File { file } | ShardFix::Owners { file, .. } => alters_file(*file),
                ShardFix::DiskIndex { .. } | ShardFix::DeadlineIndex { .. } => nothing,
                _other => (Touched::Any, None, Nothing),
            },
            C::BeginCollect(_) | C::CollectVersion(_) => nothing,
            transient_write!() | housekeeping!() | snapshot_change!() => nothing,
        };
        ChangeFootprint {
            touched,
            file: file.filter(|inode| !inode.is_directory()),
            input,
        }
    }
}
