//! What a restricted client has seen or deleted once gives it no rights later.

use std::time::{Duration, Instant};

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    AbortTransient, CreateTransient, DiscardVersion, FilePlace, ListExtents, ListVersions,
    MarkDeleted, MarkerKind, NewTransient, OldVersion, QueryRoute, Replace, SetAttributes,
    ShardQuery as Q, ShardReply, ShardRequest, StatInode, UndeleteFile, UnlinkFile, VersionPage,
};
use eggs_proto::{AccessRight, AttributeChange, InodeId, Refusal, Time};

use crate::cluster::{ATTRIBUTES, Cluster, at};
use crate::identities::{BOUND, ROOT, create, identity, is_denied, query, switch};

async fn old_version(c: &Cluster, dir: InodeId, inode: InodeId) -> OldVersion {
    let asked = Q::Versions(ListVersions {
        dir,
        after: None,
        limit: 100,
    });
    let ShardReply::Versions(VersionPage { versions, .. }) =
        query(c, dir.shard(), asked).await.unwrap()
    else {
        panic!("no versions");
    };
    let mut kept = versions.into_iter().filter(|old| old.owned);
    kept.find(|old| old.inode == inode).expect("an old version")
}

fn undelete(dir: InodeId, old: &OldVersion, name: EntryName) -> UndeleteFile {
    UndeleteFile {
        dir,
        key: old.key.clone(),
        inode: old.inode,
        name: name.name,
        replace: Replace::Never,
    }
}

#[tokio::test]
async fn restricted_client_restores_only_in_writable_directories() {
    let mut c = Cluster::start(1, 1).await;
    let mut removed = Vec::new();
    for name in ["write", "read", "secret"] {
        let dir = c.mkdir(at(ROOT, name)).await.unwrap();
        let file = create(&mut c, dir, "file").await.unwrap();
        let unlink = UnlinkFile::new(dir, at(dir, "file").name);
        c.change(dir, unlink).await.unwrap();
        let below = c.mkdir(at(dir, "below")).await.unwrap();
        let entry = at(dir, "below");
        let remove = CdcOperation::RemoveDirectory {
            entry,
            condition: None,
        };
        c.run(remove).await.unwrap();
        let file = old_version(&c, dir, file).await;
        let below = old_version(&c, dir, below).await;
        removed.push((dir, file, below));
    }
    let [(own, own_file, own_below), read, secret] = &removed[..] else {
        unreachable!()
    };
    let rights = [(*own, AccessRight::Write), (read.0, AccessRight::Read)];
    switch(&mut c, &identity(&rights, &[]));

    for (dir, file, below) in [read, secret] {
        let restore = undelete(*dir, file, at(*dir, "back"));
        is_denied(c.change(*dir, restore).await, "a deleted file");
        let restore = CdcOperation::UndeleteDirectory {
            entry: at(*dir, "back"),
            key: below.key.clone(),
            inode: below.inode,
        };
        is_denied(c.run(restore).await, "a removed directory");
        // It knows all about the old version, and wants it in its own directory.
        let steal = undelete(*own, file, at(*own, "stolen"));
        let stolen = c.change(*own, steal).await;
        assert_eq!(stolen, Err(Refusal::NoVersion));
        let steal = CdcOperation::UndeleteDirectory {
            entry: at(*own, "stolen"),
            key: below.key.clone(),
            inode: below.inode,
        };
        assert_eq!(c.run(steal).await, Err(Refusal::NoVersion));
    }
    let restore = undelete(*own, own_file, at(*own, "file"));
    c.change(*own, restore).await.unwrap();
    let restore = CdcOperation::UndeleteDirectory {
        entry: at(*own, "below"),
        key: own_below.key.clone(),
        inode: own_below.inode,
    };
    c.run(restore).await.unwrap();
    assert_eq!(c.lookup(&at(*own, "below")).await, Ok(own_below.inode));
    c.stop_all().await;
}

