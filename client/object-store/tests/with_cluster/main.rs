//! The object store on a real cluster.

#![allow(clippy::unwrap_used)]

#[path = "../../examples/latest.rs"]
mod latest;
mod own;
mod suite;

use eggs_client::{Client, InodeId, Name, NewAttributes};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_object_store::{EggsStore, ObjectTree};

const NEW: NewAttributes = NewAttributes::new(0o755, 0, 0);

/// A store in a new directory of the root.
async fn store(client: &Client, name: &str) -> EggsStore {
    let dir = Name::new(name).unwrap();
    client
        .make_directory(InodeId::ROOT, &dir, NEW)
        .await
        .unwrap();
    EggsStore::new(ObjectTree::open(client.clone(), name).await.unwrap())
}

/// One cluster for all: starting it takes longer than most of these.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn object_store_passes_its_suite_on_a_cluster() {
    let cluster = TestCluster::start(ClusterOptions::unmounted()).unwrap();
    let client = cluster.client().await.unwrap();
    suite::the_suite_of_the_trait_passes(&client).await;
    own::an_empty_directory_is_none(&client).await;
    own::a_writer_outlives_its_directory(&client).await;
    own::listings_are_in_order(&client).await;
    own::of_two_writers_one_wins(&client).await;
    own::symlinks_that_leave_lead_nowhere(&client).await;
    own::a_renamed_symlink_keeps_its_content(&client).await;
    own::renames_are_atomic_and_replace_as_told(&client).await;
    own::versions_follow_changes_in_place(&client).await;
    own::conditional_delete_sees_each_change_in_another_shard(&client).await;
    own::tags_are_stored(&client).await;
    own::parts_become_extents(&client).await;
    own::what_is_dropped_leaves_nothing(&client).await;
    latest::publish_latest(&store(&client, "latest").await)
        .await
        .unwrap();
}
