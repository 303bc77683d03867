//! Slow disks: hedged reads and moved writes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_client::{Client, FileReader};
use eggs_proto::{DiskId, ExtentBody, InodeId, StorageClass};

use crate::cluster::{Cluster, get, noise, put, within};

fn slow(cluster: &Cluster, disks: &[DiskId]) {
    slow_by(Duration::from_secs(30), cluster, disks);
}

fn slow_by(delay: Duration, cluster: &Cluster, disks: &[DiskId]) {
    let mut delays = cluster.world.blocks.delays.lock();
    delays.clear();
    delays.extend(disks.iter().map(|disk_id| (*disk_id, delay)));
}

#[tokio::test]
async fn a_read_does_not_wait_for_slow_disks() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(10 << 20, 2);
    let published = put(&client, InodeId::ROOT, "f", &bytes).await;
    let extents = client.extents(published.inode).await.unwrap();
    let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
        panic!("{extents:?}");
    };
    let disks: Vec<_> = blocks.iter().map(|block| block.disk_id).collect();
    slow(&cluster, &disks[2..6]);
    let began = Instant::now();
    let reader = client.open(published.inode).await.unwrap();
    let read = within(10, reader.read_at(0, bytes.len())).await.unwrap();
    assert!(read[..] == bytes[..]);
    assert!(
        began.elapsed() < Duration::from_secs(4),
        "{:?}",
        began.elapsed()
    );
    // The client remembers slow disks. So the next read does not even wait for the hedge delay.
    let again = Instant::now();
    assert!(within(10, get(&client, published.inode)).await == bytes);
    assert!(
        again.elapsed() < Duration::from_secs(4),
        "{:?}",
        again.elapsed()
    );
}

/// A file that is read repeatedly, and a disk with data of it.
struct Reading {
    cluster: Cluster,
    bytes: Vec<u8>,
    reader: Arc<FileReader>,
    disk_id: DiskId,
}

impl Reading {
    async fn begin() -> Self {
        let cluster = Cluster::start();
        let client = cluster.client().await;
        let bytes = noise(10 << 20, 2);
        let published = put(&client, InodeId::ROOT, "f", &bytes).await;
        let extents = client.extents(published.inode).await.unwrap();
        let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
            panic!("{extents:?}");
        };
        let disk_id = blocks[2].disk_id;
        let reader = client.open(published.inode).await.unwrap();
        Self {
            cluster,
            bytes,
            reader,
            disk_id,
        }
    }

    async fn whole(&self) {
        let read = within(10, self.reader.read_at(0, self.bytes.len())).await;
        assert!(read.unwrap()[..] == self.bytes[..]);
    }

    /// Returns the number of pages of each request to the disk since the last call.
    fn asked(&self) -> Vec<u32> {
        let mut reads = self.cluster.world.blocks.reads.lock();
        reads.remove(&self.disk_id).unwrap_or_default()
    }

    /// Reads until a read avoids the disk. That is usually the second one, but on a starved machine
    /// the client first blames its own link.
    async fn until_avoided(&self) {
        self.whole().await;
        assert!(!self.asked().is_empty(), "the file can be read without it");
        within(60, async {
            self.whole().await;
            while self.asked().iter().any(|pages| *pages > 1) {
                self.whole().await;
            }
        })
        .await;
    }

    /// Reads until the disk has received this many requests. Returns their numbers of pages.
    async fn until_asked(&self, times: usize) -> Vec<u32> {
        let mut asked = Vec::new();
        while asked.len() < times {
            self.whole().await;
            asked.extend(self.asked());
        }
        asked
    }

    /// Reads until the disk receives a request for more than one page.
    async fn until_trusted(&self) {
        within(60, async {
            while self.asked().iter().all(|pages| *pages == 1) {
                self.whole().await;
            }
        })
        .await;
    }
}

/// Requires that the disk received only requests for single pages, in one of three attempts.
///
/// If this machine stalls, all disks are late, and the client also asks the suspected one. That
/// says nothing about the client.
async fn only_probed(attempt: impl AsyncFn() -> Vec<u32>) {
    let mut asked = Vec::new();
    for _ in 0..3 {
        asked = Box::pin(attempt()).await;
        if asked.iter().all(|pages| *pages == 1) {
            return;
        }
    }
    panic!("it was trusted each time: {asked:?}");
}

