//! What the suite of the trait does not ask for.

use std::time::Duration;

use eggs_client::proto::shard::{KeepOld, ListExtents, VisitTransients};
use eggs_client::{Client, CommitTarget, EntryName, InodeId, Name, ReplacedContent};
use eggs_object_store::{ObjectError, ObjectKey, ObjectProperties, PutCondition};
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{
    Error, GetOptions, ObjectMeta, ObjectStore as _, ObjectStoreExt as _, PutMode, UpdateVersion,
};

use crate::{NEW, store};

async fn keys(store: &eggs_object_store::EggsStore) -> Vec<String> {
    let listed = store.list(None).map_ok(|meta| meta.location.to_string());
    listed.try_collect().await.unwrap()
}

pub async fn an_empty_directory_is_none(client: &Client) {
    let store = store(client, "empty").await;
    let [deep, name, other] = ["a/b/c", "a", "d"].map(Path::from);
    store.put(&deep, "1".into()).await.unwrap();
    let taken = store.put(&name, "2".into()).await.unwrap_err();
    assert!(taken.to_string().contains("cannot be written"), "{taken}");
    store.delete(&deep).await.unwrap();
    let listed = store.list_with_delimiter(None).await.unwrap();
    assert_eq!(listed.common_prefixes, []);
    store.put(&other, "3".into()).await.unwrap();
    store.rename_if_not_exists(&other, &name).await.unwrap();
    assert_eq!(keys(&store).await, ["a"]);
    let below = store.put(&deep, "4".into()).await.unwrap_err();
    assert!(below.to_string().contains("cannot be written"), "{below}");
}

pub async fn listings_are_in_order(client: &Client) {
    let store = store(client, "order").await;
    let mut expected: Vec<String> = (0..300).map(|at| format!("{at}/{at}")).collect();
    expected.extend(["1.txt", "1:", "1-", "1!/x", "é", "z/z/z"].map(String::from));
    let puts = expected.clone().into_iter().map(|key| async {
        let path = Path::parse(key).unwrap();
        store.put(&path, "x".into()).await
    });
    futures::future::try_join_all(puts).await.unwrap();
    expected.sort();
    assert_eq!(keys(&store).await, expected);
    for at in [0, 7, 200, expected.len() - 1] {
        let offset = Path::parse(&expected[at]).unwrap();
        let after = store
            .list_with_offset(None, &offset)
            .map_ok(|meta| meta.location.to_string());
        let after: Vec<String> = after.try_collect().await.unwrap();
        assert_eq!(after, expected[at + 1..], "after {offset}");
    }
}

pub async fn of_two_writers_one_wins(client: &Client) {
    let store = store(client, "race").await;
    let path = Path::from("x/lock");
    let create = || store.put_opts(&path, "1".into(), PutMode::Create.into());
    let outcomes = futures::future::join_all((0..8).map(|_| create())).await;
    let (won, lost): (Vec<_>, Vec<_>) = outcomes.into_iter().partition(Result::is_ok);
    assert_eq!((won.len(), lost.len()), (1, 7));
    let refused =
        |error: &_| matches!(error, Error::AlreadyExists { path, .. } if path == "x/lock");
    assert!(
        lost.iter()
            .flat_map(|lost| lost.as_ref().err())
            .all(refused),
        "{lost:?}"
    );
    let first = won.into_iter().next().unwrap().unwrap();
    let update = || {
        store.put_opts(
            &path,
            "2".into(),
            PutMode::Update(first.clone().into()).into(),
        )
    };
    let outcomes = futures::future::join_all((0..8).map(|_| update())).await;
    assert_eq!(outcomes.iter().filter(|outcome| outcome.is_ok()).count(), 1);
}

pub async fn a_renamed_symlink_keeps_its_content(client: &Client) {
    let store = store(client, "inner-links").await;
    let [target, link, moved] = ["target", "link", "dir/moved"].map(Path::from);
    store.put(&target, "t".into()).await.unwrap();
    let (root, name) = (store.tree().root(), Name::new("link").unwrap());
    client.symlink(root, &name, b"target", NEW).await.unwrap();
    assert_eq!(keys(&store).await, ["link", "target"]);
    store.rename(&link, &moved).await.unwrap();
    assert_eq!(keys(&store).await, ["dir/moved", "target"]);
    let content = store.get(&moved).await.unwrap().bytes().await;
    assert_eq!(content.unwrap(), "t");
}

