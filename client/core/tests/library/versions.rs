//! A file keeps its inode while its content is replaced. Drafts are published or set aside.

use eggs_client::{
    Client, ClientError, CommitTarget, MarkDeleted, MarkerKind, ReplacedContent, RunMode,
    TreeOptions, was_published,
};
use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{DraftEnding, DraftTerms, KeepOld, Replace};
use eggs_proto::{Attributes, ContentStamp, InodeId, InvalidArgument, Refusal};

use crate::cluster::{Cluster, NEW, get, name, noise, put};

const ROOT: InodeId = InodeId::ROOT;

fn place(file: &str) -> EntryName {
    let name = name(file);
    EntryName { dir: ROOT, name }
}

/// Replaces the content of `/f`.
async fn replace(
    client: &Client,
    file: InodeId,
    base: Option<ContentStamp>,
    bytes: &[u8],
) -> Result<Attributes, ClientError> {
    let mut writer = client.create_content(ROOT, file);
    writer.write(bytes).await?;
    let target = CommitTarget {
        dir: ROOT,
        file,
        draft: None,
        turn: None,
        mtime: None,
    };
    let (place, keep) = (place("f"), KeepOld::Always);
    let old = ReplacedContent { base, place, keep };
    writer.replace_content(target, old).await
}

/// Does what a mount does with the file of a killed writer.
async fn set_aside(client: &Client, file: &str, replaces: Option<InodeId>, bytes: &[u8]) {
    let mut writer = client.create(ROOT, NEW, file);
    writer.write(bytes).await.unwrap();
    let terms = DraftTerms {
        owner: client.id(),
        place: place(file),
        replaces,
        at_deadline: DraftEnding::SetAside,
    };
    let (draft, _) = writer.save_draft(None, NEW, None, terms).await.unwrap();
    client
        .end_draft(draft, DraftEnding::SetAside, None)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_reader_keeps_its_version_when_the_content_is_replaced() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let contents = [200_000, 100, 3000, 70_000].map(|len| noise(len, len as u64));
    let file = put(&client, ROOT, "f", &contents[0]).await.inode;
    let mut stamps = vec![client.stat(file).await.unwrap().content()];
    let opened = client.open(file).await.unwrap();
    for bytes in &contents[1..] {
        let replaced = replace(&client, file, stamps.last().copied(), bytes).await;
        stamps.push(replaced.unwrap().content());
    }
    let outdated = replace(&client, file, Some(stamps[0]), b"lost").await;
    assert_eq!(outdated, Err(Refusal::Changed.into()));
    cluster.erase_garbage(file.shard());

    assert!(opened.read_at(0, usize::MAX).await.unwrap() == contents[0]);
    for (stamp, bytes) in stamps.iter().zip(&contents) {
        let reader = client.open_version(file, stamp.version).await.unwrap();
        assert_eq!(reader.content(), *stamp);
        assert!(reader.read_at(0, usize::MAX).await.unwrap() == *bytes);
    }
    assert_eq!(client.lookup(ROOT, &name("f")).await.unwrap().inode, file);
    assert!(get(&client, file).await == contents[3]);
}

#[tokio::test]
async fn each_moment_has_its_version_although_the_inode_stays() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let file = put(&client, ROOT, "f", b"one").await.inode;
    replace(&client, file, None, b"two").await.unwrap();
    set_aside(&client, "f", Some(file), b"half").await;
    replace(&client, file, None, b"three").await.unwrap();
    for is_removed in [false, true] {
        if is_removed {
            client.unlink(ROOT, &name("f"), None).await.unwrap();
        }
        let versions = client.versions("/f").await.unwrap();
        let starts = versions.old.iter().map(|old| versions.start_of(old));
        let mut seen = Vec::new();
        for time in starts.chain(versions.current_since()) {
            let bytes = get(&client, versions.inode_at(time).unwrap()).await;
            seen.push(String::from_utf8(bytes).unwrap());
        }
        // The draft is the second old version. At its time, the name still stood for "two".
        assert_eq!(seen, ["one", "two", "two", "three"], "{versions:?}");
        let draft = versions.set_aside_at(versions.old[1].removed).unwrap();
        assert_eq!(get(&client, draft.inode).await, b"half");
    }
}

#[tokio::test]
async fn undelete_brings_back_the_version_that_was_removed_last() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let file = put(&client, ROOT, "f", b"good").await.inode;
    set_aside(&client, "f", Some(file), b"half").await;
    assert_eq!(get(&client, file).await, b"good");
    for (bytes, published) in [(b"half", false), (b"good", true)] {
        let versions = client.versions("/f").await.unwrap();
        let (newest, f) = (versions.newest_kept().unwrap(), name("f"));
        assert_eq!(was_published(newest), published);
        let restored = client.undelete(ROOT, newest, &f, Replace::Files).await;
        restored.unwrap();
        let now = client.lookup(ROOT, &f).await.unwrap().inode;
        assert_eq!(get(&client, now).await, bytes);
    }
}

#[tokio::test]
async fn a_restored_tree_has_the_last_content_and_no_drafts() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let file = put(&client, ROOT, "f", b"one").await.inode;
    replace(&client, file, None, b"two").await.unwrap();
    replace(&client, file, None, b"three").await.unwrap();
    client.unlink(ROOT, &name("f"), None).await.unwrap();
    set_aside(&client, "f", None, b"half").await;
    set_aside(&client, "new", None, b"half").await;
    let options = TreeOptions {
        deleted_after: None,
        intent: RunMode::Do,
    };
    let mut restored = Vec::new();
    let tell = |one: eggs_client::Undeleted| restored.push((one.path, one.version.inode));
    client.undelete_tree(ROOT, options, tell).await.unwrap();
    assert_eq!(restored, [(b"f".to_vec(), file)]);
    assert_eq!(get(&client, file).await, b"three");
}

#[tokio::test]
async fn history_refuses_instead_of_hiding_the_newest_versions() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let mark = MarkDeleted {
        dir: ROOT,
        name: name("f"),
        expected: None,
        kind: MarkerKind::Numbered,
    };
    for _ in 0..=1 << 16 {
        cluster
            .world
            .change(ROOT.shard(), PeerRole::Server, None, mark.clone().into())
            .unwrap();
    }
    let listed = client.history(ROOT, &mark.name).await.map(|all| all.len());
    assert_eq!(listed, Err(Refusal::Invalid(InvalidArgument::List).into()));
}
