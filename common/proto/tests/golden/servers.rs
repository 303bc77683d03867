//! Messages of the other servers.

use eggs_proto::activity::{ActivityReport, ClientName, DiskDevice, ProcessDescription, Traffic};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest, CdcStatus, EntryName};
use eggs_proto::fsck::{CdcFsckPage, RunningTransaction};
use eggs_proto::image::{PieceId, StateKey, TableDigest};
use eggs_proto::meta::{
    GroupMembers, MemberStep, MetaReply, MetaRequest, PinnedGroup, ReplicaInfo, ReplicaProgress,
    RestoreState, RestoreStep, Standing, StateDigest, StatePiece, Wait,
};
use eggs_proto::registry::*;
use eggs_proto::shard::Replace;
use eggs_proto::sign_in::{CodeExchange, TokenHash};
use eggs_proto::trouble::{PathFault, RepairWait, Trouble};
use eggs_proto::upgrade::{Admission, ProcessVersion, ProgramVersion, UpgradeStatus};
use eggs_proto::*;
use expect_test::expect;

use crate::settings::{RATES, WORK, all_settings};
use crate::values::{DIR, DISK, FILE, ID, NEW, TRANSACTION, name, version_key};
use crate::{bytes_of, golden_file, hex, locations};
use eggs_proto::settings::{AuditScope, SettingChange};

const USE_POLICY: eggs_proto::last_use::UsePolicy = eggs_proto::last_use::UsePolicy {
    expiry: Some(eggs_proto::last_use::UseExpiry {
        after_ms: 2,
        depth: Some(1),
    }),
};

