//! Repair of lost, damaged and missing blocks.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt as _;
use std::time::Instant;

use eggs_client::{Client, ClientError};
use eggs_proto::{
    BlockState, DiskId, DiskState, Extent, ExtentBlock, ExtentBody, InodeId, ProcessRole, Refusal,
};

use crate::cluster::{Cluster, get, noise, put, within};

const MIB: usize = 1 << 20;

fn blocks(extent: &Extent) -> &[ExtentBlock] {
    match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks,
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    }
}

/// Returns the positions of blocks that `bad` selects.
fn positions(extent: &Extent, bad: impl Fn(&ExtentBlock) -> bool) -> Vec<u8> {
    let numbered = (0u8..).zip(blocks(extent));
    numbered
        .filter(|(_, block)| bad(block))
        .map(|(at, _)| at)
        .collect()
}

async fn repair_all(repairer: &Client, file: InodeId, bad: impl Fn(&ExtentBlock) -> bool) -> u64 {
    let mut repaired = 0;
    for extent in repairer.extents(file).await.unwrap() {
        let indexes = positions(&extent, &bad);
        if !indexes.is_empty() {
            repaired += repairer
                .maintenance()
                .repair_extent(file, &extent, &indexes)
                .await
                .unwrap()
                .blocks;
        }
    }
    repaired
}

fn disks_of(cluster: &Cluster, domains: &[u32]) -> BTreeSet<DiskId> {
    let map = cluster.world.map();
    let lost = map
        .disks
        .iter()
        .filter(|info| domains.contains(&info.domain.0));
    lost.map(|info| info.disk_id).collect()
}

fn set_state(cluster: &Cluster, disks: &BTreeSet<DiskId>, state: DiskState) {
    let mut map = cluster.world.map();
    for info in &mut map.disks {
        if disks.contains(&info.disk_id) {
            info.state = state;
        }
    }
    map.epoch.0 += 1;
}

#[tokio::test]
async fn repair_restores_full_fault_tolerance() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let mut files = Vec::new();
    for (i, size) in [10_000, 500_000, 25 * MIB].into_iter().enumerate() {
        let bytes = noise(size, i as u64);
        let published = put(&client, InodeId::ROOT, &format!("f{i}"), &bytes).await;
        let reader = client.open(published.inode).await.unwrap();
        reader.read_at(0, 100).await.unwrap(); // the reader caches the layout
        files.push((published.inode, bytes, reader));
    }
    let repairer = cluster.server().await;
    let lose = async |cluster: &mut Cluster, domains: &[u32]| {
        for domain in domains {
            cluster.kill(ProcessRole::Blocks, *domain).await;
        }
    };
    lose(&mut cluster, &[2, 3]).await;
    let lost = disks_of(&cluster, &[2, 3]);
    set_state(&cluster, &lost, DiskState::Decommissioned);
    repairer.refresh_map().await.unwrap();
    for (inode, ..) in &files {
        let is_lost = |block: &ExtentBlock| lost.contains(&block.disk_id);
        within(60, repair_all(&repairer, *inode, is_lost)).await;
        for extent in client.extents(*inode).await.unwrap() {
            assert!(positions(&extent, is_lost).is_empty());
        }
    }
    // Six failure domains are lost now, more than the parity of any file allows.
    lose(&mut cluster, &[7, 11, 12, 13]).await;
    for (inode, bytes, reader) in &files {
        assert!(within(20, get(&client, *inode)).await == *bytes);
        let part = within(20, reader.read_at(1000, 5000)).await.unwrap();
        assert_eq!(part[..], bytes[1000..6000], "with what it knew before");
    }
}

