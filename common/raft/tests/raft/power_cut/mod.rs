//! After a power cut, a replica starts and has all acknowledged commands.
//!
//! `tests/crash` tests this thousands of times on simulated disks. These tests use RocksDB and the
//! durable mark on file systems. They need root, and report it if they are skipped.

#![cfg(not(feature = "sim"))]

mod forgotten;
mod on_ext4;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::memory_network::MemoryNetwork;
use eggs_raft::{Group, Limits};
use tokio::task::JoinSet;

use crate::common::{Cluster, TIMING, command, counter, eventually, node_id, sum, within};

const GROUPS: u16 = 4;
/// Clients per group.
const WORKERS: u16 = 4;
/// Outlasts each slow sync, so that a client has at most one command in flight.
const TIMEOUT_MS: u64 = 120_000;

/// The largest acknowledged sum of each group.
type Acknowledged = [AtomicU64; GROUPS as usize];

/// The clients work until the caller shuts them down: after a power cut, replies never arrive.
fn start_work(cluster: &Cluster, known: &Arc<Acknowledged>) -> JoinSet<()> {
    let numbers = 0..GROUPS * WORKERS;
    numbers
        .map(|n| work(cluster.group(0, n % GROUPS), known.clone()))
        .collect()
}

/// Increments a counter whenever the group has a leader.
async fn work(group: Group, known: Arc<Acknowledged>) {
    let at = usize::from(group.id().0);
    loop {
        if let Ok(reply) = group.propose(command("a", None), within(TIMEOUT_MS)).await {
            known[at].fetch_max(sum(&reply), Ordering::SeqCst);
        } else {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn of(known: &Acknowledged) -> Vec<u64> {
    known.iter().map(|sum| sum.load(Ordering::SeqCst)).collect()
}

/// Commands that were acknowledged before the cut must be present. Replies right after the cut do
/// not count. A file system that is being shut down may still complete an fsync, but a machine
/// without power sends no reply.
async fn check(cluster: &Cluster, promised: &[u64], known: &Acknowledged) {
    for (group, promised) in (0..GROUPS).zip(promised) {
        cluster.leader(group).await;
        let group = cluster.group(0, group);
        let count = |store: &dyn eggs_machine::StoreRead| counter(store, b"a").unwrap();
        let found = eventually("a read", async || {
            group.read(count, within(1_000)).await.ok()
        });
        let found = found.await;
        // Commands in flight may be present, too.
        let at = usize::from(group.id().0);
        let last = known[at].swap(found, Ordering::SeqCst);
        let id = group.id();
        assert!(
            found >= *promised,
            "{id}: {promised} acknowledged, {found} there"
        );
        assert!(
            found <= last + u64::from(WORKERS),
            "{id}: {found} there, {last} acknowledged"
        );
    }
}

fn cluster(dir: tempfile::TempDir) -> Cluster {
    Cluster {
        chunks: Default::default(),
        dir,
        network: MemoryNetwork::default(),
        nodes: vec![None],
        groups: GROUPS,
        first: [node_id(0)].into(),
        limits: Limits {
            reserve_bytes: 0,
            ..Limits::default()
        },
        timing: TIMING,
    }
}
