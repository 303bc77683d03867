//! Ageing on a cluster in memory. Its disks 1 to 4 are flash, and 5 to 8 are hard disks.

use std::cell::RefCell;
use std::rc::Rc;

use eggs_client::ClientError;
use eggs_client::maintenance::Repaired;
use eggs_proto::shard::{
    DirectoryCursor, FILLED_FILES_MAX, GetUsage, ListDirectory, ListFlashQueue, QueuedFile,
    SetPolicy, SettleFlashQueues, ShardChange, ShardQuery, ShardReply, WatchFiles,
};
use eggs_proto::{
    AgePolicy, Attributes, DiskId, DiskState, Extent, FeatureLevel, InodeId, LevelRange, Policy,
    ShardId, StorageClass,
};

use super::{AgeingMemory, AgeingRound};
use crate::cluster::Cluster as _;
use crate::control::WorkControl;
use crate::position_file::PositionFile;
use crate::quiet::QuietAnswers;
use crate::repair_tests::run;
use crate::repairer::{AgeingCluster, RepairCluster as _};
use crate::shard_reader::{ShardReader as _, extent_at};
use crate::testing::{Deed, ROOT, TestCluster};

const HOUR_MS: u64 = 3_600_000;
const FIRST_HDD: DiskId = DiskId(5);

impl AgeingCluster for TestCluster {
    async fn change_shard(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        assert!(change.fits_level(self.map().level), "{change:?}");
        self.send_change(shard, change).await
    }

    async fn move_blocks(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        self.repair_extent(file, extent, indexes).await
    }

    async fn list_attributes(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
    ) -> Result<(Vec<Attributes>, Option<DirectoryCursor>), ClientError> {
        let (shard, limit) = (dir.shard(), 1000);
        let page = self
            .query(shard, ListDirectory { dir, after, limit })
            .await?;
        assert!(!page.more);
        let all = page.entries.iter().filter_map(|it| it.dentry.attributes);
        Ok((all.collect(), None))
    }
}

struct AgeingSite {
    cluster: TestCluster,
    memory: RefCell<AgeingMemory>,
}

impl AgeingSite {
    fn new() -> Self {
        let cluster = TestCluster::new();
        for disk in &mut cluster.map_mut().disks {
            if disk.disk_id >= FIRST_HDD {
                disk.class = StorageClass::Hdd;
            }
        }
        let memory = RefCell::default();
        Self { cluster, memory }
    }

    fn set_age(&self, dir: InodeId, hdd_after_ms: Option<u64>) {
        let policy = Policy::Age(AgePolicy { hdd_after_ms });
        self.cluster.must(dir.shard(), SetPolicy { dir, policy });
    }

    fn write_files(&self, dir: InodeId, prefix: &str, count: u64) -> Vec<InodeId> {
        let write = |number| self.cluster.write(dir, &format!("{prefix}{number}"));
        (0..count).map(write).collect()
    }

    /// Runs a round, and returns its first failure.
    fn try_round(&self) -> Option<String> {
        let (cluster, folder) = (&self.cluster, tempfile::tempdir().unwrap());
        let Ok(ShardReply::Usage(usage)) = cluster.read(ShardId(0), &ShardQuery::Usage(GetUsage))
        else {
            panic!("no counters");
        };
        cluster.map_mut().time = usage.now;
        let (work, position) = (
            WorkControl::new(0),
            PositionFile::new(folder.path(), "ageing"),
        );
        let (memory, known) = (&mut self.memory.borrow_mut(), &mut QuietAnswers::default());
        run(AgeingRound::new(cluster, &work).move_due_files(&position, memory, known)).0
    }

    /// Runs the first round of a new collector, whose changes fail after so many. Returns the
    /// values that it has reported as left, in order.
    fn watch_progress(&self, changes_max: u64) -> Vec<u64> {
        let (cluster, folder) = (&self.cluster, tempfile::tempdir().unwrap());
        let (work, seen) = (
            Rc::new(WorkControl::new(0)),
            Rc::new(RefCell::new(Vec::new())),
        );
        let (changes, queries) = (cluster.changes.get(), cluster.queries.get());
        let watch = |number| -> (u64, Deed) {
            let (work, seen) = (work.clone(), seen.clone());
            let deed = move |cluster: &TestCluster| {
                (cluster.is_full).set(cluster.changes.get() - changes >= changes_max);
                seen.borrow_mut().push(work.total_left());
            };
            (changes + queries + number, Box::new(deed))
        };
        cluster.meanwhile.replace((0..1000).map(watch).collect());
        let position = PositionFile::new(folder.path(), "ageing");
        let (memory, known) = (&mut AgeingMemory::default(), &mut QuietAnswers::default());
        run(AgeingRound::new(cluster, &work).move_due_files(&position, memory, known));
        cluster.meanwhile.take();
        let mut seen = seen.take();
        seen.push(work.total_left());
        seen.dedup();
        seen
    }

