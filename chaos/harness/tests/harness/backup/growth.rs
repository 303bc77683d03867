//! A backup costs what has changed, and ends although its servers restart.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually, meta};
use rustix::fs::{CWD, Mode, mkfifoat};
use serde_json::Value;

use super::{backup, pieces};

/// Copies a directory of files whose content is in the metadata into the cluster.
fn put_files(cluster: &TestCluster, name: &str, seeds: std::ops::Range<u64>) -> Result<()> {
    let local = cluster.scratch()?.join(name);
    fs::create_dir(&local)?;
    for seed in seeds {
        fs::write(
            local.join(seed.to_string()),
            SeededContent { seed, bytes: 2_000 }.make(),
        )?;
    }
    cluster
        .cli(&["put", "-r", &local.to_string_lossy(), &format!("/{name}")])?
        .ok()
        .map(drop)
}

/// The newest image has exactly the pieces that the servers make of their unchanged groups.
fn back_up_and_verify(cluster: &TestCluster, dir: &str) -> Result<()> {
    eventually(Duration::from_secs(120), || {
        backup(cluster, dir)?;
        let said = meta(cluster, &["verify", dir, "--json"])?;
        let verified: Value = serde_json::from_str(&said.stdout)?;
        assert!(verified["sound"] == true, "{verified:#}");
        ensure!(verified["unchanged"].as_u64() >= Some(256), "{verified:#}");
        Ok(())
    })
}

#[test]
fn a_later_backup_reads_what_has_changed() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let dir = cluster
        .scratch()?
        .join("backup")
        .to_string_lossy()
        .into_owned();
    put_files(&cluster, "data", 0..10_000)?;
    let read = |report: Value| report["read_pieces"].as_u64().unwrap_or(u64::MAX);
    let all = read(backup(&cluster, &dir)?);
    back_up_and_verify(&cluster, &dir)?;
    fs::remove_file(cluster.mount().join("data/5000"))?;
    fs::write(cluster.mount().join("data/new"), "new")?;
    let later = read(backup(&cluster, &dir)?);
    ensure!(later < all / 3, "{later} of {all} pieces");
    back_up_and_verify(&cluster, &dir)
}

#[test]
fn a_backup_continues_after_its_servers_were_killed() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let dir = cluster.scratch()?.join("backup");
    let shown = dir.to_string_lossy().into_owned();
    put_files(&cluster, "data", 0..1_000)?;
    backup(&cluster, &shown)?;
    // The next run waits when it checks a piece of these files, until the test lets it go.
    let piece = pieces(&dir)?
        .into_iter()
        .max_by_key(|it| it.metadata().map_or(0, |it| it.len()));
    let piece = piece.expect("the backup has pieces");
    fs::remove_file(&piece)?;
    mkfifoat(CWD, &piece, Mode::RWXU)?;
    let mut command = cluster.program("eggscli");
    command.env(
        "EGGS_CLUSTER_SECRET_FILE",
        cluster.dir().join("secret/cluster"),
    );
    command
        .args(["meta", "backup", &shown])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let running = command.spawn()?;
    let waiting = fs::File::options().write(true).open(&piece)?;
    fs::remove_file(&piece)?;
    for name in ["shard0", "shard1", "shard2", "cdc0", "cdc1", "cdc2"] {
        cluster.kill_unseen(name)?;
    }
    drop(waiting);
    let ended = running.wait_with_output()?;
    ensure!(ended.status.success(), "{ended:?}");
    meta(&cluster, &["verify", &shown, "--image", "2"])?.ok()?;
    ensure!(piece.exists(), "the lost piece was not stored again");
    Ok(())
}
