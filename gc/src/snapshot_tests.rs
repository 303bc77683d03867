//! The collector and snapshots, on a cluster in memory.

use std::cell::Cell;
use std::collections::BTreeMap;

use eggs_client::snapshot::{CaptureTarget, SnapshotProgress, record_tree};
use eggs_machine::MemoryStore;
use eggs_proto::block::DamagedBlock;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, CaptureReply, EntryTarget, RecordEntries, RecordedEntry,
    ScheduleSnapshots, SetAttributes, ShardChange, ShardQuery, ShardReply, SnapshotUpdate,
    UpdateSnapshot, VisitSnapshots,
};
use eggs_proto::snapshot::{
    RECORDING_MS, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotRange, SnapshotSchedule,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{AttributeChange, InodeId, Refusal, ShardId};
use futures::FutureExt as _;

use crate::pass::{PassMemory, run_pass};
use crate::stats::PassStats;
use crate::testing::{ROOT, TestCluster, name};
use crate::{repair, reported};

/// The cut of a snapshot, with the numbers of its reads and of its changes.
struct CountedCut<'a> {
    cluster: &'a TestCluster,
    pinned: BTreeMap<ShardId, MemoryStore>,
    requests: [Cell<u64>; 2],
}

/// An unfinished snapshot.
struct RecordedTree {
    id: SnapshotId,
    sums: TreeSums,
    /// The rows that it has read, its reads, and its changes.
    costs: [u64; 3],
}

impl CaptureTarget for CountedCut<'_> {
    type Error = Refusal;

    fn tracking_shards(&self) -> Vec<ShardId> {
        self.pinned.keys().copied().collect()
    }

    async fn read_pinned(
        &self,
        shard: ShardId,
        query: CaptureQuery,
    ) -> Result<CaptureReply, Refusal> {
        self.requests[0].update(|count| count + 1);
        self.cluster.capture(shard, &self.pinned[&shard], &query)
    }

    async fn apply_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        self.requests[1].update(|count| count + 1);
        self.cluster.apply(shard, PeerRole::Client, change)
    }
}

/// Records a snapshot, and leaves it unfinished.
fn record(cluster: &TestCluster, tree: InodeId, text: &str) -> SnapshotId {
    record_as(cluster, tree, text, PeerRole::Server).id
}

fn record_as(cluster: &TestCluster, tree: InodeId, text: &str, caller: PeerRole) -> RecordedTree {
    let begin = BeginSnapshot::new(tree, name(text), SnapshotOrigin::Request);
    let begun = cluster.apply(tree.shard(), caller, begin.into()).unwrap();
    let id = Box::<SnapshotInfo>::try_from(begun).unwrap().id;
    let (progress, rows) = (SnapshotProgress::default(), cluster.rows.get());
    let cut = CountedCut {
        cluster,
        pinned: cluster.pin_shards(),
        requests: Default::default(),
    };
    // This may run within a pass, so it cannot start a runtime. No request ever waits.
    let mut walk = Box::pin(record_tree(&cut, id, &progress));
    let mut polls = std::iter::repeat_with(|| walk.as_mut().now_or_never());
    let sums = polls.find_map(|ready| ready).unwrap().unwrap();
    let costs = [
        cluster.rows.get() - rows,
        cut.requests[0].get(),
        cut.requests[1].get(),
    ];
    RecordedTree { id, sums, costs }
}

fn update(cluster: &TestCluster, snapshot: SnapshotId, update: SnapshotUpdate) {
    cluster.must(snapshot.tree.shard(), UpdateSnapshot { snapshot, update });
}

fn take(cluster: &TestCluster, tree: InodeId, text: &str) -> SnapshotId {
    let RecordedTree { id, sums, .. } = record_as(cluster, tree, text, PeerRole::Server);
    update(cluster, id, SnapshotUpdate::Publish(sums));
    id
}

fn run<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().build().unwrap().block_on(future)
}

/// Runs passes until one has no work.
fn collect(cluster: &TestCluster, memory: &mut PassMemory) -> PassStats {
    let mut total = PassStats::default();
    for _ in 0..20 {
        let stats = run(run_pass(cluster, memory)).stats;
        let is_productive = stats.is_productive();
        total += stats;
        if !is_productive {
            return total;
        }
    }
    panic!("never done: {total:?}");
}

fn parts_on(cluster: &TestCluster, shard: ShardId) -> Vec<SnapshotRange> {
    let page = cluster.read(
        shard,
        &ShardQuery::VisitSnapshots(VisitSnapshots { after: None }),
    );
    page.unwrap().try_into().unwrap()
}

