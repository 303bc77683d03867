//! An identity with users and groups that ignores the modes of files. The servers do not.

use std::time::{Duration, Instant};

use eggs_proto::cdc::{CdcOperation, CdcReply};
use eggs_proto::shard::{
    CommitContent, ContentChange, DraftAccess, DraftEnding, EndDraft, KeepOld, LeaseDetail,
    LeaseRequest, ListDirectory, ListExtents, ListXattrs, LockKind, LockSpace, RenameDentry,
    RenewDraft, Replace, SetAttributes, SetXattr, ShardChange, ShardQuery as Q, ShardReply,
    ShardRequest, StatInode, UnlinkFile, WalkPath, WalkedPath,
};
use eggs_proto::{
    AccessRight, AttributeChange, ClientIdentity, InodeId, NewAttributes, Refusal, XattrMode,
    XattrName,
};

use crate::cluster::{ATTRIBUTES, Cluster, at};
use crate::drafts::{new_content, save, terms};
use crate::identities::{
    BOUND, ROOT, commit, create_as, identity, is_denied, list_sorted, lock, query, switch,
};

const ME: u32 = 1000;
const OTHER: u32 = 2000;
const TEAM: u32 = 50;
const STRANGERS: u32 = 60;

const fn owned(uid: u32, gid: u32, mode: u32) -> NewAttributes {
    NewAttributes {
        uid,
        gid,
        mode,
        ..ATTRIBUTES
    }
}

const MINE: NewAttributes = owned(ME, TEAM, 0o644);

fn me() -> ClientIdentity {
    ClientIdentity {
        gids: vec![TEAM],
        ..identity(&[(ROOT, AccessRight::Write)], &[ME])
    }
}

async fn mkdir(
    c: &mut Cluster,
    parent: InodeId,
    name: &str,
    attributes: NewAttributes,
) -> Result<InodeId, Refusal> {
    let entry = at(parent, name);
    match c
        .run(CdcOperation::MakeDirectory {
            entry,
            attributes,
            shard: None,
            default_acl: Default::default(),
        })
        .await?
    {
        CdcReply::Made(dir) => Ok(dir),
        other => panic!("{other:?}"),
    }
}

async fn read(c: &Cluster, file: InodeId) -> Result<ShardReply, Refusal> {
    let extents = Q::Extents(ListExtents {
        file,
        offset: 0,
        limit: 10,
        cookie: None,
        version: None,
    });
    query(c, file.shard(), extents).await
}

async fn list(c: &Cluster, dir: InodeId) -> Result<ShardReply, Refusal> {
    let (after, limit) = (None, 10);
    query(c, dir.shard(), Q::List(ListDirectory { dir, after, limit })).await
}

async fn unlink(c: &mut Cluster, dir: InodeId, name: &str) -> Result<ShardReply, Refusal> {
    let (name, expected) = (at(dir, name).name, None);
    let unlink = UnlinkFile {
        dir,
        name,
        expected,
    };
    c.change(dir, unlink).await
}

async fn set(
    c: &mut Cluster,
    inode: InodeId,
    gid: Option<u32>,
    mode: Option<u32>,
) -> Result<ShardReply, Refusal> {
    let change = AttributeChange {
        gid,
        mode,
        ..AttributeChange::default()
    };
    c.change(inode, SetAttributes { inode, change }).await
}

