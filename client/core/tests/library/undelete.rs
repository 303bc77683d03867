//! Old versions: reading and restoring them.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_client::{Client, ClientError, FollowLast, RunMode, TreeOptions};
use eggs_proto::shard::{DiscardVersion, MarkDeleted, MarkerKind, Replace};
use eggs_proto::{InodeId, Name, Policy, Refusal, StripePolicy, Time};

use crate::cluster::{Cluster, NEW, get, name, noise, put};
use eggs_rpc::clock::wall;

const ROOT: InodeId = InodeId::ROOT;

async fn remove_tree(client: &Client, parent: InodeId, tree: &Name) {
    let dir = client.lookup(parent, tree).await.unwrap().inode;
    for entry in client.list(dir, None, 100).await.unwrap().entries {
        if entry.dentry.inode.is_directory() {
            Box::pin(remove_tree(client, dir, &entry.name)).await;
        } else {
            client.unlink(dir, &entry.name, None).await.unwrap();
        }
    }
    client.remove_directory(parent, tree).await.unwrap();
}

/// Returns the log time of the last change to a name.
async fn last_removed(client: &Client, path: &str) -> Time {
    let versions = client.versions(path).await.unwrap();
    versions.old.last().unwrap().removed
}

/// Waits until the clock has passed a log time. Later changes on any shard have a later log time.
async fn clock_is_past(time: Time) {
    while wall() <= time {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn every_version_of_a_file_can_be_read_and_brought_back() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let contents = [noise(100, 1), noise(20_000, 2), noise(300_000, 3)];
    let mut created = Vec::new();
    for content in &contents {
        created.push(put(&client, ROOT, "f", content).await.created);
    }
    let versions = client.versions("/f").await.unwrap();
    assert_eq!((versions.old.len(), versions.current.is_some()), (2, true));
    for (time, content) in created.iter().zip(&contents) {
        let versions = client.versions_at("/f", *time).await.unwrap();
        let inode = versions.inode_at(*time).unwrap();
        assert!(get(&client, inode).await == *content);
    }
    assert_eq!(versions.inode_at(Time(1)), None);
    let oldest = &versions.old[0];
    let (f, h) = (name("f"), name("h"));
    let taken = client.undelete(ROOT, oldest, &f, Replace::Never);
    let exists = ClientError::Refused(Refusal::Exists);
    assert_eq!(taken.await.unwrap_err(), exists);
    client
        .undelete(ROOT, oldest, &name("g"), Replace::Never)
        .await
        .unwrap();
    let found = client.resolve("/g", FollowLast::No).await.unwrap();
    assert!(get(&client, found.inode).await == contents[0]);
    let again = client.undelete(ROOT, oldest, &h, Replace::Never);
    let gone = ClientError::Refused(Refusal::NoVersion);
    assert_eq!(again.await.unwrap_err(), gone);
}

#[tokio::test]
async fn undelete_restores_a_whole_tree() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let a = client.make_directory(ROOT, &name("a"), NEW).await.unwrap();
    let b = client.make_directory(a, &name("b"), NEW).await.unwrap();
    let policy = Policy::Stripe(StripePolicy {
        stripe_bytes: 65_536,
    });
    client.set_policy(b, policy.clone()).await.unwrap();
    put(&client, a, "early", b"early").await;
    client.unlink(a, &name("early"), None).await.unwrap();
    clock_is_past(last_removed(&client, "/a/early").await).await;
    for number in 0..40 {
        put(&client, b, &format!("f{number}"), &noise(number, 1)).await;
    }
    client.symlink(a, &name("s"), b"b/f1", NEW).await.unwrap();
    let deep = put(&client, b, "deep", &noise(50_000, 9)).await;
    // Many changes at once have set the clock of one shard ahead of the others.
    clock_is_past(deep.created).await;
    remove_tree(&client, ROOT, &name("a")).await;
    assert!(client.resolve("/a", FollowLast::No).await.is_err());
    // Paths lead through removed directories, with and without a time.
    let versions = client.versions("/a/b/deep").await.unwrap();
    assert_eq!(versions.newest_kept().unwrap().inode, deep.inode);
    let then = client.versions_at("/a/b/deep", deep.created).await.unwrap();
    assert_eq!(then.inode_at(deep.created), Some(deep.inode));

    let early = last_removed(&client, "/a/early").await;
    let mut options = TreeOptions {
        deleted_after: Some(early.plus_ms(1)),
        intent: RunMode::Plan,
    };
    let mut planned = BTreeSet::new();
    let plan = client.undelete_tree(ROOT, options, |one| {
        assert_eq!(one.outcome, Ok(()));
        assert!(planned.insert(one.path));
    });
    plan.await.unwrap();
    assert_eq!(planned.len(), 44);
    assert!(client.resolve("/a", FollowLast::No).await.is_err());
    options.intent = RunMode::Do;
    let mut done = BTreeSet::new();
    let doing = client.undelete_tree(ROOT, options, |one| {
        assert_eq!(one.outcome, Ok(()), "{one:?}");
        done.insert(one.path);
    });
    doing.await.unwrap();
    assert_eq!(done, planned);
    let found = client.resolve("/a/b/deep", FollowLast::No).await.unwrap();
    assert_eq!(found.inode, deep.inode);
    assert!(get(&client, found.inode).await == noise(50_000, 9));
    let own = client.directory_info(b).await.unwrap();
    assert_eq!((own.policies, own.parent), (vec![policy], a));
    assert!(client.resolve("/a/s", FollowLast::Yes).await.is_ok());
    assert!(client.resolve("/a/early", FollowLast::No).await.is_err());
    // Only the earlier version is left to restore.
    options.deleted_after = None;
    let mut rest = Vec::new();
    let again = client.undelete_tree(ROOT, options, |one| rest.push(one.path));
    again.await.unwrap();
    assert_eq!(rest, [b"a/early".to_vec()]);
}

