//! Reading through a cache on a local disk.

use std::path::Path;
use std::time::{Duration, Instant};

use eggs_client::{Client, ReadCache};
use eggs_crashfs::{CrashPolicy, CrashTree, MountedCrashFs, PowerBudget, SurvivalRate};
use eggs_proto::{InodeId, ProcessRole};

use crate::cluster::{Cluster, get, noise, put, within};

const MIB: usize = 1 << 20;
const SIZE: u64 = 64 << 20;

/// Returns a client with a cache in `dir`.
async fn client(cluster: &Cluster, dir: &Path) -> Client {
    with_cache(cluster, ReadCache::open(dir, Some(SIZE)).unwrap()).await
}

async fn with_cache(cluster: &Cluster, cache: ReadCache) -> Client {
    cluster
        .client_with(|config| config.cache = Some(cache))
        .await
}

async fn wait_for_cache_writes(client: &Client) {
    let cache = client.cache().unwrap();
    cache.wait_for_writes(Duration::from_secs(20)).await;
}

#[tokio::test]
async fn cached_reads_need_no_disks() {
    let mut cluster = Cluster::start();
    let dir = tempfile::tempdir().unwrap();
    let first = client(&cluster, dir.path()).await;
    let mut files = Vec::new();
    for (i, size) in [10_000, 700_001, 25 * MIB + 5].into_iter().enumerate() {
        let bytes = noise(size, i as u64);
        let file = put(&first, InodeId::ROOT, &format!("f{i}"), &bytes).await;
        files.push((file.inode, bytes));
    }
    for (file, bytes) in &files {
        assert!(within(20, get(&first, *file)).await == *bytes);
        wait_for_cache_writes(&first).await;
    }
    drop(first);
    let second = client(&cluster, dir.path()).await;
    for domain in 0..16 {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    for (file, bytes) in &files {
        assert!(within(20, get(&second, *file)).await == *bytes);
        let reader = second.open(*file).await.unwrap();
        let part = within(5, reader.read_at(5001, 3000)).await.unwrap();
        assert_eq!(part[..], bytes[5001..8001]);
    }
    let counted = second.cache().unwrap().statistics();
    assert!(counted.hits > 0 && counted.misses == 0, "{counted:?}");
}

#[tokio::test]
async fn small_reads_keep_their_pages_and_a_write_keeps_none() {
    let cluster = Cluster::start();
    let dir = tempfile::tempdir().unwrap();
    let client = client(&cluster, dir.path()).await;
    let bytes = noise(3 * MIB, 9);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    assert_eq!(client.cache().unwrap().statistics().filled_bytes, 0);
    let reader = client.open(file).await.unwrap();
    for _ in 0..2 {
        for at in [2_000_100, 1_000_100, 100] {
            let part = reader.read_at(at, 50).await.unwrap();
            assert_eq!(part[..], bytes[at as usize..at as usize + 50]);
            wait_for_cache_writes(&client).await;
        }
    }
    // The requests to disks would include hedged ones.
    let counted = client.cache().unwrap().statistics();
    assert_eq!((counted.misses, counted.hits), (3, 3));
    assert_eq!(counted.filled_bytes, 3 * 4096);
}

/// Reads all files twice. The second pass may use what the first one cached.
async fn read_all(client: &Client, files: &[(InodeId, Vec<u8>)]) {
    for _ in 0..2 {
        for (file, bytes) in files {
            assert!(within(20, get(client, *file)).await == *bytes);
            wait_for_cache_writes(client).await;
        }
    }
}

async fn unmount(machine: MountedCrashFs) -> CrashTree {
    let (began, mut machine) = (Instant::now(), machine);
    loop {
        match machine.unmount() {
            Ok(tree) => return tree,
            Err(in_use) => machine = in_use,
        }
        assert!(began.elapsed() < Duration::from_secs(20), "it stays in use");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The cache never syncs. So a power cut leaves checksums without their pages.
#[tokio::test]
async fn a_cache_returns_no_wrong_byte_after_a_power_cut() {
    const SMALLEST: u64 = 16 << 20;
    let cluster = Cluster::start();
    let plain = cluster.client().await;
    let mut files = Vec::new();
    for number in 0..4 {
        let bytes = noise(6_000_001, number);
        let file = put(&plain, InodeId::ROOT, &format!("f{number}"), &bytes).await;
        files.push((file.inode, bytes));
    }
    let dir = tempfile::tempdir().unwrap();
    let mut tree = CrashTree::default();
    let (mut hits, mut damaged) = (0, 0);
    for seed in 0..12 {
        let power = PowerBudget::for_changes(seed * 997 % 9000);
        let Some(machine) = MountedCrashFs::new(tree, power, dir.path()).unwrap() else {
            return;
        };
        match ReadCache::open(dir.path(), Some(SMALLEST)) {
            Ok(cache) => {
                let client = with_cache(&cluster, cache).await;
                read_all(&client, &files).await;
                let counted = client.cache().unwrap().statistics();
                hits += counted.hits;
                damaged += counted.damaged;
            }
            Err(error) => assert!(machine.power().is_off(), "{error}"),
        }
        let left = unmount(machine).await;
        tree = left.survivor(&mut CrashPolicy::new(SurvivalRate::Some, seed));
    }
    println!("{hits} hits, {damaged} damaged");
    assert!(hits > 0 && damaged > 0);
}

/// After a restore from a backup, the cluster assigns the same file and block ids again.
#[tokio::test]
async fn another_cluster_with_the_same_numbers_gets_its_own_bytes() {
    let dir = tempfile::tempdir().unwrap();
    for seed in [1, 2] {
        let cluster = Cluster::start();
        let client = client(&cluster, dir.path()).await;
        let bytes = noise(MIB, seed);
        let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
        assert!(within(20, get(&client, file)).await == bytes);
        wait_for_cache_writes(&client).await;
        assert!(within(20, get(&client, file)).await == bytes);
    }
}
