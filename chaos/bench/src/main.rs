//! `make bench` measures the main figures of a cluster on this machine. `make bench WHAT=meta` and
//! `make bench WHAT=data` measure metadata and content in depth.
//!
//! Wall-clock figures depend on the other load of the machine. So compare CPU times, or compare a
//! figure with the limits of the machine that the same run has measured.
//!
//! **Invariant:** a benchmark measures real processes, and never fails because a result is slow.
//!
//! Read `workloads.rs` first.

mod compare;
mod cpu;
mod cpu_shares;
mod data;
mod data_degraded;
mod data_depth;
mod data_limits;
mod data_writes;
mod dataset;
mod disk;
mod failover;
mod hostile_peers;
mod huge;
mod idle;
mod limits;
mod links;
mod metadata;
mod mirror;
mod mount;
mod mounted;
mod outcome;
mod progress;
mod repair;
mod replicas;
mod report;
mod round;
mod scale;
mod site;
mod tenants;
mod workloads;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand, ValueEnum as _};
use eggs_client::{Client, ReadFrom};
use eggs_harness::{ClusterOptions, TestCluster};
use futures::future::try_join_all;
use tokio::runtime::Runtime;

use crate::compare::{ComparedCluster, compare};
use crate::data_depth::{DataParts, DataPlan};
use crate::dataset::SpreadFiles;
use crate::idle::wait_until_idle;
use crate::metadata::{MetaPart, MetadataPlan};
use crate::report::BenchReport;
use crate::workloads::BenchDataset;

const FEW_FILES: u64 = 40_000;

/// Measures a cluster that it starts itself.
#[derive(Debug, Parser)]
#[command(name = "eggsbench", version)]
struct Args {
    /// What to measure; a little of everything without.
    #[command(subcommand)]
    what: Option<BenchCommand>,
    /// Seconds for each metadata measurement.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Megabytes of the file that is written and read.
    #[arg(long, default_value_t = 1000)]
    megabytes: usize,
    /// Which replicas answer reads of metadata: `leader` or `any`.
    #[arg(long, default_value_t = ReadFrom::Leader)]
    read_from: ReadFrom,
    /// For programs.
    #[arg(long)]
    json: bool,
}

/// What can be measured by itself.
#[derive(Clone, Debug, Subcommand)]
enum BenchCommand {
    /// Operations on metadata.
    Meta(MetaArgs),
    /// Content of files.
    Data(DataArgs),
    /// Small files and directory trees through the mount.
    Mount(mounted::MountPlan),
    /// How long groups are without a leader.
    Failover(failover::FailoverPlan),
    /// The latency of one identity while another one floods the cluster, with and without limits.
    Tenants(tenants::TenantsPlan),
    /// How long collectors take to rebuild one of 16 disks.
    Repair(repair::RepairPlan),
    /// A snapshot and its mirror after 1 % of the files have changed, beside `rclone sync`.
    Mirror(mirror::MirrorPlan),
    /// What the servers spend on 10, 100 and 1,000 hosts.
    Scale(scale::ScalePlan),
    /// Backup, restore, restart, repair and more in a cluster that is old and full.
    Site(site::SitePlan),
    /// A mount behind links of 20 to 1,000 Mbit/s, beside plain TCP. Needs root.
    Links(links::LinksPlan),
    /// One of the clients of `mount`.
    #[command(hide = true)]
    ClientProcess(mounted::ClientProcess),
}

#[derive(Clone, Debug, clap::Args)]
struct DataArgs {
    /// Files of 10 KiB that are written and read.
    #[arg(long, default_value_t = 100_000)]
    small_files: usize,
    /// Part of it.
    #[arg(long, value_enum, default_value_t = DataParts::All)]
    parts: DataParts,
}

