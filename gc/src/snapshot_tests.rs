//! The collector and snapshots, on a cluster in memory.

use eggs_client::snapshot::{CaptureTarget, SnapshotProgress, record_tree};
use eggs_proto::block::DamagedBlock;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, CaptureReply, ScheduleSnapshots, ShardChange, ShardQuery,
    ShardReply, SnapshotUpdate, UpdateSnapshot,
};
use eggs_proto::snapshot::{
    RECORDING_MS, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotRange, SnapshotSchedule,
};
use eggs_proto::{InodeId, Refusal, ShardId};
use futures::FutureExt as _;

use crate::pass::{PassMemory, run_pass};
use crate::stats::PassStats;
use crate::testing::{ROOT, TestCluster, name};
use crate::{repair, reported};

impl CaptureTarget for TestCluster {
    type Error = Refusal;

    async fn read_pinned(
        &self,
        shard: ShardId,
        query: CaptureQuery,
    ) -> Result<CaptureReply, Refusal> {
        self.capture(shard, &query)
    }

    async fn apply_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        self.apply(shard, PeerRole::Client, change)
    }
}

/// Records a snapshot, and leaves it unfinished.
fn record(cluster: &TestCluster, tree: InodeId, text: &str) -> SnapshotId {
    let (name, origin) = (name(text), SnapshotOrigin::Request);
    let begun = cluster.must(tree.shard(), BeginSnapshot::new(tree, name, origin));
    let id = Box::<SnapshotInfo>::try_from(begun).unwrap().id;
    let progress = SnapshotProgress::default();
    // This may run within a pass, so it cannot start a runtime. No request ever waits.
    let mut walk = Box::pin(record_tree(cluster, id, &progress));
    let mut polls = std::iter::repeat_with(|| walk.as_mut().now_or_never());
    polls.find_map(|ready| ready).unwrap().unwrap();
    id
}

fn update(cluster: &TestCluster, snapshot: SnapshotId, update: SnapshotUpdate) {
    cluster.must(snapshot.tree.shard(), UpdateSnapshot { snapshot, update });
}

fn take(cluster: &TestCluster, tree: InodeId, text: &str) -> SnapshotId {
    let id = record(cluster, tree, text);
    update(cluster, id, SnapshotUpdate::Publish(Default::default()));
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
    let page = cluster.read(shard, &ShardQuery::VisitSnapshots { after: None });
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
