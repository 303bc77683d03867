//! Redundancy comes back by itself: blocks of disks that are drained, and blocks that have rotted,
//! are made again elsewhere, and then as many failure domains as before may be lost.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use eggs_harness::{
    ClusterOptions, SeededContent, StoredBlock, TestCluster, check_files, until, write_files,
};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(180);

fn blocks_of(cluster: &TestCluster, domain: &str) -> Result<Vec<StoredBlock>> {
    let part = format!("/{domain}/");
    let mut blocks = cluster.blocks()?;
    blocks.retain(|block| block.path.display().to_string().contains(&part));
    Ok(blocks)
}

fn disks_of_domain(cluster: &TestCluster, domain: &str) -> Result<Vec<String>> {
    let listed = cluster.cli(&["--json", "disk", "list"])?.ok()?;
    let listed: Value = serde_json::from_str(&listed)?;
    let disks = listed.as_array().context("a list of disks")?;
    let ours = disks.iter().filter(|disk| disk["node"] == domain);
    Ok(ours
        .filter_map(|disk| disk["disk_id"].as_str().map(String::from))
        .collect())
}

/// From a read that meets damage to the new block.
const SOON: Duration = Duration::from_secs(30);

/// Blocks that were made meanwhile.
fn made_since(cluster: &TestCluster, before: &[StoredBlock]) -> Result<Vec<StoredBlock>> {
    let mut blocks = cluster.blocks()?;
    blocks.retain(|block| !before.contains(block));
    Ok(blocks)
}

#[test]
fn damage_reported_by_a_reader_is_repaired_within_half_a_minute() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    // The collector begins a scrub when it starts. A late one would find the damage, too.
    let waited = until("the first scrub has ended", TIMEOUT, || {
        let position = fs::read(cluster.data("gc0").join("scrub.json")).unwrap_or_default();
        let position: Value = serde_json::from_slice(&position).unwrap_or_default();
        position["finished"].as_i64() > Some(0)
    })?;
    println!("the first scrub ended {waited:?} after the start");
    let content = SeededContent {
        seed: 7,
        bytes: 7_000_000,
    };
    let bytes = content.make();
    let mut rotten = Vec::new();
    for name in ["read", "unread"] {
        let before = cluster.blocks()?;
        fs::write(cluster.mount().join(name), &bytes)?;
        let mut made = made_since(&cluster, &before)?;
        // As many as 10+4 can lose. They hold content, because a reader does not need parity.
        made.retain(|block| block.begins_with_part_of(&bytes));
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
        let is_right = content.check(&fs::read(&copy)?);
        is_right.map_err(|why| anyhow::anyhow!("{why}"))
    };
    let before = cluster.blocks()?;
    get()?;
    let met = Instant::now();
    until("a block that was read has been rebuilt", SOON, || {
        let _ = get();
        made_since(&cluster, &before).is_ok_and(|made| !made.is_empty())
    })?;
    println!("rebuilt {:?} after it was met", met.elapsed());
    // The collector's next pass erases the damaged block. On a busy machine its passes are slow,
    // and it rests for up to a minute between them.
    until("the damaged block is erased", TIMEOUT, || {
        rotten[0].iter().any(|block| !block.exists())
    })?;
    println!("erased {:?} after it was met", met.elapsed());
    // Neither a scrub nor anything else did it.
    assert!(rotten[1].iter().all(StoredBlock::exists));
    get()
}

#[test]
fn drained_and_rotten_blocks_are_rebuilt() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    write_files(&cluster, "f")?;

    // Placement is random, and now and then leaves a domain empty. So the fullest ones are chosen.
    let mut domains = cluster.domains()?;
    domains.sort_by_cached_key(|domain| blocks_of(&cluster, domain).map_or(0, |all| all.len()));
    domains.reverse();
    let (drained, rotting, killed) = (&domains[0], &domains[1..3], &domains[3..7]);

    let disks = disks_of_domain(&cluster, drained)?;
    assert_eq!(disks.len(), 2);
    assert!(!blocks_of(&cluster, drained)?.is_empty());
    let secret = cluster.dir().join("secret/cluster").display().to_string();
    let mut drain = vec!["disk", "drain", "--wait", "--cluster-secret-file", &secret];
    drain.extend(disks.iter().map(String::as_str));
    let without_secret = cluster.cli(&["disk", "set", &disks[0], "no_write"])?;
    assert!(!without_secret.status.success());
    let unknown = cluster.operate("disk set 00000000000000ab no_write");
    let refusal = format!("{:#}", unknown.unwrap_err());
    assert!(refusal.contains("there is no disk"), "{refusal}");
    let told = cluster.cli(&drain)?.ok()?;
    assert!(told.contains("can be taken away"), "{told}");
    until("the drained disks are empty", TIMEOUT, || {
        blocks_of(&cluster, drained).is_ok_and(|left| left.is_empty())
    })?;
    check_files(&cluster, "f")?;

    let mut rotten = blocks_of(&cluster, &rotting[0])?;
    rotten.extend(blocks_of(&cluster, &rotting[1])?);
    assert!(!rotten.is_empty());
    for block in &rotten {
        block.rot()?;
    }
    // A scrub begins when the process does.
    cluster.kill_unseen("gc0")?;
    until("every rotten block has been replaced", TIMEOUT, || {
        rotten.iter().all(|block| !block.exists())
    })?;

    for victim in killed {
        cluster.eggsrun(&["kill", victim])?.ok()?;
    }
    check_files(&cluster, "f")
}
