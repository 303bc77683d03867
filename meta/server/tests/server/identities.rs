//! Three `eggsshard` and an `eggscdc` against a restricted client that knows all inodes and sends
//! whatever it likes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_proto::cdc::{CdcOperation, CdcRequest};
use eggs_proto::shard::{
    CheckRecords, ClearPolicy, CommitContent, ContentChange, CreateFile, CreateSymlink,
    CreateTransient, DescribeDirectory, DirectoryInfo, FilePlace, GetTreeTotals, GetUsage,
    LeaseDetail, LeaseRequest, ListDirectory, ListExtents, ListVersions, ListXattrs, LockKind,
    LockRange, LockSpace, LookupName, NewDentry, QueryRoute, RenameDentry, Replace, ReserveFiles,
    SetAttributes, SetLocks, SetXattr, ShardChange, ShardQuery as Q, ShardReply, ShardRequest,
    ShareExtents, StatInode, UnlinkFile, Urgency, VisitDirectories, VisitFiles, VisitGarbage,
    VisitTransients, VisitVersionDirectories, WalkPath,
};
use eggs_proto::{
    AccessRight, AttributeChange, CallError, ClientIdentity, Cookie, IdentityRoot, InodeId,
    MessageKind, NewAttributes, PolicyKind, QuotaRule, Refusal, RenewalRule, ShardId, Time,
    XattrMode, XattrName, encode,
};
use eggs_rpc::{Client, RpcError};

use crate::cluster::{ATTRIBUTES, CLIENT, Cluster, at};

pub const ROOT: InodeId = InodeId::ROOT;
/// Far above what it takes on a loaded machine.
pub const BOUND: Duration = Duration::from_secs(60);
const FAR: Time = Time(u64::MAX);

pub fn identity(roots: &[(InodeId, AccessRight)], uids: &[u32]) -> ClientIdentity {
    let root = |(dir, right): &(InodeId, AccessRight)| IdentityRoot {
        dir: *dir,
        right: *right,
    };
    ClientIdentity {
        name: "team-a".into(),
        serial: 7,
        roots: roots.iter().map(root).collect(),
        uids: uids.to_vec(),
        gids: Vec::new(),
        renewal: RenewalRule::ByOperator,
        expires: FAR,
    }
}

pub async fn create(c: &mut Cluster, dir: InodeId, name: &str) -> Result<InodeId, Refusal> {
    create_as(c, dir, name, ATTRIBUTES).await
}

pub async fn create_as(
    c: &mut Cluster,
    dir: InodeId,
    name: &str,
    attributes: NewAttributes,
) -> Result<InodeId, Refusal> {
    let create = CreateFile {
        dir,
        name: at(dir, name).name,
        replace: Replace::Files,
        attributes,
        content: b"secret".to_vec(),
    };
    match c.change(dir, create).await? {
        ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
        other => panic!("{other:?}"),
    }
}

pub const fn commit(file: InodeId, change: ContentChange) -> CommitContent {
    CommitContent {
        file,
        draft: None,
        client: CLIENT,
        change,
        mtime: None,
        quota: QuotaRule::Strict,
    }
}

pub fn lock(file: InodeId, space: LockSpace, kind: LockKind) -> SetLocks {
    SetLocks {
        file,
        client: CLIENT,
        continues: false,
        locks: vec![LockRange::whole(space, kind)],
    }
}

pub async fn query(c: &Cluster, shard: ShardId, query: Q) -> Result<ShardReply, Refusal> {
    c.shard(shard, ShardRequest::query(QueryRoute::Leader, query))
        .await
}

pub fn is_denied<T: std::fmt::Debug>(answer: Result<T, Refusal>, what: &str) {
    match answer {
        Err(Refusal::Denied(denial)) => assert_eq!(denial.identity, "team-a"),
        other => panic!("{what}: {other:?}"),
    }
}

/// Becomes the restricted client, and returns the other one.
pub fn switch(c: &mut Cluster, identity: &ClientIdentity) -> Client {
    std::mem::replace(&mut c.client, Cluster::restricted(identity.clone()))
}

