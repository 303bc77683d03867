//! Sensible conversations, so that random changes to them get past the first checks.

use eggs_cdc::StepOutcome;
use eggs_proto::cdc::{CdcOperation, CdcRequest, EntryName};
use eggs_proto::hello::{Hello, PeerRole};
use eggs_proto::registry::{
    DiskFigures, DiskRegistration, Heartbeat, ProcessReport, RegisterNode, RegistryCall,
    SetDiskState, TypedRequest as _,
};
use eggs_proto::shard::{
    AbortTransient, AddHole, AddInline, CertifyExtent, CommitContent, ContentChange, CreateFile,
    CreateTransient, CreateWithExtent, DescribeDirectory, DestroyTransient, DraftEnding,
    DraftTerms, EndDraft, GetUsage, KeepAlive, KeepOld, LastContent, ListDirectory, ListExtents,
    ListVersions, LockDentry, LockKind, LockPurpose, LockRange, LockSpace, LookupName, NewContent,
    NewDentry, NewExtent, NewTransient, Publish, PublishTarget, QueryRoute, ReleaseAction,
    ReleaseDentry, RenameDentry, RenewDraft, Replace, SaveDraft, SetLocks, SetPolicy,
    ShardChange as C, ShardQuery as Q, ShardReply, ShardRequest, StartedFile, StatInode,
    UnlinkFile, VisitDirectories, VisitFiles, VisitGarbage, VisitTransients,
    VisitVersionDirectories, WalkPath,
};
use eggs_proto::{
    Checksum, ContentStamp, Direction, DiskId, DiskKey, DiskState, ExtentLayout, FailureDomainId,
    GroupId, Header, InlinePolicy, InodeId, InodeKind, MessageKind, Name, NewAttributes, NodeId,
    PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, Policy, ProcessRole, QuotaRule, Refusal, RequestId,
    Scheme, ShardId, StorageClass, TraceField, TraceStep, TransactionId, encode, encode_steps,
};

use crate::messages::push;
use crate::shard::Session;

const NEW: NewAttributes = NewAttributes::new(0o755, 1, 2);
const ROOT: InodeId = InodeId::ROOT;

fn name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

pub(crate) fn with_shard() -> Vec<Vec<u8>> {
    vec![
        write_files(),
        write_blocks(),
        change_names(),
        ask_queries(),
        change_content(),
    ]
}

pub(crate) fn create_file(session: &mut Session, text: &str) -> Option<InodeId> {
    let made = session.change(
        PeerRole::Client,
        C::CreateFile(CreateFile {
            dir: ROOT,
            name: name(text),
            replace: Replace::Files,
            attributes: NEW,
            content: b"content".to_vec(),
        }),
    );
    match made {
        Ok(ShardReply::Published(NewDentry { inode, .. })) => Some(inode),
        _ => None,
    }
}

fn write_files() -> Vec<u8> {
    let mut session = Session::default();
    let create = C::CreateTransient(CreateTransient {
        dir: ROOT,
        attributes: NEW,
        note: "note".into(),
    });
    let Ok(ShardReply::Transient(NewTransient { file, cookie })) =
        session.change(PeerRole::Client, create)
    else {
        panic!("a transient file can be made");
    };
    let inline = C::AddInline(AddInline {
        file,
        cookie,
        offset: 0,
        content: b"abc".to_vec(),
    });
    let hole = C::AddHole(AddHole {
        file,
        cookie,
        offset: 3,
        size: 8192,
    });
    let publish = C::Publish(Publish {
        file,
        cookie,
        content: LastContent::Proofs(Vec::new()),
        target: PublishTarget::Name {
            dir: ROOT,
            name: name("a"),
            replace: Replace::Files,
        },
        attributes: NEW,
        ctime: None,
        quota: eggs_proto::QuotaRule::Strict,
    });
    for change in [
        inline,
        hole,
        C::KeepAlive(KeepAlive { file, cookie }),
        publish,
    ] {
        session
            .change(PeerRole::Client, change)
            .expect("it is fine");
    }
    create_file(&mut session, "a");
    let unlink = C::Unlink(UnlinkFile::new(ROOT, name("a")));
    session
        .change(PeerRole::Client, unlink)
        .expect("it is fine");
    session.into_input()
}

pub(crate) fn new_content(session: &mut Session) -> NewContent {
    let create = C::CreateTransient(CreateTransient {
        dir: ROOT,
        attributes: NEW,
        note: String::new(),
    });
    let Ok(ShardReply::Transient(NewTransient { file, cookie })) =
        session.change(PeerRole::Client, create)
    else {
        panic!("a transient file can be made");
    };
    let last = LastContent::Inline(b"new content".to_vec());
    NewContent { file, cookie, last }
}