#[derive(Clone, Debug, clap::Args)]
struct MetaArgs {
    /// Libraries, each with connections of its own, that the clients are spread over.
    #[arg(long, default_value_t = 4)]
    machines: usize,
    /// Directories that the work is spread over.
    #[arg(long, default_value_t = 512)]
    directories: usize,
    /// Files of one huge directory; 0 for none.
    #[arg(long, default_value_t = 1_000_000)]
    entries: u64,
    /// Files that are made before a second measurement, which alternates with a cluster without
    /// them. 0 for none.
    #[arg(long, default_value_t = 0)]
    files: u64,
    /// Operations in flight, one round for each number.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    clients: Vec<usize>,
    /// Parts of it; all without.
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<MetaPart>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("start the runtime")?;
    let mut report = BenchReport::default();
    match &args.what {
        None => everything(&args, &runtime, &mut report)?,
        Some(BenchCommand::Meta(meta)) => metadata_in_depth(&args, meta, &runtime, &mut report)?,
        Some(BenchCommand::Data(data)) => data_in_depth(&args, data, &runtime, &mut report)?,
        Some(BenchCommand::Mount(plan)) => {
            mounted::measure(plan, args.seconds, &runtime, &mut report)?
        }
        Some(BenchCommand::Failover(plan)) => failover::run(*plan, &runtime, &mut report)?,
        Some(BenchCommand::Repair(plan)) => repair::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Mirror(plan)) => mirror::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Scale(plan)) => scale::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Site(plan)) => site::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Links(plan)) => links::measure(plan, args.seconds, &mut report)?,
        Some(BenchCommand::Tenants(plan)) => {
            tenants::measure(plan, args.seconds, &runtime, &mut report)?
        }
        Some(BenchCommand::ClientProcess(client)) => return client.run(),
    }
    if args.json {
        report.print_json()
    } else {
        report.print_text()
    }
    Ok(())
}

fn start(report: &mut BenchReport) -> Result<TestCluster> {
    let begin = Instant::now();
    let cluster = TestCluster::start(ClusterOptions::default())?;
    report.add(
        "start until healthy and mounted",
        begin.elapsed().as_secs_f64(),
        "s",
    );
    cluster.wait_healthy()?;
    Ok(cluster)
}

fn everything(args: &Args, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let cluster = start(report)?;
    limits::measure(&cluster, report)?;
    idle(&cluster, report)?;
    let client = runtime.block_on(cluster.client_reading(cluster.registry(), args.read_from))?;
    let plan = MetadataPlan {
        cluster: &cluster,
        machines: std::slice::from_ref(&client),
        bound: Duration::from_secs(args.seconds),
        clients: &[1, 64],
        directories: 64,
        parts: MetaPart::value_variants(),
    };
    let dataset = runtime.block_on(plan.dataset())?;
    runtime.block_on(plan.measure(&dataset, report))?;
    let bytes = args.megabytes << 20;
    runtime.block_on(data::measure(&cluster, &client, bytes, report))?;
    mount::measure(&cluster, bytes, report)?;
    report.add(
        "resident memory of all processes after the load",
        cpu::resident_mb(&cluster)?,
        "MB",
    );
    drop(client);
    restart(&cluster, report)
}

fn metadata_in_depth(
    args: &Args,
    meta: &MetaArgs,
    runtime: &Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let parts = match &meta.parts[..] {
        [] => MetaPart::value_variants(),
        some => some,
    };
    if parts.contains(&MetaPart::Limits) {
        limits::of_consensus(report)?;
    }
    let cluster = start(report)?;
    if parts.contains(&MetaPart::Limits) {
        runtime.block_on(limits::of_calls(report))?;
    }
    if parts.contains(&MetaPart::Idle) {
        idle(&cluster, report)?;
    }
    let machines = runtime.block_on(connect(&cluster, args.read_from, meta.machines))?;
    let plan = MetadataPlan {
        cluster: &cluster,
        machines: &machines,
        bound: Duration::from_secs(args.seconds),
        clients: &meta.clients,
        directories: meta.directories.max(1),
        parts,
    };
    let dataset = runtime.block_on(plan.dataset())?;
    runtime.block_on(plan.measure(&dataset, report))?;
    if parts.contains(&MetaPart::Replicas) {
        runtime.block_on(reads_by_replicas(&plan, report))?;
    }
    if meta.entries > 0 {
        runtime.block_on(huge::measure(&plan, meta.entries, report))?;
    }
    if meta.files > 0 {
        with_many_files(args, meta, &plan, dataset, runtime, report)?;
    }
    drop(machines);
    restart(&cluster, report)
}