#[test]
fn cdc_messages_are_pinned() {
    let entry = || EntryName {
        dir: DIR,
        name: name(),
    };
    let operation = CdcOperation::RemoveDirectory {
        entry: entry(),
        condition: None,
    };
    pin!(
        CdcRequest[Run, Status, Fsck, FixParent],
        [
            CdcRequest::Run { id: ID, operation },
            CdcRequest::Status,
            CdcRequest::Fsck { after: Some(DIR), limit: 1 },
            CdcRequest::FixParent { dir: DIR, known: None, parent: Some(DIR) },
        ],
        golden_file("CdcRequest")
    );
    pin!(
        CdcOperation[MakeDirectory, RemoveDirectory, Rename, UndeleteDirectory, Link, SetAside],
        [
            CdcOperation::MakeDirectory { entry: entry(), attributes: NEW, shard: None, default_acl: Default::default() },
            CdcOperation::RemoveDirectory { entry: entry(), condition: None },
            CdcOperation::Rename { source: entry(), target: entry(), replace: Replace::Never },
            CdcOperation::UndeleteDirectory { entry: entry(), key: version_key(), inode: DIR },
            CdcOperation::Link { file: FILE, source: entry(), target: entry() },
            CdcOperation::SetAside { file: FILE, place: entry() },
        ],
        golden_file("CdcOperation")
    );
    let fsck = CdcFsckPage {
        parents: vec![(DIR, InodeId::ROOT)],
        running: vec![RunningTransaction {
            transaction: TRANSACTION,
            inodes: vec![DIR],
        }],
        more: true,
        ..CdcFsckPage::default()
    };
    pin!(
        CdcReply[Done, Made, Status, Fsck],
        [
            CdcReply::Done,
            CdcReply::Made(DIR),
            CdcReply::Status(CdcStatus { running: vec![TRANSACTION], finished: 1 }),
            CdcReply::Fsck(fsck),
        ],
        expect![[r#"
            Done 00
            Made 018184808080808004
            Status 02010501
            Fsck 03000181848080808080048080808080808004010501818480808080800401
        "#]]
    );
}

fn program() -> ProgramVersion {
    ProgramVersion {
        version: "1".into(),
        levels: LevelRange {
            oldest: FeatureLevel(1),
            newest: FeatureLevel(3),
        },
    }
}

const SKEW: clock::ClockSkew = clock::ClockSkew { ahead_ms: -1 };

fn replica_report(node: NodeId) -> eggs_proto::replicas::ReplicaReport {
    use eggs_proto::replicas::{ReplicaReport, ReplicaTrouble, StorePosition, TroubleKind};
    let (group, kind) = (GroupId(3), TroubleKind::Lags);
    ReplicaReport {
        position: Some(StorePosition { run: 1, batch: 2 }),
        troubles: vec![ReplicaTrouble { group, node, kind }],
        equal: vec![GroupId(4)],
    }
}

fn members() -> GroupMembers {
    GroupMembers {
        group: GroupId(1),
        version: 2,
        voters: vec![NodeId::new(ProcessRole::Shard, 3)],
    }
}

#[test]
fn replica_messages_are_pinned() {
    let node = NodeId::new(ProcessRole::Shard, 3);
    let group = GroupId(1);
    pin!(
        MetaRequest[
            Replicas, Transfer, Change, Standing, Barrier, Pin, Piece, Unpin, Restore, Digest, DigestOf,
            Space,
            Recovery, Capture, Refresh, TrackChanges, ChangesSince,
        ],
        [
            MetaRequest::Replicas { group: Some(group) },
            MetaRequest::Transfer { group, to: node },
            MetaRequest::Change { group, change: MemberStep::Settle },
            MetaRequest::Standing,
            MetaRequest::Barrier { pin: 1, ms: 300 },
            MetaRequest::Pin { pin: 300 },
            MetaRequest::Piece {
                pin: 1,
                group,
                after: Some(StateKey { table: 17, key: vec![1, 2] }),
                known: Some(PieceId([7; 32])),
            },
            MetaRequest::Unpin { pin: 1 },
            MetaRequest::Restore { group, restore: 2, step: RestoreStep::Begin },
            MetaRequest::Digest { group, id: 3 },
            MetaRequest::DigestOf { group, id: 3 },
            MetaRequest::Space,
            MetaRequest::Recovery(eggs_proto::recovery::RecoveryStep::Survey),
            MetaRequest::Capture { pin: 1, shard: ShardId(2), query: shard::CaptureQuery::Differences { dir: DIR, after: None } },
            MetaRequest::Refresh,
            MetaRequest::TrackChanges { mark: 2 },
            MetaRequest::ChangesSince { mark: 2, group },
        ],
        expect![[r#"
            Replicas 000101
            Transfer 01018380808010
            Change 020103
            Standing 03
            Barrier 0401ac02
            Pin 05ac02
            Piece 0601010111020102010707070707070707070707070707070707070707070707070707070707070707
            Unpin 0701
            Restore 08010201
            Digest 090103
            DigestOf 0a0103
            Space 0b
            Recovery 0c01
            Capture 0d010201818480808080800400
            Refresh 0e
            TrackChanges 0f02
            ChangesSince 100201
        "#]]
    );
    pin!(
        RestoreStep[Look, Begin, Part, End],
        [
            RestoreStep::Look,
            RestoreStep::Begin,
            RestoreStep::Part { sequence: 3, chunk: vec![1, 2].into() },
            RestoreStep::End { parts: 4 },
        ],
        expect![[r#"
            Look 00
            Begin 01
            Part 0203020102
            End 0304
        "#]]
    );
    pin!(
        RestoreState[Empty, InUse, Under, Done, Unreadable],
        [
            RestoreState::Empty,
            RestoreState::InUse,
            RestoreState::Under { restore: 2, next: 3 },
            RestoreState::Done { restore: 2 },
            RestoreState::Unreadable,
        ],
        expect![[r#"
            Empty 00
            InUse 01
            Under 020203
            Done 0302
            Unreadable 04
        "#]]
    );
    pin!(
        MemberStep[AddLearner, Promote, Remove, Settle],
        [
            MemberStep::AddLearner(node),
            MemberStep::Promote { add: node, remove: Some(node) },
            MemberStep::Remove(node),
            MemberStep::Settle,
        ],
        expect![[r#"
            AddLearner 008380808010
            Promote 018380808010018380808010
            Remove 028380808010
            Settle 03
        "#]]
    );
    let info = ReplicaInfo {
        group,
        term: 2,
        leader: Some(node),
        last_log: 3,
        applied: 4,
        version: 5,
        voters: vec![node],
        changing: true,
        learners: vec![],
        progress: vec![ReplicaProgress {
            node,
            matched: Some(6),
            heard_ms: None,
        }],
    };
    pin!(
        MetaReply[Done, Replicas, Waits, Standing, Pinned, Piece, Restoring, Digest, Space,
            Survey, BarrierSet, Captured, Changed,
        ],
        [
            MetaReply::Done,
            MetaReply::Replicas(vec![info]),
            MetaReply::Waits(Wait::Busy),
            MetaReply::Standing(Standing::Started { founders: vec![1] }),
            MetaReply::Pinned(vec![PinnedGroup { group, term: 2, index: 3 }]),
            MetaReply::Piece(StatePiece {
                id: PieceId([7; 32]),
                bytes: Some(vec![1, 2].into()),
                next: None,
            }),
            MetaReply::Restoring(RestoreState::InUse),
            MetaReply::Digest(Some(StateDigest {
                index: 4,
                tables: vec![TableDigest { table: 17, rows: 2, digest: 1 }],
            })),
            MetaReply::Space(SpaceReport::default()),
            MetaReply::Survey(crate::recovery::survey()),
            MetaReply::BarrierSet(vec![(group, 2)]),
            MetaReply::Captured(shard::CaptureReply::Images(Vec::new())),
            MetaReply::Changed(Some({
                use eggs_proto::changed_rows::{ChangedRows, RowPosition};
                let mut changed = ChangedRows::default();
                changed.add_range([RowPosition::of_row(17, &[1]), RowPosition::end_of(17)]);
                changed
            })),
        ],
        expect![[r#"
            Done 00
            Replicas 010101020183808080100304050183808080100100018380808010010600
            Waits 0200
            Standing 03010101
            Pinned 0401010203
            Piece 0507070707070707070707070707070707070707070707070707070707070707070102010200
            Restoring 0601
            Digest 07010401110201
            Space 08000000
            Survey 09010203040105060701080101010101010103613a3100
            BarrierSet 0a010102
            Captured 0b0000
            Changed 0c0101110100000000000000000000000000000000000000000000000000000000000011ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff
        "#]]
    );
    pin!(
        Standing[New, Started],
        [
            Standing::New { incarnation: 1 },
            Standing::Started { founders: vec![2] },
        ],
        expect![[r#"
            New 0001
            Started 010102
        "#]]
    );
    pin!(
        Wait[Busy, Behind, NotMember, NoMajority, TooMany],
        [
            Wait::Busy,
            Wait::Behind(node),
            Wait::NotMember(node),
            Wait::NoMajority,
            Wait::TooMany,
        ],
        expect![[r#"
            Busy 00
            Behind 018380808010
            NotMember 028380808010
            NoMajority 03
            TooMany 04
        "#]]
    );
}

fn latencies() -> DiskLatencies {
    let latency = |count| Latency {
        count,
        p50_us: 2,
        p95_us: 3,
        p99_us: 300,
    };
    DiskLatencies {
        disk_id: DISK,
        reads: latency(1),
        writes: latency(7),
    }
}

fn identity() -> ClientIdentity {
    ClientIdentity {
        name: "x".into(),
        serial: 300,
        roots: vec![IdentityRoot {
            dir: DIR,
            right: AccessRight::Write,
        }],
        uids: vec![1000],
        gids: Vec::new(),
        renewal: RenewalRule::ByOperator,
        expires: Time(2),
    }
}

fn description() -> ProcessDescription {
    let device = DiskDevice {
        directory: "d".into(),
        device: "v".into(),
        ..DiskDevice::default()
    };
    ProcessDescription {
        host: "h".into(),
        run: 1,
        disks: vec![(DISK, device)],
    }
}

fn activity() -> ActivityReport {
    let traffic = Traffic {
        read_bytes: 1,
        written_bytes: 2,
        reads: 3,
        writes: 4,
        others: 5,
    };
    let client = ClientName {
        address: "a".into(),
        program: "p".into(),
        identity: None,
        uid: None,
    };
    ActivityReport {
        elapsed_ms: 10,
        traffic,
        queries: vec![6],
        changes: Vec::new(),
        clients: vec![(client, traffic)],
        clients_total: 7,
        directories: Vec::new(),
    }
}

#[test]
fn registry_messages_are_pinned() {
    let node = NodeId::new(ProcessRole::Blocks, 1);
    let registration = DiskRegistration {
        disk_id: DISK,
        key: DiskKey::new([1; 32]),
        domain: FailureDomainId(2),
        class: StorageClass::Flash,
    };
    let report = DiskFigures {
        disk_id: DISK,
        capacity_bytes: 1,
        available_bytes: 2,
        used_bytes: 3,
        blocks: 4,
        io_errors: 5,
        fenced: true,
    };
    let space = SpaceReport {
        level: SpaceLevel::Low,
        available_bytes: 2,
        capacity_bytes: 3,
    };
    let in_use = SchemeInUse {
        class: StorageClass::Flash,
        scheme: Scheme {
            data: 10,
            parity: 4,
        },
    };
    let limits = QuotaLimits {
        bytes_max: Some(1),
        files_max: None,
        counts_old: false,
    };
    let (address, state) = ("a:1".to_string(), DiskState::Stale);
    let groups = vec![(GroupId(1), vec![node])];
    let (code, session) = (TokenHash([1; 32]), TokenHash([2; 32]));
    assert_eq!(hex(&bytes_of(&GetHealth.into_call(Some(ID)))), "03010607");
    pin!(
        RegistryRequest[
            GetMap, GetMapPart, GetLastKnown, GetHealth, GetDataStatus, ListWork, GetUpgradeStatus,
            ListLostProcesses, ReportProgram, RegisterNode, DescribeNode, ReportMetricsAddress,
            Heartbeat, ClaimLocation, ClaimName, ConfirmName, NameSuccessor, RetireNode,
            ReportMembers, ReportReplicas, GetStorePosition, ReportSpace, ReportSchemes,
            ReplaceSchemes, ReportWork, NoteData, GetClock, ReportClock, GetKeys,
            SetDiskState, ListDisks, ListReviews, NoteReview, ReportDamage,
            ListDamageReporters, GetSettings, ChangeSetting, SetQuota, RaiseLevel, NoteRecovery,
            ListIdentities, IssueIdentity, RenewIdentity, RevokeIdentity, GetRateAllowance,
            ListCertificates, ChangeCertificates, IssueSignInCode, SignIn, SignOut, VerifyToken,
            IssueMetricsToken, RevokeMetricsToken, ListMetricsTokens, ReportScheduledJob,
            ListScheduledJobs, GetLoadSources, ReportTroubles, SetUsePolicy, ListTrackedTrees,
        ],
        [
            GetMap { known: Some(Epoch(1)), known_fills: None, is_poll: false }.into(),
            eggs_proto::MapPart::Named { nodes: vec![node], disks: vec![DISK] }.into(),
            GetLastKnown.into(),
            GetHealth.into(),
            GetDataStatus.into(),
            ListWork.into(),
            GetUpgradeStatus.into(),
            ListLostProcesses.into(),
            ReportProgram { node, program: program() }.into(),
            RegisterNode { node, address: address.clone(), groups, disks: vec![registration] }.into(),
            DescribeNode { node, description: description() }.into(),
            ReportMetricsAddress { node, address: Some(address.clone()) }.into(),
            Heartbeat {
                report: ProcessReport { node, leads: vec![GroupId(1)], disks: vec![report] },
                version: 3,
                since: Some(2),
                latencies: vec![latencies()],
                activity: Some(activity().into()),
                clock_and_trust: Some((eggs_proto::Time(4), eggs_proto::Checksum(5))),
            }.into(),
            locations::claim(node).into(),
            ClaimName { node, incarnation: 1 }.into(),
            ConfirmName(ClaimName { node, incarnation: 1 }).into(),
            NameSuccessor { node, was: Some(2), incarnation: 1 }.into(),
            RetireNode { node }.into(),
            ReportMembers { node, groups: vec![members()] }.into(),
            ReportReplicas { node, report: replica_report(node) }.into(),
            GetStorePosition { node }.into(),
            ReportSpace { node, report: space }.into(),
            ReportSchemes { node, in_use: vec![in_use] }.into(),
            ReplaceSchemes(ReportSchemes { node, in_use: vec![in_use] }).into(),
            ReportWork { node, progress: vec![(WORK.kind, WORK.progress)] }.into(),
            damage::DataEvent::OtherPolicy.into(),
            GetClock.into(),
            ReportClock { node, skew: Some(SKEW) }.into(),
            GetKeys { disks: vec![DISK] }.into(),
            SetDiskState { disk_id: DISK, state }.into(),
            ListDisks { after: Some(DISK) }.into(),
            ListReviews.into(),
            locations::progress().into(),
            ReportDamage(node).into(),
            ListDamageReporters.into(),
            GetSettings.into(),
            SettingChange::Watch(DIR, AuditScope::Changes).into(),
            SetQuota { dir: InodeId::ROOT, limits: Some(limits) }.into(),
            RaiseLevel { level: FeatureLevel(2) }.into(),
            crate::recovery::plan().into(),
            ListIdentities.into(),
            IssueIdentity { identity: identity() }.into(),
            RenewIdentity { identity: identity() }.into(),
            RevokeIdentity { name: "x".into() }.into(),
            GetRateAllowance { client: 1, demand: RATES }.into(),
            ListCertificates.into(),
            crate::certificates::USE_TOKEN.into(),
            IssueSignInCode(code).into(),
            CodeExchange { code, session }.into(),
            SignOut(session).into(),
            VerifyToken(session).into(),
            IssueMetricsToken { name: "x".into(), token: code }.into(),
            RevokeMetricsToken("x".into()).into(),
            ListMetricsTokens.into(),
            crate::jobs::report().into(),
            ListScheduledJobs.into(),
            GetLoadSources.into(),
            eggs_proto::trouble::ReportTroubles { witness: Some(eggs_proto::trouble::Witness::Client([192, 0, 2, 1].into())), troubles: vec![
                Trouble::Path { to: NodeId::new(ProcessRole::Shard, 1), fault: PathFault::Unheard },
                Trouble::DiskStalls(DiskId(2)),
                Trouble::MetadataDiskStalls,
                Trouble::RepairWaits(RepairWait::NoSources),
                Trouble::NewDiskLeftOut,
            ] }
            .into(),
            eggs_proto::registry::SetUsePolicy { dir: DIR, policy: Some(USE_POLICY) }.into(),
            eggs_proto::registry::ListTrackedTrees.into(),
        ],
        golden_file("RegistryRequest")
    );
    let info = DiskInfo {
        disk_id: DISK,
        node,
        domain: FailureDomainId(1),
        class: StorageClass::Hdd,
        state,
        capacity_bytes: 2,
        available_bytes: 3,
        used_bytes: 4,
        blocks: 5,
        last_seen: Time(6),
    };
    let (last_seen, started) = (Time(1), Time(2));
    let map = ClusterMap {
        epoch: Epoch(1),
        time: Time(2),
        nodes: vec![NodeInfo {
            node,
            address,
            last_seen,
            started,
        }],
        disks: vec![info],
        groups: vec![GroupInfo {
            replicas: vec![node],
            leader: None,
        }],
        quotas: vec![Quota {
            dir: InodeId::ROOT,
            limits,
        }],
        level: FeatureLevel(2),
        fill_epoch: Epoch(3),
    };
    let process = ProcessVersion {
        node,
        program: program(),
        down: true,
    };
    let upgrade = UpgradeStatus {
        level: FeatureLevel(2),
        processes: vec![process],
    };
    let disk = DiskCondition {
        latencies: latencies(),
        io_errors: 9,
        reason: Some(StateReason::Slow),
    };
    let severity = Severity::Degraded;
    let text = || "x".to_string();
    let finding = HealthFinding {
        code: text(),
        severity,
        what: text(),
        affects: text(),
        remedy: text(),
    };
    let keys = vec![(DISK, DiskKey::new([1; 32]))];
    pin!(
        RegistryReply[
            Done, Unchanged, Map, Keys, Health, Members, Disks, Succession, Admission, Upgrade,
            Identities, Issued, Certificates, Settings, Work, RateAllowance,
            Position,
            Verdicts, Reviews,
            LastKnown, LostProcesses,
            Data,
            Clock,
            TokenRecord, TokenRecords, Heard, MapChanges, Nodes, ScheduledJobs, Load, TrackedTrees,
        ],
        [
            RegistryReply::Done,
            RegistryReply::Unchanged,
            RegistryReply::Map(map),
            RegistryReply::Keys(keys),
            RegistryReply::Health(HealthReport { severity, findings: vec![finding] }),
            RegistryReply::Members(vec![members()]),
            RegistryReply::Disks(vec![disk]),
            RegistryReply::Succession(Succession::Named { node, places: vec![node] }),
            RegistryReply::Admission(Admission::Admitted),
            RegistryReply::Upgrade(upgrade),
            RegistryReply::Identities(vec![IssuedIdentity { identity: identity(), valid_from: 1 }]),
            RegistryReply::Issued(identity()),
            RegistryReply::Certificates(crate::certificates::list()),
            RegistryReply::Settings(all_settings()),
            RegistryReply::Work(vec![WORK]),
            RegistryReply::RateAllowance(RATES),
            RegistryReply::Position(replica_report(node).position),
            RegistryReply::Verdicts(locations::verdicts(node)),
            RegistryReply::Reviews(vec![locations::review()]),
            RegistryReply::LastKnown(crate::recovery::last_known()),
            RegistryReply::LostProcesses(crate::recovery::plan().lost),
            RegistryReply::Data(crate::damage::status()),
            RegistryReply::Clock(ClockReading {
                sample: clock::ClockSample { node, wall: Time(1), recorded: Time(2), voters: 3 },
                skewed: vec![(node, SKEW)],
            }),
            RegistryReply::TokenRecord(crate::dashboard::grant()),
            RegistryReply::TokenRecords(vec![crate::dashboard::grant()]),
            RegistryReply::Heard(Some(HeartbeatAck { trust: eggs_proto::Checksum(5), epoch: Epoch(1), fill_epoch: Epoch(3), date: eggs_proto::Time(2) })),
            RegistryReply::MapChanges(eggs_proto::MapChanges { epoch: Epoch(1), fill_epoch: Some(Epoch(2)), quotas: Some(Vec::new()), ..Default::default() }),
            RegistryReply::Nodes(vec![node]),
            RegistryReply::ScheduledJobs(vec![crate::jobs::status()]),
            RegistryReply::Load(Some(eggs_proto::activity::LoadSources { clients: activity().clients, directories: vec![(DIR, activity().traffic)] })),
            RegistryReply::TrackedTrees(vec![eggs_proto::last_use::TrackedTree { dir: DIR, policy: USE_POLICY, began: Time(3) }]),
        ],
        expect![[r#"
            Done 00
            Unchanged 01
            Map 02010201818080803003613a3101020109818080803001000302030405060101818080803000018080808080808004010100000203
            Keys 0301090101010101010101010101010101010101010101010101010101010101010101
            Health 040101017801017801780178
            Members 05010102018380808010
            Disks 060109010203ac02070203ac02090103
            Succession 07008180808030018180808030
            Admission 0800
            Upgrade 09020181808080300131010301
            Identities 0a010178ac020181848080808080040101e80700000201
            Issued 0b0178ac020181848080808080040101e807000002
            Certificates 0c01086f70657261746f72070200b697fde08b9af2921f00010367633006
            Settings 0d01020301040101780101010201818480808080800401018184808080808004018186808080808008012f05010601070181848080808080040801090a
            Work 0e01020301040506070108
            RateAllowance 0f01010102
            Position 10010102
            Verdicts 1100020102818080803003613a31
            Reviews 1201090201000103
            LastKnown 130100000000000001000000
            LostProcesses 1401010108
            Data 15010203010181868080808080080104
            Clock 16818080803001020301818080803001
            TokenRecord 170101017802
            TokenRecords 18010101017802
            Heard 190101030205
            MapChanges 1a0101020000000000010001
            Nodes 1b018180808030
            ScheduledJobs 1c018080808080808004010178022f6102030400
            Load 1d010101610170000001020304050181848080808080040102030405
            TrackedTrees 1e0181848080808080040102010103
        "#]]
    );
    pin!(
        Admission[Admitted, WrongLevel],
        [
            Admission::Admitted,
            Admission::WrongLevel { level: FeatureLevel(2), version: "1".into() },
        ],
        expect![[r#"
            Admitted 00
            WrongLevel 01020131
        "#]]
    );
    pin!(
        Succession[Named, Waits],
        [
            Succession::Named { node, places: vec![] },
            Succession::Waits(SuccessionWait::Heard(node)),
        ],
        expect![[r#"
            Named 00818080803000
            Waits 01008180808030
        "#]]
    );
    pin!(
        SuccessionWait[Heard, NoMajority, Rebuilding, TooSoon],
        [
            SuccessionWait::Heard(node),
            SuccessionWait::NoMajority(GroupId(1)),
            SuccessionWait::Rebuilding(node),
            SuccessionWait::TooSoon { ms: 300 },
        ],
        expect![[r#"
            Heard 008180808030
            NoMajority 0101
            Rebuilding 028180808030
            TooSoon 03ac02
        "#]]
    );
    pin!(
        Severity[Ok, Degraded, Down],
        [Severity::Ok, Severity::Degraded, Severity::Down],
        expect![[r#"
            Ok 00
            Degraded 01
            Down 02
        "#]]
    );
    pin!(
        DiskState[Active, NoRead, NoWrite, Stale, Decommissioned],
        [
            DiskState::Active,
            DiskState::NoRead,
            DiskState::NoWrite,
            DiskState::Stale,
            DiskState::Decommissioned,
        ],
        expect![[r#"
            Active 00
            NoRead 01
            NoWrite 02
            Stale 03
            Decommissioned 04
        "#]]
    );
}
