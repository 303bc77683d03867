//! `make bench` measures the main figures of a cluster on this machine. Each subcommand is a value
//! of `WHAT` in `scripts/make/bench.mk`.
//!
//! Wall-clock figures depend on the other load of the machine. So compare CPU times, or compare a
//! figure with the limits of the machine that the same run has measured.
//!
//! **Invariant:** a benchmark measures real processes, and never fails because a result is slow.
//!
//! Read `workloads.rs` first.

mod cpu;
mod data;
mod hostile_peers;
mod idle;
mod limits;
mod links;
mod metadata;
mod mirror;
mod mount;
mod outcome;
mod progress;
mod report;
mod round;
mod scale;
mod site;
mod tenants;
mod workloads;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use eggs_harness::{ClusterOptions, TestCluster};
use tokio::runtime::Runtime;

use crate::report::BenchReport;

/// Measures a cluster that it starts itself.
#[derive(Debug, Parser)]
#[command(name = "eggsbench", version)]
struct Args {
    /// What to measure; a little of everything without.
    #[command(subcommand)]
    what: Option<BenchCommand>,
    /// Seconds for each measurement of a rate.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Megabytes of the file that is written and read.
    #[arg(long, default_value_t = 1000)]
    megabytes: usize,
    /// For programs.
    #[arg(long)]
    json: bool,
}

/// What can be measured by itself.
#[derive(Clone, Debug, Subcommand)]
enum BenchCommand {
    /// The latency of one identity while another one floods the cluster, with and without limits.
    Tenants(tenants::TenantsPlan),
    /// A snapshot and its mirror after 1 % of the files have changed, beside `rclone sync`.
    Mirror(mirror::MirrorPlan),
    /// What the servers spend on 10, 100 and 1,000 hosts.
    Scale(scale::ScalePlan),
    /// Backup, restore, restart, repair and more in a cluster that is old and full.
    Site(site::SitePlan),
    /// A mount behind links of 20 to 1,000 Mbit/s, beside plain TCP. Needs root.
    Links(links::LinksPlan),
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
        Some(BenchCommand::Mirror(plan)) => mirror::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Scale(plan)) => scale::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Site(plan)) => site::measure(plan, &runtime, &mut report)?,
        Some(BenchCommand::Links(plan)) => links::measure(plan, args.seconds, &mut report)?,
        Some(BenchCommand::Tenants(plan)) => {
            tenants::measure(plan, args.seconds, &runtime, &mut report)?
        }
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
    let client = runtime.block_on(cluster.client())?;
    let bound = Duration::from_secs(args.seconds);
    runtime.block_on(metadata::measure(&cluster, &client, bound, report))?;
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
