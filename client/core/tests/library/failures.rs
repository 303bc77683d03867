//! Dead processes and damaged disks.

use std::os::unix::fs::FileExt as _;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientConfig, ClientError};
use eggs_proto::{
    ExtentBlock, ExtentBody, ExtentPolicy, ExtentRow, InodeId, NodeId, Policy, ProcessRole, Scheme,
};

use crate::cluster::{Cluster, get, name, noise, put, within};
use crate::node::Node;

const MIB: usize = 1 << 20;

async fn blocks(client: &Client, file: InodeId) -> Vec<ExtentBlock> {
    let extents = client.extents(file).await.unwrap();
    let of = |extent: eggs_proto::Extent| match extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks,
        ExtentBody::Inline(_) | ExtentBody::Hole => Vec::new(),
    };
    extents.into_iter().flat_map(of).collect()
}

#[tokio::test]
async fn four_dead_failure_domains_stop_neither_reading_nor_writing() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let sizes = [10_000, 500_000, 3 * MIB, 25 * MIB];
    let mut files = Vec::new();
    for (i, size) in sizes.into_iter().enumerate() {
        let bytes = noise(size, i as u64);
        let published = put(&client, InodeId::ROOT, &format!("old{i}"), &bytes).await;
        files.push((published.inode, bytes));
    }
    for domain in [2, 3, 7, 11] {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    for (inode, bytes) in &files {
        assert!(within(20, get(&client, *inode)).await == *bytes);
    }
    let fresh = cluster.client().await; // a new client does not know yet which processes are dead
    for (i, size) in sizes.into_iter().enumerate() {
        let bytes = noise(size, 100 + i as u64);
        let file = format!("new{i}");
        let published = within(30, put(&fresh, InodeId::ROOT, &file, &bytes)).await;
        assert!(within(20, get(&client, published.inode)).await == bytes);
    }
}

/// There are as many failure domains as blocks, so no other disk can replace a restarting one.
#[tokio::test]
async fn a_write_waits_for_the_only_disk_that_can_take_a_block() {
    let mut cluster = Cluster::with_domains(3);
    let client = cluster.client().await;
    let rows = vec![ExtentRow {
        extent_bytes_max: 20 << 20,
        scheme: Scheme { data: 2, parity: 1 },
    }];
    let policy = Policy::Extent(ExtentPolicy { rows });
    client.set_policy(InodeId::ROOT, policy).await.unwrap();
    cluster.kill(ProcessRole::Blocks, 1).await;
    let bytes = noise(3 * MIB, 9);
    let write = tokio::spawn({
        let (client, bytes) = (client.clone(), bytes.clone());
        async move { put(&client, InodeId::ROOT, "f", &bytes).await }
    });
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!write.is_finished(), "a block is missing");
    cluster.start_node(NodeId::new(ProcessRole::Blocks, 1));
    let published = within(20, write).await.unwrap();
    assert_eq!(blocks(&client, published.inode).await.len(), 3);
    assert!(within(20, get(&client, published.inode)).await == bytes);
}

#[tokio::test]
async fn a_write_outlasts_a_stall_of_all_disks() {
    let cluster = Cluster::with_domains(11); // the fewest for 10 data blocks
    let client = cluster.client().await;
    let servers = &cluster.world.blocks;
    let stalls = servers.disks.keys().map(|it| (*it, Duration::from_mins(1)));
    servers.delays.lock().extend(stalls);
    let end_stall = async {
        while servers.writes.lock().values().all(|count| *count < 2) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        servers.delays.lock().clear();
    };
    let bytes = noise(3 * MIB, 9);
    let write = put(&client, InodeId::ROOT, "f", &bytes);
    let (published, ()) = within(40, futures::future::join(write, end_stall)).await;
    assert!(within(20, get(&client, published.inode)).await == bytes);
}

#[tokio::test]
async fn damaged_and_missing_block_files_are_decoded_around() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    for size in [50_000, 900_000, 20 * MIB] {
        let bytes = noise(size, 3);
        let published = put(&client, InodeId::ROOT, &format!("f{size}"), &bytes).await;
        let blocks = blocks(&client, published.inode).await;
        let path = |i: usize| {
            cluster
                .world
                .blocks
                .file(blocks[i].disk_id, blocks[i].block)
        };
        for index in [0, 2] {
            let file = std::fs::File::options()
                .write(true)
                .open(path(index))
                .unwrap();
            file.write_all_at(b"rotten", 5000).unwrap();
        }
        let file = std::fs::File::options().write(true).open(path(1)).unwrap();
        file.set_len(4096).unwrap();
        std::fs::remove_file(path(3)).unwrap();
        assert!(
            within(20, get(&client, published.inode)).await == bytes,
            "{size}"
        );
        let reader = client.open(published.inode).await.unwrap();
        assert_eq!(
            reader.read_at(4990, 30).await.unwrap()[..],
            bytes[4990..5020]
        );
    }
}