    /// Runs a round. Returns its rows, its changes, and its queries besides those for the counters.
    fn run_round(&self) -> [u64; 3] {
        let counters = [
            &self.cluster.rows,
            &self.cluster.changes,
            &self.cluster.queries,
        ];
        let before = counters.map(|it| it.get());
        assert_eq!(self.try_round(), None);
        let [rows, changes, queries] = [0, 1, 2].map(|at| counters[at].get() - before[at]);
        [rows, changes, queries - 256]
    }

    /// Runs rounds until one has nothing to do. Returns what they cost together.
    fn run_until_idle(&self) -> [u64; 3] {
        let mut sum = [0; 3];
        for _ in 0..4 {
            match self.run_round() {
                [0, 0, 0] => return sum,
                cost => sum = [0, 1, 2].map(|at| sum[at] + cost[at]),
            }
        }
        panic!("ageing does not come to rest");
    }

    fn is_on_hdd(&self, file: InodeId) -> bool {
        let blocks = self.cluster.blocks(file);
        blocks.iter().all(|block| block.disk_id >= FIRST_HDD)
    }
}

#[test]
fn files_move_at_the_age_of_their_directory_on_each_feature_level() {
    for level in [FeatureLevel::FIRST, LevelRange::SUPPORTED.newest] {
        let site = AgeingSite::new();
        site.cluster.map_mut().level = level;
        let [hot, slow, inherits] = [("hot", 1), ("slow", 2), ("inherits", 3)]
            .map(|(name, shard)| site.cluster.mkdir(ROOT, name, shard));
        let write = |name| [hot, slow, inherits].map(|dir| site.cluster.write(dir, name));
        let early = write("early");
        assert_eq!(site.run_until_idle(), [0; 3], "without a policy");
        site.set_age(ROOT, Some(HOUR_MS));
        site.set_age(hot, None);
        site.set_age(slow, Some(3 * HOUR_MS));
        site.run_until_idle();
        site.cluster.wait_ms(HOUR_MS);
        let late = write("late");
        let moved = || {
            site.run_until_idle();
            [early, late].map(|files| files.map(|file| site.is_on_hdd(file)))
        };
        assert_eq!(moved(), [[false, false, true], [false; 3]]);
        site.cluster.wait_ms(2 * HOUR_MS);
        assert_eq!(moved(), [[false, true, true], [false, false, true]]);
        site.set_age(hot, Some(0));
        assert_eq!(moved(), [[true; 3], [true, false, true]]);
        assert_eq!(site.cluster.violations(), 0);
    }
}

#[test]
fn ageing_reads_only_what_is_new_or_due() {
    let [small, large] = [20, 200].map(|count| {
        let site = AgeingSite::new();
        let hot = site.cluster.mkdir(ROOT, "hot", 0);
        site.set_age(ROOT, Some(HOUR_MS));
        site.set_age(hot, None);
        let fill = |prefix: &str| {
            for number in 0..count {
                for parent in [ROOT, hot] {
                    let dir = site.cluster.mkdir(parent, &format!("{prefix}-{number}"), 0);
                    site.write_files(dir, prefix, 1);
                }
            }
            site.write_files(ROOT, prefix, count);
        };
        fill("moved");
        site.cluster.wait_ms(HOUR_MS);
        let due = site.write_files(ROOT, "due", 3);
        site.cluster.wait_ms(HOUR_MS / 2);
        fill("young");
        site.run_until_idle();

        site.write_files(ROOT, "new", 1);
        site.write_files(hot, "new", 1);
        site.cluster.wait_ms(HOUR_MS / 2);
        let cost = site.run_until_idle();
        assert!(due.into_iter().all(|file| site.is_on_hdd(file)));
        cost
    });
    assert_eq!(small, large);
}

