//! What a shard answers, and the parts of its messages.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{FsckPage, ReportedTree, TreeCursor, TreeFsckPage};
use eggs_proto::shard::{
    CommittedFile, DirectoryInfo, DirectoryOutcome, ExtentPage, FilePlace, GarbageBlock,
    GarbagePage, GetUsage, InodePage, JobProgress, LeaseRequest, ListEntry, ListingPage,
    LockPurpose, LockedDentry, NewDentry, NewTransient, OldVersion, PlacedBlock, QueryRoute,
    RecallId, RecallRequest, ReleaseAction, RemoveDirectory, Replace, ShardCall, ShardChange,
    ShardQuery, ShardReply, ShardRequest, SharedExtents, StartedFile, SymlinkTarget, TransientInfo,
    TransientPage, Urgency, Usage, VersionPage, WalkedPath, XattrValue,
};
use eggs_proto::tree::TreeTotals;
use eggs_proto::*;
use expect_test::expect;

use crate::snapshots::{DIGEST, LINEAGE, SCHEDULE, SNAPSHOT, snapshot_info};
use crate::values::{
    ATTRIBUTES, COOKIE, DENTRY, DIR, FACTS, FILE, ID, LOCK, TAG, extent, name, version_key,
    xattr_name,
};
use crate::{bytes_of, hex};

