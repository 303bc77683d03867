//! Builds a cluster that is old and full, and measures what might have become slow in it.
//!
//! One of the three shard servers is down while the cluster fills. It then has to catch up with
//! all of it. An empty cluster beside it gives the figures to compare with.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use eggs_admin::bench::operations::{create, lookup, make_directories, name, write_file};
use eggs_client::{Client, FollowLast, InodeId, Name};
use eggs_harness::{ClusterOptions, ImpatientCollector, TestCluster, lose_all_metadata, until};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use tokio::runtime::Runtime;
use xxhash_rust::xxh64::xxh64;

use crate::cpu;
use crate::idle::wait_until_idle;
use crate::progress::telling;
use crate::report::BenchReport;

/// Small files in each directory of `/files`.
const DIRECTORY_FILES: u64 = 2000;
/// Each file of `/blocks` has ten extents of 4+1 blocks, and each block has one page.
const FILE_BLOCKS: u64 = 50;
const BLOCK_FILE_BYTES: usize = 10 * 4 * 4096;
/// Operations of one turn, when the two clusters are compared.
const TURN_OPERATIONS: u64 = 2000;
const TURNS: u64 = 6;
const IDLE_TIME: Duration = Duration::from_secs(60);
const BOUND: Duration = Duration::from_secs(6 * 3600);

#[derive(Clone, Debug, clap::Args)]
pub struct SitePlan {
    /// Files of the cluster, a tenth of them in one directory. It also gets a tenth as many old
    /// versions, and a tenth as many blocks.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    files: u64,
    /// Snapshots of a tree of a hundredth of the files. One file changes between two of them.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=1000))]
    snapshots: u64,
}

/// A cluster, and the files of its `/files`.
struct BenchSite<'a> {
    runtime: &'a Runtime,
    cluster: TestCluster,
    client: Client,
    dirs: Vec<InodeId>,
    files: u64,
}

pub fn measure(plan: &SitePlan, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let mut site = BenchSite::start(runtime)?;
    site.cluster.eggsrun(&["kill", "shard2"])?.ok()?;
    time_work(report, "fill the cluster", || site.fill(plan))?;
    time_work(report, "catch-up of a shard server", || {
        site.cluster.eggsrun(&["start", "shard2"])?.ok()?;
        site.wait_for("meta status", |_| true)
    })?;
    site.compare_with_empty(report)?;
    site.measure_snapshots(report)?;
    time_work(report, "fsck", || site.operate("fsck").map(drop))?;
    site.measure_restarts(report)?;
    site.measure_repair(report)?;
    site.measure_backups(report)
}

fn time_work(
    report: &mut BenchReport,
    what: &str,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let began = Instant::now();
    work().with_context(|| what.to_owned())?;
    report.add(what, began.elapsed().as_secs_f64(), "s");
    Ok(())
}

impl<'a> BenchSite<'a> {
    fn start(runtime: &'a Runtime) -> Result<Self> {
        let cluster = TestCluster::start(ClusterOptions {
            args: &["--failure-domains=6"],
            ..ClusterOptions::default()
        })?;
        let client = runtime.block_on(cluster.client())?;
        Ok(Self {
            runtime,
            cluster,
            client,
            dirs: Vec::new(),
            files: 0,
        })
    }

    /// Like [`TestCluster::operate`], without its limit of time.
    fn operate(&self, words: &str) -> Result<String> {
        let mut command = self.cluster.program("eggscli");
        let secret = self.cluster.dir().join("secret/cluster");
        command.args(words.split(' '));
        let output = command.env("EGGS_CLUSTER_SECRET_FILE", secret).output()?;
        eggs_harness::ProgramOutput::from(output).ok()
    }

    /// Repeats a command until it succeeds, and until its JSON fits.
    fn wait_for(&self, words: &str, fits: impl Fn(&Value) -> bool) -> Result<()> {
        let is_done = || {
            std::thread::sleep(Duration::from_millis(500)); // the command asks all shards
            let said = self.operate(&format!("{words} --json"));
            said.is_ok_and(|text| serde_json::from_str(&text).is_ok_and(|it| fits(&it)))
        };
        until(words, BOUND, is_done).map(drop)
    }

