//! Collection passes over a cluster in memory.

use eggs_proto::shard::Usage;
use eggs_proto::{ShardId, TRANSIENT_MS};

use crate::pass::{self, PassMemory, PassResult};
use crate::stats::PassStats;
use crate::testing::{ROOT, TestCluster};

/// Runs passes until one has no work, and returns their combined statistics.
pub(crate) fn collect(cluster: &TestCluster, memory: &mut PassMemory) -> PassStats {
    let mut total = PassStats::default();
    for _ in 0..20 {
        let PassResult { stats, .. } = pass(cluster, memory);
        let productive = stats.is_productive();
        total += stats;
        if !productive {
            return total;
        }
    }
    panic!("never done: {total:?}");
}

fn pass(cluster: &TestCluster, memory: &mut PassMemory) -> PassResult {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(pass::run_pass(cluster, memory))
}

/// The counters of an empty cluster.
fn empty() -> Usage {
    Usage {
        directories: 1,
        ..Usage::default()
    }
}

#[test]
fn expired_transient_file_is_destroyed_with_its_blocks() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (_, _, placed) = cluster.begin(ROOT);
    let before = collect(&cluster, &mut memory);
    assert_eq!(before, PassStats::default());
    cluster.wait_ms(TRANSIENT_MS + 1);
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.files, did.blocks, did.failures), (1, 3, 0));
    let named: Vec<_> = placed.iter().map(|block| block.facts.block).collect();
    assert!(
        named
            .iter()
            .all(|block| cluster.erased.borrow().contains(block))
    );
    assert_eq!(cluster.usage(), empty());
}

/// Ages count in logged time, so a leader's fast clock makes no old version due.
#[test]
fn fast_clock_causes_no_early_collection() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(60_000), None);
    cluster.create(ROOT, "a");
    cluster.unlink(ROOT, "a");
    cluster.ahead_ms.set(3_600_000);
    assert_eq!(collect(&cluster, &mut memory).versions, 0);
    cluster.wait_ms(60_000);
    assert_eq!(collect(&cluster, &mut memory).versions, 1);
}

#[test]
fn removed_tree_is_collected_after_its_retention() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(5_000), None);
    let outer = cluster.mkdir(ROOT, "outer", 7);
    let inner = cluster.mkdir(outer, "inner", 8);
    cluster.write(inner, "deep");
    cluster.write(outer, "shallow");
    cluster.create(outer, "small");
    cluster.unlink(inner, "deep");
    cluster.rmdir(outer, "inner");
    cluster.unlink(outer, "shallow");
    cluster.unlink(outer, "small");
    cluster.rmdir(ROOT, "outer");
    assert_eq!(
        collect(&cluster, &mut memory),
        PassStats::default(),
        "too early"
    );
    cluster.wait_ms(5_000);
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.files, did.directories, did.blocks), (3, 2, 6));
    assert_eq!((did.versions, did.failures), (5, 0), "{did:?}");
    assert_eq!(cluster.usage(), empty());
}

#[test]
fn policies_are_inherited_and_overridden() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    let keeping = cluster.mkdir(ROOT, "keeping", 3);
    cluster.keep(keeping, None, Some(1));
    let below = cluster.mkdir(keeping, "below", 4);
    for dir in [ROOT, below] {
        for _ in 0..4 {
            cluster.create(dir, "file");
        }
    }
    cluster.wait_for_open_files();
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.versions, did.files), (3 + 2, 3 + 2));
    assert_eq!(cluster.usage().files, 1 + 2);
}

#[test]
fn new_ancestor_policy_applies_to_unchanged_directories() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let dir = cluster.mkdir(ROOT, "dir", 9);
    cluster.create(dir, "file");
    cluster.unlink(dir, "file");
    assert_eq!(collect(&cluster, &mut memory), PassStats::default());
    cluster.keep(ROOT, Some(0), None);
    let early = collect(&cluster, &mut memory).files;
    assert_eq!(early, 0, "a mount may be about to tell that it is open");
    cluster.wait_for_open_files();
    assert_eq!(collect(&cluster, &mut memory).files, 1);
}

#[test]
fn foreign_file_is_first_marked_on_its_own_shard() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    let far = cluster.mkdir(ROOT, "far", 20);
    cluster.write(ROOT, "file");
    cluster.begin_move(ROOT, far, "file");
    cluster.unlink(far, "file");
    cluster.wait_for_open_files();
    // The move has not ended on the file's shard, so the old version has to wait.
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.files, did.failures), (0, 0), "{did:?}");
    cluster.end_transaction();
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.files, did.blocks, did.failures), (1, 3, 0), "{did:?}");
    cluster.rmdir(ROOT, "far");
    cluster.wait_for_open_files();
    collect(&cluster, &mut memory);
    assert_eq!(cluster.usage(), empty());
}