fn change_content() -> Vec<u8> {
    let mut session = Session::default();
    let named = create_file(&mut session, "a").expect("a file can be made");
    let [tail, whole, draft] = [(); 3].map(|()| new_content(&mut session));
    let place = EntryName::new(ROOT, name("a"));
    let commit = |change| {
        C::Commit(CommitContent {
            file: named,
            draft: None,
            client: 1,
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        })
    };
    let terms = DraftTerms {
        owner: 1,
        place: place.clone(),
        replaces: Some(named),
        at_deadline: DraftEnding::Show,
    };
    let (file, cookie) = (draft.file, draft.cookie);
    for change in [
        C::SetLocks(SetLocks {
            file: named,
            client: 1,
            continues: false,
            locks: vec![LockRange::whole(LockSpace::Turn, LockKind::Exclusive)],
        }),
        commit(ContentChange::Append(b"!".to_vec())),
        commit(ContentChange::Extend {
            base: ContentStamp {
                version: named,
                size: 8,
            },
            start: 0,
            content: tail,
        }),
        commit(ContentChange::Replace {
            base: None,
            content: whole,
            place,
            keep: KeepOld::Always,
        }),
        C::SaveDraft(SaveDraft {
            file,
            cookie,
            content: draft,
            attributes: NEW,
            ctime: None,
            terms: terms.clone(),
            quota: QuotaRule::Strict,
        }),
        C::RenewDraft(RenewDraft {
            file,
            cookie,
            terms,
        }),
        C::EndDraft(EndDraft {
            file,
            cookie,
            ending: DraftEnding::Show,
            new_name: None,
            is_unrecalled: false,
        }),
    ] {
        session
            .change(PeerRole::Client, change)
            .expect("it is fine");
    }
    session.into_input()
}

fn write_blocks() -> Vec<u8> {
    let mut session = Session::default();
    let scheme = Scheme::new(2, 1).expect("a valid scheme");
    let create = C::CreateWithExtent(CreateWithExtent {
        dir: ROOT,
        attributes: NEW,
        note: "note".into(),
        extent: NewExtent {
            size: 9000,
            placement: StorageClass::Flash.into(),
            layout: ExtentLayout::for_size(9000, scheme, 1 << 20),
            checksums: vec![Checksum(5); 3],
            exclude: vec![],
        },
    });
    let Ok(ShardReply::Started(StartedFile {
        file,
        cookie,
        blocks,
    })) = session.change(PeerRole::Client, create)
    else {
        panic!("an extent can be placed");
    };
    let proofs = blocks
        .iter()
        .map(|block| Some(Session::proof(&block.facts)));
    let certify = C::CertifyExtent(CertifyExtent {
        file,
        cookie,
        offset: 0,
        proofs: proofs.collect(),
    });
    session
        .change(PeerRole::Client, certify)
        .expect("it is proved");
    let abort = C::Abort(AbortTransient { file, cookie });
    session.change(PeerRole::Client, abort).expect("it is fine");
    let destroy = C::DestroyTransient(DestroyTransient { file });
    session
        .change(PeerRole::Server, destroy)
        .expect("it is fine");
    session.into_input()
}

fn change_names() -> Vec<u8> {
    let mut session = Session::default();
    let transaction = TransactionId(77);
    let file = create_file(&mut session, "a").expect("a file can be made");
    create_file(&mut session, "b");
    let rename = C::Rename(RenameDentry {
        dir: ROOT,
        source: name("a"),
        target: name("c"),
        replace: Replace::Files,
    });
    session
        .change(PeerRole::Client, rename)
        .expect("it is fine");
    let lock = C::LockDentry(LockDentry {
        dir: ROOT,
        name: name("c"),
        purpose: LockPurpose::Source {
            expected: Some(file),
        },
        transaction,
    });
    session.change(PeerRole::Server, lock).expect("it is free");
    let release = C::ReleaseDentry(ReleaseDentry {
        dir: ROOT,
        name: name("c"),
        action: ReleaseAction::RemoveDeleted,
        transaction,
    });
    session
        .change(PeerRole::Server, release)
        .expect("it is held");
    let policy = C::SetPolicy(SetPolicy {
        dir: ROOT,
        policy: Policy::Inline(InlinePolicy {
            inline_bytes_max: 100,
        }),
    });
    session
        .change(PeerRole::Client, policy)
        .expect("it is fine");
    session.into_input()
}

fn ask_queries() -> Vec<u8> {
    let mut session = Session::default();
    let file = create_file(&mut session, "a").expect("a file can be made");
    let (after, limit) = (None, 10);
    let queries = [
        Q::Lookup(LookupName {
            dir: ROOT,
            name: name("a"),
        }),
        Q::Stat(StatInode { inode: file }),
        Q::List(ListDirectory {
            dir: ROOT,
            after: None,
            limit,
        }),
        Q::Extents(ListExtents {
            file,
            offset: 0,
            limit,
            cookie: None,
            version: Some(file),
        }),
        Q::Directory(DescribeDirectory { dir: ROOT }),
        Q::Versions(ListVersions {
            dir: ROOT,
            after: None,
            limit,
        }),
        Q::ListSorted(eggs_proto::shard::SortedListing {
            dir: ROOT,
            prefix: b"a".to_vec(),
            from: b"a".to_vec(),
            scope: eggs_proto::shard::NameScope::WithOld,
            xattr: eggs_proto::XattrName::new("user.a").expect("the name is valid"),
            limit,
        }),
        Q::VisitTransients(VisitTransients { after: None, limit }),
        Q::VisitDirectories(VisitDirectories { after, limit }),
        Q::VisitVersionDirectories(VisitVersionDirectories {
            after,
            limit,
            since: Some(3),
        }),
        Q::VisitFiles(VisitFiles { after, limit }),
        Q::VisitGarbage(VisitGarbage { after: None, limit }),
        Q::Usage(GetUsage),
        Q::Walk(WalkPath {
            dir: ROOT,
            names: vec![name("a"), name("b")],
        }),
    ];
    for query in queries {
        let asked = session.ask(
            PeerRole::Server,
            ShardRequest::query(QueryRoute::Leader, query),
        );
        asked.expect("it is fine");
    }
    session.into_input()
}