/// After a time-out, a disk receives only probes of one page until it answers one of them.
#[tokio::test]
async fn silent_disk_is_avoided_until_a_probe_succeeds() {
    only_probed(async || {
        let reading = Reading::begin().await;
        slow(&reading.cluster, &[reading.disk_id]);
        reading.until_avoided().await;
        // Two probes are due, after one second and after three.
        let asked = reading.until_asked(2).await;
        slow(&reading.cluster, &[]);
        reading.until_trusted().await;
        asked
    })
    .await;
}

/// A disk that answers slower than a read expects receives only probes.
#[tokio::test]
async fn late_answer_fails_a_probe() {
    only_probed(async || {
        let reading = Reading::begin().await;
        let late = Duration::from_millis(1500);
        slow_by(late, &reading.cluster, &[reading.disk_id]);
        reading.until_avoided().await;
        // The disk answers the first probe before the third one is due.
        reading.until_asked(3).await
    })
    .await;
}

/// An overloaded disk is treated like a silent one.
#[tokio::test]
async fn temporary_refusal_fails_a_probe() {
    only_probed(async || {
        let reading = Reading::begin().await;
        let overloaded = || reading.cluster.world.blocks.overloaded.lock();
        slow(&reading.cluster, &[reading.disk_id]);
        reading.until_avoided().await;
        // The order matters: the disk would answer a probe in between.
        overloaded().insert(reading.disk_id);
        slow(&reading.cluster, &[]);
        let asked = reading.until_asked(3).await;
        overloaded().clear();
        reading.until_trusted().await;
        asked
    })
    .await;
}

#[tokio::test]
async fn a_block_that_cannot_be_written_in_time_goes_elsewhere() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let hdds: Vec<_> = {
        let map = cluster.world.map();
        let hdds = map
            .disks
            .iter()
            .filter(|info| info.class == StorageClass::Hdd);
        hdds.map(|info| info.disk_id).take(2).collect()
    };
    slow(&cluster, &hdds);
    let bytes = noise(8 << 20, 4);
    let began = Instant::now();
    let published = within(28, put(&client, InodeId::ROOT, "f", &bytes)).await;
    let took = began.elapsed();
    assert!(
        took < Duration::from_secs(4),
        "a straggler was waited for: {took:?}"
    );
    slow(&cluster, &[]);
    let extents = client.extents(published.inode).await.unwrap();
    for extent in extents {
        let ExtentBody::Blocks { blocks, .. } = extent.body else {
            panic!("{:?}", extent.body);
        };
        assert!(blocks.iter().all(|block| !hdds.contains(&block.disk_id)));
    }
    assert!(get(&client, published.inode).await == bytes);
}

/// A block can only move to a failure domain without a block of the same extent.
#[tokio::test]
async fn a_slow_block_that_can_go_nowhere_is_waited_for() {
    let cluster = Cluster::with_domains(14);
    let client = cluster.client().await;
    let late = Duration::from_millis(1500);
    let hdd = {
        let map = cluster.world.map();
        let hdd = |info: &&eggs_proto::DiskInfo| info.class == StorageClass::Hdd;
        map.disks.iter().find(hdd).unwrap().disk_id
    };
    cluster.world.blocks.delays.lock().insert(hdd, late);
    let bytes = noise(8 << 20, 4);
    let published = within(28, put(&client, InodeId::ROOT, "f", &bytes)).await;
    let extents = client.extents(published.inode).await.unwrap();
    let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
        panic!("{extents:?}");
    };
    assert!(blocks.iter().any(|block| block.disk_id == hdd));
    let stored = |block: &eggs_proto::ExtentBlock| block.state == eggs_proto::BlockState::Stored;
    assert!(blocks.iter().all(stored), "{blocks:?}");
}

/// Returns the disks that received write requests for large blocks.
fn written(cluster: &Cluster) -> Vec<DiskId> {
    let mut writes = cluster.world.blocks.writes.lock();
    writes.drain().map(|(disk_id, _)| disk_id).collect()
}

fn some_hdd(cluster: &Cluster) -> DiskId {
    let map = cluster.world.map();
    let hdd = |info: &&eggs_proto::DiskInfo| info.class == StorageClass::Hdd;
    map.disks.iter().find(hdd).unwrap().disk_id
}

