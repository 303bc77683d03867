//! What each change means to the oracle: two tables without a way around them, so that whoever adds
//! a change is asked.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AbortForeign, AbortTransient, AddHole, AddInline, AttachDirectory, CertifyExtent, ClearPolicy,
    CommitContent, ConvertExtent, CreateFile, CreateSymlink, CreateWithExtent, DestroyTransient,
    EndDraft, FinishRepair, HardLink, KeepAlive, LastContent, Publish, PublishTarget, RemoveXattr,
    RenameDentry, RenewDraft, Replace, ReplaceBlocks, ReserveName, RestartExtent, SaveDraft,
    SetLocks, SetPolicy, SetXattr, ShardChange as C, ShareExtents, UndeleteFile, UnlinkFile,
};
use eggs_proto::{InodeId, Name, Policy, PolicyKind, XattrMode, XattrName, snapshot_change};

use super::Part;

/// What becomes of names if a change is accepted.
#[derive(Debug)]
pub(super) enum OnNames {
    /// Nothing. Transactions happen when the coordinator decides them, not with their steps.
    Nothing,
    /// A file or symlink gets a name.
    Enters {
        entry: EntryName,
        replace: Replace,
        /// Whether only the directory can be what is not found.
        alone: bool,
        /// The transient file that gets the name.
        writer: Option<InodeId>,
        /// What the name has to stand for before.
        of: Option<InodeId>,
    },
    /// A file gets another name.
    AddsName {
        source: EntryName,
        entry: EntryName,
        file: InodeId,
        over: Option<InodeId>,
    },
    /// A name is kept free for a file that is being written.
    Reserves { entry: EntryName, writer: InodeId },
    /// A new directory gets a name.
    EntersDirectory { entry: EntryName },
    /// An empty directory loses its name.
    LeavesDirectory { entry: EntryName },
    /// A name is taken away.
    Leaves {
        entry: EntryName,
        expected: Option<InodeId>,
    },
    Renames {
        source: EntryName,
        target: EntryName,
        replace: Replace,
    },
}