#[tokio::test]
async fn repair_rebuilds_damaged_and_removed_blocks_elsewhere() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let repairer = cluster.server().await;
    let bytes = noise(3 * MIB, 5);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    let before = client.extents(file).await.unwrap().remove(0);
    let path = |i: usize| {
        let block = blocks(&before)[i];
        cluster.world.blocks.file(block.disk_id, block.block)
    };
    let rotten = std::fs::File::options().write(true).open(path(0)).unwrap();
    rotten.write_all_at(b"rotten", 5000).unwrap();
    std::fs::remove_file(path(1)).unwrap();
    let other = std::fs::File::options().write(true).open(path(2)).unwrap();
    other.write_all_at(b"rotten", 9000).unwrap();
    // The third block is corrupt, too. Repair must decode around it.
    let repaired = within(
        20,
        repairer.maintenance().repair_extent(file, &before, &[0, 1]),
    )
    .await;
    assert_eq!(repaired.unwrap().blocks, 2);
    let after = client.extents(file).await.unwrap().remove(0);
    for index in 0..blocks(&before).len() {
        let (old, new) = (&blocks(&before)[index], &blocks(&after)[index]);
        assert_eq!(old.block == new.block, index > 1);
        assert_eq!(new.checksum, old.checksum);
    }
    for new in &blocks(&after)[..2] {
        let disk = &cluster.world.blocks.disks[&new.disk_id].0;
        assert_eq!(disk.check_block(new.block).unwrap().checksum, new.checksum);
    }
    assert!(within(20, get(&client, file)).await == bytes);
    let again = repairer
        .maintenance()
        .repair_extent(file, &before, &[0])
        .await;
    assert_eq!(again, Err(ClientError::Refused(Refusal::Changed)));
}

/// A reader with an open file learns the new place of a repaired block, and no longer asks the old
/// one.
#[tokio::test]
async fn open_reader_follows_repaired_blocks() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(3 * MIB, 5);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    let reader = client.open(file).await.unwrap();
    let whole = || within(10, reader.read_at(0, bytes.len()));
    let before = client.extents(file).await.unwrap().remove(0);
    let old = blocks(&before)[1];
    // Do this before the first read. The disk would keep the file open otherwise.
    std::fs::remove_file(cluster.world.blocks.file(old.disk_id, old.block)).unwrap();
    let repairer = cluster.server().await;
    let repaired = within(
        20,
        repairer.maintenance().repair_extent(file, &before, &[1]),
    )
    .await;
    assert_eq!(repaired.unwrap().blocks, 1);
    let after = client.extents(file).await.unwrap().remove(0);
    let new = blocks(&after)[1];
    assert_ne!(old.disk_id, new.disk_id);
    let reads = |disk_id| {
        let mut reads = cluster.world.blocks.reads.lock();
        reads.remove(&disk_id).unwrap_or_default().len()
    };
    reads(new.disk_id);
    within(20, async {
        while reads(new.disk_id) == 0 {
            assert!(whole().await.unwrap()[..] == bytes[..]);
        }
    })
    .await;
    reads(old.disk_id);
    assert!(whole().await.unwrap()[..] == bytes[..]);
    assert_eq!((reads(old.disk_id), reads(new.disk_id)), (0, 1));
}

/// Until a lost block is repaired, refreshing the layout is useless. So readers must do that
/// rarely.
#[tokio::test]
async fn missing_block_costs_readers_few_requests() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(3 * MIB, 5);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    let reader = client.open(file).await.unwrap();
    let before = client.extents(file).await.unwrap().remove(0);
    let gone = blocks(&before)[1];
    std::fs::remove_file(cluster.world.blocks.file(gone.disk_id, gone.block)).unwrap();
    let read_from = || {
        let mut reads = cluster.world.blocks.reads.lock();
        reads.drain().map(|(_, reads)| reads.len()).sum::<usize>()
    };
    read_from();
    let requests = client.request_count();
    for _ in 0..20 {
        let read = within(10, reader.read_at(0, bytes.len())).await.unwrap();
        assert!(read[..] == bytes[..]);
    }
    let others = (client.request_count() - requests) as usize - read_from();
    // One report, one refresh of the layout, and the cluster map.
    assert!(others <= 4, "{others} requests besides those for pages");
}

/// Returns a file with a block on a decommissioned disk, and the position of that block.
async fn drained(cluster: &Cluster, client: &Client) -> (InodeId, Extent, u8, ExtentBlock) {
    let file = put(client, InodeId::ROOT, "f", &noise(500_000, 5))
        .await
        .inode;
    let extent = client.extents(file).await.unwrap().remove(0);
    let (index, block) = (1, blocks(&extent)[1]);
    let disks = BTreeSet::from([block.disk_id]);
    set_state(cluster, &disks, DiskState::Decommissioned);
    (file, extent, index, block)
}

/// Repairs the block. Returns how many pages were read from it and from all others.
async fn repair_drained(cluster: &Cluster, repairer: &Client) -> (u32, u32) {
    let (file, extent, index, drained) = drained(cluster, &cluster.client().await).await;
    repair_and_count(cluster, repairer, (file, extent), (index, drained)).await
}

