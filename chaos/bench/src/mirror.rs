//! After 1 % of a tree has changed: `snapshot create` and `mirror`, beside `rclone sync` between
//! the mounts of the same two clusters. Each has its own copy, and they take turns at going first.

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_client::{AttributeChange, Client, InodeId, Name, Replace, own_attributes};
use eggs_harness::{ClusterOptions, ProgramOutput, SeededContent, TestCluster};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::runtime::Runtime;

use crate::idle::wait_until_idle;
use crate::progress::telling;
use crate::report::BenchReport;

const WRITES_IN_FLIGHT: usize = 64;
const IDLE_WAIT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, clap::Args)]
pub struct MirrorPlan {
    /// Files of the tree.
    #[arg(long, default_value_t = 100_000)]
    files: u64,
    /// Bytes of each file.
    #[arg(long, default_value_t = 1000)]
    file_bytes: usize,
    /// Files of each directory. The changes are spread evenly over all directories.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    directory_files: u64,
    /// How often 1 % of the files change.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..100))]
    rounds: u64,
    /// Further arguments of rclone, such as --checkers=32.
    #[arg(last = true)]
    rclone: Vec<String>,
}

struct MirrorBench<'a> {
    plan: &'a MirrorPlan,
    runtime: &'a Runtime,
    source: TestCluster,
    target: TestCluster,
}

pub fn measure(plan: &MirrorPlan, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let bench = MirrorBench {
        plan,
        runtime,
        source: TestCluster::start(ClusterOptions::default())?,
        target: TestCluster::start(ClusterOptions::default())?,
    };
    let client = runtime.block_on(bench.source.client())?;
    let dirs = runtime.block_on(bench.make_directories(&client))?;
    runtime.block_on(bench.write_files(&client, &dirs, 0))?;
    report.under("all files");
    bench.wait_until_idle()?;
    let mut create = bench.source.program("eggscli");
    create.args(["snapshot", "create", "--no-digest", "/data", "round-0"]);
    report.add(
        "snapshot create --no-digest",
        time_command(&mut create)?,
        "s",
    );
    let mut digest = bench.source.program("eggscli");
    digest.args(["snapshot", "digest", "/data", "round-0"]);
    report.add("snapshot digest", time_command(&mut digest)?, "s");
    let mirror = time_command(&mut bench.mirror_command())?;
    report.add("mirror", mirror, "s");
    // Through the mounts, the first copy would take far longer than all the rounds.
    eprintln!("making the copy that rclone updates");
    bench.target.operate("cp -r /mirrored /synced")?;
    report.under("no change");
    report.add("rclone sync", bench.time_rclone()?, "s");
    let mut ratios = Vec::new();
    for round in 1..=plan.rounds {
        report.under(&format!("1 % changed, round {round}"));
        runtime.block_on(bench.write_files(&client, &dirs, round))?;
        let (rclone, [snapshot, mirror]) = if round % 2 == 0 {
            (bench.time_rclone()?, bench.time_mirror(round)?)
        } else {
            let ours = bench.time_mirror(round)?;
            (bench.time_rclone()?, ours)
        };
        report.add("snapshot create", snapshot, "s");
        report.add("mirror", mirror, "s");
        report.add("rclone sync", rclone, "s");
        ratios.push(rclone / (snapshot + mirror));
    }
    ratios.sort_by(f64::total_cmp);
    report.under("1 % changed, median");
    report.add(
        "snapshot create and mirror",
        ratios[ratios.len() / 2],
        "times as fast as rclone sync",
    );
    eprintln!("comparing the two copies");
    let compared = bench.target.shell("sh", "diff -rq mirrored synced")?;
    ensure!(compared.status.success(), "the copies differ: {compared:?}");
    Ok(())
}

impl MirrorBench<'_> {
    async fn make_directories(&self, client: &Client) -> Result<Vec<InodeId>> {
        let top = client
            .make_directory(InodeId::ROOT, &Name::new("data")?, own_attributes(0o755))
            .await?;
        let mut dirs = Vec::new();
        for number in 0..self.plan.files.div_ceil(self.plan.directory_files) {
            let name = Name::new(number.to_string())?;
            dirs.push(
                client
                    .make_directory(top, &name, own_attributes(0o755))
                    .await?,
            );
        }
        Ok(dirs)
    }

    /// Round 0 writes all files. Each later round replaces another hundredth of them.
    async fn write_files(&self, client: &Client, dirs: &[InodeId], round: u64) -> Result<()> {
        let (plan, done) = (self.plan, &AtomicU64::new(0));
        let numbers: Vec<u64> = (0..plan.files)
            .filter(|number| round == 0 || number % 100 == round)
            .collect();
        let write = |number: u64| async move {
            let dir = dirs[(number / plan.directory_files) as usize];
            let content = SeededContent {
                seed: round * plan.files + number,
                bytes: plan.file_bytes,
            };
            let mut writer = client.create(dir, own_attributes(0o644), "bench");
            writer.write(&content.make()).await?;
            let name = Name::new(number.to_string())?;
            writer
                .publish_as(&name, Replace::Files, AttributeChange::default())
                .await?;
            done.fetch_add(1, Ordering::Relaxed);
            anyhow::Ok(())
        };
        let count = numbers.len() as u64;
        let writes = stream::iter(numbers)
            .map(Ok)
            .try_for_each_concurrent(WRITES_IN_FLIGHT, write);
        telling("writing files", done, count, writes).await
    }

    fn wait_until_idle(&self) -> Result<()> {
        eprintln!("waiting until both clusters are idle");
        let both =
            futures::future::try_join(wait_until_idle(&self.source), wait_until_idle(&self.target));
        // The collector may work for minutes, and does so beside both contenders.
        let waited = (self.runtime).block_on(async { tokio::time::timeout(IDLE_WAIT, both).await });
        waited.map_or(Ok(()), |idle| idle.map(drop))
    }

    /// Returns the seconds of `snapshot create` and of `mirror`.
    fn time_mirror(&self, round: u64) -> Result<[f64; 2]> {
        let mut snapshot = self.source.program("eggscli");
        snapshot.args(["snapshot", "create", "/data", &format!("round-{round}")]);
        self.wait_until_idle()?;
        let mut mirror = self.mirror_command();
        Ok([time_command(&mut snapshot)?, time_command(&mut mirror)?])
    }

    fn mirror_command(&self) -> Command {
        let mut mirror = self.source.program("eggscli");
        let target = format!("eggsfs://{}/mirrored", self.target.registry());
        mirror.args(["mirror", "/data", &target, "--target-secret-file"]);
        mirror.arg(self.target.dir().join("secret/client"));
        mirror
    }

    fn time_rclone(&self) -> Result<f64> {
        let mut rclone = Command::new("rclone");
        rclone
            .args(["sync", "--config=/dev/null"])
            .args(&self.plan.rclone);
        rclone
            .arg(self.source.mount().join("data"))
            .arg(self.target.mount().join("synced"));
        self.wait_until_idle()?;
        time_command(&mut rclone)
    }
}

fn time_command(command: &mut Command) -> Result<f64> {
    let began = Instant::now();
    let output = command
        .output()
        .with_context(|| format!("run {command:?}"))?;
    let seconds = began.elapsed().as_secs_f64();
    ProgramOutput::from(output)
        .ok()
        .with_context(|| format!("run {command:?}"))?;
    Ok(seconds)
}
