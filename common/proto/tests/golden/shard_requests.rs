//! What is asked of a shard.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{FsckCursor, ShardFix, TreeCursor};
use eggs_proto::redundancy::{ExtentForm, Placement, PlacementRule, Spread};
use eggs_proto::shard::{
    AbandonDirectory, AbandonedStep, AbortForeign, AbortTransient, AddExtent, AddHole, AddInline,
    AddReference, AdvanceTime, AssignToHdd, AttachDirectory, BeginCollect, BeginRepair,
    CertifyExtent, ChangeRequest, CheckRecords, CheckTrees, ClearPolicy, CollectVersion,
    CommitContent, ContentChange, ConvertExtent, CreateDirectory, CreateFile, CreateSymlink,
    CreateTransient, CreateWithExtent, DescribeDirectory, DescribeFrozen, DestroyTransient,
    DetachDirectory, DirectoryCursor, DirectoryOutcome, DraftAccess, DraftEnding, DraftTerms,
    DropReference, EndDraft, ErasedBlock, ExtentProofs, FilesOnDisk, FinishRepair, GarbageErased,
    GetCatalog, GetDirectorySettings, GetForms, GetOwners, GetPolicies, GetSchedule, GetTreeTotals,
    GetUsage, GetUses, GetXattr, HardLink, KeepAlive, KeepOld, LastContent, ListDirectory,
    ListExtents, ListFlashQueue, ListFrozen, ListHoldingFiles, ListImages, ListQueuedVersions,
    ListSubdirectories, ListVersions, ListXattrs, LockDentry, LockKind, LockPurpose, LockSpace,
    LockVersion, LookupName, NewContent, NewExtent, PageEdit, Publish, PublishTarget, ReadLink,
    ReferenceReport, ReleaseAction, ReleaseDentry, RemoveDirectory, RemoveXattr, RenameDentry,
    RenewDraft, RepairTarget, Replace, ReplaceBlocks, ReportReferences, ReportTrees, ReserveFiles,
    ReserveName, RestoreDentry, ReviveDirectory, SaveDraft, SetAttributes, SetLocks, SetPolicy,
    SetXattr, SettleAbandoned, SettleDirectory, SettleReferences, SettleTrees, ShardChange,
    ShardQuery, ShareExtents, StatInode, SumHeldSpace, TestLock, UndeleteFile, UnlinkFile,
    VisitCatalogs, VisitDirectories, VisitFiles, VisitFlashQueues, VisitGarbage, VisitSnapshots,
    VisitTransients, VisitVersionDirectories, WalkPath, WatchFiles,
};
use eggs_proto::tree::{FileWatch, TreeReport, TreeSums, TreeTotals};
use eggs_proto::{QuotaRule, *};
use expect_test::expect;

use crate::snapshots::{DIGEST, SCHEDULE, SNAPSHOT, image};
use crate::values::{
    ATTRIBUTES, BLOCK, CHANGE, COOKIE, DIR, DISK, FILE, LAYOUT, LOCK, NEW, TAG, TRANSACTION, name,
    version_key, xattr_name,
};
use crate::{bytes_of, golden_file, hex};