async fn repair_and_count(
    cluster: &Cluster,
    repairer: &Client,
    (file, extent): (InodeId, Extent),
    (index, old): (u8, ExtentBlock),
) -> (u32, u32) {
    repairer.refresh_map().await.unwrap();
    cluster.world.blocks.reads.lock().clear();
    let repaired = within(
        20,
        repairer
            .maintenance()
            .repair_extent(file, &extent, &[index]),
    )
    .await;
    assert_eq!(repaired.unwrap().blocks, 1);
    let new = blocks(&repairer.extents(file).await.unwrap()[0])[usize::from(index)];
    assert!(new.disk_id != old.disk_id && new.checksum == old.checksum);
    let disk = &cluster.world.blocks.disks[&new.disk_id].0;
    assert_eq!(disk.check_block(new.block).unwrap().checksum, new.checksum);
    let reads = std::mem::take(&mut *cluster.world.blocks.reads.lock());
    let pages = |own: bool| {
        let of = reads.iter().filter(|(id, _)| (**id == old.disk_id) == own);
        of.map(|(_, pages)| pages.iter().sum::<u32>()).sum()
    };
    (pages(true), pages(false))
}

#[tokio::test]
async fn drain_copies_blocks_from_the_drained_disk() {
    let cluster = Cluster::start();
    let repairer = cluster.server().await;
    let (own, others) = repair_drained(&cluster, &repairer).await;
    assert!(own > 0);
    assert_eq!(others, 0);
}

#[tokio::test]
async fn drain_rebuilds_unreadable_blocks_from_other_disks() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let repairer = cluster.server().await;
    // A corrupt block.
    let (file, extent, index, block) = drained(&cluster, &client).await;
    let path = cluster.world.blocks.file(block.disk_id, block.block);
    let rotten = std::fs::File::options().write(true).open(path).unwrap();
    rotten.write_all_at(b"rotten", 5000).unwrap();
    let place = (index, block);
    let (_, others) = repair_and_count(&cluster, &repairer, (file, extent), place).await;
    assert!(others > 0);
    // Another block with valid page checksums.
    let (file, extent, index, block) = drained(&cluster, &client).await;
    let path = cluster.world.blocks.file(block.disk_id, block.block);
    let length = std::fs::metadata(&path).unwrap().len();
    let mut other = vec![7; eggs_block_store::data_bytes(length).unwrap() as usize];
    let (trailer, _) = eggs_block_store::build_trailer(block.block, &other);
    other.extend(trailer);
    std::fs::write(path, other).unwrap();
    let place = (index, block);
    let (own, others) = repair_and_count(&cluster, &repairer, (file, extent), place).await;
    assert!(own > 0 && others > 0);
    // A disk that is down.
    let (file, extent, index, block) = drained(&cluster, &client).await;
    let map = repairer.refresh_map().await.unwrap();
    let node = map.disk(block.disk_id).unwrap().node;
    cluster.kill(ProcessRole::Blocks, node.index()).await;
    let place = (index, block);
    repair_and_count(&cluster, &repairer, (file, extent), place).await;
}