    fn make_top(&self, path: &str) -> Result<InodeId> {
        self.operate(&format!("mkdir {path}"))?;
        let found = self.client.resolve(path, FollowLast::No);
        Ok(self.runtime.block_on(found)?.inode)
    }

    /// Runs a job for each number below `count`, so many at a time.
    fn run_jobs(
        &self,
        what: &str,
        (count, in_flight): (u64, usize),
        job: impl AsyncFn(u64) -> Result<()>,
    ) -> Result<()> {
        let done = AtomicU64::new(0);
        let counted = async |number| {
            done.fetch_add(1, Ordering::Relaxed);
            job(number).await
        };
        let jobs = stream::iter(0..count).map(Ok);
        let jobs = jobs.try_for_each_concurrent(in_flight, counted);
        self.runtime.block_on(telling(what, &done, count, jobs))
    }

    /// Makes a tree of small files, and returns its directories.
    fn make_tree(&self, path: &str, files: u64, directory_files: u64) -> Result<Vec<InodeId>> {
        let (client, count) = (&self.client, files.div_ceil(directory_files));
        let dirs = make_directories(client, self.make_top(path)?, "dir", count.try_into()?);
        let dirs = self.runtime.block_on(dirs)?;
        // The files of a directory are made together, so that they share commits.
        self.run_jobs(path, (files, 1024), async |number| {
            let dir = dirs[usize::try_from(number / directory_files)?];
            Ok(create(client, dir, &name(number.to_string())?).await?)
        })?;
        Ok(dirs)
    }

    fn fill(&mut self, plan: &SitePlan) -> Result<()> {
        let (tenth, hundredth) = (plan.files / 10, plan.files / 100);
        self.files = plan.files - tenth - hundredth;
        self.dirs = self.make_tree("/files", self.files, DIRECTORY_FILES)?;
        self.make_tree("/huge", tenth, tenth)?;
        let (client, removed) = (&self.client, self.make_top("/removed")?);
        self.run_jobs("old versions", (tenth, 1024), async |number| {
            let name = name(number.to_string())?;
            create(client, removed, &name).await?;
            Ok(client.unlink(removed, &name, None).await?)
        })?;
        let blocks = self.make_top("/blocks")?;
        self.operate("policy set /blocks extent 16K=4+1")?;
        let content = vec![1; BLOCK_FILE_BYTES];
        self.run_jobs("blocks", (tenth / FILE_BLOCKS, 32), async |number| {
            write_file(client, blocks, &name(number.to_string())?, [&content[..]]).await?;
            Ok(())
        })?;
        let project = self.make_tree("/project", hundredth, DIRECTORY_FILES)?;
        self.run_jobs("snapshots", (plan.snapshots, 1), async |number| {
            let dir = project[usize::try_from(number)? % project.len()];
            create(client, dir, &name(format!("new-{number}"))?).await?;
            self.operate(&format!("snapshot create --no-digest /project {number}"))?;
            Ok(())
        })
    }

    /// A random file of `/files`, which is the same for the same numbers.
    fn pick_file(&self, turn: u64, number: u64) -> Result<(InodeId, Name)> {
        let file = xxh64(&number.to_le_bytes(), turn) % self.files;
        let dir = self.dirs[usize::try_from(file / DIRECTORY_FILES)?];
        Ok((dir, name(file.to_string())?))
    }

    /// The seconds of one turn of lookups, and of one of creates. Each has one request in flight.
    fn take_turn(&self, turn: u64) -> Result<[f64; 2]> {
        let began = Instant::now();
        self.run_jobs("stat", (TURN_OPERATIONS, 1), async |number| {
            let (dir, name) = self.pick_file(turn, number)?;
            Ok(lookup(&self.client, dir, &name).await?)
        })?;
        let (stats, began) = (began.elapsed(), Instant::now());
        self.run_jobs("create", (TURN_OPERATIONS / 4, 1), async |number| {
            let (dir, _) = self.pick_file(turn, number)?;
            Ok(create(&self.client, dir, &name(format!("{turn}-{number}"))?).await?)
        })?;
        Ok([stats, began.elapsed()].map(|it| it.as_secs_f64()))
    }

