//! Tests of repair and scrubbing on a cluster in memory.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use eggs_proto::block::DamagedBlock;
use eggs_proto::shard::AssignToHdd;
use eggs_proto::{BlockState, DiskId, DiskState, ExtentBlock, InodeId, StorageClass};

use crate::control::WorkControl;
use crate::pass::PassMemory;
use crate::planning::{AgeingStep, RecentAttempts};
use crate::position_file::PositionFile;
use crate::repairer::RepairCluster as _;
use crate::scrub::{ScrubPosition, scrub_batch};
use crate::shard_reader::extent_at;
use crate::stats::{RepairStats, ScrubStats};
use crate::testing::{ROOT, TestCluster};
use crate::{Cluster as _, repair, reported};

const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.unwrap().block_on(future)
}

pub(crate) fn repair(cluster: &TestCluster) -> RepairStats {
    run(repair::run_pass(
        cluster,
        TIMEOUT,
        &mut Default::default(),
        &|_| {},
    ))
}

fn scrub(cluster: &TestCluster) -> ScrubStats {
    let (mut position, all) = (
        ScrubPosition::default(),
        RefCell::new(ScrubStats::default()),
    );
    let count = |stats: ScrubStats| {
        let mut all = all.borrow_mut();
        all.blocks += stats.blocks;
        all.damaged += stats.damaged;
        all.repaired += stats.repaired;
    };
    while !position.is_end() {
        run(scrub_batch(
            cluster,
            &mut position,
            &WorkControl::new(0),
            &count,
        ))
        .unwrap();
    }
    all.take()
}

fn disks(cluster: &TestCluster, file: InodeId) -> BTreeSet<DiskId> {
    let blocks = cluster.blocks(file);
    assert!(blocks.iter().all(|block| block.state == BlockState::Stored));
    blocks.iter().map(|block| block.disk_id).collect()
}

/// Collects all garbage, to show that repair leaves none.
fn collect(cluster: &TestCluster) {
    let mut memory = PassMemory::default();
    for _ in 0..5 {
        run(crate::pass::run_pass(cluster, &mut memory));
    }
}

#[test]
fn repair_moves_all_blocks_off_abandoned_disks() {
    let cluster = TestCluster::new();
    let subdirectory = cluster.mkdir(ROOT, "d", 77);
    let files: Vec<InodeId> = (0..20)
        .map(|i| cluster.write([ROOT, subdirectory][i % 2], &format!("f{i}")))
        .collect();
    assert_eq!(repair(&cluster), RepairStats::default());
    let gone = [DiskId(2), DiskId(5)];
    let on_them: u64 = files
        .iter()
        .map(|file| disks(&cluster, *file).intersection(&gone.into()).count() as u64)
        .sum();
    for disk_id in gone {
        cluster.set_state(disk_id, DiskState::Decommissioned);
    }
    let stats = repair(&cluster);
    assert_eq!(
        (stats.blocks, stats.waiting, stats.failures),
        (on_them, 0, 0)
    );
    for file in &files {
        let now = disks(&cluster, *file);
        assert!(now.len() == 3 && gone.iter().all(|disk_id| !now.contains(disk_id)));
    }
    assert_eq!(repair(&cluster), RepairStats::default());
    collect(&cluster);
    let usage = cluster.usage();
    assert_eq!((usage.transients, usage.garbage_blocks), (0, 0));
    assert_eq!(cluster.violations(), 0);
}

#[test]
fn without_room_blocks_wait_and_the_shard_is_not_asked() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let held = disks(&cluster, file);
    for number in 1..=8 {
        let disk_id = DiskId(number);
        if !held.contains(&disk_id) {
            cluster.set_state(disk_id, DiskState::NoWrite);
        }
    }
    let mut leaving = held.iter().copied();
    let (first, second) = (leaving.next().unwrap(), leaving.next().unwrap());
    cluster.set_state(first, DiskState::Decommissioned);
    cluster.set_state(second, DiskState::Decommissioned);
    let before = cluster.changes.get();
    let stats = repair(&cluster);
    assert_eq!((stats.blocks, stats.waiting), (0, 2), "each counts once");
    assert_eq!(cluster.changes.get(), before);
    let spare = (1..=8).map(DiskId).find(|s| !held.contains(s));
    cluster.set_state(spare.unwrap(), DiskState::Active);
    assert_eq!(repair(&cluster).blocks, 1);
}