/// A sorted listing with the values of `user.note`.
pub fn list_sorted(dir: InodeId) -> Q {
    Q::ListSorted(eggs_proto::shard::SortedListing {
        dir,
        prefix: Vec::new(),
        from: Vec::new(),
        scope: eggs_proto::shard::NameScope::WithOld,
        xattr: eggs_proto::XattrName::new("user.note").unwrap(),
        limit: 100,
    })
}

/// All reads that name a directory or file.
fn reads(dir: InodeId, file: InodeId) -> Vec<Q> {
    let name = at(dir, "f").name;
    let names = vec![name.clone()];
    let (after, limit) = (None, 100);
    vec![
        Q::Lookup(LookupName { dir, name }),
        Q::Walk(WalkPath { dir, names }),
        Q::List(ListDirectory { dir, after, limit }),
        list_sorted(dir),
        Q::Directory(DescribeDirectory { dir }),
        Q::Versions(ListVersions {
            dir,
            after: None,
            limit,
        }),
        Q::Tree(GetTreeTotals { dir }),
        Q::Stat(StatInode { inode: dir }),
        Q::Stat(StatInode { inode: file }),
        Q::ListXattrs(ListXattrs { inode: file }),
        Q::Extents(ListExtents {
            file,
            offset: 0,
            limit,
            cookie: None,
            version: None,
        }),
    ]
}

/// All changes that name a directory or file.
fn changes(dir: InodeId, file: InodeId) -> Vec<ShardChange> {
    let name = |name| at(dir, name).name;
    let xattr = XattrName::new("user.a").unwrap();
    let mode = XattrMode::Set;
    vec![
        CreateFile {
            dir,
            name: name("new"),
            replace: Replace::Files,
            attributes: ATTRIBUTES,
            content: Vec::new(),
        }
        .into(),
        CreateSymlink {
            dir,
            name: name("link"),
            target: b"x".to_vec(),
            attributes: ATTRIBUTES,
        }
        .into(),
        CreateTransient {
            dir,
            attributes: ATTRIBUTES,
            note: String::new(),
        }
        .into(),
        ReserveFiles { dir, count: 1 }.into(),
        commit(file, ContentChange::Append(b"more".to_vec())).into(),
        lock(file, LockSpace::Record, LockKind::Exclusive).into(),
        SetAttributes {
            inode: file,
            change: AttributeChange {
                mode: Some(0o600),
                ..AttributeChange::default()
            },
        }
        .into(),
        SetXattr {
            inode: file,
            name: xattr,
            value: b"x".to_vec(),
            mode,
        }
        .into(),
        RenameDentry {
            dir,
            source: name("new"),
            target: name("newer"),
            replace: Replace::Never,
        }
        .into(),
        UnlinkFile::new(dir, name("newer")).into(),
    ]
}

/// Waits until each replica has listed the directory.
async fn followers_answer_reads(c: &Cluster, dir: InodeId) {
    let call = encode(&eggs_proto::shard::ShardCall {
        shard: dir.shard(),
        request: ShardRequest::query(QueryRoute::AnyReplica, list_sorted(dir)),
    });
    let began = Instant::now();
    for address in c.shards.values() {
        loop {
            let answer = c.ask(*address, MessageKind::Shard, call.clone()).await;
            let answer: eggs_proto::CallResult<ShardReply> = answer.unwrap();
            match answer {
                Ok(_) => break,
                Err(error) => assert!(began.elapsed() < BOUND, "{address}: {error}"),
            }
        }
    }
}

/// A follower sends the client to the leader, which refuses it.
async fn no_replica_answers_reads(c: &Cluster, dir: InodeId) {
    let call = encode(&eggs_proto::shard::ShardCall {
        shard: dir.shard(),
        request: ShardRequest::query(QueryRoute::AnyReplica, list_sorted(dir)),
    });
    for address in c.shards.values() {
        let answer = c.ask(*address, MessageKind::Shard, call.clone()).await;
        let answer: eggs_proto::CallResult<ShardReply> = answer.unwrap();
        assert!(answer.is_err(), "{address}: {answer:?}");
    }
}

