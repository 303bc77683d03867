//! Blocks of a silent disk are rebuilt while nothing else happens in the cluster, and although one
//! of two collectors dies. If no disk can take the blocks, health says so.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{
    ClusterOptions, ImpatientCollector, TestCluster, check_files, eventually, until, write_files,
};
use serde_json::Value;

const BOUND: Duration = Duration::from_secs(120);

pub fn json(cluster: &TestCluster, args: &[&str]) -> Result<Value> {
    let said = cluster.cli(&[args, &["--json"]].concat())?.ok()?;
    serde_json::from_str(&said).context("JSON")
}

#[test]
fn a_quiet_cluster_rebuilds_the_blocks_of_a_silent_disk() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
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
    check_files(&cluster, "files")?;
    // Too few hosts are left to rebuild everything again.
    until("health names an endangered file", BOUND, || {
        cluster.cli(&["status"]).is_ok_and(|status| {
            status.stdout.contains("FILES_ENDANGERED")
                && status.stdout.contains("endangered: /files")
        })
    })
    .map(drop)
}

#[test]
fn health_says_why_repair_waits_until_a_host_is_added() -> Result<()> {
    crate::by_hand::storage_hosts()?.with_logs(|cluster| {
        cluster.set_options("gc", "--repair-after 1s --repair-every 500ms");
        cluster.start_all(3, "20M=1+2")?;
        cluster.write_files("/data", 2, 1_500_000)?;

        // Each of the other two hosts has one of the three copies already.
        cluster.kill(&["blocks2"]);
        cluster.wait_for_status("repair waits, because no working disk may take")?;

        cluster.start("blocks3", "")?;
        eventually(BOUND, || {
            let status = cluster.run("eggscli status")?.stdout;
            let is_repaired = cluster.json("gc status")?["files"] == 0;
            ensure!(is_repaired && !status.contains("REPAIR_WAITS"), "{status}");
            Ok(())
        })?;
        cluster.kill(&["blocks0", "blocks1"]);
        cluster.check_files("/data")
    })
}