#[test]
fn shard_queries_are_pinned() {
    let (after, limit) = (None, 1);
    let cursor = DirectoryCursor {
        hash: NameHash(27),
        name: Some(name()),
    };
    pin!(
        ShardQuery[
            Lookup, Stat, List, ReadLink, Extents, Directory, Versions, VisitTransients,
            VisitDirectories, VisitFiles, VisitGarbage, FilesOnDisk, Usage, Walk, GetXattr, ListXattrs,
            Fsck, Tree, FsckTrees, TestLock,
            Owners, ListSorted, VisitVersionDirectories,
            Catalog, VisitCatalogs, VisitSnapshots, DescribeFrozen, ListFrozen, HeldSpace,
            Subdirectories, ListImages, HoldingFiles, Settings, Policies, Forms, QueuedVersions, Schedule, Uses,
            VisitFlashQueues, FlashQueue,
        ],
        [
            ShardQuery::Lookup(LookupName { dir: DIR, name: name() }),
            ShardQuery::Stat(StatInode { inode: FILE }),
            ShardQuery::List(ListDirectory { dir: DIR, after: Some(cursor), limit }),
            ShardQuery::ReadLink(ReadLink { inode: FILE }),
            ShardQuery::Extents(ListExtents { file: FILE, offset: 2, limit, cookie: Some(COOKIE), version: Some(FILE) }),
            ShardQuery::Directory(DescribeDirectory { dir: DIR }),
            ShardQuery::Versions(ListVersions { dir: DIR, after: Some(version_key()), limit }),
            ShardQuery::VisitTransients(VisitTransients { after: Some((Time(1), FILE)), limit }),
            ShardQuery::VisitDirectories(VisitDirectories { after, limit }),
            ShardQuery::VisitFiles(VisitFiles { after, limit }),
            ShardQuery::VisitGarbage(VisitGarbage { after: Some(BLOCK), limit }),
            ShardQuery::FilesOnDisk(FilesOnDisk { disk_id: DISK, after, limit }),
            ShardQuery::Usage(GetUsage),
            ShardQuery::Walk(WalkPath { dir: DIR, names: vec![name()] }),
            ShardQuery::GetXattr(GetXattr { inode: FILE, name: xattr_name() }),
            ShardQuery::ListXattrs(ListXattrs { inode: FILE }),
            ShardQuery::Fsck(CheckRecords { after: Some(FsckCursor(vec![1, 2])), limit }),
            ShardQuery::Tree(GetTreeTotals { dir: DIR }),
            ShardQuery::FsckTrees(CheckTrees { after: Some(TreeCursor::Child(DIR, FILE)), limit: 1 }),
            ShardQuery::TestLock(TestLock { file: FILE, client: 1, wanted: LOCK }),
            ShardQuery::Owners(GetOwners { file: FILE }),
            ShardQuery::ListSorted(shard::SortedListing {
                dir: DIR,
                prefix: vec![1],
                from: vec![2],
                scope: shard::NameScope::WithOld,
                xattr: xattr_name(),
                limit,
            }),
            ShardQuery::VisitVersionDirectories(VisitVersionDirectories { after, limit, since: Some(3) }),
            ShardQuery::Catalog(GetCatalog { tree: DIR }),
            ShardQuery::VisitCatalogs(VisitCatalogs { after, limit }),
            ShardQuery::VisitSnapshots(VisitSnapshots { after: Some(SNAPSHOT.rest_of_chain()) }),
            ShardQuery::DescribeFrozen(DescribeFrozen { inodes: vec![FILE] }),
            ShardQuery::ListFrozen(ListFrozen { dir: DIR, from: vec![1], selection: eggs_proto::shard::FrozenSelection::UnlessIn(DIR) }),
            ShardQuery::HeldSpace(SumHeldSpace { after: Some((DIR, FILE)) }),
            ShardQuery::Subdirectories(ListSubdirectories { dir: DIR, limit: 1 }),
            ShardQuery::ListImages(ListImages { dir: DIR, unless: Some(DIR), after: None }),
            ShardQuery::HoldingFiles(ListHoldingFiles { file: FILE }),
            ShardQuery::Settings(GetDirectorySettings { dir: DIR }),
            ShardQuery::Policies(GetPolicies { dir: DIR }),
            ShardQuery::Forms(GetForms { dir: DIR }),
            ShardQuery::QueuedVersions(ListQueuedVersions { dir: DIR, queue: shard::VersionQueue::Kept, from: Time(2), after: Some(version_key()), limit }),
            ShardQuery::Schedule(GetSchedule { tree: DIR }),
            ShardQuery::Uses(GetUses { subjects: vec![DIR] }),
            ShardQuery::VisitFlashQueues(VisitFlashQueues { selection: shard::QueueSelection::Grown, after, limit }),
            ShardQuery::FlashQueue(ListFlashQueue { dir: DIR, after: Some(shard::QueuedFile { written: Time(2), file: FILE }), limit }),
        ],
        golden_file("ShardQuery")
    );
}