pub(crate) fn with_coordinator() -> Vec<Vec<u8>> {
    let entry = |text| EntryName::new(ROOT, name(text));
    let operations = [
        CdcOperation::MakeDirectory {
            entry: entry("d"),
            attributes: NEW,
            shard: None,
            default_acl: Default::default(),
        },
        CdcOperation::RemoveDirectory {
            entry: entry("d"),
            condition: None,
        },
        CdcOperation::Rename {
            source: entry("a"),
            target: EntryName::new(InodeId::new(InodeKind::Directory, ShardId(1), 5), name("b")),
            replace: Replace::Files,
        },
    ];
    let outcomes = [
        StepOutcome::DentryLocked(Some(InodeId::new(InodeKind::File, ShardId(0), 9))),
        StepOutcome::DentryLocked(None),
        StepOutcome::Done,
        StepOutcome::Done,
        StepOutcome::Refused(Refusal::Locked),
        StepOutcome::Done,
    ];
    let mut inputs = Vec::new();
    for (sequence, operation) in (1..).zip(operations) {
        let mut input = Vec::new();
        let id = RequestId {
            client: 3,
            sequence,
        };
        push(&mut input, 0, &encode(&CdcRequest::Run { id, operation }));
        for outcome in &outcomes {
            push(&mut input, 1, &encode(outcome));
        }
        push(&mut input, 0, &encode(&CdcRequest::Status));
        inputs.push(input);
    }
    inputs
}

pub(crate) fn with_registry() -> Vec<Vec<u8>> {
    let node = NodeId::new(ProcessRole::Blocks, 1);
    let disk_id = DiskId(5);
    let registration = RegisterNode {
        node,
        address: "127.0.0.1:7".into(),
        groups: vec![(GroupId::CDC, vec![node])],
        disks: vec![DiskRegistration {
            disk_id,
            key: DiskKey::new([3; 32]),
            domain: FailureDomainId(1),
            class: StorageClass::Hdd,
        }],
    };
    let heartbeat = ProcessReport {
        node,
        leads: vec![GroupId::CDC],
        disks: vec![DiskFigures {
            disk_id,
            capacity_bytes: 1 << 40,
            available_bytes: 1 << 39,
            used_bytes: 7,
            blocks: 1,
            io_errors: 0,
            fenced: false,
        }],
    };
    let set = SetDiskState {
        disk_id,
        state: DiskState::Decommissioned,
    };
    let id = |sequence| {
        Some(RequestId {
            client: 3,
            sequence,
        })
    };
    let register = |sequence| registration.clone().into_call(id(sequence));
    let (set, heartbeat) = (
        set.into_call(id(9)),
        Heartbeat::from(heartbeat).into_call(None),
    );
    let sessions = [
        vec![register(1), heartbeat.clone()],
        vec![register(1), set.clone(), heartbeat.clone()],
        vec![set, heartbeat, register(1), register(2)],
    ];
    let written = |requests: &Vec<RegistryCall>| {
        let mut input = Vec::new();
        for request in requests {
            push(&mut input, 0, &encode(request));
        }
        input
    };
    sessions.iter().map(written).collect()
}

pub(crate) fn handshake_frames() -> Vec<Vec<u8>> {
    let hello = Hello {
        version_min: PROTOCOL_VERSION_MIN,
        version_max: PROTOCOL_VERSION,
        generation: None,
        program: "eggscli".into(),
    };
    let body = encode(&hello);
    let header = |kind| Header {
        direction: Direction::Request,
        kind,
        trace: TraceField::Absent,
        request: 1,
        deadline_ms: 1000,
        body_bytes: body.len() as u32,
        payload_bytes: 0,
    };
    let framed = |kind| [header(kind).encode().as_slice(), &body].concat();
    let traced = Header {
        trace: TraceField::Steps,
        ..header(MessageKind::Block)
    };
    let step = |depth, name: &str| TraceStep {
        depth,
        name: name.into(),
        took_us: 7,
        ..TraceStep::default()
    };
    vec![
        framed(MessageKind::Hello),
        framed(MessageKind::Block),
        body.clone(),
        [traced.encode().as_slice(), &body].concat(),
        encode_steps(&[step(0, "a"), step(1, "b"), step(0, "c")]),
    ]
}
