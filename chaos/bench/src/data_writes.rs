//! Measures the latency of writing files while a disk is paused.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use eggs_admin::bench::operations::name;
use eggs_client::{Client, own_attributes};
use eggs_harness::TestCluster;
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId};

use crate::report::BenchReport;

/// Files per round. With 200, the two slowest are above the 99th percentile.
const FILES: usize = 200;

/// Writes files in sequence, first healthy, then with a paused disk.
pub async fn beside_a_paused_disk(
    cluster: &TestCluster,
    client: &Client,
    content: &[u8],
    report: &mut BenchReport,
) -> Result<()> {
    let names = cluster.process_names()?;
    let paused = names.iter().find(|name| name.starts_with("blocks"));
    let paused = paused.context("no block servers")?;
    let what = format!("file of {} MB", content.len() >> 20);
    round(client, "warm", content).await?;
    let healthy = round(client, "healthy", content).await?;
    cluster.eggsrun(&["pause", paused])?.ok()?;
    let beside = round(client, "beside", content).await;
    cluster.eggsrun(&["resume", paused])?.ok()?;
    show(&format!("{what}, healthy"), &healthy, report);
    show(&format!("{what}, beside a paused disk"), &beside?, report);
    Ok(())
}

/// The latency of each file, sorted.
async fn round(client: &Client, prefix: &str, content: &[u8]) -> Result<Vec<Duration>> {
    let mut took = Vec::with_capacity(FILES);
    for n in 0..FILES {
        let began = Instant::now();
        let mut writer = client.create(InodeId::ROOT, own_attributes(0o644), "bench");
        writer.write(content).await.context("write")?;
        let name = name(format!("{prefix}{n}"))?;
        let change = AttributeChange::default();
        writer
            .publish_as(&name, Replace::Files, change)
            .await
            .context("link")?;
        took.push(began.elapsed());
    }
    took.sort_unstable();
    Ok(took)
}

fn show(what: &str, sorted: &[Duration], report: &mut BenchReport) {
    for (percentile, name) in [(50, "p50"), (99, "p99"), (100, "slowest")] {
        let at = (sorted.len() * percentile).div_ceil(100).max(1) - 1;
        let took = sorted.get(at).copied().unwrap_or_default();
        report.add(&format!("{what}: {name}"), took.as_secs_f64() * 1e3, "ms");
    }
}