#[test]
fn silent_shard_does_not_delay_other_shards() {
    let cluster = TestCluster::new();
    let subdirectory = cluster.mkdir(ROOT, "d", 77);
    let (here, there) = (cluster.write(ROOT, "f"), cluster.write(subdirectory, "g"));
    let disk_id = *disks(&cluster, here)
        .intersection(&disks(&cluster, there))
        .next()
        .unwrap_or(disks(&cluster, there).first().unwrap());
    cluster.set_state(disk_id, DiskState::Decommissioned);
    cluster.lost.borrow_mut().insert(ROOT.shard());
    let stats = repair(&cluster);
    assert_eq!((stats.blocks, stats.failures), (1, 1));
    assert!(!disks(&cluster, there).contains(&disk_id));
}

#[test]
fn scrub_finds_and_repairs_damaged_blocks() {
    let cluster = TestCluster::new();
    let files: Vec<InodeId> = (0..3)
        .map(|i| cluster.write(ROOT, &format!("f{i}")))
        .collect();
    let clean = scrub(&cluster);
    assert_eq!((clean.blocks, clean.damaged), (9, 0));
    let rotten = cluster.blocks(files[1])[2];
    cluster.rotten.borrow_mut().insert(rotten.block);
    let found = scrub(&cluster);
    assert_eq!((found.damaged, found.repaired.blocks), (1, 1));
    assert!(
        cluster
            .blocks(files[1])
            .iter()
            .all(|block| block.block != rotten.block)
    );
    assert_eq!(scrub(&cluster).damaged, 0);
}

fn reported(cluster: &TestCluster, attempts: &mut RecentAttempts, at_s: u64) -> ScrubStats {
    run(reported::run_round(
        cluster,
        &cluster.servers_with_damage(),
        attempts,
        Duration::from_secs(at_s),
    ))
}

fn report(file: InodeId, block: &ExtentBlock) -> DamagedBlock {
    DamagedBlock {
        disk_id: block.disk_id,
        block: block.block,
        file,
        offset: 0,
    }
}

#[test]
fn reported_damage_is_repaired() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let before = cluster.blocks(file);
    let mut attempts = RecentAttempts::default();
    assert_eq!(reported(&cluster, &mut attempts, 0), ScrubStats::default());
    for bad in &before[1..] {
        cluster.rotten.borrow_mut().insert(bad.block);
        cluster.reported.borrow_mut().push(report(file, bad));
    }
    let stats = reported(&cluster, &mut attempts, 5);
    assert_eq!((stats.damaged, stats.repaired.blocks), (2, 2));
    let after = cluster.blocks(file);
    assert_eq!(after[0], before[0]);
    assert!(after[1].block != before[1].block && after[2].block != before[2].block);
    // Disks repeat their reports until the blocks are erased.
    let changes = cluster.changes.get();
    for at_s in [10, 100] {
        let again = reported(&cluster, &mut attempts, at_s);
        assert_eq!(again, ScrubStats::default());
    }
    assert_eq!(cluster.changes.get(), changes);
    collect(&cluster);
    assert_eq!(cluster.violations(), 0);
}

#[test]
fn false_report_has_no_effect() {
    let cluster = TestCluster::new();
    let (file, other) = (cluster.write(ROOT, "f"), cluster.write(ROOT, "g"));
    let (good, bad) = (cluster.blocks(file)[0], cluster.blocks(other)[0]);
    cluster.rotten.borrow_mut().insert(bad.block);
    let elsewhere = DamagedBlock {
        offset: 4096,
        ..report(other, &bad)
    };
    let of_a_directory = report(ROOT, &bad);
    cluster.reported.borrow_mut().extend([
        report(file, &good),
        report(file, &bad),
        elsewhere,
        of_a_directory,
    ]);
    let (changes, mut attempts) = (cluster.changes.get(), RecentAttempts::default());
    let stats = reported(&cluster, &mut attempts, 0);
    assert_eq!(stats, ScrubStats::default());
    assert_eq!(cluster.changes.get(), changes);
    // A false report about the owner does not hide the true one.
    cluster.reported.borrow_mut().push(report(other, &bad));
    assert_eq!(reported(&cluster, &mut attempts, 5).repaired.blocks, 1);
}