#[tokio::test]
async fn only_the_roots_of_an_identity_are_accessible() {
    let mut c = Cluster::start(3, 1).await;
    let mut dirs = Vec::new();
    for name in ["write", "read", "secret"] {
        let top = c.mkdir(at(ROOT, name)).await.unwrap();
        let below = c.mkdir(at(top, "below")).await.unwrap();
        let file = create(&mut c, below, "f").await.unwrap();
        dirs.push((top, below, file));
    }
    let [write, read, secret] = dirs[..] else {
        unreachable!()
    };
    let rights = [(write.0, AccessRight::Write), (read.0, AccessRight::Read)];
    switch(&mut c, &identity(&rights, &[]));

    for (_, dir, file) in [write, read] {
        for asked in reads(dir, file) {
            let shard = dir.shard();
            let text = format!("{asked:?}");
            query(&c, shard, asked).await.expect(&text);
        }
    }
    followers_answer_reads(&c, read.1).await;
    no_replica_answers_reads(&c, secret.1).await;
    for change in changes(write.1, write.2) {
        let text = format!("{change:?}");
        c.change(write.1, change).await.expect(&text);
    }
    for (dir, file) in [(secret.1, secret.2), (ROOT, secret.2)] {
        for asked in reads(dir, file) {
            let shard = match &asked {
                Q::Stat(StatInode { inode }) | Q::ListXattrs(ListXattrs { inode }) => inode.shard(),
                Q::Extents(ListExtents { file, .. }) => file.shard(),
                _ => dir.shard(),
            };
            let text = format!("{asked:?}");
            is_denied(query(&c, shard, asked.clone()).await, &text);
            let anywhere = c
                .shard(shard, ShardRequest::query(QueryRoute::AnyReplica, asked))
                .await;
            is_denied(anywhere, &text);
        }
    }
    for (dir, file) in [(secret.1, secret.2), (read.1, read.2)] {
        for change in changes(dir, file) {
            let text = format!("{change:?}");
            is_denied(c.change(dir, change).await, &text);
        }
        for operation in transactions(write.1, dir, file) {
            let text = format!("{operation:?}");
            is_denied(c.run(operation).await, &text);
        }
    }
    let lease = LeaseRequest {
        recall_owner: None,
        client: 1,
        dir: secret.1,
        known: 0,
        names_max: 10,
        detail: LeaseDetail::Attributes,
    };
    let leased = c.shard(secret.1.shard(), ShardRequest::Lease(lease)).await;
    is_denied(leased, "a lease");
    whole_shards(&mut c, write.1).await;
    content_of_others(&mut c, secret.2).await;
    c.stop_all().await;
}

/// Transactions that touch a directory without the right.
fn transactions(own: InodeId, other: InodeId, file: InodeId) -> Vec<CdcOperation> {
    let replace = Replace::Never;
    vec![
        CdcOperation::MakeDirectory {
            entry: at(other, "d"),
            attributes: ATTRIBUTES,
            shard: None,
            default_acl: Default::default(),
        },
        CdcOperation::RemoveDirectory {
            entry: at(other, "d"),
            condition: None,
        },
        CdcOperation::Rename {
            source: at(other, "f"),
            target: at(own, "mine"),
            replace,
        },
        CdcOperation::Rename {
            source: at(own, "f"),
            target: at(other, "yours"),
            replace,
        },
        CdcOperation::Link {
            file,
            source: at(other, "f"),
            target: at(own, "mine"),
        },
    ]
}

