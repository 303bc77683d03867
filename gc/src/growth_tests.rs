//! The same small change costs the same beside ten times the data. Work on everything reads each
//! row a bounded number of times.

use eggs_proto::{DiskId, DiskState, OPEN_NOTICE_MS};

use crate::pass::PassMemory;
use crate::repair_tests::repair;
use crate::testing::{ROOT, TestCluster};
use crate::tests::collect;

const HOUR_MS: u64 = 3_600_000;

/// A cluster whose collector has seen so many old versions of different names.
fn with_old_versions(count: u64, keep_versions: Option<u32>) -> (TestCluster, PassMemory) {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(HOUR_MS), keep_versions);
    remove_files(&cluster, "early", 5);
    cluster.wait_ms(HOUR_MS / 2);
    remove_files(&cluster, "old", count);
    for _ in 0..2 {
        cluster.wait_for_open_files();
        assert_eq!(collect(&cluster, &mut memory).versions, 0);
    }
    (cluster, memory)
}

fn remove_files(cluster: &TestCluster, prefix: &str, count: u64) {
    for name in (0..count).map(|number| format!("{prefix}{number}")) {
        cluster.create(ROOT, &name);
        cluster.unlink(ROOT, &name);
    }
}

/// Runs `work` beside 200 and beside 2,000 old versions, and compares its rows and requests.
fn assert_same_cost(keep_versions: Option<u32>, work: impl Fn(&TestCluster, &mut PassMemory)) {
    let [small, large] = [200, 2_000].map(|count| {
        let (cluster, mut memory) = with_old_versions(count, keep_versions);
        let counters = [&cluster.rows, &cluster.queries, &cluster.changes];
        let before = counters.map(|it| it.get());
        work(&cluster, &mut memory);
        assert_eq!(cluster.violations(), 0);
        [0, 1, 2].map(|at| counters[at].get() - before[at])
    });
    assert!(
        (0..3).all(|at| 5 * large[at] <= 6 * small[at]),
        "{small:?} and {large:?}"
    );
}

#[test]
fn expiry_by_age_reads_only_what_is_due() {
    assert_same_cost(None, |cluster, memory| {
        remove_files(cluster, "new", 1);
        assert_eq!(collect(cluster, memory).versions, 0);
        cluster.wait_ms(HOUR_MS / 2);
        assert_eq!(collect(cluster, memory).versions, 5);
    });
}

#[test]
fn expiry_by_number_reads_only_the_names_that_have_changed() {
    assert_same_cost(Some(1), |cluster, memory| {
        // Both old versions of a new name are too young at first. That of an old name is not.
        for prefix in ["new", "new", "old"] {
            remove_files(cluster, prefix, 1);
        }
        assert_eq!(collect(cluster, memory).versions, 1);
        cluster.wait_ms(OPEN_NOTICE_MS);
        assert_eq!(collect(cluster, memory).versions, 1);
    });
}

#[test]
fn queued_versions_all_expire_in_the_end() {
    let (cluster, mut memory) = with_old_versions(1_500, None);
    cluster.wait_ms(HOUR_MS);
    assert_eq!(collect(&cluster, &mut memory).versions, 1_505);
    assert_eq!((cluster.usage().files, cluster.violations()), (0, 0));
}

#[test]
fn a_shard_without_space_for_queues_still_frees_its_old_versions() {
    let cluster = TestCluster::new();
    cluster.keep(ROOT, Some(0), None);
    remove_files(&cluster, "old", 300);
    cluster.wait_for_open_files();
    cluster.is_full.set(true);
    assert_eq!(collect(&cluster, &mut PassMemory::default()).versions, 300);
}

/// Four files with so many extents each. Each file is on all eight disks.
fn with_large_files(extents: u64) -> TestCluster {
    let cluster = TestCluster::new();
    for number in 0..4 {
        cluster.write_large(ROOT, &format!("f{number}"), extents);
    }
    cluster
}

#[test]
fn repair_and_drain_read_each_extent_twice_at_most() {
    for (extents, is_drained) in [(100, false), (1_000, false), (1_000, true)] {
        let cluster = with_large_files(extents);
        for disk in [2, 5].map(DiskId) {
            match is_drained {
                true => cluster.set_state(disk, DiskState::Decommissioned),
                false => cluster.lose(disk),
            }
        }
        let stats = repair(&cluster);
        assert!(stats.blocks > 2 * extents && !stats.unfinished, "{stats:?}");
        assert!(cluster.rows.get() <= 2 * 4 * extents, "{:?}", cluster.rows);
        assert_eq!(repair(&cluster), Default::default());
    }
}

#[test]
fn a_long_pass_ends_when_a_further_disk_is_lost() {
    let cluster = with_large_files(500);
    cluster.lose(DiskId(2));
    let lose = |cluster: &TestCluster| cluster.lose(DiskId(5));
    cluster.meanwhile.replace(vec![(500, Box::new(lose))]);
    let first = repair(&cluster);
    assert!(first.unfinished && first.blocks <= 256, "{first:?}");
    assert!(!repair(&cluster).unfinished);
    assert_eq!(repair(&cluster), Default::default());
}

#[test]
fn blocks_that_go_missing_during_a_drain_do_not_wait_for_its_end() {
    let cluster = with_large_files(500);
    let late = cluster.write(cluster.mkdir(ROOT, "d", 9), "late");
    let blocks = cluster.blocks(late);
    let drained = (1..)
        .map(DiskId)
        .find(|disk| blocks.iter().all(|it| it.disk_id != *disk));
    cluster.set_state(drained.unwrap(), DiskState::Decommissioned);
    let damage = move |cluster: &TestCluster| {
        let (damaged, intact) = (vec![blocks[0].block], Vec::new());
        let marks = eggs_proto::shard::MarkBlocks {
            file: late,
            offset: 0,
            damaged,
            intact,
        };
        cluster.must(late.shard(), marks);
    };
    cluster.meanwhile.replace(vec![(1_200, Box::new(damage))]);
    repair(&cluster);
    let repaired = cluster.repaired.take();
    let position = repaired.iter().position(|(file, _)| *file == late);
    assert!(
        position.is_some_and(|it| it < repaired.len() / 2),
        "{position:?}"
    );
}

#[test]
fn a_shard_that_was_silent_does_not_wait_for_the_end_of_a_drain() {
    // It falls silent before its list is read, or later. It answers again after some reviews.
    for silent_from in [0, 257, 259] {
        let cluster = with_large_files(500);
        let small = cluster.write(cluster.mkdir(ROOT, "d", 9), "small");
        let disks = Vec::from_iter(cluster.blocks(small).iter().map(|it| it.disk_id));
        let drained = (1..).map(DiskId).find(|disk| !disks.contains(disk));
        cluster.set_state(drained.unwrap(), DiskState::Decommissioned);
        cluster.lose(disks[0]);
        let start = cluster.queries.get() + cluster.changes.get();
        let silence =
            move |cluster: &TestCluster| _ = cluster.lost.borrow_mut().insert(small.shard());
        let revive = |cluster: &TestCluster| cluster.lost.borrow_mut().clear();
        cluster.meanwhile.replace(vec![
            (start + silent_from, Box::new(silence)),
            (start + 1_000, Box::new(revive)),
        ]);
        repair(&cluster);
        let repaired = cluster.repaired.take();
        let position = repaired.iter().position(|(file, _)| *file == small);
        assert!(
            position.is_some_and(|it| it < repaired.len() / 2),
            "{silent_from}: {position:?}"
        );
    }
}