/// What becomes of everything else.
#[derive(Debug)]
pub(super) enum OnInodes<'a> {
    Nothing,
    /// Transient files begin, with this content.
    Starts(Vec<Part>),
    /// A published file is made, with this content.
    Makes(Vec<Part>),
    /// A transient file grows.
    Appends(InodeId, Part),
    /// A transient file gets a part of another one.
    Shares(&'a ShareExtents),
    /// A transient file is changed.
    Touches(InodeId),
    /// A transient file becomes visible, perhaps with this content.
    Finishes(InodeId, Option<Vec<Part>>),
    /// The content of a file or draft changes.
    Commits(&'a CommitContent),
    /// An extent gets the blocks of a transient file.
    Converts(&'a ConvertExtent),
    /// A transient file becomes a draft.
    Saves(&'a SaveDraft),
    /// A draft gets a new deadline and terms.
    Renews(&'a RenewDraft),
    /// A draft ends. Only the outcome tells whether it gets a name.
    Ends(&'a EndDraft),
    Locks(&'a SetLocks),
    /// A transient file expires.
    GivesUp(InodeId),
    /// An expired file goes.
    Destroys(InodeId),
    /// A file is going to expire because its only owner goes.
    Dooms(InodeId),
    /// An old version goes.
    Collects,
    SetsXattr(InodeId, &'a XattrName, &'a [u8], XattrMode),
    RemovesXattr(InodeId, &'a XattrName),
    Restarts(&'a RestartExtent),
    SetsPolicy(InodeId, &'a Policy),
    ClearsPolicy(InodeId, PolicyKind),
}

fn at(dir: InodeId, name: &Name) -> EntryName {
    EntryName::new(dir, name.clone())
}

fn inline(content: &[u8]) -> Vec<Part> {
    match content {
        [] => Vec::new(),
        bytes => vec![Part::Inline(bytes.to_vec())],
    }
}

fn publishes(publish: &Publish) -> OnNames {
    let writer = Some(publish.file);
    match &publish.target {
        PublishTarget::Name { dir, name, replace } => OnNames::Enters {
            entry: at(*dir, name),
            replace: *replace,
            alone: false,
            writer,
            of: None,
        },
        PublishTarget::Version { dir, name, of, .. } => OnNames::Enters {
            entry: at(*dir, name),
            replace: Replace::Files,
            alone: false,
            writer,
            of: Some(*of),
        },
    }
}

fn finishes(publish: &Publish) -> OnInodes<'_> {
    let file = publish.file;
    let parts = match &publish.content {
        LastContent::Inline(content) => Some(inline(content)),
        LastContent::Proofs(_) | LastContent::Preallocated(_) => None,
    };
    OnInodes::Finishes(file, parts)
}

/// What becomes of names. Nobody fixes anything in a simulation.
pub(super) fn on_names(change: &C) -> Result<OnNames, String> {
    Ok(match change {
        C::CreateFile(CreateFile {
            dir, name, replace, ..
        })
        | C::Undelete(UndeleteFile {
            dir, name, replace, ..
        }) => OnNames::Enters {
            entry: at(*dir, name),
            replace: *replace,
            alone: true,
            writer: None,
            of: None,
        },
        C::Publish(publish) => publishes(publish),
        C::ReserveName(ReserveName {
            file, dir, name, ..
        }) => OnNames::Reserves {
            entry: at(*dir, name),
            writer: *file,
        },
        C::HardLink(HardLink {
            dir,
            source,
            name,
            file,
            over,
        }) => OnNames::AddsName {
            source: at(*dir, source),
            entry: at(*dir, name),
            file: *file,
            over: *over,
        },
        C::Symlink(CreateSymlink { dir, name, .. }) => OnNames::Enters {
            entry: at(*dir, name),
            replace: Replace::Never,
            alone: true,
            writer: None,
            of: None,
        },
        C::AttachDirectory(AttachDirectory { parent, name, .. }) => OnNames::EntersDirectory {
            entry: at(*parent, name),
        },
        C::MakeSubdirectory(make) => OnNames::EntersDirectory {
            entry: make.entry.clone(),
        },
        C::RemoveSubdirectory(remove) => OnNames::LeavesDirectory {
            entry: remove.entry.clone(),
        },
        C::MoveFile(moved) => OnNames::Renames {
            source: moved.source.clone(),
            target: moved.target.clone(),
            replace: moved.replace,
        },
        C::Unlink(UnlinkFile {
            dir,
            name,
            expected,
        }) => OnNames::Leaves {
            entry: at(*dir, name),
            expected: expected.map(|it| it.inode),
        },
        C::Rename(RenameDentry {
            dir,
            source,
            target,
            replace,
        }) => OnNames::Renames {
            source: at(*dir, source),
            target: at(*dir, target),
            replace: *replace,
        },
        C::CreateTransient { .. }
        | C::AddInline { .. }
        | C::AddHole { .. }
        | C::AddExtent(_)
        | C::ShareExtents(_)
        | C::ReplaceBlocks { .. }
        | C::RestartExtent { .. }
        | C::CertifyExtent { .. }
        | C::KeepAlive { .. }
        | C::Abort { .. }
        | C::SetAttributes { .. }
        | C::SetPolicy { .. }
        | C::ClearPolicy { .. }
        | C::DestroyTransient { .. }
        | C::CollectVersion { .. }
        | C::BeginCollect { .. }
        | C::AbortForeign { .. }
        | C::RemoveDirectory { .. }
        | C::GarbageErased { .. }
        | C::CreateDirectory { .. }
        | C::AbandonDirectory { .. }
        | C::LockDentry { .. }
        | C::ReleaseDentry { .. }
        | C::DetachDirectory { .. }
        | C::SettleDirectory { .. }
        | C::CreateWithExtent { .. }
        | C::ReviveDirectory { .. }
        | C::LockVersion { .. }
        | C::RestoreDentry { .. }
        | C::Reserve { .. }
        | C::SetXattr { .. }
        | C::RemoveXattr { .. }
        | C::ReportTrees { .. }
        | C::SettleTrees { .. }
        | C::AdvanceTime(_)
        | C::BeginRepair { .. }
        | C::AddReference(_)
        | C::DropReference(_)
        | C::ReportReferences(_)
        | C::AssignToHdd(_)
        | C::QueueVersions(_)
        | C::RecordUses(_)
        | C::FillFlashQueues(_)
        | C::SettleFlashQueues(_)
        | C::ExpireFile(_)
        | C::RelinkExtent(_)
        | C::DiscardUnnamed(_)
        | C::MarkBlocks(_)
        | C::ConvertExtent(_)
        | C::SetLocks(_)
        | C::Commit(_)
        | C::SaveDraft(_)
        | C::RenewDraft(_)
        | C::EndDraft(_)
        | C::WatchFiles(_)
        | C::TraceAncestors(_)
        | C::AllowLongLeases(_)
        | C::SettleAbandoned(_)
        | C::SettleReferences(_)
        | C::ReleaseSnapshot(_)
        | snapshot_change!()
        | C::FinishRepair { .. } => OnNames::Nothing,
        C::Fix(_) => return Err("nobody fixes anything here".into()),
        C::Delegate(_) | C::Delegation(_) | C::Preallocate(_) => {
            return Err("only the simulator of mounts has delegations and preallocations".into());
        }
        C::MarkDeleted(_) | C::DiscardVersion(_) => {
            return Err("no simulated client has versioned buckets".into());
        }
    })
}

/// What becomes of files and of what inodes carry.
pub(super) fn on_inodes(change: &C) -> OnInodes<'_> {
    match change {
        C::CreateTransient { .. } | C::Reserve { .. } | C::BeginRepair { .. } => {
            OnInodes::Starts(Vec::new())
        }
        C::CreateWithExtent(CreateWithExtent { extent, .. }) => {
            OnInodes::Starts(vec![Part::Blocks {
                skipped: 0,
                size: extent.size,
                checksums: extent.checksums.clone(),
            }])
        }
        C::CreateFile(CreateFile { content, .. }) => OnInodes::Makes(inline(content)),
        C::Publish(publish) => finishes(publish),
        C::AddExtent(request) => {
            let part = Part::Blocks {
                skipped: 0,
                size: request.extent.size,
                checksums: request.extent.checksums.clone(),
            };
            OnInodes::Appends(request.file, part)
        }
        C::AddInline(AddInline { file, content, .. }) => {
            OnInodes::Appends(*file, Part::Inline(content.clone()))
        }
        C::RestartExtent(request) => OnInodes::Restarts(request),
        C::Commit(request) => OnInodes::Commits(request),
        C::ConvertExtent(request) => OnInodes::Converts(request),
        C::SaveDraft(request) => OnInodes::Saves(request),
        C::RenewDraft(request) => OnInodes::Renews(request),
        C::EndDraft(request) => OnInodes::Ends(request),
        C::SetLocks(request) => OnInodes::Locks(request),
        C::ShareExtents(request) => OnInodes::Shares(request),
        C::AddHole(AddHole { file, size, .. }) => OnInodes::Appends(*file, Part::Hole(*size)),
        C::ReplaceBlocks(ReplaceBlocks { file, .. })
        | C::CertifyExtent(CertifyExtent { file, .. })
        | C::KeepAlive(KeepAlive { file, .. })
        | C::ReserveName(ReserveName { file, .. }) => OnInodes::Touches(*file),
        C::FinishRepair(FinishRepair { scratch, .. }) => OnInodes::Finishes(*scratch, None),
        C::Abort(AbortTransient { file, .. }) => OnInodes::GivesUp(*file),
        C::DestroyTransient(DestroyTransient { file }) => OnInodes::Destroys(*file),
        C::AbortForeign(AbortForeign { inode }) => OnInodes::Dooms(*inode),
        C::CollectVersion { .. } => OnInodes::Collects,
        C::SetXattr(SetXattr {
            inode,
            name,
            value,
            mode,
        }) => OnInodes::SetsXattr(*inode, name, value, *mode),
        C::RemoveXattr(RemoveXattr { inode, name }) => OnInodes::RemovesXattr(*inode, name),
        C::SetPolicy(SetPolicy { dir, policy }) => OnInodes::SetsPolicy(*dir, policy),
        C::ClearPolicy(ClearPolicy { dir, kind }) => OnInodes::ClearsPolicy(*dir, *kind),
        // Names, locks of names, garbage, totals and snapshots are checked elsewhere; attributes
        // are not.
        C::Symlink { .. }
        | C::Unlink { .. }
        | C::HardLink { .. }
        | C::Rename { .. }
        | C::SetAttributes { .. }
        | C::BeginCollect { .. }
        | C::RemoveDirectory { .. }
        | C::GarbageErased { .. }
        | C::CreateDirectory { .. }
        | C::AbandonDirectory { .. }
        | C::AttachDirectory { .. }
        | C::LockDentry { .. }
        | C::ReleaseDentry { .. }
        | C::DetachDirectory { .. }
        | C::SettleDirectory { .. }
        | C::Undelete { .. }
        | C::MarkDeleted(_)
        | C::DiscardVersion(_)
        | C::Delegation(_)
        | C::Delegate(_)
        | C::Preallocate(_)
        | eggs_proto::local_transaction!()
        | C::ReviveDirectory { .. }
        | C::LockVersion { .. }
        | C::RestoreDentry { .. }
        | C::Fix(_)
        | C::ReportTrees { .. }
        | C::SettleTrees { .. }
        | C::AddReference(_)
        | C::DropReference(_)
        | C::ReportReferences(_)
        | C::AssignToHdd(_)
        | C::QueueVersions(_)
        | C::RecordUses(_)
        | C::FillFlashQueues(_)
        | C::SettleFlashQueues(_)
        | C::ExpireFile(_)
        | C::RelinkExtent(_)
        | C::DiscardUnnamed(_)
        | C::MarkBlocks(_)
        | C::WatchFiles(_)
        | C::TraceAncestors(_)
        | C::AllowLongLeases(_)
        | C::SettleAbandoned(_)
        | C::SettleReferences(_)
        | C::ReleaseSnapshot(_)
        | snapshot_change!()
        | C::AdvanceTime(_) => OnInodes::Nothing,
    }
}