#[test]
fn silent_disk_does_not_block_other_reports() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let blocks = cluster.blocks(file);
    cluster.down.borrow_mut().insert(blocks[0].disk_id);
    cluster.rotten.borrow_mut().insert(blocks[1].block);
    let (first, second) = (report(file, &blocks[0]), report(file, &blocks[1]));
    cluster.reported.borrow_mut().extend([first, second]);
    let stats = reported(&cluster, &mut RecentAttempts::default(), 0);
    assert_eq!((stats.damaged, stats.repaired.blocks), (1, 1));
}

#[test]
fn scrub_ignores_unreachable_blocks_and_reports_unrecoverable_ones() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let blocks = cluster.blocks(file);
    cluster.down.borrow_mut().insert(blocks[0].disk_id);
    let found = scrub(&cluster);
    assert_eq!((found.blocks, found.damaged), (2, 0));
    cluster.down.borrow_mut().clear();
    cluster
        .rotten
        .borrow_mut()
        .extend(blocks.iter().map(|block| block.block));
    let found = scrub(&cluster);
    assert_eq!((found.damaged, found.repaired.beyond), (3, 1));
    let marked = |block: &ExtentBlock| ExtentBlock {
        state: BlockState::Damaged,
        ..*block
    };
    assert_eq!(
        cluster.blocks(file),
        Vec::from_iter(blocks.iter().map(marked))
    );
    assert_eq!(cluster.violations(), 0);

    // Repair finds the marks without any report, for example after a cable is replaced.
    assert_eq!(repair(&cluster).beyond, 1);
    cluster.rotten.borrow_mut().clear();
    assert_eq!(repair(&cluster).blocks, 3);
    assert_eq!(repair(&cluster), RepairStats::default());
}

#[test]
fn scrub_resumes_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = PositionFile::new(dir.path(), "scrub");
    assert_eq!(file.load::<ScrubPosition>(), ScrubPosition::default());
    let position = ScrubPosition {
        shard: 7,
        finished: 9,
        after: Some(ROOT.get()),
    };
    file.save(position);
    assert_eq!(file.load::<ScrubPosition>(), position);
    std::fs::write(dir.path().join("scrub.json"), b"{").unwrap();
    assert_eq!(file.load::<ScrubPosition>(), ScrubPosition::default());
}

#[test]
fn extents_that_lost_several_blocks_are_repaired_first() {
    let cluster = TestCluster::new();
    for number in 0..40 {
        cluster.write(ROOT, &format!("f{number}"));
    }
    cluster.set_state(DiskId(7), DiskState::Decommissioned);
    for disk_id in [2, 5] {
        cluster.lose(DiskId(disk_id));
    }
    let stats = repair(&cluster);
    let repaired = cluster.repaired.take();
    let gone = |(_, disks): &(InodeId, Vec<DiskId>)| {
        let gone = disks.iter().filter(|disk_id| disk_id.0 != 7);
        gone.count()
    };
    let order: Vec<usize> = repaired.iter().map(gone).collect();
    assert!(
        order.is_sorted_by(|before, after| before >= after),
        "{order:?}"
    );
    assert!([0, 1, 2].iter().all(|count| order.contains(count)));
    let blocks: usize = repaired.iter().map(|(_, disks)| disks.len()).sum();
    assert_eq!((stats.blocks, stats.waiting), (blocks as u64, 0));
    assert_eq!(repair(&cluster), RepairStats::default());
}

#[test]
fn after_one_loss_the_least_redundancy_comes_first() {
    let cluster = TestCluster::new();
    for number in 0..90 {
        cluster.parity.set([4, 1, 2][number % 3]);
        cluster.write(ROOT, &format!("f{number}"));
    }
    cluster.lose(DiskId(2));
    repair(&cluster);
    let repaired = cluster.repaired.take().into_iter();
    let mut copies: Vec<_> = repaired
        .map(|(file, _)| cluster.blocks(file).len())
        .collect();
    copies.dedup();
    assert_eq!(copies, [2, 3, 5]);
    assert_eq!(repair(&cluster), RepairStats::default());
}