#[tokio::test]
async fn a_restricted_client_discards_no_version() {
    let mut c = Cluster::start(1, 1).await;
    let dir = c.mkdir(at(ROOT, "own")).await.unwrap();
    let name = at(dir, "file").name;
    let old = create(&mut c, dir, "file").await.unwrap();
    let unlink = UnlinkFile::new(dir, name.clone());
    c.change(dir, unlink).await.unwrap();
    let current = create(&mut c, dir, "file").await.unwrap();
    switch(&mut c, &identity(&[(dir, AccessRight::Write)], &[]));
    for inode in [old, current] {
        let discard = DiscardVersion {
            dir,
            name: name.clone(),
            inode,
            since: Time(0),
        };
        is_denied(c.change(dir, discard).await, "a version");
    }
    let outside = MarkDeleted {
        dir: ROOT,
        name,
        expected: None,
        kind: MarkerKind::Numbered,
    };
    is_denied(c.change(ROOT, outside).await, "a marker outside");
    c.stop_all().await;
}

/// Requests of a client that has the file open, and knows where it was.
fn uses(file: InodeId, place: &EntryName) -> Vec<ShardRequest> {
    let extents = Q::Extents(ListExtents {
        file,
        offset: 0,
        limit: 10,
        cookie: None,
        version: None,
    });
    let place = FilePlace::Name(place.clone());
    [Q::Stat(StatInode { inode: file }), extents]
        .into_iter()
        .flat_map(|query| {
            let place = place.clone();
            let placed = ShardRequest::Query {
                route: QueryRoute::Leader,
                place: Some(place),
                query: query.clone(),
            };
            [ShardRequest::query(QueryRoute::Leader, query), placed]
        })
        .collect()
}

#[tokio::test]
async fn file_that_is_gone_is_not_found_instead_of_denied() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    switch(&mut c, &identity(&[(top, AccessRight::Write)], &[]));
    let create = CreateTransient {
        dir: top,
        attributes: ATTRIBUTES,
        note: String::new(),
    };
    let Ok(ShardReply::Transient(NewTransient { file, cookie })) = c.change(top, create).await
    else {
        panic!("no new file");
    };
    c.change(top, AbortTransient { file, cookie })
        .await
        .unwrap();
    for request in uses(file, &at(top, "name")) {
        let answer = c.shard(file.shard(), request.clone()).await;
        assert_eq!(answer, Err(Refusal::NotFound), "{request:?}");
    }
    c.stop_all().await;
}

#[tokio::test]
async fn an_open_file_that_leaves_the_root_becomes_inaccessible() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let away = c.mkdir(at(ROOT, "away")).await.unwrap();
    // New directories go to all shards in turn.
    let mut near = away;
    while near.shard() != top.shard() {
        let name = format!("d{near}");
        near = c.mkdir(at(ROOT, &name)).await.unwrap();
    }
    let mut open = Vec::new();
    for (name, outside) in [("a", away), ("b", near)] {
        let file = create(&mut c, top, name).await.unwrap();
        open.push((file, at(top, name), at(outside, name)));
    }
    let operator = switch(&mut c, &identity(&[(top, AccessRight::Write)], &[]));
    for (file, inside, _) in &open {
        for request in uses(*file, inside) {
            c.shard(file.shard(), request).await.unwrap();
        }
    }
    let restricted = std::mem::replace(&mut c.client, operator);
    for (_, source, target) in &open {
        let rename = CdcOperation::Rename {
            source: source.clone(),
            target: target.clone(),
            replace: Replace::Never,
        };
        c.run(rename).await.unwrap();
    }
    c.client = restricted;
    let began = Instant::now();
    for (file, inside, outside) in &open {
        for place in [inside, outside] {
            for request in uses(*file, place) {
                while let Ok(answer) = c.shard(file.shard(), request.clone()).await {
                    assert!(began.elapsed() < BOUND, "{request:?}: {answer:?}");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
        let change = SetAttributes {
            inode: *file,
            change: AttributeChange {
                mode: Some(0o777),
                ..AttributeChange::default()
            },
        };
        is_denied(c.change(*file, change).await, "new attributes");
    }
    println!("inaccessible after {:?}", began.elapsed());
    c.stop_all().await;
}