#[test]
fn garbage_of_a_dead_disk_waits_without_blocking_collection() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (_, _, placed) = cluster.begin(ROOT);
    let dead = placed[0].facts.disk_id;
    cluster.down.borrow_mut().insert(dead);
    cluster.wait_ms(TRANSIENT_MS + 1);
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.files, did.blocks), (1, 2));
    assert!(did.blocks_left > 0);
    assert_eq!(cluster.usage().garbage_blocks, 1);
    cluster.down.borrow_mut().clear();
    assert_eq!(collect(&cluster, &mut memory).blocks, 1);
    assert_eq!(cluster.usage(), empty());
}

#[test]
fn collection_catches_up_after_a_shard_outage() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    let dir = cluster.mkdir(ROOT, "dir", 30);
    cluster.create(dir, "file");
    cluster.unlink(dir, "file");
    cluster.create(ROOT, "other");
    cluster.unlink(ROOT, "other");
    cluster.wait_for_open_files();
    cluster.lost.borrow_mut().insert(ShardId(30));
    let did = collect(&cluster, &mut memory);
    assert_eq!(did.files, 1);
    assert!(did.failures > 0);
    cluster.lost.borrow_mut().clear();
    assert_eq!(collect(&cluster, &mut memory).files, 1);
}

#[test]
fn directory_with_an_unknown_policy_is_not_collected() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    let dir = cluster.mkdir(ROOT, "dir", 30);
    cluster.create(dir, "file");
    cluster.unlink(dir, "file");
    cluster.wait_for_open_files();
    cluster.lost.borrow_mut().insert(ROOT.shard());
    assert_eq!(collect(&cluster, &mut memory).files, 0);
}

#[test]
fn an_idle_cluster_costs_one_small_query_per_shard() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let dir = cluster.mkdir(ROOT, "dir", 5);
    cluster.create(dir, "file");
    cluster.unlink(dir, "file");
    cluster.begin(dir);
    collect(&cluster, &mut memory);
    let (queries, changes) = (cluster.queries.get(), cluster.changes.get());
    let PassResult { facts, .. } = pass(&cluster, &mut memory);
    assert_eq!(cluster.queries.get() - queries, 256);
    assert_eq!(cluster.changes.get(), changes);
    assert!(!facts.changed && !facts.productive);
    let due = facts.due_in_ms.unwrap();
    assert!(due > 0 && due <= TRANSIENT_MS, "{due}");
}

#[test]
fn a_pass_asks_only_directories_that_have_changed_or_are_due() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(100_000), None);
    let remove_in = |dir| {
        cluster.create(dir, "file");
        cluster.unlink(dir, "file");
    };
    let dirs = Vec::from_iter((0..40).map(|at| cluster.mkdir(ROOT, &format!("dir{at}"), 5)));
    remove_in(dirs[0]);
    cluster.wait_ms(50_000);
    dirs[2..].iter().copied().for_each(remove_in);
    collect(&cluster, &mut memory);
    let mut count_queries = || {
        let before = cluster.queries.get();
        let collected = pass(&cluster, &mut memory).stats.versions;
        (cluster.queries.get() - before - 256, collected)
    };
    cluster.create(dirs[3], "kept");
    assert_eq!(count_queries(), (0, 0));
    remove_in(dirs[1]);
    assert_eq!(count_queries(), (4, 0), "journal, directory, parent, list");
    cluster.wait_ms(50_000);
    let (queries, collected) = count_queries();
    assert!(queries < 10 && collected == 1, "{queries}, {collected}");
}

#[test]
fn a_directory_that_is_still_full_waits_without_writing_to_any_log() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    let dir = cluster.mkdir(ROOT, "dir", 5);
    cluster.keep(dir, None, None);
    cluster.create(dir, "file");
    cluster.unlink(dir, "file");
    cluster.rmdir(ROOT, "dir");
    cluster.wait_for_open_files();
    assert_eq!(collect(&cluster, &mut memory).directories, 0);
    let changes = cluster.changes.get();
    pass(&cluster, &mut memory);
    assert_eq!(cluster.changes.get(), changes);
    cluster.keep(ROOT, Some(1), None);
    assert_eq!(collect(&cluster, &mut memory).directories, 0);
    assert_eq!(cluster.usage().files, 1);
}