/// Makes `/tree/dir/file` without retention, each directory on a shard of its own.
fn make_tree(cluster: &TestCluster) -> (InodeId, InodeId, InodeId) {
    cluster.keep(ROOT, Some(0), None);
    let tree = cluster.mkdir(ROOT, "tree", 3);
    let dir = cluster.mkdir(tree, "dir", 200);
    (tree, dir, cluster.write(dir, "file"))
}

#[test]
fn content_stays_until_its_last_snapshot_is_deleted() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (tree, dir, _) = make_tree(&cluster);
    let [first, second] = ["first", "second"].map(|text| take(&cluster, tree, text));
    cluster.unlink(dir, "file");
    cluster.wait_for_open_files();
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.releases, did.blocks, did.failures), (0, 0, 0));
    update(&cluster, first, SnapshotUpdate::Delete);
    assert_eq!(collect(&cluster, &mut memory).blocks, 0);
    assert_eq!(parts_on(&cluster, dir.shard()), [first.rest_of_chain()]);
    update(&cluster, second, SnapshotUpdate::Delete);
    assert_eq!(collect(&cluster, &mut memory).blocks, 3);
    assert!(ShardId::all().all(|shard| parts_on(&cluster, shard).is_empty()));
    assert_eq!((cluster.usage().files, cluster.violations()), (0, 0));
}

#[test]
fn unfinished_snapshot_is_removed_after_its_deadline() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (tree, dir, _) = make_tree(&cluster);
    let id = record(&cluster, tree, "unfinished");
    cluster.unlink(dir, "file");
    cluster.wait_for_open_files();
    collect(&cluster, &mut memory);
    cluster.wait_ms(RECORDING_MS / 2);
    update(&cluster, id, SnapshotUpdate::Renew);
    cluster.wait_ms(RECORDING_MS / 2);
    assert_eq!(collect(&cluster, &mut memory), PassStats::default());
    cluster.wait_ms(RECORDING_MS);
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.expired_snapshots, did.blocks, did.failures), (1, 3, 0));
    assert_eq!(parts_on(&cluster, dir.shard()), []);
}

#[test]
fn unreachable_catalog_releases_nothing_and_blocks_nothing() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (tree, dir, _) = make_tree(&cluster);
    let id = take(&cluster, tree, "deleted");
    update(&cluster, id, SnapshotUpdate::Delete);
    cluster.keep(dir, Some(0), None);
    cluster.begin(dir);
    cluster.wait_ms(eggs_proto::TRANSIENT_MS + 1);
    cluster.lost.borrow_mut().insert(tree.shard());
    let did = collect(&cluster, &mut memory);
    assert_eq!((did.releases, did.files), (0, 1));
    cluster.lost.take();
    collect(&cluster, &mut memory);
    assert_eq!(parts_on(&cluster, dir.shard()), []);
}

/// The pass reads the catalog for one shard, and later finds the new part on another one.
#[test]
fn snapshot_that_begins_during_a_pass_is_not_released() {
    for request in 256.. {
        let cluster = TestCluster::new();
        let (tree, dir, _) = make_tree(&cluster);
        take(&cluster, tree, "first");
        let deed = move |cluster: &TestCluster| {
            cluster.write(dir, "new");
            take(cluster, tree, "second");
        };
        (cluster.meanwhile.borrow_mut()).push((request, Box::new(deed)));
        let did = run(run_pass(&cluster, &mut PassMemory::default())).stats;
        if !cluster.meanwhile.borrow().is_empty() {
            assert!(request > 260, "the pass has not looked at the snapshots");
            break;
        }
        let parts = parts_on(&cluster, dir.shard()).len();
        assert_eq!((did.releases, parts), (0, 2), "before request {request}");
    }
}

#[test]
fn idle_snapshots_and_schedules_cost_no_request() {
    let (cluster, mut memory) = (TestCluster::new(), PassMemory::default());
    let (tree, _, _) = make_tree(&cluster);
    take(&cluster, tree, "kept");
    let set = |schedule| cluster.must(tree.shard(), ScheduleSnapshots { tree, schedule });
    let (every_ms, keep) = (86_400_000, 3);
    set(Some(SnapshotSchedule { every_ms, keep }));
    collect(&cluster, &mut memory);
    assert!(memory.schedules().keys().eq([&tree]));
    let requests = || cluster.queries.get() + cluster.changes.get();
    let before = requests();
    collect(&cluster, &mut memory);
    assert_eq!(requests() - before, 256);

    // A new leader must not lose the time that the schedule has waited.
    cluster.wait_ms(3_600_000);
    let before = cluster.changes.get();
    collect(&cluster, &mut memory);
    assert_eq!(cluster.changes.get() - before, 1);
    set(None);
    collect(&cluster, &mut memory);
    assert!(memory.schedules().is_empty());
}