#[tokio::test]
async fn degraded_files_become_whole_when_there_is_room() {
    let mut cluster = Cluster::start();
    let spare = disks_of(&cluster, &[12, 13, 14, 15]);
    set_state(&cluster, &spare, DiskState::NoWrite);
    let client = cluster.client().await;
    let repairer = cluster.server().await;
    let bytes = noise(3 * MIB, 5);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    let missing = |block: &ExtentBlock| block.state == BlockState::Missing;
    let extent = client.extents(file).await.unwrap().remove(0);
    assert_eq!(positions(&extent, missing).len(), 2);
    let full = repairer
        .maintenance()
        .repair_extent(file, &extent, &positions(&extent, missing))
        .await;
    assert!(matches!(
        full,
        Err(ClientError::Refused(Refusal::NoSpace { .. }))
    ));
    set_state(&cluster, &disks_of(&cluster, &[12]), DiskState::Active);
    repairer.refresh_map().await.unwrap();
    assert_eq!(within(20, repair_all(&repairer, file, missing)).await, 1);
    set_state(&cluster, &disks_of(&cluster, &[13]), DiskState::Active);
    repairer.refresh_map().await.unwrap();
    assert_eq!(within(20, repair_all(&repairer, file, missing)).await, 1);
    let extent = client.extents(file).await.unwrap().remove(0);
    assert!(positions(&extent, missing).is_empty());
    for domain in [0, 1, 2, 3] {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    assert!(within(20, get(&client, file)).await == bytes);
}

/// Breaks writes of a disk of the same class that has no block of the extent.
fn break_one(cluster: &Cluster, extent: &Extent) -> DiskId {
    let used: BTreeSet<_> = blocks(extent).iter().map(|block| block.disk_id).collect();
    let map = cluster.world.map();
    let class = map.disk(blocks(extent)[0].disk_id).unwrap().class;
    let of_class = map.disks.iter().filter(|info| info.class == class);
    let mut free = of_class.filter(|info| !used.contains(&info.disk_id));
    let broken = free.next().unwrap().disk_id;
    let path = &cluster.world.blocks.disks[&broken].1;
    std::fs::remove_dir(path.join("tmp")).unwrap();
    broken
}

/// One of two new blocks cannot be written. The other one must be repaired, and the next attempt
/// must avoid the failed disk.
#[tokio::test]
async fn repair_keeps_partial_progress_and_avoids_failed_targets() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let repairer = cluster.server().await;
    let bytes = noise(3 * MIB, 5);
    let file = put(&client, InodeId::ROOT, "f", &bytes).await.inode;
    let first = client.extents(file).await.unwrap().remove(0);
    let broken = break_one(&cluster, &first);
    cluster.world.blocks.writes.lock().clear();
    let (mut failed, mut after_that, began) = (0, 0, Instant::now());
    while after_that < 16 {
        let extent = client.extents(file).await.unwrap().remove(0);
        let repaired = within(
            20,
            repairer.maintenance().repair_extent(file, &extent, &[3, 1]),
        )
        .await;
        let repaired = repaired.unwrap().blocks;
        failed += 2 - repaired;
        after_that += u64::from(failed > 0);
        let now = client.extents(file).await.unwrap().remove(0);
        let changed =
            (blocks(&extent).iter().zip(blocks(&now))).filter(|(old, new)| old.block != new.block);
        assert_eq!(changed.count() as u64, repaired);
    }
    let tried = cluster.world.blocks.writes.lock()[&broken];
    // The client may try the disk again after ten seconds.
    let may_fail = 1 + began.elapsed().as_secs() / 10;
    assert!(
        tried as u64 == failed && failed <= may_fail,
        "{tried} tries, {failed} failed"
    );
    let last = client.extents(file).await.unwrap().remove(0);
    for (old, new) in blocks(&first).iter().zip(blocks(&last)) {
        let disk = &cluster.world.blocks.disks[&new.disk_id].0;
        assert_eq!(disk.check_block(new.block).unwrap().checksum, old.checksum);
    }
    assert!(within(20, get(&client, file)).await == bytes);
}

#[tokio::test]
async fn repair_leaves_an_unrecoverable_extent_unchanged() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let repairer = cluster.server().await;
    let file = put(&client, InodeId::ROOT, "f", &noise(50_000, 3))
        .await
        .inode;
    let extent = client.extents(file).await.unwrap().remove(0);
    for block in blocks(&extent) {
        let path = cluster.world.blocks.file(block.disk_id, block.block);
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(b"rotten", 100).unwrap();
    }
    let error = within(
        20,
        repairer.maintenance().repair_extent(file, &extent, &[0]),
    )
    .await;
    assert!(
        matches!(error, Err(ClientError::Damaged { .. })),
        "{error:?}"
    );
    assert_eq!(client.extents(file).await.unwrap().remove(0), extent);
    let asked = cluster.asked();
    assert!(asked.contains(&"Abort".to_owned()), "{asked:?}");
    let client_may = client
        .maintenance()
        .repair_extent(file, &extent, &[0])
        .await;
    assert_eq!(client_may, Err(ClientError::Refused(Refusal::Forbidden)));
}

#[tokio::test]
async fn repair_rejects_blocks_with_the_wrong_checksum() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let file = put(&client, InodeId::ROOT, "f", &noise(50_000, 3))
        .await
        .inode;
    let mut extent = client.extents(file).await.unwrap().remove(0);
    let right = within(
        20,
        client.maintenance().rebuild_blocks(file, &extent, &[0, 1]),
    )
    .await;
    assert_eq!(right.unwrap().len(), 2);
    if let ExtentBody::Blocks { blocks, .. } = &mut extent.body {
        blocks[1].checksum.0 ^= 1; // its page checksums stay valid
    }
    let wrong = within(
        20,
        client.maintenance().rebuild_blocks(file, &extent, &[0, 1]),
    )
    .await;
    assert!(matches!(wrong, Err(ClientError::Damaged { .. })));
}
