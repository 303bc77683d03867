//! Removing whole trees.

use eggs_client::{EntryPath, InodeId};

use crate::cluster::{Cluster, NEW, name, put};

#[tokio::test]
async fn remove_tree_removes_and_counts_every_entry() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let top = EntryPath {
        dir: InodeId::ROOT,
        name: name("tree"),
        path: "/tree".into(),
    };
    let inode = client
        .make_directory(top.dir, &top.name, NEW)
        .await
        .unwrap();
    let wide = client
        .make_directory(inode, &name("wide"), NEW)
        .await
        .unwrap();
    put(&client, wide, "file", b"text").await;
    client
        .symlink(inode, &name("link"), b"wide", NEW)
        .await
        .unwrap();
    // With this many subdirectories, the listing pauses once.
    for number in 0..520 {
        client
            .make_directory(wide, &name(&number.to_string()), NEW)
            .await
            .unwrap();
    }
    let removal = client.remove_tree(&top, inode, |_, error| Err(error));
    assert_eq!(removal.await.unwrap().removed, 524);
    assert!(
        client
            .lookup(top.dir, &top.name)
            .await
            .unwrap_err()
            .is_not_found()
    );
}