#[test]
fn a_file_of_another_shard_moves_under_the_policy_of_its_new_directory() {
    let site = AgeingSite::new();
    let cluster = &site.cluster;
    let (scratch, archive) = (cluster.mkdir(ROOT, "a", 1), cluster.mkdir(ROOT, "b", 2));
    site.set_age(archive, Some(HOUR_MS));
    let file = cluster.write(scratch, "f");
    cluster.wait_ms(HOUR_MS);
    site.run_until_idle();
    assert!(!site.is_on_hdd(file));
    cluster.begin_move(scratch, archive, "f");
    cluster.end_transaction();
    let files = vec![(archive, file)];
    cluster.must(file.shard(), WatchFiles { files });
    site.run_until_idle();
    assert!(site.is_on_hdd(file));
}

#[test]
fn files_wait_for_room_and_get_another_look_after_a_new_block() {
    let site = AgeingSite::new();
    let cluster = &site.cluster;
    let set_hard_disks = |state| (5..=8).for_each(|disk| cluster.set_state(DiskId(disk), state));
    site.set_age(ROOT, Some(0));
    let file = cluster.write(ROOT, "f");
    cluster.wait_ms(HOUR_MS);
    set_hard_disks(DiskState::NoWrite);
    for _ in 0..3 {
        assert!(site.try_round().is_some_and(|it| it.contains("with room")));
    }
    set_hard_disks(DiskState::Active);
    site.run_until_idle();
    assert!(site.is_on_hdd(file));

    let is_queued = || {
        let (dir, after, limit) = (ROOT, None, 1);
        let page = cluster.read(
            file.shard(),
            &ShardQuery::FlashQueue(ListFlashQueue { dir, after, limit }),
        );
        matches!(page, Ok(ShardReply::FlashQueue(page)) if !page.files.is_empty())
    };
    assert!(!is_queued());
    let Ok(ShardReply::Usage(seen)) = cluster.read(file.shard(), &ShardQuery::Usage(GetUsage))
    else {
        panic!("no counters");
    };
    cluster.lose(cluster.blocks(file)[0].disk_id);
    let extent = run(extent_at(cluster, file, 0)).unwrap().unwrap();
    run(cluster.repair_extent(file, &extent, &[0])).unwrap();
    // A collector that has looked before the new block cannot take the file out of its queue.
    let (listed, _) = run(cluster.list_attributes(ROOT, None)).unwrap();
    let late = SettleFlashQueues {
        seen: seen.changed,
        queues: vec![ROOT],
        files: vec![(ROOT, QueuedFile::of_inode(&listed[0]).unwrap())],
    };
    cluster.must(file.shard(), late);
    assert!(is_queued());
    site.run_until_idle();
    assert!(!is_queued());
}

#[test]
fn a_file_that_arrives_at_any_moment_of_a_round_is_not_forgotten() {
    for moment in 250..290 {
        let site = AgeingSite::new();
        site.set_age(ROOT, Some(0));
        site.write_files(ROOT, "first", 1);
        site.run_until_idle();
        site.write_files(ROOT, "second", 1);
        let cluster = &site.cluster;
        let start = cluster.queries.get() + cluster.changes.get();
        let write = |cluster: &TestCluster| _ = cluster.write(ROOT, "late");
        cluster
            .meanwhile
            .replace(vec![(start + moment, Box::new(write))]);
        for _ in 0..4 {
            cluster.wait_ms(1_000);
            site.run_round();
        }
        assert!(
            site.is_on_hdd(cluster.lookup(ROOT, "late").unwrap()),
            "{moment}"
        );
    }
}

#[test]
fn indexing_reports_progress_and_continues_after_an_interruption() {
    let site = AgeingSite::new();
    let dirs = [(1, 3), (2, 1)].map(|(shard, steps)| {
        let dir = site.cluster.mkdir(ROOT, &format!("dir{shard}"), shard);
        let files = site.write_files(dir, "file", steps * FILLED_FILES_MAX as u64);
        (dir, files.len())
    });
    site.set_age(ROOT, Some(HOUR_MS));
    let quarter = site.cluster.usage().physical_bytes / 4;
    let watch = |changes_max| {
        Vec::from_iter(
            site.watch_progress(changes_max)
                .iter()
                .map(|it| it / quarter),
        )
    };
    assert_eq!(
        watch(2),
        [0, 4, 3, 2, 1, 0],
        "the third step and the other shard fail"
    );
    assert_eq!(
        watch(u64::MAX),
        [0, 4, 1, 0],
        "the first shard needs only its third step"
    );

    for (dir, count) in dirs {
        let (after, limit) = (None, u32::MAX);
        let queue = run((site.cluster).query(dir.shard(), ListFlashQueue { dir, after, limit }));
        assert_eq!(queue.unwrap().files.len(), count);
    }
}