#[tokio::test]
async fn reads_obey_file_modes() {
    let mut c = Cluster::start(1, 1).await;
    let mut files = Vec::new();
    for (attributes, is_readable) in [
        (owned(ME, STRANGERS, 0o000), true),
        (owned(OTHER, TEAM, 0o640), true),
        (owned(OTHER, TEAM, 0o604), false),
        (owned(OTHER, STRANGERS, 0o660), false),
        (owned(OTHER, STRANGERS, 0o604), true),
        (owned(OTHER, STRANGERS, 0o701), false),
    ] {
        let name = files.len().to_string();
        let file = create_as(&mut c, ROOT, &name, attributes).await.unwrap();
        let note = SetXattr {
            inode: file,
            name: XattrName::new("user.note").unwrap(),
            value: b"secret".to_vec(),
            mode: XattrMode::Set,
        };
        c.change(file, note).await.unwrap();
        files.push((file, is_readable));
    }
    switch(&mut c, &me());
    let Ok(ShardReply::Sorted(page)) = query(&c, ROOT.shard(), list_sorted(ROOT)).await else {
        panic!("no listing");
    };
    assert_eq!(page.entries.len(), files.len());
    for (entry, (inode, is_readable)) in page.entries.iter().zip(files) {
        assert_eq!(entry.xattr.is_some(), is_readable);
        query(&c, inode.shard(), Q::Stat(StatInode { inode }))
            .await
            .unwrap();
        let listed = query(&c, inode.shard(), Q::ListXattrs(ListXattrs { inode })).await;
        let has_value = matches!(listed, Ok(ShardReply::Xattrs(all)) if !all[0].value.is_empty());
        assert_eq!(has_value, is_readable);
        match read(&c, inode).await {
            answer if is_readable => drop(answer.unwrap()),
            answer => is_denied(answer, "content"),
        }
    }
    c.stop_all().await;
}

