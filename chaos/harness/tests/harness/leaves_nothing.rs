//! A program with a cluster is killed, as a test is that takes too long.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, TestCluster, program_dir, until};

const BOUND: Duration = Duration::from_secs(120);
/// Set for a second process of this test, which owns the cluster.
const OWNER: &str = "EGGS_TEST_OWNER";

#[test]
fn killing_the_owner_removes_cluster_and_mount() -> Result<()> {
    if std::env::var_os(OWNER).is_some() {
        let _cluster = TestCluster::start(ClusterOptions::default())?;
        std::thread::sleep(BOUND); // until it is killed
        return Ok(());
    }
    let mut owner = Command::new(std::env::current_exe()?);
    owner.arg("removes_cluster_and_mount").env(OWNER, "1");
    killed(&mut owner, is_mounted_below)
}

#[test]
fn killing_the_owner_removes_a_cluster_with_fault_injection() -> Result<()> {
    let chaos = ["run", "--workload", "registers", "--nemesis", "none"];
    let all_run = |dir: &Path| users(dir) > 25;
    let mut owner = Command::new(program_dir()?.join("eggstests"));
    killed(owner.args(chaos), all_run)
}

fn killed(owner: &mut Command, runs: impl Fn(&Path) -> bool) -> Result<()> {
    let home = tempfile::tempdir()?;
    let mut owner = owner
        .env("TMPDIR", home.path())
        .current_dir(home.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("start the owner")?;
    let running = until("a cluster", BOUND, || runs(home.path()));
    owner.kill().context("kill the owner")?;
    owner.wait().context("wait for the owner")?;
    running?;
    until("nothing is left", BOUND, || {
        let files = fs::read_dir(home.path()).map_or(1, Iterator::count);
        files == 0 && !is_mounted_below(home.path()) && users(home.path()) == 0
    })?;
    Ok(())
}

pub fn is_mounted_below(dir: &Path) -> bool {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    mounts.contains(&*dir.to_string_lossy())
}

/// Processes whose command lines name this directory.
pub fn users(dir: &Path) -> usize {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .filter_map(|process| fs::read(process.path().join("cmdline")).ok())
        .filter(|line| String::from_utf8_lossy(line).contains(&*dir.to_string_lossy()))
        .count()
}
