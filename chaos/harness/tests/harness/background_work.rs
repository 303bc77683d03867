//! Operators pause and throttle the collector, and it moves blocks of full disks and old files.

use std::fs;
use std::io::Read as _;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use eggs_harness::{
    ClusterOptions, ImpatientCollector, SeededContent, TestCluster, eventually, until,
};
use serde_json::Value;

use crate::repairs_silent_disk::json;

const BOUND: Duration = Duration::from_secs(120);

fn files() -> impl Iterator<Item = SeededContent> {
    (0..60).map(|seed| SeededContent {
        seed,
        bytes: 1 << 20,
    })
}

#[test]
fn balancing_and_repair_obey_the_operator() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: small disks need root");
        return Ok(());
    }
    let cluster = &TestCluster::start(ClusterOptions {
        args: &[
            "--meta-replicas=1",
            "--failure-domains=5",
            "--hdd-per-domain=0",
        ],
        small_disks: &["blocks0", "blocks1", "blocks2", "blocks3", "blocks4"]
            .map(|name| (name, 500)),
        ..ClusterOptions::default()
    })?;
    let disks = || json(cluster, &["disk", "list"]).unwrap_or_default();
    let set = |at: usize, state: &str| {
        cluster.operate(&format!(
            "disk set {} {state}",
            disks()[at]["disk_id"].as_str().unwrap_or_default()
        ))
    };
    let blocks = |at: usize| disks()[at]["blocks"].as_u64().unwrap_or(0);
    let status = || json(cluster, &["gc", "status"]).unwrap_or_default();
    let progress = |kind: usize| -> Value { status()["work"][kind]["progress"].clone() };
    let (repair, balance) = (0, 1);

    // Three disks get all blocks. The restart makes sure that the shards know the states.
    cluster
        .cli(&["policy", "set", "/", "extent", "20M=1+2"])?
        .ok()?;
    set(3, "no_write")?;
    set(4, "no_write")?;
    cluster.eggsrun(&["kill", "shard0"])?.ok()?;
    cluster.eggsrun(&["start", "shard0"])?.ok()?;
    for file in files() {
        fs::write(cluster.mount().join(file.seed.to_string()), file.make())?;
    }
    until("the disks have reported", BOUND, || blocks(0) == 60)?;
    set(3, "active")?;
    set(4, "active")?;

    // A new collector keeps the pause. It would empty the disk before it balances.
    cluster.operate("gc pause repair")?;
    cluster.operate("gc throttle balance 1M")?;
    cluster.eggsrun(&["kill", "gc0"])?.ok()?;
    set(0, "decommissioned")?;
    let _collector = ImpatientCollector::start(cluster, 0)?;
    until("balancing has an estimate", BOUND, || {
        progress(balance)["seconds_left"].is_u64()
    })?;
    cluster.operate("gc throttle balance default")?;
    until("the empty disks have blocks", BOUND, || {
        blocks(3) + blocks(4) >= 50
    })?;
    until("the mount has given up its unused grants", BOUND, || {
        status()["files"].as_u64().is_some_and(|files| files <= 60)
    })?;
    ensure!(status()["files"] == 60, "repair is paused: {}", status());

    cluster.operate("gc pause balance")?;
    cluster.operate("gc throttle repair 2M")?;
    cluster.operate("gc resume repair")?;
    until("repair has an estimate", BOUND, || {
        progress(repair)["seconds_left"].is_u64()
    })?;
    cluster.operate("gc throttle repair default")?;
    until("the disk is empty", BOUND, || {
        status()["files"] == 0 && progress(repair)["left"] == 0
    })?;

    cluster.cli(&["fsck"])?.ok()?;
    for at in 0..3 {
        cluster
            .eggsrun(&["kill", disks()[at]["node"].as_str().unwrap_or_default()])?
            .ok()?;
    }
    for file in files() {
        let copy = cluster.scratch()?.join("copy");
        cluster
            .cli(&["get", &file.seed.to_string(), &copy.to_string_lossy()])?
            .ok()?;
        file.check(&fs::read(copy)?)
            .map_err(|why| anyhow!("file {}: {why}", file.seed))?;
    }
    Ok(())
}

#[test]
fn old_files_move_to_hard_disks_and_others_stay() -> Result<()> {
    let cluster = &TestCluster::start(ClusterOptions {
        args: &["--meta-replicas=1", "--failure-domains=6"],
        ..ClusterOptions::default()
    })?;
    let file = SeededContent {
        seed: 1,
        bytes: 3 << 20,
    };
    for policy in ["/ extent 1M=4+2", "/ class 1G"] {
        cluster.operate(&format!("policy set {policy}"))?;
    }
    let local = cluster.scratch()?.join("file");
    fs::write(&local, file.make())?;
    // One round visits all directories. It would move too much before the test ends.
    for (dir, age) in [
        ("/old", "1s"),
        ("/old/young", "1d"),
        ("/old/hot", "never"),
        ("/old/inherits", ""),
    ] {
        cluster.operate(&format!("mkdir {dir}"))?;
        cluster.operate(&format!("put {} {dir}/file", local.display()))?;
        if !age.is_empty() {
            cluster.operate(&format!("policy set {dir} hdd --after {age}"))?;
        }
    }
    let mut reader = fs::File::open(cluster.mount().join("old/file"))?;
    let mut read = vec![0; 4096];
    reader.read_exact(&mut read)?;
    cluster.eggsrun(&["kill", "gc0"])?.ok()?;
    let _collector = ImpatientCollector::start(cluster, 0)?;

    // Each file has 18 blocks. Those that moved are erased from flash.
    eventually(BOUND, || {
        let all = cluster.block_files()?;
        let hard = all
            .iter()
            .filter(|path| path.to_string_lossy().contains("/hdd0/"))
            .count();
        ensure!(
            (hard, all.len()) == (36, 72),
            "{hard} of {} blocks are on HDD",
            all.len()
        );
        Ok(())
    })?;
    reader.read_to_end(&mut read)?;
    file.check(&read).map_err(anyhow::Error::msg)?;
    cluster.cli(&["fsck"])?.ok().map(drop)
}
