//! Blocks of a silent disk are rebuilt while nothing else happens in the cluster, and although one
//! of two collectors dies.

use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, TestCluster, check_files, until, write_files};
use serde_json::Value;

const BOUND: Duration = Duration::from_secs(120);

/// A collector that soon gives up silent disks, and soon balances.
pub struct ImpatientCollector(Child);

impl ImpatientCollector {
    pub fn start(cluster: &TestCluster, id: u32) -> Result<Self> {
        let mut command = cluster.program("eggsgc");
        command
            .arg(format!("--id={id}"))
            .arg(format!("--dir={}", cluster.data("gc0").display()))
            .arg(format!("--registry={}", cluster.registry()))
            .arg(format!(
                "--secret-file={}",
                cluster.dir().join("secret/cluster").display()
            ))
            .args([
                "--heal-after-s=1",
                "--heal-interval-ms=500",
                "--balance-every-s=3",
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(Self(command.spawn().context("start eggsgc")?))
    }
}

impl Drop for ImpatientCollector {
    fn drop(&mut self) {
        let _ended_already = self.0.kill();
        let _reaped = self.0.wait();
    }
}

pub fn json(cluster: &TestCluster, args: &[&str]) -> Result<Value> {
    let said = cluster.cli(&[args, &["--json"]].concat())?.ok()?;
    serde_json::from_str(&said).context("JSON")
}

#[test]
fn a_quiet_cluster_rebuilds_the_blocks_of_a_silent_disk() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--meta-replicas=1"],
        ..ClusterOptions::default()
    })?;
    write_files(&cluster, "files")?;
    cluster.eggsrun(&["kill", "gc0"])?.ok()?;
    let _collector = ImpatientCollector::start(&cluster, 0)?;
    let other = ImpatientCollector::start(&cluster, 1)?;
    until("both collectors are known", BOUND, || {
        json(&cluster, &["gc", "status"])
            .is_ok_and(|status| status["collectors"].as_array().map(Vec::len) == Some(2))
    })?;
    cluster.eggsrun(&["kill", "blocks3"])?.ok()?;
    drop(other);
    until("the disks are silent", BOUND, || {
        json(&cluster, &["disk", "list"]).is_ok_and(|disks| {
            let disks = disks.as_array().into_iter().flatten();
            disks.filter(|disk| disk["state"] == "stale").count() == 2
        })
    })?;
    until("all blocks are rebuilt", BOUND, || {
        json(&cluster, &["gc", "status"]).is_ok_and(|status| status["files"] == 0)
    })?;
    // The data is whole without that host, also if four others fail.
    for victim in ["blocks1", "blocks5", "blocks8", "blocks15"] {
        cluster.eggsrun(&["kill", victim])?.ok()?;
    }
    check_files(&cluster, "files")
}