pub async fn symlinks_that_leave_lead_nowhere(client: &Client) {
    let secret = store(client, "secret").await;
    secret.put(&Path::from("file"), "s".into()).await.unwrap();
    let store = store(client, "links").await;
    let name = |text: &str| Name::new(text).unwrap();
    let root = store.tree().root();
    client
        .symlink(root, &name("dir"), b"/secret", NEW)
        .await
        .unwrap();
    client
        .symlink(root, &name("file"), b"/secret/file", NEW)
        .await
        .unwrap();
    assert!(keys(&store).await.is_empty());
    for path in ["dir/file", "file", "dir"] {
        let path = Path::from(path);
        let found = store.get(&path).await.unwrap_err();
        assert!(matches!(found, Error::NotFound { .. }), "{found}");
    }
    let below = Path::from("dir/file");
    let deleted = store.delete(&below).await.unwrap_err();
    assert!(matches!(deleted, Error::NotFound { .. }), "{deleted}");
    store.put(&below, "x".into()).await.unwrap_err();
    store.delete(&Path::from("file")).await.unwrap();
    assert!(client.lookup(root, &name("file")).await.is_err());
    assert_eq!(keys(&secret).await, ["file"]);
}

pub async fn renames_are_atomic_and_replace_as_told(client: &Client) {
    let store = store(client, "rename").await;
    let [a, b] = ["a/x", "b/x"].map(Path::from);
    store.put(&a, "a".into()).await.unwrap();
    store.put(&b, "b".into()).await.unwrap();
    let refused = store.rename_if_not_exists(&a, &b).await.unwrap_err();
    assert!(matches!(refused, Error::AlreadyExists { .. }), "{refused}");
    store.rename(&a, &a).await.unwrap();
    let before = store.head(&a).await.unwrap();
    store.rename(&a, &b).await.unwrap();
    let after = store.head(&b).await.unwrap();
    assert_eq!(before.e_tag, after.e_tag, "nothing was copied");
    assert_eq!(keys(&store).await, ["b/x"]);
}

/// Parts of an upload and the object share their blocks.
pub async fn parts_become_extents(client: &Client) {
    const PART: usize = 5 << 20;
    let store = store(client, "parts").await;
    let tree = store.tree();
    let key = ObjectKey::new("deep/er/object").unwrap();
    let none = ObjectProperties::default();
    let id = tree.begin_upload(&key, &none, None).await.unwrap();
    let upload = tree.find_upload(&key, id).await.unwrap();
    let mut parts = Vec::new();
    for number in 1..=3 {
        let mut part = upload.begin_part(number).await.unwrap();
        part.content.write(&vec![number as u8; PART]).await.unwrap();
        parts.push(part.finish().await.unwrap());
    }
    assert!(keys(&store).await.is_empty(), "parts are not shown");
    assert_eq!(upload.list_parts().await.unwrap().len(), 3);
    let blocks = |file: InodeId| async move {
        let query = ListExtents::current(file, 0, 100);
        let extents = client
            .shard_query(file.shard(), query)
            .await
            .unwrap()
            .extents;
        let blocks = extents.into_iter().flat_map(|extent| match extent.body {
            eggs_client::proto::ExtentBody::Blocks { blocks, .. } => blocks,
            eggs_client::proto::ExtentBody::Inline(_) | eggs_client::proto::ExtentBody::Hole => {
                Vec::new()
            }
        });
        blocks.map(|block| block.block).collect::<Vec<_>>()
    };
    let mut stored = Vec::new();
    for part in &parts {
        stored.extend(blocks(part.version.id).await);
    }
    let other = ObjectKey::new("other").unwrap();
    let stolen = tree.find_upload(&other, id).await;
    assert!(matches!(stolen, Err(ObjectError::NoUpload { .. })));
    let mut writer = upload.assemble_parts(&parts).await.unwrap();
    let object = writer.finish(PutCondition::Absent).await.unwrap();
    upload.clean_up().await;
    assert_eq!(blocks(object.inode).await, stored);
    let whole = store
        .get(&Path::from("deep/er/object"))
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    assert_eq!(whole.len(), 3 * PART);
    assert!((0..3).all(|part| {
        whole[part * PART..][..PART]
            .iter()
            .all(|byte| *byte == part as u8 + 1)
    }));
    let gone = tree.find_upload(&key, id).await;
    assert!(matches!(gone, Err(ObjectError::NoUpload { .. })));
}