#[tokio::test]
async fn undelete_reports_conflicts_and_restores_the_rest() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let a = client.make_directory(ROOT, &name("a"), NEW).await.unwrap();
    put(&client, a, "x", b"old").await;
    put(&client, a, "y", b"old").await;
    remove_tree(&client, ROOT, &name("a")).await;
    let versions = client.versions("/a").await.unwrap();
    let old = versions.newest_kept().unwrap();
    client
        .undelete(ROOT, old, &name("b"), Replace::Never)
        .await
        .unwrap();
    put(&client, a, "x", b"new").await;
    let options = TreeOptions {
        deleted_after: None,
        intent: RunMode::Do,
    };
    let mut told = Vec::new();
    let doing = client.undelete_tree(a, options, |one| told.push(one.path));
    doing.await.unwrap();
    assert_eq!(told, [b"y".to_vec()]);
    let x = client.resolve("/b/x", FollowLast::No).await.unwrap();
    assert_eq!(get(&client, x.inode).await, b"new");
    let c = name("c");
    let gone = client.undelete(ROOT, old, &c, Replace::Never);
    let refused = ClientError::Refused(Refusal::NoVersion);
    assert_eq!(gone.await.unwrap_err(), refused);
}

/// Restores the only old version of a path.
async fn undelete_path(client: &Client, path: &str) -> Result<InodeId, ClientError> {
    let places = client.path_history(path).await.unwrap();
    let place = places.iter().find(|it| !it.versions.old.is_empty());
    let place = place.unwrap();
    let (version, name) = (&place.versions.old[0], &place.versions.entry.name);
    let restored = client.undelete_path(place, version, name, Replace::Never);
    restored.await
}

#[tokio::test]
async fn undelete_finds_a_file_in_former_directories_of_its_path() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let a = client.make_directory(ROOT, &name("a"), NEW).await.unwrap();
    let b = client.make_directory(a, &name("b"), NEW).await.unwrap();
    let content = noise(50_000, 1);
    let first = put(&client, b, "first", b"1").await.inode;
    let second = put(&client, b, "second", &content).await.inode;
    let mtime = client.stat(second).await.unwrap().mtime;
    remove_tree(&client, ROOT, &name("a")).await;

    // The names on the way are free, so the directories come back with the file.
    assert_eq!(undelete_path(&client, "/a/b/first").await, Ok(first));
    let found = client.resolve("/a/b/first", FollowLast::No).await.unwrap();
    assert_eq!((found.parent, found.inode), (b, first));
    assert_eq!(client.list(b, None, 10).await.unwrap().entries.len(), 1);

    // Another directory has taken the name `a`, so it gets a copy.
    remove_tree(&client, ROOT, &name("a")).await;
    let new = client.make_directory(ROOT, &name("a"), NEW).await.unwrap();
    let copy = undelete_path(&client, "/a/b/second").await.unwrap();
    assert_eq!(client.lookup(ROOT, &name("a")).await.unwrap().inode, new);
    let found = client.resolve("/a/b/second", FollowLast::No).await.unwrap();
    assert_eq!((found.inode, found.attributes.mtime), (copy, mtime));
    assert!(get(&client, copy).await == content);
    let again = undelete_path(&client, "/a/b/second").await;
    assert_eq!(again, Err(Refusal::Exists.into()));
    let places = client.path_history("/a/b/first").await.unwrap();
    let counts = places.iter().map(|place| place.versions.old.len());
    assert_eq!(counts.collect::<Vec<_>>(), [0, 1]);
}

#[tokio::test]
async fn marker_hides_a_file_until_discarded() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let (dir, f) = (ROOT, name("f"));
    let file = put(&client, dir, "f", b"x").await.inode;
    let mark = MarkDeleted {
        dir,
        name: f.clone(),
        expected: Some(file.into()),
        kind: MarkerKind::Numbered,
    };
    let marker = client.mark_deleted(mark).await.unwrap().inode;
    assert!(client.lookup(dir, &f).await.unwrap_err().is_not_found());
    let history = client.history(dir, &f).await.unwrap();
    assert!(history.iter().map(|old| old.inode).eq([file, marker]));
    let discard = DiscardVersion {
        dir,
        name: f.clone(),
        inode: marker,
        since: Time(0),
    };
    client.discard_version(discard).await.unwrap();
    assert_eq!(client.lookup(dir, &f).await.unwrap().inode, file);
}