#[tokio::test]
async fn unrecoverable_read_fails_without_returning_wrong_bytes() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(50_000, 3);
    let published = put(&client, InodeId::ROOT, "f", &bytes).await;
    for block in blocks(&client, published.inode).await {
        let path = cluster.world.blocks.file(block.disk_id, block.block);
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(b"rotten", 20_000).unwrap();
    }
    let reader = client.open(published.inode).await.unwrap();
    let error = within(20, reader.read_at(20_000, 10)).await.unwrap_err();
    assert!(matches!(error, ClientError::Damaged { .. }), "{error}");
    let elsewhere = reader.read_at(0, 4096).await.unwrap();
    assert_eq!(elsewhere[..], bytes[..4096]);
}

#[tokio::test]
async fn a_change_of_leaders_goes_unnoticed() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let worker = client.clone();
    let work = tokio::spawn(async move {
        for i in 0..300 {
            let file = format!("f{i}");
            let published = put(&worker, InodeId::ROOT, &file, file.as_bytes()).await;
            assert_eq!(get(&worker, published.inode).await, file.as_bytes());
        }
    });
    for leader in [1, 2, 0, 2] {
        tokio::time::sleep(Duration::from_millis(30)).await;
        cluster.world.leader.store(leader, Ordering::SeqCst);
    }
    cluster.kill(ProcessRole::Shard, 2).await;
    tokio::time::sleep(Duration::from_millis(500)).await; // the shards have no leader meanwhile
    cluster.world.leader.store(1, Ordering::SeqCst);
    within(60, work).await.unwrap();
    let page = client.list(InodeId::ROOT, None, 1000).await.unwrap();
    assert_eq!(page.entries.len(), 300);
}

#[tokio::test]
async fn calls_end_within_the_timeout() {
    let mut cluster = Cluster::start();
    let timeout = Duration::from_secs(2);
    let client = cluster.client_with(|config| config.timeout = timeout).await;
    let published = put(&client, InodeId::ROOT, "f", &noise(100_000, 1)).await;
    *cluster.world.delay.lock() = Duration::from_secs(60);
    let began = Instant::now();
    let error = client.lookup(InodeId::ROOT, &name("f")).await.unwrap_err();
    assert!(matches!(error, ClientError::Deadline { .. }), "{error}");
    assert!(error.is_retryable() && error.errno() == eggs_proto::errno::ETIMEDOUT);
    assert!(began.elapsed() < timeout * 2, "{:?}", began.elapsed());
    *cluster.world.delay.lock() = Duration::ZERO;
    let reader = client.open(published.inode).await.unwrap();
    for domain in 0..16 {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    let began = Instant::now();
    let error = reader.read_at(0, 10).await.unwrap_err();
    assert!(matches!(error, ClientError::TooFewBlocks { .. }), "{error}");
    assert!(began.elapsed() < timeout * 2, "{:?}", began.elapsed());
}

#[tokio::test]
async fn client_finds_a_process_at_its_new_address() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(40_000, 8);
    let published = put(&client, InodeId::ROOT, "f", &bytes).await;
    for index in 0..3 {
        cluster.kill(ProcessRole::Shard, index).await;
    }
    for domain in 0..16 {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    for index in 0..3 {
        cluster.start_node(NodeId::new(ProcessRole::Shard, index));
    }
    for domain in 0..16 {
        cluster.start_node(NodeId::new(ProcessRole::Blocks, domain));
    }
    assert!(within(20, get(&client, published.inode)).await == bytes);
}

#[tokio::test]
async fn foreign_server_at_a_registry_address_is_skipped() {
    let cluster = Cluster::start();
    let node = Node {
        node: NodeId::new(ProcessRole::Registry, 9),
        world: cluster.world.clone(),
    };
    let stranger = node.start(
        eggs_rpc::CertifiedKey::found_cluster()
            .unwrap()
            .issue("shuckle9".parse().unwrap())
            .unwrap()
            .into(),
    );
    for _ in 0..5 {
        let client = cluster
            .client_with(|config| config.registry.push(stranger.address.into()))
            .await;
        assert_eq!(
            client.stat(InodeId::ROOT).await.unwrap().inode,
            InodeId::ROOT
        );
        let alone = |config: &mut ClientConfig| config.registry = vec![stranger.address.into()];
        let error = cluster.try_client_with(alone).await.err().unwrap();
        assert!(matches!(error, ClientError::Unauthorized { .. }), "{error}");
    }
}