/// The last object of a directory is deleted while another one is being written there.
pub async fn a_writer_outlives_its_directory(client: &Client) {
    let store = store(client, "pruned").await;
    let (tree, first) = (store.tree(), Path::from("a/b/first"));
    store.put(&first, "1".into()).await.unwrap();
    let key = ObjectKey::new("a/b/second").unwrap();
    let mut writer = tree
        .begin_object(&key, &ObjectProperties::default())
        .await
        .unwrap();
    let content = vec![7; 9 << 20];
    writer.write(&content).await.unwrap();
    store.delete(&first).await.unwrap();
    assert_eq!(client.stat(tree.root()).await.unwrap().size, 0);
    writer.finish(PutCondition::Absent).await.unwrap();
    let second = store.get(&Path::from("a/b/second")).await.unwrap();
    assert!(second.bytes().await.unwrap() == content);
}

/// Returns true if a file of at least 10 MiB is being written on the shard of a directory.
async fn has_large_transient(client: &Client, dir: InodeId) -> bool {
    let query = VisitTransients {
        after: None,
        limit: 1000,
    };
    let page = client.shard_query(dir.shard(), query).await.unwrap();
    page.transients.iter().any(|file| file.size >= 10 << 20)
}

/// An upload that breaks off gets no name and no old version, and the collector erases its blocks.
pub async fn what_is_dropped_leaves_nothing(client: &Client) {
    let store = store(client, "dropped").await;
    let tree = store.tree();
    let key = ObjectKey::new("object").unwrap();
    let none = ObjectProperties::default();
    let mut writer = tree.begin_object(&key, &none).await.unwrap();
    writer.write(&vec![1; 30 << 20]).await.unwrap();
    let wait_until = async |expected| {
        let began = std::time::Instant::now();
        while has_large_transient(client, tree.root()).await != expected {
            assert!(began.elapsed().as_secs() < 120, "never {expected}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    wait_until(true).await;
    drop(writer);
    let id = tree.begin_upload(&key, &none, None).await.unwrap();
    let upload = tree.find_upload(&key, id).await.unwrap();
    let mut part = upload.begin_part(1).await.unwrap();
    part.content.write(b"part").await.unwrap();
    part.finish().await.unwrap();
    assert_eq!(tree.expire_uploads(eggs_client::Time(0)).await.unwrap(), 0);
    assert_eq!(
        tree.expire_uploads(eggs_client::Time(u64::MAX))
            .await
            .unwrap(),
        2
    );
    assert!(matches!(
        tree.find_upload(&key, id).await,
        Err(ObjectError::NoUpload { .. })
    ));
    assert!(keys(&store).await.is_empty());
    wait_until(false).await;
}

/// Appends and replaces as a mount does, so the file keeps its inode.
pub async fn versions_follow_changes_in_place(client: &Client) {
    let store = store(client, "growing").await;
    let (path, key) = (Path::from("log"), ObjectKey::new("log").unwrap());
    let read = async |version: &Option<String>| {
        let options = GetOptions {
            version: version.clone(),
            ..GetOptions::default()
        };
        let got = store.get_opts(&path, options).await.unwrap();
        got.bytes().await.unwrap()
    };
    let is_outdated = async |seen: UpdateVersion| {
        let put = store.put_opts(&path, "lost".into(), PutMode::Update(seen).into());
        matches!(put.await, Err(Error::Precondition { .. }))
    };
    let first = store.put(&path, "one".into()).await.unwrap();
    let (tree, dir) = (store.tree(), store.tree().root());
    let file = tree.find_object(&key).await.unwrap().inode;

    client.append(dir, file, b" two").await.unwrap();
    let grown = store.head(&path).await.unwrap();
    assert_ne!(grown.e_tag, first.e_tag);
    assert_eq!(read(&first.version).await, "one");
    assert!(is_outdated(first.clone().into()).await);

    let found = tree.find_object(&key).await.unwrap();
    let mut writer = client.create_content(dir, file);
    writer.write(b"another").await.unwrap();
    let target = CommitTarget {
        dir,
        file,
        draft: None,
        turn: None,
        mtime: None,
    };
    let name = Name::new("log").unwrap();
    let old = ReplacedContent {
        base: None,
        place: EntryName { dir, name },
        keep: KeepOld::Always,
    };
    writer.replace_content(target, old).await.unwrap();
    let replaced = store.head(&path).await.unwrap();
    assert_eq!(replaced.size, grown.size);
    assert_ne!(replaced.e_tag, grown.e_tag);
    let reader = tree.open_reader(&found).await.unwrap();
    assert_eq!(reader.read_at(0, 100).await.unwrap(), "one two");
    assert_eq!(read(&first.version).await, "one");
    assert_eq!(read(&grown.version).await, "one two");
    let seen = |meta: ObjectMeta| UpdateVersion {
        e_tag: meta.e_tag,
        version: None,
    };
    assert!(is_outdated(seen(grown)).await);
    assert!(!is_outdated(seen(replaced.clone())).await);
    assert_eq!(read(&replaced.version).await, "another");
}

pub async fn tags_are_stored(client: &Client) {
    let (store, path) = (store(client, "tags").await, Path::from("a"));
    let mut tags = object_store::TagSet::default();
    tags.push("team a", "b&c");
    store.put_opts(&path, "".into(), tags.into()).await.unwrap();
    let (tree, key) = (store.tree(), ObjectKey::new("a").unwrap());
    let mut object = tree.find_object(&key).await.unwrap();
    let properties = tree.describe_object(&mut object).await.unwrap();
    assert_eq!(properties.tags["team a"], "b&c");
}

pub async fn conditional_delete_sees_each_change_in_another_shard(client: &Client) {
    let store = store(client, "moved").await;
    let (tree, key) = (store.tree(), ObjectKey::new("log").unwrap());
    for number in 0.. {
        let first = Path::from(format!("{number}/log"));
        store.put(&first, "one".into()).await.unwrap();
        store.rename(&first, &Path::from("log")).await.unwrap();
        if tree.find_object(&key).await.unwrap().inode.shard() != tree.root().shard() {
            break;
        }
        assert!(number < 100, "all directories are in one shard");
    }
    let old = tree.find_object(&key).await.unwrap();
    client
        .append(tree.root(), old.inode, b" two")
        .await
        .unwrap();
    let refused = tree.delete(&key, Some(&old)).await;
    assert!(
        matches!(refused, Err(ObjectError::Changed { .. })),
        "{refused:?}"
    );
    let current = tree.find_object(&key).await.unwrap();

    // While a request compares the content and changes the name, a replacement has to wait.
    let guard = client.hold_content(current.inode).await.unwrap();
    let mut writer = client.create_content(tree.root(), current.inode);
    writer.write(b"replacement").await.unwrap();
    let place = EntryName::new(tree.root(), Name::new("log").unwrap());
    let old = ReplacedContent {
        base: None,
        place,
        keep: KeepOld::Always,
    };
    let target = CommitTarget {
        dir: tree.root(),
        file: current.inode,
        draft: None,
        turn: None,
        mtime: None,
    };
    let mut replacing = Box::pin(writer.replace_content(target, old));
    assert!(
        tokio::time::timeout(Duration::from_millis(300), &mut replacing)
            .await
            .is_err()
    );
    drop(guard);
    replacing.await.unwrap();
    assert!(tree.delete(&key, Some(&current)).await.is_err());
    let current = tree.find_object(&key).await.unwrap();
    tree.delete(&key, Some(&current)).await.unwrap();
}