    fn compare_with_empty(&self, report: &mut BenchReport) -> Result<()> {
        let mut empty = Self::start(self.runtime)?;
        let sites = [&self.cluster, &empty.cluster];
        for cluster in sites {
            self.runtime.block_on(wait_until_idle(cluster))?;
        }
        let before = sites.map(cpu::seconds_by_role);
        std::thread::sleep(IDLE_TIME);
        let mut idle = [0.0; 2];
        for ((used, cluster), before) in idle.iter_mut().zip(sites).zip(before) {
            *used = cpu::servers(&cpu::difference(&before?, &cpu::seconds_by_role(cluster)?));
        }
        let share = 100.0 * idle[0] / IDLE_TIME.as_secs_f64();
        report.add("idle CPU time", share, "% of a core");
        report.add("idle CPU time, compared", idle[0] / idle[1], "times");
        // The other cluster gets as many directories, so that its requests wake as many shards.
        let count = self.dirs.len();
        let dirs = make_directories(&empty.client, InodeId::ROOT, "dir", count);
        empty.dirs = self.runtime.block_on(dirs)?;
        empty.files = self.files;
        (0..TURNS).try_for_each(|turn| empty.make_picked(turn))?;
        self.runtime.block_on(wait_until_idle(&empty.cluster))?;
        let mut seconds = [[0.0; 2]; 2];
        for turn in 0..TURNS {
            for side in [turn % 2, 1 - turn % 2].map(|it| it as usize) {
                let took = [self, &empty][side].take_turn(turn)?;
                seconds[side] = [0, 1].map(|at| seconds[side][at] + took[at]);
            }
        }
        for (at, what) in ["stat, compared", "create, compared"]
            .into_iter()
            .enumerate()
        {
            report.add(what, seconds[0][at] / seconds[1][at], "times");
        }
        Ok(())
    }

    /// Makes just the files that a turn looks up.
    fn make_picked(&self, turn: u64) -> Result<()> {
        self.run_jobs("files to look up", (TURN_OPERATIONS, 64), async |number| {
            let (dir, name) = self.pick_file(turn, number)?;
            let _may_be_picked_twice = create(&self.client, dir, &name).await;
            Ok(())
        })
    }

    fn change_one_file(&self, text: &str) -> Result<()> {
        let name = name(text)?;
        Ok((self.runtime).block_on(create(&self.client, self.dirs[0], &name))?)
    }

    fn measure_snapshots(&self, report: &mut BenchReport) -> Result<()> {
        for which in ["first", "later"] {
            self.change_one_file(which)?;
            let words = format!("snapshot create --no-digest /files {which}");
            time_work(report, &format!("{which} snapshot of /files"), || {
                self.operate(&words).map(drop)
            })?;
        }
        Ok(())
    }

    fn measure_restarts(&self, report: &mut BenchReport) -> Result<()> {
        time_work(report, "restart of a block server", || {
            self.cluster.restart_server("blocks0")
        })?;
        self.cluster.kill_everything()?;
        time_work(report, "start after all processes were killed", || {
            self.cluster.start_again()?;
            self.wait_for("meta status", |_| true)
        })
    }

    fn measure_repair(&self, report: &mut BenchReport) -> Result<()> {
        self.operate("gc pause repair")?;
        let _collector = ImpatientCollector::replace_first(&self.cluster)?;
        self.cluster.eggsrun(&["kill", "blocks0"])?.ok()?;
        self.wait_for("gc status", |status| status["files"] != 0)?;
        time_work(report, "repair of a host", || {
            self.operate("gc resume repair")?;
            self.wait_for("gc status", |status| status["files"] == 0)
        })?;
        self.cluster.eggsrun(&["start", "blocks0"])?.ok().map(drop)
    }

    fn measure_backups(&self, report: &mut BenchReport) -> Result<()> {
        let dir = self.cluster.scratch()?.join("backup");
        let [backup, restore] =
            ["backup", "restore"].map(|it| format!("meta {it} {}", dir.display()));
        for which in ["first backup", "later backup"] {
            self.change_one_file(which)?;
            time_work(report, which, || self.operate(&backup).map(drop))?;
        }
        lose_all_metadata(&self.cluster)?;
        self.cluster.start_with(&["--force-new-registry"])?;
        time_work(report, "restore", || self.operate(&restore).map(drop))?;
        let found = self.operate("ls /project/.snapshots")?;
        ensure!(!found.is_empty(), "the restore has lost the snapshots");
        Ok(())
    }
}