/// Writes large files until one has a block on this disk.
async fn put_until_on(cluster: &Cluster, client: &Client, disk_id: DiskId) {
    let bytes = noise(2 << 20, 7);
    let mut number = 0;
    within(60, async {
        while !written(cluster).contains(&disk_id) {
            put(client, InodeId::ROOT, &format!("until{number}"), &bytes).await;
            number += 1;
        }
    })
    .await;
}

#[tokio::test]
async fn writes_avoid_a_slow_disk_until_a_probe_succeeds() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let hdd = some_hdd(&cluster);
    slow(&cluster, &[hdd]);
    put_until_on(&cluster, &client, hdd).await;
    let bytes = noise(2 << 20, 8);
    let began = Instant::now();
    for n in 0..40 {
        put(&client, InodeId::ROOT, &format!("f{n}"), &bytes).await;
    }
    assert!(!written(&cluster).contains(&hdd), "it was tried again");
    assert!(began.elapsed() < Duration::from_secs(20));
    slow(&cluster, &[]);
    put_until_on(&cluster, &client, hdd).await;
}

/// Writers avoid a disk that readers found to be slow.
#[tokio::test]
async fn writes_avoid_a_disk_after_a_slow_read() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(10 << 20, 2);
    let published = put(&client, InodeId::ROOT, "f", &bytes).await;
    let extents = client.extents(published.inode).await.unwrap();
    let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
        panic!("{extents:?}");
    };
    let silent = blocks[2].disk_id;
    slow(&cluster, &[silent]);
    // On a starved machine, the client first blames its own link, and probes with one page.
    let has_asked_silent = || {
        let pages = cluster.world.blocks.reads.lock().remove(&silent);
        pages.is_some_and(|all| all.iter().any(|pages| *pages > 1))
    };
    within(60, async {
        loop {
            assert!(within(10, get(&client, published.inode)).await == bytes);
            if !has_asked_silent() {
                break;
            }
        }
    })
    .await;
    written(&cluster);
    for n in 0..20 {
        put(&client, InodeId::ROOT, &format!("g{n}"), &bytes[..2 << 20]).await;
    }
    assert!(!written(&cluster).contains(&silent));
    slow(&cluster, &[]);
    // Without reads, the writers must send the probes.
    put_until_on(&cluster, &client, silent).await;
}

#[tokio::test]
async fn a_block_that_hangs_and_can_go_nowhere_costs_redundancy_only_once() {
    let cluster = Cluster::with_domains(14);
    let client = cluster.client().await;
    let hdd = some_hdd(&cluster);
    slow(&cluster, &[hdd]);
    let bytes = noise(8 << 20, 4);
    for n in 0..4 {
        let published = within(28, put(&client, InodeId::ROOT, &format!("f{n}"), &bytes)).await;
        let extents = client.extents(published.inode).await.unwrap();
        let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
            panic!("{extents:?}");
        };
        let stored =
            |block: &&eggs_proto::ExtentBlock| block.state == eggs_proto::BlockState::Stored;
        let stored: Vec<_> = blocks.iter().filter(stored).collect();
        assert!(stored.iter().all(|block| block.disk_id != hdd));
        // The next files use the other storage class, which has enough failure domains.
        assert_eq!(stored.len(), if n == 0 { 13 } else { 14 }, "{blocks:?}");
    }
    slow(&cluster, &[]);
    put_until_on(&cluster, &client, hdd).await;
}

#[tokio::test]
async fn with_fewer_domains_than_the_scheme_asks_for_a_write_is_degraded() {
    let cluster = Cluster::with_domains(12);
    let client = cluster.client().await;
    let bytes = noise(8 << 20, 4);
    let published = put(&client, InodeId::ROOT, "f", &bytes).await;
    let extents = client.extents(published.inode).await.unwrap();
    let ExtentBody::Blocks { blocks, .. } = &extents[0].body else {
        panic!("{extents:?}");
    };
    let stored = |block: &&eggs_proto::ExtentBlock| block.state == eggs_proto::BlockState::Stored;
    assert_eq!(
        (blocks.len(), blocks.iter().filter(stored).count()),
        (14, 12)
    );
    assert!(get(&client, published.inode).await == bytes);
}