#[test]
fn many_files_are_collected_in_few_passes() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    cluster.keep(ROOT, Some(0), None);
    for number in 0..1500 {
        let name = format!("file{number}");
        cluster.create(ROOT, &name);
        cluster.unlink(ROOT, &name);
    }
    cluster.wait_for_open_files();
    let did = pass(&cluster, &mut memory).stats;
    assert_eq!((did.files, did.versions), (1500, 1500));
}

/// The start of an undelete test: the directory and the removed entry's old version.
type Removed = (eggs_proto::InodeId, eggs_proto::shard::OldVersion);

/// An undelete between any two requests of the collector either succeeds for good, or is refused
/// for good.
fn comes_back_or_goes(begin: impl Fn(&TestCluster) -> Removed) {
    let mut kept = [0, 0];
    for number in 0..1000 {
        let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
        cluster.keep(ROOT, Some(5_000), None);
        let (dir, version) = begin(&cluster);
        collect(&cluster, &mut memory); // learns when it becomes due
        cluster.wait_ms(6_000);
        let back = std::rc::Rc::new(std::cell::Cell::new(None));
        let (told, wanted) = (back.clone(), version.clone());
        let first = cluster.queries.get() + cluster.changes.get() + number;
        let deed = move |cluster: &TestCluster| {
            told.set(Some(cluster.undelete(dir, &wanted).is_ok()));
        };
        cluster.meanwhile.borrow_mut().push((first, Box::new(deed)));
        collect(&cluster, &mut memory);
        let Some(back) = back.get() else {
            assert!(kept[0] > 0 && kept[1] > 0, "{kept:?}");
            return; // the collector was done before
        };
        cluster.wait_ms(100_000);
        collect(&cluster, &mut memory);
        kept[usize::from(back)] += 1;
        let found = cluster.lookup(dir, "back");
        assert_eq!(found, back.then_some(version.inode), "request {number}");
        assert_eq!(cluster.usage().files, u64::from(back), "request {number}");
        let erased = cluster.erased.borrow().len();
        assert_eq!(erased, if back { 0 } else { 3 }, "request {number}");
        assert_eq!(cluster.violations(), 0);
    }
    panic!("the collector never ends");
}

#[test]
fn undeleted_file_is_not_collected() {
    comes_back_or_goes(|cluster| {
        cluster.write(ROOT, "f");
        cluster.unlink(ROOT, "f");
        (ROOT, cluster.only_version(ROOT))
    });
}

#[test]
fn undeleted_foreign_file_is_not_collected() {
    comes_back_or_goes(|cluster| {
        let dir = cluster.mkdir(ROOT, "d", 9);
        cluster.write(ROOT, "f");
        cluster.begin_move(ROOT, dir, "f");
        cluster.end_transaction();
        cluster.unlink(dir, "f");
        (dir, cluster.only_version(dir))
    });
}

#[test]
fn undeleted_directory_is_not_collected() {
    let mut kept = [0, 0];
    for first in 0..2000 {
        let pause = first % 4; // requests between two steps
        let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
        cluster.keep(ROOT, Some(5_000), None);
        let dir = cluster.mkdir(ROOT, "d", 9);
        cluster.rmdir(ROOT, "d");
        let version = cluster.only_version(ROOT);
        collect(&cluster, &mut memory); // learns when it becomes due
        cluster.wait_ms(6_000);
        let at = cluster.queries.get() + cluster.changes.get() + first;
        cluster.begin_undelete(ROOT, &version);
        let revived = std::rc::Rc::new(std::cell::Cell::new(false));
        for step in 0..4 {
            let revived = revived.clone();
            // The transaction ends at once if the collector has come first.
            let deed = move |cluster: &TestCluster| {
                if cluster.step_transaction() && step > 0 {
                    revived.set(true);
                }
            };
            let due = at + step * pause;
            cluster.meanwhile.borrow_mut().push((due, Box::new(deed)));
        }
        collect(&cluster, &mut memory);
        if cluster.meanwhile.borrow().len() == 4 {
            assert!(kept[0] > 0 && kept[1] > 0, "{kept:?}");
            return; // the collector was done before
        }
        while !cluster.meanwhile.borrow().is_empty() {
            collect(&cluster, &mut memory);
        }
        cluster.wait_ms(100_000);
        collect(&cluster, &mut memory);
        let back = revived.get();
        kept[usize::from(back)] += 1;
        assert_eq!(cluster.lookup(ROOT, "back"), back.then_some(dir));
        assert_eq!(cluster.usage().directories, 1 + u64::from(back));
        assert_eq!(cluster.violations(), 0);
    }
    panic!("the collector never ends");
}