/// Fills the cluster, and compares it with a cluster that has few files.
fn with_many_files(
    args: &Args,
    meta: &MetaArgs,
    plan: &MetadataPlan<'_>,
    mut dataset: BenchDataset,
    runtime: &Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let with = format!("with {} files", meta.files);
    report.under(&with);
    dataset.spread_files = Some(runtime.block_on(dataset::fill(plan, meta.files, report))?);
    report.under("without files, before the turns");
    let cluster = start(report)?;
    let machines = runtime.block_on(connect(&cluster, args.read_from, meta.machines))?;
    let other = MetadataPlan {
        cluster: &cluster,
        machines: &machines,
        ..*plan
    };
    let few = FEW_FILES.min(meta.files);
    let other_places = runtime.block_on(at_work_with(&other, few, report))?;
    let clusters = [
        ComparedCluster {
            plan,
            dataset: &dataset,
            name: &with,
        },
        ComparedCluster {
            plan: &other,
            dataset: &other_places,
            name: "without files, taking turns",
        },
    ];
    runtime.block_on(compare(clusters, report))?;
    report.under(&with);
    Ok(())
}

/// Prepares the cluster with few files: it does the same work first, without replicas and the huge
/// directory. A new cluster has no tables and an empty cache, so its creates are a tenth cheaper.
async fn at_work_with(
    other: &MetadataPlan<'_>,
    files: u64,
    report: &mut BenchReport,
) -> Result<BenchDataset> {
    let mut dataset = other.dataset().await?;
    other.measure(&dataset, report).await?;
    dataset.spread_files = Some(SpreadFiles::make(other, files).await?);
    wait_until_idle(other.cluster).await?;
    Ok(dataset)
}

async fn reads_by_replicas(plan: &MetadataPlan<'_>, report: &mut BenchReport) -> Result<()> {
    let leader = connect(plan.cluster, ReadFrom::Leader, replicas::MACHINES).await?;
    let any = connect(plan.cluster, ReadFrom::Any, replicas::MACHINES).await?;
    let machines = [(ReadFrom::Leader, &leader[..]), (ReadFrom::Any, &any[..])];
    replicas::measure(plan, machines, report).await
}

/// Connects several independent client libraries.
async fn connect(cluster: &TestCluster, from: ReadFrom, machines: usize) -> Result<Vec<Client>> {
    let client = || cluster.client_reading(cluster.registry(), from);
    try_join_all((0..machines.max(1)).map(|_| client())).await
}

fn data_in_depth(
    args: &Args,
    data: &DataArgs,
    runtime: &Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let cluster = start(report)?;
    let client = runtime.block_on(cluster.client())?;
    let plan = DataPlan {
        cluster: &cluster,
        client: &client,
        megabytes: args.megabytes,
        small_files: data.small_files,
        parts: data.parts,
    };
    runtime.block_on(plan.measure(report))
}

fn restart(cluster: &TestCluster, report: &mut BenchReport) -> Result<()> {
    let begin = Instant::now();
    cluster.eggsrun(&["stop"])?.ok()?;
    report.add("stop", begin.elapsed().as_secs_f64(), "s");
    let begin = Instant::now();
    cluster.start_again()?;
    report.add(
        "second start until healthy and mounted",
        begin.elapsed().as_secs_f64(),
        "s",
    );
    Ok(())
}

fn idle(cluster: &TestCluster, report: &mut BenchReport) -> Result<()> {
    const WINDOW: Duration = Duration::from_secs(10);
    std::thread::sleep(Duration::from_secs(3));
    let before = cpu::seconds_by_role(cluster)?;
    std::thread::sleep(WINDOW);
    let used = cpu::difference(&before, &cpu::seconds_by_role(cluster)?);
    for (role, seconds) in &used {
        report.add(
            &format!("idle: {role}"),
            seconds / WINDOW.as_secs_f64() * 100.0,
            "% of a core",
        );
    }
    let all: f64 = used.values().sum();
    report.add(
        "idle: the whole cluster",
        all / WINDOW.as_secs_f64() * 100.0,
        "% of a core",
    );
    report.add(
        "resident memory of all processes, idle",
        cpu::resident_mb(cluster)?,
        "MB",
    );
    Ok(())
}