/// What concerns more than directories.
async fn whole_shards(c: &mut Cluster, dir: InodeId) {
    let (after, limit) = (None, 10);
    for asked in [
        Q::Usage(GetUsage),
        Q::VisitFiles(VisitFiles { after, limit }),
        Q::VisitDirectories(VisitDirectories { after, limit }),
        Q::VisitVersionDirectories(VisitVersionDirectories {
            after,
            limit,
            since: Some(3),
        }),
        Q::VisitTransients(VisitTransients { after: None, limit }),
        Q::VisitGarbage(VisitGarbage { after: None, limit }),
        Q::Fsck(CheckRecords { after: None, limit }),
    ] {
        let text = format!("{asked:?}");
        is_denied(query(c, dir.shard(), asked).await, &text);
    }
    let clear = ClearPolicy {
        dir,
        kind: PolicyKind::Retention,
    };
    is_denied(c.change(dir, clear).await, "a policy");
    let device = CreateSymlink {
        dir,
        name: at(dir, "device").name,
        target: b"1".to_vec(),
        attributes: NewAttributes {
            mode: 0o060_666,
            ..ATTRIBUTES
        },
    };
    is_denied(c.change(dir, device).await, "a device");
    let status = encode(&CdcRequest::Status);
    let mut answers = Vec::new();
    for address in c.cdcs.values() {
        let asked = c.ask::<eggs_proto::cdc::CdcReply>(*address, MessageKind::Cdc, status.clone());
        answers.push(asked.await.unwrap());
    }
    let denied = |answer: &eggs_proto::CallResult<_>| {
        matches!(answer, Err(CallError::Refused(Refusal::Denied(_))))
    };
    assert!(answers.iter().all(denied), "{answers:?}");
    let body = encode(&eggs_proto::meta::MetaRequest::Space);
    for address in c.shards.values() {
        let asked = c.ask::<eggs_proto::meta::MetaReply>(*address, MessageKind::Meta, body.clone());
        assert_eq!(asked.await.unwrap(), Err(CallError::Forbidden));
    }
}

/// Sharing extents must not make the content of another file readable.
async fn content_of_others(c: &mut Cluster, from: InodeId) {
    let share = ShareExtents {
        file: from,
        cookie: Cookie(1),
        offset: 0,
        from,
        version: from,
        from_cookie: None,
        start: 0,
        end: 6,
    };
    is_denied(c.change(from, share).await, "shared extents");
}