#[tokio::test]
async fn closed_directory_hides_its_subtree() {
    let mut c = Cluster::start(1, 1).await;
    let public = owned(OTHER, STRANGERS, 0o777);
    let home = mkdir(&mut c, ROOT, "home", owned(OTHER, TEAM, 0o700));
    let home = home.await.unwrap();
    let below = mkdir(&mut c, home, "below", public).await.unwrap();
    let near = create_as(&mut c, home, "near", public).await.unwrap();
    let far = create_as(&mut c, below, "far", public).await.unwrap();
    let owner = switch(&mut c, &me());
    query(&c, home.shard(), Q::Stat(StatInode { inode: home }))
        .await
        .unwrap();
    is_denied(list(&c, home).await, "list");
    is_denied(query(&c, home.shard(), list_sorted(home)).await, "sorted");
    is_denied(list(&c, below).await, "list below");
    is_denied(read(&c, near).await, "a file in it");
    is_denied(read(&c, far).await, "a file below it");
    is_denied(unlink(&mut c, below, "far").await, "unlink below");
    let names = vec![at(ROOT, "home").name, at(home, "near").name];
    let walked = query(&c, ROOT.shard(), Q::Walk(WalkPath { dir: ROOT, names })).await;
    assert!(
        matches!(walked, Ok(ShardReply::Walked(WalkedPath { dentries, .. })) if dentries.len() == 1)
    );

    // More rights count at once.
    let restricted = std::mem::replace(&mut c.client, owner.clone());
    set(&mut c, home, None, Some(0o710)).await.unwrap();
    c.client = restricted.clone();
    read(&c, far).await.unwrap();
    is_denied(list(&c, home).await, "list without r");
    let lease = ShardRequest::Lease(LeaseRequest {
        recall_owner: None,
        client: 1,
        dir: home,
        known: 0,
        names_max: 10,
        detail: LeaseDetail::Attributes,
    });
    let leased = c.shard(home.shard(), lease).await;
    assert_eq!(leased, Ok(ShardReply::Leased(None)), "a lease has names");

    c.client = owner;
    set(&mut c, home, None, Some(0o700)).await.unwrap();
    c.client = restricted;
    let began = Instant::now();
    while read(&c, far).await.is_ok() {
        assert!(began.elapsed() < BOUND, "it stays readable");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    c.stop_all().await;
}

#[tokio::test]
async fn name_changes_obey_mode_and_sticky_bit() {
    let mut c = Cluster::start(1, 1).await;
    let mut dirs = Vec::new();
    for (name, mode) in [("closed", 0o755), ("shared", 0o775), ("tmp", 0o1777)] {
        let dir = mkdir(&mut c, ROOT, name, owned(OTHER, TEAM, mode));
        let dir = dir.await.unwrap();
        let theirs = owned(OTHER, TEAM, 0o644);
        create_as(&mut c, dir, "theirs", theirs).await.unwrap();
        mkdir(&mut c, dir, "empty", theirs).await.unwrap();
        dirs.push(dir);
    }
    let [closed, shared, tmp] = dirs[..] else {
        unreachable!("three directories");
    };
    switch(&mut c, &me());
    is_denied(create_as(&mut c, closed, "new", MINE).await, "create");
    is_denied(mkdir(&mut c, closed, "new", MINE).await, "mkdir");
    create_as(&mut c, tmp, "mine", MINE).await.unwrap();
    let replace = Replace::Files;
    for dir in [closed, tmp] {
        is_denied(unlink(&mut c, dir, "theirs").await, "unlink");
        is_denied(create_as(&mut c, dir, "theirs", MINE).await, "replace");
        let entry = at(dir, "empty");
        let rmdir = CdcOperation::RemoveDirectory {
            entry,
            condition: None,
        };
        is_denied(c.run(rmdir).await, "rmdir");
        for (source, target) in [("theirs", "new"), ("mine", "theirs")] {
            let rename = RenameDentry {
                dir,
                source: at(dir, source).name,
                target: at(dir, target).name,
                replace,
            };
            is_denied(c.change(dir, rename).await, "rename");
        }
        let (here, there) = (at(dir, "theirs"), at(shared, "theirs"));
        for (source, target) in [(here.clone(), there.clone()), (there, here)] {
            let rename = CdcOperation::Rename {
                source,
                target,
                replace,
            };
            is_denied(c.run(rename).await, "move");
        }
    }
    unlink(&mut c, tmp, "mine").await.unwrap();
    unlink(&mut c, shared, "theirs").await.unwrap();
    c.stop_all().await;
}

#[tokio::test]
async fn an_identity_takes_over_no_file_and_no_group() {
    let mut c = Cluster::start(1, 1).await;
    let dir = mkdir(&mut c, ROOT, "shared", owned(OTHER, TEAM, 0o777));
    let dir = dir.await.unwrap();
    let of = create_as(&mut c, dir, "theirs", owned(OTHER, TEAM, 0o600));
    let of = of.await.unwrap();
    switch(&mut c, &me());
    let content = new_content(&mut c, dir).await;
    let fill = save(&content, MINE, terms(at(dir, "theirs"), Some(of)));
    is_denied(c.change(dir, fill).await, "fill");
    let program = owned(ME, 0, 0o2755);
    is_denied(create_as(&mut c, dir, "sh", program).await, "setgid");
    let own = create_as(&mut c, dir, "own", MINE).await.unwrap();
    is_denied(set(&mut c, own, None, Some(0o2755)).await, "chmod g+s");
    is_denied(set(&mut c, own, Some(STRANGERS), None).await, "chgrp");
    set(&mut c, own, Some(TEAM), Some(0o755)).await.unwrap();
    let inheriting = owned(ME, TEAM, 0o2775);
    let program = owned(ME, TEAM, 0o2755);
    create_as(&mut c, dir, "team", program).await.unwrap();
    mkdir(&mut c, dir, "project", inheriting).await.unwrap();
    c.stop_all().await;
}

#[tokio::test]
async fn a_writable_file_gets_new_versions_in_a_closed_directory() {
    let mut c = Cluster::start(1, 1).await;
    let dir = mkdir(&mut c, ROOT, "logs", owned(OTHER, TEAM, 0o755));
    let dir = dir.await.unwrap();
    let (shared, private) = (owned(OTHER, TEAM, 0o664), owned(OTHER, TEAM, 0o644));
    let program = owned(OTHER, TEAM, 0o4775);
    for (name, old) in [
        ("mine", MINE),
        ("shared", shared),
        ("private", private),
        ("program", program),
    ] {
        create_as(&mut c, dir, name, old).await.unwrap();
    }
    switch(&mut c, &me());
    for (name, new) in [
        ("mine", shared),
        ("shared", MINE),
        ("shared", owned(OTHER, TEAM, 0o666)),
        ("private", private),
        ("program", program),
    ] {
        is_denied(create_as(&mut c, dir, name, new).await, name);
    }
    let without_setuid = owned(OTHER, TEAM, 0o775);
    for (name, new) in [
        ("mine", MINE),
        ("shared", shared),
        ("program", without_setuid),
    ] {
        create_as(&mut c, dir, name, new).await.unwrap();
    }
    c.stop_all().await;
}

#[tokio::test]
async fn writes_and_locks_obey_file_modes() {
    use LockKind::{Exclusive, Shared};
    let mut c = Cluster::start(1, 0).await;
    let mut files = Vec::new();
    for (attributes, reads, writes) in [
        (owned(ME, STRANGERS, 0o000), true, true),
        (owned(OTHER, TEAM, 0o660), true, true),
        (owned(OTHER, TEAM, 0o620), false, true),
        (owned(OTHER, TEAM, 0o646), true, false),
        (owned(OTHER, STRANGERS, 0o660), false, false),
        // The new content would run with rights that the identity lacks.
        (owned(OTHER, TEAM, 0o4775), true, false),
        (owned(ME, STRANGERS, 0o2755), true, false),
    ] {
        let name = files.len().to_string();
        let file = create_as(&mut c, ROOT, &name, attributes).await.unwrap();
        files.push((file, reads, writes));
    }
    switch(&mut c, &me());
    for (index, (file, reads, writes)) in files.into_iter().enumerate() {
        let append = commit(file, ContentChange::Append(b"x".to_vec()));
        for (change, is_permitted) in [
            (append.into(), writes),
            (lock(file, LockSpace::Record, Exclusive).into(), writes),
            (lock(file, LockSpace::Turn, Shared).into(), writes),
            (
                lock(file, LockSpace::Record, Shared).into(),
                reads || writes,
            ),
            (
                lock(file, LockSpace::Flock, Exclusive).into(),
                reads || writes,
            ),
        ] {
            let change: ShardChange = change;
            let text = format!("file {index}: {change:?}");
            match c.change(file, change).await {
                answer if is_permitted => drop(answer.expect(&text)),
                answer => is_denied(answer, &text),
            }
        }
    }
    c.stop_all().await;
}

#[tokio::test]
async fn a_draft_needs_the_rights_to_its_file_and_place_and_then_only_its_cookie() {
    let mut c = Cluster::start(1, 1).await;
    let open = owned(OTHER, TEAM, 0o777);
    let dir = mkdir(&mut c, ROOT, "home", open).await.unwrap();
    let (shared, private) = (owned(OTHER, TEAM, 0o664), owned(OTHER, TEAM, 0o644));
    let file = create_as(&mut c, dir, "shared", shared).await.unwrap();
    let closed = create_as(&mut c, dir, "private", private).await.unwrap();
    let with_roots = |roots: &[_]| ClientIdentity {
        gids: vec![TEAM],
        ..identity(roots, &[ME])
    };
    let reads = (ROOT, AccessRight::Read);
    switch(&mut c, &with_roots(&[reads, (dir, AccessRight::Write)]));
    let content = new_content(&mut c, dir).await;
    let (here, outside) = (at(dir, "shared"), at(ROOT, "shared"));
    let replace = ContentChange::Replace {
        base: None,
        content: content.clone(),
        place: outside.clone(),
        keep: KeepOld::Always,
    };
    is_denied(c.change(dir, commit(file, replace)).await, "old version");
    let good = terms(here.clone(), Some(file));
    for (attributes, terms) in [
        (shared, terms(outside, Some(file))),
        (shared, terms(at(dir, "new"), None)),
        (owned(0, 0, 0o4755), good.clone()),
    ] {
        let text = format!("{attributes:?} {terms:?}");
        is_denied(
            c.change(dir, save(&content, attributes, terms)).await,
            &text,
        );
    }
    c.change(dir, save(&content, shared, good)).await.unwrap();
    let (draft, cookie) = (content.file, content.cookie);
    let renew = RenewDraft {
        file: draft,
        cookie,
        terms: terms(here, Some(closed)),
    };
    is_denied(c.change(dir, renew).await, "another file");
    switch(&mut c, &with_roots(&[reads]));
    let append = |file| CommitContent {
        draft: Some(DraftAccess {
            cookie,
            at_deadline: DraftEnding::Show,
        }),
        ..commit(file, ContentChange::Append(b"!".to_vec()))
    };
    let no_draft = c.change(dir, append(closed)).await;
    assert_eq!(no_draft, Err(Refusal::NotTransient));
    c.change(dir, append(draft)).await.unwrap();
    let end = EndDraft {
        file: draft,
        cookie,
        ending: DraftEnding::Show,
        new_name: None,
        is_unrecalled: false,
    };
    c.change(dir, end).await.unwrap();
    c.stop_all().await;
}
