//! A replica whose state differs from the majority's, or whose files are damaged, ends its process.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::GroupId;
use eggs_raft::{FatalFault, Limits, Node};

use crate::common::{Cluster, Load, TABLE, TIMING};

const GROUP: u16 = 0;
const BOUND: Duration = Duration::from_secs(60);

async fn cluster(size: u32) -> Cluster {
    let limits = Limits {
        check_ms: 200,
        checkpoint_entries: 200, // only flushed rows are in files
        ..Limits::default()
    };
    let cluster = Cluster::start_with(size, 1, limits, TIMING).await;
    for n in 0..50 {
        cluster.add(GROUP, &format!("name {n}")).await;
    }
    cluster
}

fn node(cluster: &Cluster, index: u32) -> Arc<Node> {
    Arc::clone(cluster.nodes[index as usize].as_ref().expect("it runs"))
}

/// Only this node ends, and the reason says that it must be rebuilt.
async fn ends_alone(cluster: &Cluster, index: u32) -> String {
    let ending = node(cluster, index);
    let reason = tokio::time::timeout(BOUND, ending.wait_fatal()).await;
    let Ok(FatalFault::Corrupt(reason)) = reason else {
        panic!("{reason:?}")
    };
    for other in (0..3).filter(|other| *other != index) {
        let other = node(cluster, other);
        let fine = tokio::time::timeout(Duration::from_millis(500), other.wait_fatal()).await;
        assert!(fine.is_err(), "{fine:?}");
    }
    reason
}

async fn is_found_when_altered(which: impl Fn(u32) -> u32) {
    let cluster = cluster(3).await;
    let load = Load::start(cluster.network.clone(), GROUP);
    let altered = which(cluster.leader(GROUP).await);
    let row = Some(&[0; 8][..]);
    node(&cluster, altered).alter_row(GroupId(GROUP), TABLE, b"name 7", row);
    let reason = ends_alone(&cluster, altered).await;
    assert!(reason.contains("other rows"), "{reason}");
    load.end().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_follower_exits() {
    is_found_when_altered(|leader| (leader + 1) % 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_leader_exits() {
    is_found_when_altered(|leader| leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_difference_in_a_later_range_is_found_without_new_entries() {
    let limits = Limits {
        check_ms: 200,
        check_bytes: 200,
        ..Limits::default()
    };
    let cluster = Cluster::start_with(3, 1, limits, TIMING).await;
    for n in 0..30 {
        cluster.add(GROUP, &format!("name {n}")).await;
    }
    let altered = (cluster.leader(GROUP).await + 1) % 3;
    node(&cluster, altered).alter_row(GroupId(GROUP), TABLE, b"the last row", Some(&[0; 8][..]));
    cluster.add(GROUP, "name 0").await;
    ends_alone(&cluster, altered).await;
    cluster.shutdown().await;
}

fn tables_of(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("state")).unwrap();
    let paths = entries.flatten().map(|entry| entry.path());
    paths
        .filter(|path| path.extension().is_some_and(|e| e == "sst"))
        .collect()
}

/// Compaction writes new files in the meantime, so this damages files repeatedly.
fn keep_rotting(path: PathBuf) -> tokio::task::JoinHandle<()> {
    tokio::spawn(async move {
        loop {
            for table in tables_of(&path) {
                if let Ok(file) = File::options().read(true).write(true).open(table) {
                    let mut byte = [0];
                    let _ = file.read_exact_at(&mut byte, 12);
                    let _ = file.write_all_at(&[byte[0] ^ 0x10], 12);
                    let _ = file.sync_all();
                }
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_detects_corruption_in_unread_files() {
    let cluster = cluster(3).await;
    let load = Load::start(cluster.network.clone(), GROUP);
    let rotting = (cluster.leader(GROUP).await + 1) % 3;
    let rot = keep_rotting(cluster.path(rotting));
    let reason = ends_alone(&cluster, rotting).await;
    assert!(reason.contains("checksum mismatch"), "{reason}");
    rot.abort();
    load.end().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_replica_keeps_running() {
    let cluster = cluster(1).await;
    let path = cluster.path(0);
    // Wait for the first file. Without further writes there is no compaction.
    while tables_of(&path).is_empty() {
        cluster.add(GROUP, "name").await;
    }
    let rot = keep_rotting(path);
    let ended = tokio::time::timeout(Duration::from_secs(5), node(&cluster, 0).wait_fatal()).await;
    assert!(ended.is_err(), "{ended:?}");
    rot.abort();
    cluster.shutdown().await;
}