#[test]
fn publications_are_pinned() {
    let (dir, of) = (DIR, FILE);
    let replace = Replace::Never;
    let proofs = ExtentProofs {
        offset: 1,
        proofs: vec![Some(TAG), None],
    };
    pin!(
        LastContent[Inline, Proofs, Preallocated],
        [
            LastContent::Inline(vec![1]),
            LastContent::Proofs(vec![proofs]),
            LastContent::Preallocated(eggs_proto::shard::PreallocatedExtent {
                preallocation: FILE,
                cookie: eggs_proto::Cookie(1),
                size: 2,
                layout: eggs_proto::ExtentLayout::for_size(2, eggs_proto::Scheme { data: 1, parity: 1 }, 1),
                checksums: vec![eggs_proto::Checksum(3); 2],
                proofs: vec![Some(TAG), None],
            }),
        ],
        expect![[r#"
            Inline 000101
            Proofs 01010102010808080808080808080808080808080800
            Preallocated 0281868080808080080102010102802002030302010808080808080808080808080808080800
        "#]]
    );
    pin!(
        PublishTarget[Name, Version],
        [
            PublishTarget::Name { dir, name: name(), replace },
            PublishTarget::Version { dir, name: name(), of, content: Some(ATTRIBUTES.content()) },
        ],
        expect![[r#"
            Name 008184808080808004016e00
            Version 018184808080808004016e818680808080800801818680808080800811
        "#]]
    );
}

#[test]
fn shard_changes_are_pinned() {
    let (file, dir, cookie, transaction) = (FILE, DIR, COOKIE, TRANSACTION);
    let replace = Replace::Files;
    let new_extent = NewExtent {
        size: 2,
        placement: StorageClass::Flash.into(),
        layout: LAYOUT,
        checksums: vec![Checksum(3)],
        exclude: vec![DISK],
    };
    let add = AddExtent {
        file,
        cookie,
        offset: 1,
        extent: new_extent.clone(),
        certify: Some((4, vec![None])),
    };
    let key = version_key;
    let erased = vec![ErasedBlock {
        block: BLOCK,
        proof: TAG,
    }];
    let purpose = LockPurpose::Source { expected: None };
    let sums = TreeSums {
        files: 1,
        directories: 2,
        bytes: 3,
        physical_bytes: 4,
    };
    let report = TreeReport {
        parent: DIR,
        child: FILE,
        version: Time(5),
        totals: TreeTotals {
            current: sums,
            old: TreeSums::default(),
        },
    };
    let reference = ReferenceReport {
        file: FILE,
        reference: ReferenceId(2),
        named: true,
        version: Time(3),
    };
    let target = RepairTarget {
        file,
        offset: 1,
        indexes: vec![2, 3],
        seen: vec![BlockId(4)],
    };
    pin!(
        ShardChange[
            CreateTransient, AddInline, AddHole, AddExtent, ReplaceBlocks, CertifyExtent, Publish,
            CreateFile, Symlink, KeepAlive, Abort, Unlink, HardLink, Rename, SetAttributes, SetPolicy,
            ClearPolicy, DestroyTransient, CollectVersion, BeginCollect, AbortForeign,
            RemoveDirectory, GarbageErased, CreateDirectory, AbandonDirectory, AttachDirectory,
            LockDentry, ReleaseDentry, DetachDirectory, SettleDirectory,
            CreateWithExtent, Undelete, ReviveDirectory, LockVersion, RestoreDentry,
            Reserve, ReserveName, SetXattr, RemoveXattr,
            Fix, ReportTrees, SettleTrees, AdvanceTime, BeginRepair, FinishRepair, ShareExtents,
            AddReference, DropReference, ReportReferences, SettleReferences, AssignToHdd,
            SetLocks, Commit, SaveDraft, RenewDraft, EndDraft, WatchFiles, SettleAbandoned,
            ConvertExtent,
            MarkBlocks,
            RelinkExtent, DiscardUnnamed, MarkDeleted, DiscardVersion, Delegation,
            AllowLongLeases,
            BeginSnapshot, UpdateSnapshot, ScheduleSnapshots, FreezeInodes, RecordEntries,
            StoreDigests, ReleaseSnapshot,
            MakeSubdirectory, RemoveSubdirectory, MoveFile, TraceAncestors, Delegate, Preallocate, RestartExtent,
            QueueVersions, ScheduleThinned, RecordUses, ExpireFile, FreezeAndClean, FillFlashQueues, SettleFlashQueues,
        ],
        [
            ShardChange::CreateTransient(CreateTransient { dir, attributes: NEW, note: "x".into() }),
            ShardChange::AddInline(AddInline { file, cookie, offset: 1, content: vec![2] }),
            ShardChange::AddHole(AddHole { file, cookie, offset: 1, size: 2 }),
            ShardChange::AddExtent(add),
            ShardChange::ReplaceBlocks(ReplaceBlocks {
                file, cookie, offset: 1, indexes: vec![2], exclude: vec![DISK],
            }),
            ShardChange::CertifyExtent(CertifyExtent { file, cookie, offset: 1, proofs: vec![Some(TAG)] }),
            ShardChange::Publish(Publish {
                file, cookie, content: LastContent::Inline(vec![1]),
                target: PublishTarget::Name { dir, name: name(), replace },
                attributes: NEW, ctime: Some(FileTime(2)), quota: QuotaRule::Accepted,
            }),
            ShardChange::CreateFile(CreateFile {
                dir, name: name(), replace, attributes: NEW, content: vec![1],
            }),
            ShardChange::Symlink(CreateSymlink { dir, name: name(), target: vec![1], attributes: NEW }),
            ShardChange::KeepAlive(KeepAlive { file, cookie }),
            ShardChange::Abort(AbortTransient { file, cookie }),
            ShardChange::Unlink(UnlinkFile { dir, name: name(), expected: Some(FILE.into()) }),
            ShardChange::HardLink(HardLink { dir, source: name(), name: name(), file, over: None }),
            ShardChange::Rename(RenameDentry { dir, source: name(), target: name(), replace }),
            ShardChange::SetAttributes(SetAttributes { inode: FILE, change: CHANGE }),
            ShardChange::SetPolicy(SetPolicy {
                dir, policy: Policy::Inline(InlinePolicy { inline_bytes_max: 1 }),
            }),
            ShardChange::ClearPolicy(ClearPolicy { dir, kind: PolicyKind::Stripe }),
            ShardChange::DestroyTransient(DestroyTransient { file }),
            ShardChange::CollectVersion(CollectVersion { dir, key: key(), inode: FILE }),
            ShardChange::BeginCollect(BeginCollect { dir, key: key(), inode: FILE }),
            ShardChange::AbortForeign(AbortForeign { inode: FILE }),
            ShardChange::RemoveDirectory(RemoveDirectory { dir }),
            ShardChange::GarbageErased(GarbageErased { erased, forwarded: Some(eggs_proto::BlockId(1)) }),
            ShardChange::CreateDirectory(CreateDirectory { dir, parent: DIR, attributes: NEW, transaction, default_acl: Default::default() }),
            ShardChange::AbandonDirectory(AbandonDirectory { dir, transaction }),
            ShardChange::AttachDirectory(AttachDirectory { parent: DIR, name: name(), dir, transaction }),
            ShardChange::LockDentry(LockDentry { dir, name: name(), purpose, transaction }),
            ShardChange::ReleaseDentry(ReleaseDentry {
                dir, name: name(), action: ReleaseAction::Keep, transaction,
            }),
            ShardChange::DetachDirectory(DetachDirectory { dir, transaction, condition: None }),
            ShardChange::SettleDirectory(SettleDirectory {
                dir, outcome: DirectoryOutcome::Attached, transaction,
            }),
            ShardChange::CreateWithExtent(CreateWithExtent {
                dir, attributes: NEW, note: "x".into(), extent: new_extent,
            }),
            ShardChange::Undelete(UndeleteFile { dir, key: key(), inode: FILE, name: name(), replace }),
            ShardChange::ReviveDirectory(ReviveDirectory { dir, transaction }),
            ShardChange::LockVersion(LockVersion { dir, name: name(), key: key(), inode: DIR, transaction }),
            ShardChange::RestoreDentry(RestoreDentry { dir, name: name(), key: key(), inode: DIR, transaction }),
            ShardChange::Reserve(ReserveFiles { dir, count: 2 }),
            ShardChange::ReserveName(ReserveName { file, cookie, dir, name: name() }),
            ShardChange::SetXattr(SetXattr {
                inode: FILE, name: xattr_name(), value: vec![1], mode: XattrMode::Create,
            }),
            ShardChange::RemoveXattr(RemoveXattr { inode: FILE, name: xattr_name() }),
            ShardChange::Fix(ShardFix::File { file: FILE }),
            ShardChange::ReportTrees(ReportTrees { reports: vec![report] }),
            ShardChange::SettleTrees(SettleTrees {
                reported: vec![(DIR, Time(1))],
                left: vec![FileWatch { dir, file, version: Time(2) }],
                watched: vec![(Time(3), report)], local: Vec::new() }),
            ShardChange::AdvanceTime(AdvanceTime),
            ShardChange::BeginRepair(BeginRepair { target: target.clone(), exclude: vec![DISK] }),
            ShardChange::FinishRepair(FinishRepair { scratch: DIR, cookie, target, proofs: vec![Some(TAG), None] }),
            ShardChange::ShareExtents(ShareExtents {
                file, cookie, offset: 1, from: FILE, version: FILE, from_cookie: Some(COOKIE),
                start: 2, end: 3,
            }),
            ShardChange::AddReference(AddReference {
                file: FILE, source: EntryName { dir: DIR, name: name() }, transaction,
            }),
            ShardChange::DropReference(DropReference { file: FILE, reference: ReferenceId(2) }),
            ShardChange::ReportReferences(ReportReferences { reports: vec![reference] }),
            ShardChange::SettleReferences(SettleReferences { reported: vec![reference] }),
            ShardChange::AssignToHdd(AssignToHdd { file: FILE, offset: 1 }),
            ShardChange::SetLocks(SetLocks { file, client: 1, continues: true, locks: vec![LOCK] }),
            ShardChange::Commit(CommitContent {
                file, draft: None, client: 2, change: ContentChange::Append(vec![3]),
                mtime: Some(FileTime(4)), quota: QuotaRule::Strict,
            }),
            ShardChange::SaveDraft(SaveDraft {
                file, cookie, content: content(), attributes: NEW, ctime: None, terms: terms(), quota: QuotaRule::Accepted,
            }),
            ShardChange::RenewDraft(RenewDraft { file, cookie, terms: terms() }),
            ShardChange::EndDraft(EndDraft {
                file, cookie, ending: DraftEnding::SetAside, new_name: Some(place()), is_unrecalled: false }),
            ShardChange::WatchFiles(WatchFiles { files: vec![(DIR, FILE)] }),
            ShardChange::SettleAbandoned(SettleAbandoned {
                file, place: place(), step: AbandonedStep::Adopt,
            }),
            ShardChange::ConvertExtent(ConvertExtent {
                file, offset: 1, seen: vec![eggs_proto::BlockId(2)], dir, scratch: FILE, cookie,
            }),
            ShardChange::MarkBlocks(eggs_proto::shard::MarkBlocks {
                file, offset: 1, damaged: vec![BLOCK], intact: Vec::new(),
            }),
            ShardChange::RelinkExtent(eggs_proto::shard::RelinkExtent {
                file, offset: 1, seen: vec![eggs_proto::BlockId(2)],
                content: eggs_proto::shard::FoundContent::Copy { scratch: FILE, cookie },
            }),
            ShardChange::DiscardUnnamed(eggs_proto::shard::DiscardUnnamed {
                relinks: 1, blocks: vec![crate::values::FACTS],
            }),
            ShardChange::MarkDeleted(eggs_proto::shard::MarkDeleted {
                dir, name: name(), expected: Some(FILE.into()), kind: eggs_proto::shard::MarkerKind::Null,
            }),
            ShardChange::DiscardVersion(eggs_proto::shard::DiscardVersion {
                dir, name: name(), inode: FILE, since: Time(1),
            }),
            ShardChange::Delegation(eggs_proto::shard::DelegationBatch {
                directories: vec![dir], holder: 8, stage: eggs_proto::shard::DelegationStage::End,
                changes: vec![shard::DelegatedChange {
                    dir, time: eggs_proto::FileTime(1),
                    action: shard::DelegatedAction::Rename { source: name(), target: name(), inode: FILE },
                }],
            }),
            ShardChange::AllowLongLeases(eggs_proto::shard::AllowLongLeases { dir }),
            shard::BeginSnapshot { tree: dir, name: name(), origin: snapshot::SnapshotOrigin::Schedule, copy_of: None }.into(),
            shard::UpdateSnapshot { snapshot: SNAPSHOT, update: shard::SnapshotUpdate::Delete }.into(),
            shard::ScheduleSnapshots { tree: dir, schedule: Some(SCHEDULE) }.into(),
            shard::FreezeInodes { snapshot: SNAPSHOT, inodes: vec![(dir, image())], departed: vec![file] }.into(),
            shard::RecordEntries {
                snapshot: SNAPSHOT,
                entries: vec![shard::RecordedEntry { dir, name: name(), target: shard::EntryTarget::Gone }],
            }.into(),
            shard::StoreDigests { digests: vec![(file, DIGEST, Default::default())] }.into(),
            shard::ReleaseSnapshot { range: SNAPSHOT.rest_of_chain() }.into(),
            shard::MakeSubdirectory { entry: place(), attributes: NEW, reserved: None }.into(),
            shard::RemoveSubdirectory { entry: place(), dir, condition: None }.into(),
            shard::MoveFile { source: place(), target: place(), replace: Replace::Files }.into(),
            shard::TraceAncestors { dir }.into(),
            shard::DelegateDirectories { holder: 8, directories: vec![dir] }.into(),
            shard::PreallocateExtents { dir, extent: shard::NewExtent::for_preallocation(eggs_proto::StorageClass::Flash.into(), eggs_proto::Scheme::new(1, 1).unwrap(), Vec::new()), count: 2 }.into(),
            {
                let scheme = eggs_proto::Scheme::new(1, 3).unwrap();
                let rule = PlacementRule { class: eggs_proto::StorageClass::Hdd, spread: Spread::Interim, largest: ExtentForm::apart(scheme), is_listed: false };
                let extent = shard::NewExtent::for_preallocation(Placement::Ruled(rule), scheme, Vec::new());
                shard::RestartExtent { file, cookie, offset: 1, extent }.into()
            },
            shard::QueueVersions { dir }.into(),
            shard::ScheduleThinned { tree: dir, schedule: crate::snapshots::THINNED }.into(),
            {
                use eggs_proto::last_use::{UseFingerprint, UseGrain};
                use shard::UseEvent::*;
                let events = [Read(Time(1)), Tracked, Seen(UseFingerprint(2)), ExpiryBegun, ExpiryEnded];
                shard::RecordUses { grain: UseGrain::FINEST, events: events.map(|event| (dir, event)).to_vec() }.into()
            },
            shard::ExpireFile(UnlinkFile::new(dir, name())).into(),
            shard::FreezeAndClean {
                freeze: shard::FreezeInodes { snapshot: SNAPSHOT, inodes: Vec::new(), departed: vec![file] },
                rows: shard::DirtyRows { from: vec![1], until: Time(2) },
            }.into(),
            shard::FillFlashQueues.into(),
            shard::SettleFlashQueues {
                seen: FileTime(1), queues: vec![dir], files: vec![(dir, shard::QueuedFile { written: Time(2), file })],
            }.into(),
        ],
        golden_file("ShardChange")
    );
}

fn place() -> EntryName {
    EntryName {
        dir: DIR,
        name: name(),
    }
}

fn content() -> NewContent {
    NewContent {
        file: FILE,
        cookie: COOKIE,
        last: LastContent::Inline(vec![1]),
    }
}

fn terms() -> DraftTerms {
    DraftTerms {
        owner: 2,
        place: place(),
        replaces: Some(FILE),
        at_deadline: DraftEnding::SetAside,
    }
}

#[test]
fn commit_draft_and_lock_parts_are_pinned() {
    let base = ATTRIBUTES.content();
    pin!(
        ContentChange[Append, Extend, Replace, AppendTo, Edit],
        [
            ContentChange::Append(vec![1]),
            ContentChange::Extend { base, start: 2, content: content() },
            ContentChange::Replace {
                base: Some(base), content: content(), place: place(), keep: KeepOld::Sometimes,
            },
            ContentChange::AppendTo { base, bytes: vec![2] },
            ContentChange::Edit(Box::new(PageEdit {
                base, kept: 3, size: 4, ranges: vec![5..6, 7..8], content: content(), place: place(),
                keep: KeepOld::Always,
            })),
        ],
        expect![[r#"
            Append 000101
            Extend 0181868080808080081102818680808080800804000101
            Replace 02018186808080808008118186808080808008040001018184808080808004016e01
            AppendTo 038186808080808008110102
            Edit 04818680808080800811030402050607088186808080808008040001018184808080808004016e00
        "#]]
    );
    pin!(
        QuotaRule[Strict, Accepted],
        [QuotaRule::Strict, QuotaRule::Accepted],
        expect![[r#"
            Strict 00
            Accepted 01
        "#]]
    );
    pin!(
        KeepOld[Always, Sometimes],
        [KeepOld::Always, KeepOld::Sometimes],
        expect![[r#"
            Always 00
            Sometimes 01
        "#]]
    );
    pin!(
        DraftEnding[Show, SetAside],
        [DraftEnding::Show, DraftEnding::SetAside],
        expect![[r#"
            Show 00
            SetAside 01
        "#]]
    );
    let access = DraftAccess {
        cookie: Cookie(4),
        at_deadline: DraftEnding::SetAside,
    };
    assert_eq!(hex(&bytes_of(&access)), "0401");
    pin!(
        AbandonedStep[Check, Adopt, Expire],
        [AbandonedStep::Check, AbandonedStep::Adopt, AbandonedStep::Expire],
        expect![[r#"
            Check 00
            Adopt 01
            Expire 02
        "#]]
    );
    pin!(
        LockSpace[Flock, Record, Turn, Open, Recall],
        [LockSpace::Flock, LockSpace::Record, LockSpace::Turn, LockSpace::Open, LockSpace::Recall],
        expect![[r#"
            Flock 00
            Record 01
            Turn 02
            Open 03
            Recall 04
        "#]]
    );
    pin!(
        LockKind[Shared, Exclusive],
        [LockKind::Shared, LockKind::Exclusive],
        expect![[r#"
            Shared 00
            Exclusive 01
        "#]]
    );
    pin!(
        EditPolicy[Off, Append, On],
        [EditPolicy::Off, EditPolicy::Append, EditPolicy::On],
        expect![[r#"
            Off 00
            Append 01
            On 02
        "#]]
    );
}

#[test]
fn changes_that_the_last_release_lacks_need_a_feature() {
    /// The number of kinds that release 0.3.0 can decode.
    const RELEASED: usize = 79;
    let lines = include_str!("../../../../golden/messages/ShardChange.txt").lines();
    for line in lines.skip(RELEASED) {
        let (kind, hex) = line.split_once(' ').unwrap();
        let change: ShardChange =
            eggs_proto::decode(&hex_simd::decode_to_vec(hex).unwrap()).unwrap();
        assert!(change.feature().is_some(), "{kind}");
    }
}