#[test]
fn held_content_is_repaired_after_a_report_and_after_the_loss_of_a_disk() {
    let cluster = TestCluster::new();
    let (tree, dir, file) = make_tree(&cluster);
    let root = take(&cluster, tree, "kept").root;
    cluster.unlink(dir, "file");
    cluster.wait_for_open_files();
    assert_eq!(collect(&cluster, &mut PassMemory::default()).versions, 1);
    let frozen_dir = cluster.lookup(root, "dir").unwrap();
    let frozen = cluster.lookup(frozen_dir, "file").unwrap();
    let before = cluster.blocks(file);
    cluster.rotten.borrow_mut().insert(before[0].block);
    cluster.reported.borrow_mut().push(DamagedBlock {
        disk_id: before[0].disk_id,
        block: before[0].block,
        file: frozen,
        offset: 0,
    });
    let (servers, mut attempts) = (cluster.servers_with_damage(), Default::default());
    let round = reported::run_round(&cluster, &servers, &mut attempts, Default::default());
    assert_eq!(run(round).repaired.blocks, 1);
    cluster.lose(before[1].disk_id);
    let mut memory = Default::default();
    let pass = repair::run_pass(&cluster, Default::default(), &mut memory, &|_| {});
    assert_eq!(run(pass).blocks, 1);
    let after = cluster.blocks(frozen);
    assert!(after[0].block != before[0].block && after[1].block != before[1].block);
}

/// Has `width` directories with one file each, beside one with ten times as many files.
fn fill_tree(cluster: &TestCluster, width: u64) -> [InodeId; 3] {
    let top = cluster.mkdir(ROOT, "top", 1);
    let (large, deep) = (
        cluster.mkdir(top, "large", 2),
        cluster.mkdir(top, "deep", 3),
    );
    for number in 0..width {
        cluster.create(
            cluster.mkdir(top, &format!("d{number}"), number as u8 % 8),
            "f",
        );
    }
    (0..10 * width).for_each(|number| _ = cluster.create(large, &format!("f{number}")));
    [top, large, cluster.mkdir(deep, "deeper", 4)]
}

#[test]
fn later_snapshot_costs_what_has_changed() {
    let [small, large] = [20, 200].map(|width| {
        let cluster = TestCluster::new();
        let [top, large, deeper] = fill_tree(&cluster, width);
        take(&cluster, top, "first");
        let measure = |name: &str, [files, directories]: [u64; 2]| {
            let RecordedTree { id, sums, costs } = record_as(&cluster, top, name, PeerRole::Server);
            update(&cluster, id, SnapshotUpdate::Publish(sums));
            assert_eq!(
                [sums.files, sums.directories],
                [files, directories],
                "{name}"
            );
            costs
        };
        let unchanged = measure("unchanged", [11 * width, width + 3]);
        cluster.create(deeper, "new");
        cluster.unlink(large, "f0");
        cluster.begin_move(large, deeper, "f1");
        cluster.end_transaction();
        let (inode, mode) = (cluster.lookup(large, "f2").unwrap(), Some(0o600));
        let change = AttributeChange {
            mode,
            ..AttributeChange::default()
        };
        cluster.must(inode.shard(), SetAttributes { inode, change });
        cluster.unlink(cluster.lookup(top, "d0").unwrap(), "f");
        cluster.rmdir(top, "d0");
        let changed = measure("changed", [11 * width - 1, width + 2]);
        let again = measure("again", [11 * width - 1, width + 2]);
        assert_eq!((&again[1..], cluster.violations()), (&unchanged[1..], 0));
        [unchanged, changed].concat()
    });
    let is_alike = small
        .iter()
        .zip(&large)
        .all(|(small, large)| 5 * large <= 6 * small);
    assert!(is_alike, "{small:?} and {large:?}");
}

#[test]
fn snapshot_of_an_operator_has_what_that_of_a_client_has_left_out() {
    let cluster = TestCluster::new();
    cluster.create(ROOT, "f");
    let RecordedTree {
        id: snapshot, sums, ..
    } = record_as(&cluster, ROOT, "forged", PeerRole::Client);
    let (dir, target) = (snapshot.root, EntryTarget::Gone);
    let entries = vec![RecordedEntry {
        dir,
        name: name("f"),
        target,
    }];
    cluster.must(ROOT.shard(), RecordEntries { snapshot, entries });
    update(&cluster, snapshot, SnapshotUpdate::Publish(sums));
    assert_eq!(cluster.lookup(dir, "f"), None);
    let id = take(&cluster, ROOT, "honest");
    assert!(cluster.lookup(id.root, "f").is_some());
}
