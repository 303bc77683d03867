//! Measures throughput through the client library.

use std::time::Instant;

use anyhow::{Context, Result};
use eggs_admin::bench::operations::{PIECE_BYTES, name, read_range, write_file};
use eggs_client::Client;
use eggs_harness::{SeededContent, TestCluster};
use eggs_proto::InodeId;

use crate::cpu;
use crate::report::BenchReport;

/// Writes one file and reads it back.
pub async fn measure(
    cluster: &TestCluster,
    client: &Client,
    bytes: usize,
    report: &mut BenchReport,
) -> Result<()> {
    let pattern = SeededContent {
        seed: 1,
        bytes: 64 * PIECE_BYTES,
    }
    .make();
    let gigabytes = bytes as f64 / 1e9;
    let meter = DataMeter::start(cluster)?;
    let pieces = pattern
        .chunks(PIECE_BYTES)
        .cycle()
        .take(bytes / PIECE_BYTES);
    let file = write_file(client, InodeId::ROOT, &name("bench-data")?, pieces).await?;
    meter.finish("library: write", gigabytes, report)?;
    let meter = DataMeter::start(cluster)?;
    let reader = client.open(file).await.context("open")?;
    read_range(&reader, 0..bytes, &pattern).await?;
    meter.finish("library: read", gigabytes, report)
}

/// Measures CPU and time from `begin` to `end`.
pub struct DataMeter<'a> {
    cluster: &'a TestCluster,
    begin: Instant,
    before: std::collections::BTreeMap<String, f64>,
    own: f64,
}

impl<'a> DataMeter<'a> {
    pub fn start(cluster: &'a TestCluster) -> Result<Self> {
        let before = cpu::seconds_by_role(cluster)?;
        Ok(Self {
            cluster,
            begin: Instant::now(),
            before,
            own: cpu::own(),
        })
    }

    pub fn finish(self, what: &str, gigabytes: f64, report: &mut BenchReport) -> Result<()> {
        let seconds = self.begin.elapsed().as_secs_f64();
        let used = cpu::difference(&self.before, &cpu::seconds_by_role(self.cluster)?);
        let mount = used.get("fuse").copied().unwrap_or(0.0);
        report.add(what, gigabytes * 1000.0 / seconds, "MB/s");
        let client = (cpu::own() - self.own + mount) / gigabytes;
        report.add(&format!("{what}: client CPU"), client, "CPU-s/GB");
        let servers = cpu::servers(&used) / gigabytes;
        report.add(&format!("{what}: server CPU"), servers, "CPU-s/GB");
        report.add(&format!("{what}: all CPU"), client + servers, "CPU-s/GB");
        Ok(())
    }
}
