//! Tests of the review of disks on a cluster in memory.

use std::collections::BTreeSet;

use eggs_proto::location::DiskReview;
use eggs_proto::shard::NewTransient;
use eggs_proto::{DiskId, DiskState, Epoch, InodeId, ShardId};

use crate::review::{UnfinishedFiles, review_shard};
use crate::stats::RepairStats;
use crate::testing::{ROOT, TestCluster};

/// Reviews the shard of the root. Returns whether it is done, and the number of repaired blocks.
fn review(cluster: &TestCluster, disk_id: DiskId, unfinished: &mut UnfinishedFiles) -> (bool, u64) {
    let review = DiskReview {
        disk_id,
        began: Epoch(1),
        is_moved: true,
        is_behind: true,
        shards_left: Vec::new(),
    };
    let mut stats = RepairStats::default();
    let work = review_shard(cluster, &review, ShardId(0), unfinished, &mut stats);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let is_done = runtime.enable_time().build().unwrap().block_on(work);
    (is_done.unwrap(), stats.blocks)
}

/// Moves the disk of a file's first block into the failure domain of its second. Returns the disk.
fn crowd(cluster: &TestCluster, file: InodeId) -> DiskId {
    let blocks = cluster.blocks(file);
    let mut map = cluster.map_mut();
    let domain = map.disk(blocks[1].disk_id).unwrap().domain;
    let mut disks = map.disks.iter_mut();
    let moved = disks
        .find(|info| info.disk_id == blocks[0].disk_id)
        .unwrap();
    moved.domain = domain;
    moved.disk_id
}

fn is_spread(cluster: &TestCluster, file: InodeId) -> bool {
    let blocks = cluster.blocks(file);
    let map = cluster.map_mut();
    let domains = blocks
        .iter()
        .map(|block| map.disk(block.disk_id).unwrap().domain);
    domains.collect::<BTreeSet<_>>().len() == blocks.len()
}

#[test]
fn review_moves_only_the_blocks_that_share_a_failure_domain() {
    let cluster = TestCluster::new();
    let files: Vec<_> = (0..30)
        .map(|n| cluster.write(ROOT, &format!("f{n}")))
        .collect();
    let moved = crowd(&cluster, files[0]);
    let crowded = || {
        files
            .iter()
            .filter(|file| !is_spread(&cluster, **file))
            .count() as u64
    };
    let before = crowded();
    assert_eq!(
        review(&cluster, moved, &mut UnfinishedFiles::new()),
        (true, before)
    );
    assert_eq!((crowded(), cluster.violations()), (0, 0));
    assert_eq!(cluster.checked.borrow().len(), 0, "no content is read");
}

#[test]
fn review_ends_only_when_a_crowded_extent_has_found_room() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let moved = crowd(&cluster, file);
    let set_all = |state| (1..=8).for_each(|disk| cluster.set_state(DiskId(disk), state));
    let mut unfinished = UnfinishedFiles::new();
    set_all(DiskState::NoWrite);
    assert_eq!(review(&cluster, moved, &mut unfinished), (false, 0));
    set_all(DiskState::Active);
    assert_eq!(review(&cluster, moved, &mut unfinished), (true, 1));
    assert!(is_spread(&cluster, file));
}

#[test]
fn review_waits_for_a_crowded_file_that_is_being_written() {
    let cluster = TestCluster::new();
    let NewTransient { file, .. } = cluster.store(ROOT);
    let moved = crowd(&cluster, file);
    assert_eq!(
        review(&cluster, moved, &mut UnfinishedFiles::new()),
        (false, 0)
    );
}

#[test]
fn review_rebuilds_absent_blocks_and_waits_for_a_silent_disk() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let block = cluster.blocks(file)[0];
    cluster.rotten.borrow_mut().insert(block.block);
    cluster.down.borrow_mut().insert(block.disk_id);
    let mut unfinished = UnfinishedFiles::new();
    assert_eq!(review(&cluster, block.disk_id, &mut unfinished), (false, 0));
    cluster.down.borrow_mut().clear();
    assert_eq!(review(&cluster, block.disk_id, &mut unfinished), (true, 1));
    assert_ne!(cluster.blocks(file)[0].block, block.block);
}
