//! One of 16 disks is lost, and collectors rebuild its blocks. Each round loses another disk.
//! All files are in one directory, so on one shard.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, ImpatientCollector, TestCluster, get, get_json, until};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::report::BenchReport;

/// An extent has 10+4 blocks of one page, so that all fit on a laptop.
const BLOCK_BYTES: usize = 4096;
const FILE_EXTENTS: usize = 10;
const BOUND: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, clap::Args)]
pub struct RepairPlan {
    /// About so many extents lose a block.
    #[arg(long, default_value_t = 20_000)]
    extents: usize,
    /// Numbers of collectors, one round for each.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 2, 4])]
    collectors: Vec<u32>,
}

pub fn measure(plan: &RepairPlan, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--hdd-per-domain=0"],
        ..ClusterOptions::default()
    })?;
    for words in [
        "mkdir /files",
        "policy set /files extent 40K=10+4",
        "gc pause scrub --for 1d",
        "gc pause balance --for 1d",
        "gc pause collect --for 1d",
    ] {
        cluster.operate(words)?;
    }
    eprintln!("writing {} extents to each disk", plan.extents);
    let content = vec![1; FILE_EXTENTS * 10 * BLOCK_BYTES];
    let write = |file| tokio::fs::write(cluster.mount().join(format!("files/{file}")), &content);
    let writes = stream::iter(0..plan.extents * 16 / 14 / FILE_EXTENTS).map(write);
    runtime.block_on(writes.buffer_unordered(8).try_collect::<()>())?;
    cluster.eggsrun(&["kill", "gc0"])?.ok()?;
    for (round, &collectors) in plan.collectors.iter().enumerate() {
        report.under(&format!("{collectors} collectors"));
        repair(&cluster, &format!("blocks{round}"), collectors, report)?;
    }
    Ok(())
}

fn repair(
    cluster: &TestCluster,
    host: &str,
    collectors: u32,
    report: &mut BenchReport,
) -> Result<()> {
    let json = |words| anyhow::Ok(serde_json::from_str::<Value>(&cluster.operate(words)?)?);
    cluster.operate("gc pause repair")?;
    let _running = (0..collectors)
        .map(|id| ImpatientCollector::start(cluster, id))
        .collect::<Result<Vec<_>>>()?;
    let lost = cluster
        .blocks()?
        .iter()
        .filter(|block| block.path.starts_with(cluster.data(host)))
        .count() as f64;
    cluster.eggsrun(&["kill", host])?.ok()?;
    let has_lost_blocks = || {
        std::thread::sleep(Duration::from_secs(1)); // the question visits all shards
        json("gc status --json")
            .ok()
            .map(|status| status["files"] != 0)
    };
    until("the disk is silent", BOUND, || {
        has_lost_blocks() == Some(true)
    })?;
    let (before, began) = (traffic(cluster)?, Instant::now());
    cluster.operate("gc resume repair")?;
    until("all files are whole", BOUND, || {
        has_lost_blocks() == Some(false)
    })?;
    report.add("whole after", began.elapsed().as_secs_f64(), "s");
    let after = traffic(cluster)?;
    report.add("lost", lost, "blocks");
    for (at, what) in ["read", "written"].into_iter().enumerate() {
        report.add(
            what,
            (after[at] - before[at]) / lost / BLOCK_BYTES as f64,
            "bytes for each lost one",
        );
    }
    cluster.eggsrun(&["start", host])?.ok()?;
    cluster.wait_healthy()
}

/// Bytes that the running block servers have read and written.
fn traffic(cluster: &TestCluster) -> Result<[f64; 2]> {
    let (_, servers) = get_json(cluster.http(), "/api/v1/targets")?;
    let mut sums = [0.0; 2];
    for server in servers.as_array().context("a list of servers")? {
        let address = server["targets"][0]
            .as_str()
            .context("an address")?
            .parse()?;
        let (_, page) = get(address, "/metrics").unwrap_or_default();
        for (sum, name) in sums.iter_mut().zip([
            "eggs_blocks_read_bytes_total",
            "eggs_blocks_written_bytes_total",
        ]) {
            let line = page.lines().find(|line| line.starts_with(name));
            *sum += line
                .and_then(|line| line.rsplit(' ').next())
                .map_or(Ok(0.0), str::parse)?;
        }
    }
    ensure!(sums[1] > 0.0, "no block server shows its metrics");
    Ok(sums)
}