#[tokio::test]
async fn files_from_other_shards_need_a_place_below_a_root() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let outside = c.mkdir(at(ROOT, "outside")).await.unwrap();
    // Directories spread over the shards.
    let (mut home, mut away) = (top, top);
    let mut number = 0;
    while home.shard() == away.shard() || home == top {
        home = c.mkdir(at(top, &format!("d{number}"))).await.unwrap();
        away = c.mkdir(at(top, &format!("e{number}"))).await.unwrap();
        number += 1;
    }
    let file = create(&mut c, home, "f").await.unwrap();
    let other = create(&mut c, outside, "f").await.unwrap();
    let moved = |source, target| CdcOperation::Rename {
        source,
        target,
        replace: Replace::Never,
    };
    c.run(moved(at(home, "f"), at(away, "f"))).await.unwrap();
    switch(&mut c, &identity(&[(top, AccessRight::Write)], &[]));

    let stat = Q::Stat(StatInode { inode: file });
    is_denied(query(&c, file.shard(), stat.clone()).await, "no place");
    let placed = |place, query| ShardRequest::Query {
        route: QueryRoute::Leader,
        place: Some(place),
        query,
    };
    let here = FilePlace::Name(at(away, "f"));
    let found = c
        .shard(file.shard(), placed(here.clone(), stat.clone()))
        .await;
    assert!(matches!(found, Ok(ShardReply::Attributes(_))), "{found:?}");
    let wrong = FilePlace::Name(at(away, "another name"));
    let lost = c
        .shard(
            file.shard(),
            placed(wrong, Q::Stat(StatInode { inode: other })),
        )
        .await;
    let known_shard = matches!(
        lost,
        Err(Refusal::WrongShard | Refusal::NotFound | Refusal::Denied(_))
    );
    assert!(known_shard, "{lost:?}");
    for place in [here, FilePlace::Name(at(outside, "f"))] {
        let asked = placed(place, Q::Stat(StatInode { inode: other }));
        is_denied(c.shard(other.shard(), asked).await, "a file outside");
    }
    // The old version keeps the file for its readers.
    let unlink = UnlinkFile::new(away, at(away, "f").name);
    c.change(away, unlink).await.unwrap();
    let here = FilePlace::Name(at(away, "f"));
    let found = c.shard(file.shard(), placed(here.clone(), stat)).await;
    assert!(matches!(found, Ok(ShardReply::Attributes(_))), "{found:?}");
    // It could have other names outside by now, so it cannot be changed.
    let began = Instant::now();
    loop {
        let change = AttributeChange {
            mode: Some(0o600),
            ..AttributeChange::default()
        };
        let changed = ShardRequest::Change {
            id: c.next_id(),
            client: None,
            place: Some(here.clone()),
            change: SetAttributes {
                inode: file,
                change,
            }
            .into(),
            urgency: Urgency::Immediate,
        };
        match c.shard(file.shard(), changed).await {
            Err(Refusal::NotFound) => break,
            changed => assert!(began.elapsed() < BOUND, "{changed:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    c.stop_all().await;
}

#[tokio::test]
async fn a_directory_that_leaves_the_root_becomes_inaccessible() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let dir = c.mkdir(at(top, "d")).await.unwrap();
    let below = c.mkdir(at(dir, "below")).await.unwrap();
    let operator = switch(&mut c, &identity(&[(top, AccessRight::Read)], &[]));
    let info = query(
        &c,
        top.shard(),
        Q::Directory(DescribeDirectory { dir: top }),
    )
    .await;
    let Ok(ShardReply::Directory(DirectoryInfo { parent, .. })) = info else {
        panic!("{info:?}");
    };
    assert_eq!(parent, top, "a root has no parent");
    let asked = Q::Directory(DescribeDirectory { dir: below });
    query(&c, below.shard(), asked.clone()).await.unwrap();

    let restricted = std::mem::replace(&mut c.client, operator);
    let rename = CdcOperation::Rename {
        source: at(top, "d"),
        target: at(ROOT, "elsewhere"),
        replace: Replace::Never,
    };
    c.run(rename).await.unwrap();
    c.client = restricted;
    let began = Instant::now();
    while query(&c, below.shard(), asked.clone()).await.is_ok() {
        assert!(began.elapsed() < BOUND, "it stays accessible");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    println!("inaccessible after {:?}", began.elapsed());
    c.stop_all().await;
}

#[tokio::test]
async fn an_identity_of_a_user_acts_for_no_other() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let of_others = create(&mut c, top, "others").await.unwrap();
    switch(&mut c, &identity(&[(top, AccessRight::Write)], &[1000]));
    let owned = |uid| NewAttributes { uid, ..ATTRIBUTES };
    let own = create_as(&mut c, top, "own", owned(1000)).await.unwrap();
    is_denied(create_as(&mut c, top, "root", owned(0)).await, "root");
    let set = |inode, uid, mode| SetAttributes {
        inode,
        change: AttributeChange {
            uid,
            mode,
            ..AttributeChange::default()
        },
    };
    c.change(own, set(own, None, Some(0o600))).await.unwrap();
    is_denied(c.change(own, set(own, Some(0), None)).await, "chown");
    let chmod = set(of_others, None, Some(0o777));
    is_denied(c.change(of_others, chmod).await, "chmod");
    c.stop_all().await;
}

#[tokio::test]
async fn expired_forged_and_revoked_credentials_are_refused() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let valid = identity(&[(top, AccessRight::Read)], &[]);
    let addresses: BTreeSet<_> = c.shards.values().chain(c.cdcs.values()).copied().collect();
    let asked = encode(&CdcRequest::Status); // any request shows whether the connection opens
    let connect = async |c: &Cluster| {
        let mut refused = 0;
        for address in &addresses {
            let asked = c.ask::<ShardReply>(*address, MessageKind::Shard, asked.clone());
            let verdict = matches!(
                asked.await,
                Err(RpcError::NotAdmitted { .. } | RpcError::Unauthorized { .. })
            );
            refused += usize::from(verdict);
        }
        refused
    };
    let mut expired = valid.clone();
    expired.expires = Time(1);
    switch(&mut c, &expired);
    assert_eq!(connect(&c).await, addresses.len());
    switch(&mut c, &valid);
    assert_eq!(connect(&c).await, 0);
    let open = query(
        &c,
        top.shard(),
        Q::Directory(DescribeDirectory { dir: top }),
    )
    .await;
    open.unwrap();
    c.revoke(&valid);
    let began = Instant::now();
    while connect(&c).await < addresses.len() {
        assert!(began.elapsed() < BOUND, "the connections stay open");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    println!("revoked after {:?}", began.elapsed());
    let mut renewed = valid.clone();
    renewed.serial += 1;
    switch(&mut c, &renewed);
    assert_eq!(connect(&c).await, 0);
    c.stop_all().await;
}