#[test]
fn shard_replies_are_pinned() {
    let (more, name) = (true, name());
    let info = DirectoryInfo {
        attributes: ATTRIBUTES,
        parent: DIR,
        policies: Vec::new(),
        removed: true,
        versions: 1,
        has_retention_lock: true,
        acl: Default::default(),
    };
    let version = OldVersion {
        key: version_key(),
        removed: Time(1),
        removed_steady: Time(1),
        inode: FILE,
        owned: true,
        collecting: false,
        reference: None,
        kind: eggs_proto::shard::VersionKind::Discarded,
    };
    let transient = TransientInfo {
        file: FILE,
        deadline: Time(1),
        size: 2,
        note: "x".into(),
        draft: Some(EntryName {
            dir: DIR,
            name: name.clone(),
        }),
    };
    let garbage = GarbageBlock {
        facts: FACTS,
        write_expiry: Time(1),
        capability: None,
    };
    let placed = PlacedBlock {
        index: 1,
        facts: FACTS,
        expiry: Time(2),
        capability: TAG,
    };
    let usage = Usage {
        files: 1,
        directories: 2,
        transients: 3,
        bytes: 4,
        physical_bytes: 5,
        garbage_blocks: 6,
        now: Time(7),
        logged: Time(6),
        changed: FileTime(8),
        counts: eggs_proto::shard::ChangeCounts {
            versions: 9,
            retention_policies: 10,
            age_policies: 11,
            moves: 12,
            snapshots: 13,
        },
    };
    let entry = ListEntry {
        hash: NameHash(1),
        name,
        dentry: DENTRY,
    };
    pin!(
        ShardReply[
            Done, Dentry, Attributes, Listing, Target, Extents, Directory, Versions, Transients,
            Inodes, Garbage, Usage, Transient, Placed, Published, Progress, DentryLocked, Walked,
            Started, Reserved, Xattr, Xattrs, Fsck, Tree, TreesTaken, TreeFsck, Shared, Leased,
            Committed, LockConflict, Recall, Watched,
            Owners, Sorted, Delegated,
            Snapshot, Frozen, Catalog, Snapshots, FrozenInodes, FrozenEntries, HeldSpace, Quotas,
            Removed, Renamed, Ancestors, Preallocated, ManyLeased, Quiet, Images, HoldingFiles, Settled,
            Settings, Forms, Schedule, Uses, LoggedReads, FlashQueue,
        ],
        [
            ShardReply::Done,
            ShardReply::Dentry(DENTRY),
            ShardReply::Attributes(ATTRIBUTES),
            ShardReply::Listing(ListingPage { entries: vec![entry], more }),
            ShardReply::Target(SymlinkTarget(vec![1])),
            ShardReply::Extents(ExtentPage { extents: vec![extent()], more, content: ATTRIBUTES.content() }),
            ShardReply::Directory(info),
            ShardReply::Versions(VersionPage { versions: vec![version], more }),
            ShardReply::Transients(TransientPage { transients: vec![transient], more, now: Time(1) }),
            ShardReply::Inodes(InodePage { inodes: vec![FILE], more }),
            ShardReply::Garbage(GarbagePage { blocks: vec![garbage], more, forwards: vec![(eggs_proto::BlockId(1), crate::values::forward())] }),
            ShardReply::Usage(usage),
            ShardReply::Transient(NewTransient { file: FILE, cookie: COOKIE }),
            ShardReply::Placed(vec![placed]),
            ShardReply::Published(NewDentry { inode: FILE, created: Time(1) }),
            ShardReply::Progress(JobProgress { finished: true }),
            ShardReply::DentryLocked(LockedDentry { inode: Some(FILE) }),
            ShardReply::Walked(WalkedPath { dentries: vec![DENTRY], refusal: Some(Refusal::NotFound) }),
            ShardReply::Started(StartedFile { file: FILE, cookie: COOKIE, blocks: vec![placed] }),
            ShardReply::Reserved(vec![(FILE, COOKIE)]),
            ShardReply::Xattr(XattrValue(vec![1])),
            ShardReply::Xattrs(vec![Xattr { name: xattr_name(), value: vec![1] }]),
            ShardReply::Fsck(FsckPage::default()),
            ShardReply::Tree(TreeTotals::default()),
            ShardReply::TreesTaken(vec![true, false]),
            ShardReply::TreeFsck(TreeFsckPage {
                reported: vec![ReportedTree {
                    dir: DIR,
                    parent: InodeId::ROOT,
                    totals: TreeTotals::default(),
                }],
                known: Vec::new(),
                next: Some(TreeCursor::Directory(DIR)),
            }),
            ShardReply::Shared(SharedExtents { end: 1 }),
            ShardReply::Leased(None),
            ShardReply::Committed(CommittedFile { attributes: ATTRIBUTES, away: Some(FILE), shown: None }),
            ShardReply::LockConflict(Some(LOCK)),
            ShardReply::Recall(Some(shard::Recall { id: RecallId(1), directories: Some(vec![DIR]) })),
            ShardReply::Watched(Vec::new()),
            ShardReply::Owners(shard::FileOwners { stage: shard::FileStage::Moved, dirs: vec![FILE], content: vec![shard::ContentPart::whole(FILE)], trees: vec![DIR] }),
            ShardReply::Sorted(shard::SortedPage {
                own: ATTRIBUTES,
                own_xattr: Some(vec![1]),
                entries: vec![shard::SortedEntry {
                    name: crate::values::name(),
                    dentry: Some(DENTRY),
                    xattr: Some(vec![2]),
                }],
                more,
            }),
            ShardReply::Delegated(vec![shard::DelegatedDirectory { dir: DIR, has_reservations: true, is_removable: false }]),
            ShardReply::Snapshot(snapshot_info().into()),
            ShardReply::Frozen(vec![FILE]),
            ShardReply::Catalog(snapshot::SnapshotCatalog { snapshots: vec![snapshot_info()], schedule: Some(SCHEDULE), history: vec![LINEAGE.identity], newest: Some(LINEAGE), last_root: Some(SNAPSHOT.root) }),
            ShardReply::Snapshots(vec![SNAPSHOT.rest_of_chain()]),
            ShardReply::FrozenInodes(vec![shard::FrozenInode {
                attributes: ATTRIBUTES, source: FILE, xattrs: Vec::new(), digest: Some(DIGEST), detail: Default::default() }]),
            ShardReply::FrozenEntries(shard::FrozenPage {
                entries: vec![shard::FrozenEntry { name: crate::values::name(), inode: DIR, details: shard::EntryDetails::Elsewhere }],
                next: Some(vec![1]),
            }),
            ShardReply::HeldSpace(shard::HeldSpacePage { trees: vec![(DIR, Default::default())], next: Some((DIR, FILE)) }),
            ShardReply::Quotas(vec![QuotaUse::new(Quota { dir: DIR, limits: QuotaLimits { bytes_max: Some(5), files_max: None, counts_old: true } }, TreeTotals::default())]),
            ShardReply::Removed(Time(1)),
            ShardReply::Renamed(Some(shard::NewDentry { inode: FILE, created: Time(1) })),
            ShardReply::Ancestors(shard::Ancestors(vec![DIR])),
            ShardReply::Preallocated(vec![shard::StartedFile { file: FILE, cookie: COOKIE, blocks: Vec::new() }]),
            ShardReply::ManyLeased(vec![None]),
            ShardReply::Quiet(vec![shard::QuietShard { shard: eggs_proto::ShardId(3), applied: 4 }]),
            ShardReply::Images(Default::default()),
            ShardReply::HoldingFiles(vec![shard::HoldingFile { tree: DIR, frozen: FILE }]),
            ShardReply::Settled(shard::DraftSuccessor(Some(FILE))),
            ShardReply::Settings({
                use eggs_proto::DirectorySetting::*;
                eggs_proto::DirectorySettings([RetentionLock, Audit, IdentityRoot, Quota, Policy, Schedule, Snapshots].into())
            }),
            ShardReply::Forms(eggs_proto::redundancy::ExtentForms {
                rows: eggs_proto::redundancy::RedundancyPolicy::default().forms(&Default::default())[..1].to_vec(),
                space: eggs_proto::redundancy::UsableSpace { writable_bytes: 1, stored_bytes: 2, reserved_bytes: 3, limit: None },
            }),
            ShardReply::Schedule(Some(crate::snapshots::THINNED)),
            ShardReply::Uses(eggs_proto::shard::UseRecords { steady: Time(1), restore: 2, records: vec![
                Some(eggs_proto::last_use::UseRecord { date: Time(3), until: Time(4), fingerprint: Default::default(), is_expiring: true }),
            ] }),
            ShardReply::LoggedReads(eggs_proto::shard::LoggedReads { log: 1, reads: vec![(DIR, Time(2))] }),
            ShardReply::FlashQueue(eggs_proto::shard::FlashQueuePage {
                files: vec![eggs_proto::shard::QueuedFile { written: Time(1), file: FILE }], more: true,
            }),
        ],
        expect![[r#"
            Done 00
            Dentry 0181868080808080081a00
            Attributes 0281868080808080081112021314152c2e3032818680808080800800
            Listing 030101016e81868080808080081a0001
            Target 040101
            Extents 05011d1e02000101018020010a090b0101001f01818680808080800811
            Directory 0681868080808080081112021314152c2e303281868080808080080081848080808080040001010100
            Versions 07011b016e1c010181868080808080080100000101
            Transients 0801818680808080800801020178018184808080808004016e0101
            Inodes 0901818680808080800801
            Garbage 0a01090a80200b01000101010181868080808080080101000180200101020302010100018020010405
            Usage 0b010203040506070610090a0b0c0d
            Transient 0c818680808080800804
            Placed 0d0101090a80200b0208080808080808080808080808080808
            Published 0e818680808080800801
            Progress 0f01
            DentryLocked 10018186808080808008
            Walked 110181868080808080081a000100
            Started 128186808080808008040101090a80200b0208080808080808080808080808080808
            Reserved 1301818680808080800804
            Xattr 140101
            Xattrs 150103752e780101
            Fsck 1600000000000000
            Tree 170000000000000000
            TreesTaken 18020100
            TreeFsck 19018184808080808004808080808080800400000000000000000001008184808080808004
            Shared 1a01
            Leased 1b00
            Committed 1c81868080808080081112021314152c2e303281868080808080080001818680808080800800
            LockConflict 1d0101020301
            Recall 1e010101018184808080808004
            Watched 1f00
            Owners 200201818680808080800801008186808080808008018184808080808004
            Sorted 2181868080808080081112021314152c2e303281868080808080080001010101016e0181868080808080081a0001010201
            Delegated 220181848080808080040100
            Snapshot 2381848080808080048184808080808006016e020001020301001112010909090909090909090909090909090909090909090909090909090909090909048184808080808004818480808080800601048184808080808004818480808080800605010607
            Frozen 24018186808080808008
            Catalog 250181848080808080048184808080808006016e02000102030100111201090909090909090909090909090909090909090909090909090909090909090904818480808080800481848080808080060104818480808080800481848080808080060501060701010201048184808080808004818480808080800601048184808080808004818480808080800601048184808080808004818480808080800605018184808080808006
            Snapshots 2601818480808080800481848080808080068002
            FrozenInodes 270181868080808080081112021314152c2e303281868080808080080081868080808080080001090909090909090909090909090909090909090909090909090909090909090900
            FrozenEntries 2801016e818480808080800400010101
            HeldSpace 29018184808080808004000000000181848080808080048186808080808008
            Quotas 2a0181848080808080040105000100000000
            Removed 2b01
            Renamed 2c01818680808080800801
            Ancestors 2d018184808080808004
            Preallocated 2e0181868080808080080400
            ManyLeased 2f0100
            Quiet 30010304
            Images 31000000000000
            HoldingFiles 320181848080808080048186808080808008
            Settled 33018186808080808008
            Settings 340700010203040506
            Forms 35018080040104000001010400010000010401000101040001000001020300
            Schedule 3601010203040506
            Uses 370102010103040001
            LoggedReads 380101818480808080800402
            FlashQueue 390101818680808080800801
        "#]]
    );
}

#[test]
fn shard_message_parts_are_pinned() {
    pin!(
        ShardRequest[Query, Change, Lease, AwaitRecall, Quotas, Leases, QuietShards, ReadLog],
        [
            ShardRequest::Query {
                route: QueryRoute::Leader,
                place: Some(FilePlace::Name(EntryName { dir: DIR, name: name() })),
                query: ShardQuery::Usage(GetUsage),
            },
            ShardRequest::Change {
                id: ID,
                client: None,
                place: Some(FilePlace::Writer(COOKIE)),
                change: ShardChange::RemoveDirectory(RemoveDirectory { dir: DIR }), urgency: Urgency::Immediate },
            ShardRequest::Lease(LeaseRequest { client: 8, dir: DIR, known: 9, names_max: 10, detail: shard::LeaseDetail::Extents, recall_owner: Some(11) }),
            ShardRequest::AwaitRecall(RecallRequest { owner: 8, answered: Some(RecallId(7)) }),
            ShardRequest::Quotas(DIR),
            ShardRequest::Leases(Vec::new()),
            ShardRequest::QuietShards,
            ShardRequest::ReadLog(eggs_proto::shard::ReadLogRequest::Report(vec![DIR])),
        ],
        expect![[r#"
            Query 000001008184808080808004016e0c
            Change 0106070001010400158184808080808004
            Lease 02088184808080808004090a01010b
            AwaitRecall 03080107
            Quotas 048184808080808004
            Leases 0500
            QuietShards 06
            ReadLog 0700018184808080808004
        "#]]
    );
    pin!(
        QueryRoute[Leader, AnyReplica, DelegationHolder, Unrecalled],
        [QueryRoute::Leader, QueryRoute::AnyReplica, QueryRoute::DelegationHolder(8), QueryRoute::Unrecalled],
        expect![[r#"
            Leader 00
            AnyReplica 01
            DelegationHolder 0208
            Unrecalled 03
        "#]]
    );
    pin!(
        Replace[Never, Files, Exchange],
        [Replace::Never, Replace::Files, Replace::Exchange],
        expect![[r#"
            Never 00
            Files 01
            Exchange 02
        "#]]
    );
    pin!(
        LockPurpose[Source, Target, Link, SetAside],
        [
            LockPurpose::Source { expected: Some(FILE) },
            LockPurpose::Target { replace: Replace::Files, kind: InodeKind::Symlink },
            LockPurpose::Link { expected: Some(FILE) },
            LockPurpose::SetAside,
        ],
        expect![[r#"
            Source 00018186808080808008
            Target 010102
            Link 02018186808080808008
            SetAside 03
        "#]]
    );
    pin!(
        ReleaseAction[Keep, Set, RemoveMoved, RemoveDeleted, SetLink, KeepLinked, SetAside],
        [
            ReleaseAction::Keep,
            ReleaseAction::Set { inode: FILE },
            ReleaseAction::RemoveMoved,
            ReleaseAction::RemoveDeleted,
            ReleaseAction::SetLink { file: FILE },
            ReleaseAction::KeepLinked,
            ReleaseAction::SetAside { file: FILE, successor: Some(FILE) },
        ],
        expect![[r#"
            Keep 00
            Set 018186808080808008
            RemoveMoved 02
            RemoveDeleted 03
            SetLink 048186808080808008
            KeepLinked 05
            SetAside 068186808080808008018186808080808008
        "#]]
    );
    pin!(
        DirectoryOutcome[Attached, Removed, Moved],
        [
            DirectoryOutcome::Attached,
            DirectoryOutcome::Removed,
            DirectoryOutcome::Moved { parent: DIR },
        ],
        expect![[r#"
            Attached 00
            Removed 01
            Moved 028184808080808004
        "#]]
    );
    let request = ShardRequest::query(QueryRoute::Leader, ShardQuery::Usage(GetUsage));
    let call = ShardCall {
        shard: ShardId(200),
        request,
    };
    expect!["c80000000c"].assert_eq(&hex(&bytes_of(&call)));
}
