//! The three roles of `eggscsi` on a small cluster, all of them real programs. The tests send the
//! requests of kubelet and of the sidecars.

#![allow(clippy::unwrap_used)]

mod controller;
mod fixture;
mod fixture_node;
mod node;
mod registration;
mod survival;

use eggs_harness::{ClusterOptions, TestCluster};
use fixture::TestController;
use fixture_node::TestNode;

/// One cluster for all: starting it takes longer than most of these.
#[tokio::test]
async fn driver_serves_volumes_of_a_cluster() {
    let cluster = TestCluster::start(ClusterOptions::unmounted()).unwrap();
    let mut driver = TestController::start(&cluster).await;
    controller::bad_requests_get_their_codes(&driver).await;
    controller::concurrent_requests_make_one_volume(&driver).await;
    controller::expansion_only_grows(&driver).await;
    controller::snapshots_outlive_their_volume(&driver).await;
    controller::killed_calls_continue(&mut driver).await;
    controller::check_that_all_is_gone(&driver).await;
    controller::credentials_follow_the_operator(&mut driver).await;

    if !rustix::process::geteuid().is_root() || !std::path::Path::new("/dev/fuse").exists() {
        return eprintln!("skipped: mounting needs root and /dev/fuse");
    }
    let mut node = TestNode::start(&driver).await;
    registration::kubelet_finds_the_driver(&node).await;
    node::pods_share_a_volume(&driver, &node).await;
    node::hostile_paths_are_refused(&driver, &node).await;
    node::static_volumes_use_their_secret(&driver, &node).await;
    survival::writers_outlive_new_pods(&driver, &mut node).await;
    survival::readers_outlive_kills(&driver, &mut node).await;
    survival::dead_volumes_are_mounted_afresh(&driver, &mut node).await;
    survival::calls_fail_after_an_outage(&driver, &mut node).await;
    survival::uninstall_stores_and_unmounts(&driver, &mut node).await;
}
