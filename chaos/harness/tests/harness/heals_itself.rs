//! Redundancy comes back by itself: blocks of disks that are drained, and blocks that have rotted,
//! are made again elsewhere, and then as many failure domains as before may be lost.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use eggs_harness::{
    ClusterOptions, SeededContent, StoredBlock, TestCluster, check_files, until, write_files,
};

const PATIENCE: Duration = Duration::from_secs(180);

/// Blocks of a domain's disks.
fn blocks_of(cluster: &TestCluster, domain: &str) -> Result<Vec<StoredBlock>> {
    let part = format!("/{domain}/");
    let mut blocks = cluster.blocks()?;
    blocks.retain(|block| block.path.display().to_string().contains(&part));
    Ok(blocks)
}

fn disks_of_domain(cluster: &TestCluster, domain: &str) -> Result<Vec<String>> {
    let listed = cluster.cli(&["--json", "disk", "list"])?.ok()?;
    let listed: serde_json::Value = serde_json::from_str(&listed)?;
    let disks = listed.as_array().context("a list of disks")?;
    let ours = disks.iter().filter(|disk| disk["failure_domain"] == domain);
    Ok(ours
        .filter_map(|disk| disk["service"].as_str().map(String::from))
        .collect())
}

/// From a read that meets damage to the end of what was damaged.
const SOON: Duration = Duration::from_secs(30);

/// Blocks that were made meanwhile.
fn made_since(cluster: &TestCluster, before: &[StoredBlock]) -> Result<Vec<StoredBlock>> {
    let mut blocks = cluster.blocks()?;
    blocks.retain(|block| !before.contains(block));
    Ok(blocks)
}

#[test]
fn what_a_reader_finds_damaged_is_made_again_within_half_a_minute() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let mut rotten = Vec::new();
    for name in ["read", "unread"] {
        let before = cluster.blocks()?;
        let path = cluster.mount().join(name);
        fs::write(
            path,
            SeededContent {
                seed: 7,
                bytes: 7_000_000,
            }
            .make(),
        )?;
        let made = made_since(&cluster, &before)?;
        // As many as can be lost of 10+4: not all of them are parity, which nobody reads.
        let some = made.get(..4).context("blocks of a file")?.to_vec();
        for block in &some {
            block.rot()?;
        }
        rotten.push(some);
    }
    let get = || -> Result<()> {
        let copy = cluster.scratch()?.join("copy");
        cluster
            .cli(&["get", "/read", &copy.display().to_string()])?
            .ok()?;
        let content = SeededContent {
            seed: 7,
            bytes: 7_000_000,
        };
        let is_right = content.check(&fs::read(&copy)?);
        is_right.map_err(|why| anyhow::anyhow!("{why}"))
    };
    get()?;
    let met = Instant::now();
    until("what was read has been replaced", SOON, || {
        let _ = get();
        rotten[0].iter().any(|block| !block.exists())
    })?;
    eprintln!("replaced {:?} after it was met", met.elapsed());
    // Neither a scrub nor anything else did it.
    assert!(rotten[1].iter().all(StoredBlock::exists));
    get()
}

#[test]
fn drained_and_rotten_blocks_are_made_again() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    write_files(&cluster, "f")?;

    let disks = disks_of_domain(&cluster, "fd3")?;
    assert_eq!(disks.len(), 2);
    assert!(!blocks_of(&cluster, "blocks3")?.is_empty());
    let secret = cluster.dir().join("secret/cluster").display().to_string();
    let mut drain = vec!["disk", "drain", "--wait", "--cluster-secret-file", &secret];
    drain.extend(disks.iter().map(String::as_str));
    let without_secret = cluster.cli(&["disk", "set", &disks[0], "no_write"])?;
    assert!(!without_secret.status.success());
    let told = cluster.cli(&drain)?.ok()?;
    assert!(told.contains("can be taken away"), "{told}");
    until("the drained disks are empty", PATIENCE, || {
        blocks_of(&cluster, "blocks3").is_ok_and(|left| left.is_empty())
    })?;
    check_files(&cluster, "f")?;

    let mut rotten = blocks_of(&cluster, "blocks0")?;
    rotten.extend(blocks_of(&cluster, "blocks7")?);
    assert!(!rotten.is_empty());
    for block in &rotten {
        block.rot()?;
    }
    // A scrub begins when the process does.
    cluster.kill_unseen("gc0")?;
    until("every rotten block has been replaced", PATIENCE, || {
        rotten.iter().all(|block| !block.exists())
    })?;

    for victim in ["blocks1", "blocks5", "blocks8", "blocks15"] {
        cluster.eggsrun(&["kill", victim])?.ok()?;
    }
    check_files(&cluster, "f")
}