#[test]
fn collectors_divide_the_work_and_take_over() {
    let cluster = TestCluster::new();
    let files: Vec<InodeId> = (0..30)
        .map(|number| {
            let directory = cluster.mkdir(ROOT, &format!("d{number}"), 8 * number);
            cluster.write(directory, "f")
        })
        .collect();
    cluster.run_collectors(2);
    let gone = disks(&cluster, files[0]);
    cluster.set_state(*gone.first().unwrap(), DiskState::Decommissioned);
    let parts = [0, 1].map(|collector| {
        cluster.act_as(collector);
        repair(&cluster);
        cluster.repaired.take()
    });
    assert!(parts.iter().all(|part| !part.is_empty()), "{parts:?}");
    for collector in [0, 1] {
        cluster.act_as(collector);
        assert_eq!(repair(&cluster), RepairStats::default());
    }
    // The second collector dies, and so does another disk.
    cluster.run_collectors(1);
    cluster.act_as(0);
    let second = *gone.last().unwrap();
    cluster.lose(second);
    assert_eq!(repair(&cluster).failures, 0);
    for file in &files {
        assert!(!disks(&cluster, *file).contains(&second));
    }
}

#[test]
fn a_scrub_sweeps_each_disk_in_order_and_checks_each_block_once() {
    let cluster = TestCluster::new();
    let write = |number| cluster.blocks(cluster.write(ROOT, &format!("f{number}")));
    let mut all: Vec<_> = (0..20).flat_map(write).collect();
    scrub(&cluster);
    let mut checked = cluster.checked.take();
    checked.sort_by_key(|block| block.disk_id); // keeps the order within each disk
    all.sort_by_key(|block| (block.disk_id, !block.block.0));
    assert_eq!(checked, all);

    all.extend((20..90).flat_map(write)); // several batches
    scrub(&cluster);
    let mut checked = cluster.checked.take();
    checked.sort_by_key(|block| block.block);
    all.sort_by_key(|block| block.block);
    assert_eq!(checked, all);
}

#[test]
fn an_extent_moves_block_by_block_if_hard_disks_have_room_for_all() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let flash = disks(&cluster, file);
    let extent = || run(extent_at(&cluster, file, 0)).unwrap().unwrap();
    let step = || AgeingStep::for_extent(&cluster.map(), &extent());
    let others = (1..).map(DiskId).filter(|disk| !flash.contains(disk));
    let hard: BTreeSet<_> = others.take(3).collect();
    for disk in &hard {
        assert_eq!(step(), AgeingStep::NoRoom);
        cluster.map_mut().disks[disk.0 as usize - 1].class = StorageClass::Hdd;
    }
    assert_eq!(step(), AgeingStep::Assign);
    run(cluster.change(file.shard(), AssignToHdd { file, offset: 0 })).unwrap();
    for first in 0..3 {
        assert_eq!(step(), AgeingStep::Move((first..3).collect()));
        run(cluster.repair_extent(file, &extent(), &[first])).unwrap();
    }
    assert_eq!((step(), disks(&cluster, file)), (AgeingStep::Done, hard));
    collect(&cluster);
    assert_eq!(
        (cluster.erased.borrow().len(), cluster.violations()),
        (3, 0)
    );
}

#[test]
fn a_half_moved_extent_is_repaired_on_flash_while_hard_disks_are_full() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let flash = disks(&cluster, file);
    let hard_disks_have = |bytes| {
        let disks = &mut cluster.map_mut().disks;
        for disk in disks
            .iter_mut()
            .filter(|disk| !flash.contains(&disk.disk_id))
            .take(3)
        {
            (disk.class, disk.available_bytes) = (StorageClass::Hdd, bytes);
        }
    };
    hard_disks_have(1 << 30);
    let extent = run(extent_at(&cluster, file, 0)).unwrap().unwrap();
    assert_eq!(
        AgeingStep::for_extent(&cluster.map(), &extent),
        AgeingStep::NoRoom,
        "the headroom"
    );
    run(cluster.change(file.shard(), AssignToHdd { file, offset: 0 })).unwrap();
    hard_disks_have(0);
    let lost = *flash.first().unwrap();
    cluster.lose(lost);
    assert_eq!(repair(&cluster).blocks, 1);
    assert!(!disks(&cluster, file).contains(&lost));
}

#[test]
fn a_scrub_keeps_its_batch_when_a_shard_does_not_answer() {
    let cluster = TestCluster::new();
    cluster.write(ROOT, "f");
    cluster.lost.borrow_mut().insert(eggs_proto::ShardId(9));
    let mut position = ScrubPosition::default();
    run(scrub_batch(
        &cluster,
        &mut position,
        &WorkControl::new(0),
        &drop,
    ))
    .unwrap_err();
    assert_eq!((position.shard, cluster.checked.take().len()), (9, 3));
}
