//! Public test suites for file systems, with the policy `edit on`: `pjdfstest` and `fsx`.
//! `posix_suite/config.toml` lists the tests that are expected to fail; one of them that passes is
//! an error, too.

use std::fs;

use anyhow::{Context, Result};
use eggs_harness::ClusterOptions;
use eggs_seeds::SeededTest;

use crate::mount_checks::small_cluster;

const CONFIGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/harness/posix_suite");

#[test]
fn the_posix_suite_passes() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: the suite acts as other users, which needs root");
        return Ok(());
    }
    let cluster = small_cluster(ClusterOptions::small())?;
    cluster.operate("policy set / edit on")?;
    fs::create_dir(cluster.mount().join("suite")).context("make a directory")?;
    // The suite goes on after a failure and tells of all of them.
    let line = format!("pjdfstest --configuration-file {CONFIGS}/config.toml --path suite");
    println!("{}", cluster.shell("bash", &line)?.ok()?);
    Ok(())
}

#[test]
fn fsx_reads_match_its_writes() -> Result<()> {
    let cluster = small_cluster(ClusterOptions::small())?;
    cluster.operate("mkdir /fsx")?;
    cluster.operate("policy set /fsx edit on")?;
    let options = format!("-f {CONFIGS}/fsx.toml -P {}", cluster.scratch()?.display());
    for seed in SeededTest::Fsx.list_seeds(1..3) {
        let line = format!("fsx {options} -N 1000 -S {seed} fsx/{seed}");
        cluster.shell("bash", &line)?.ok().context(line)?;
    }
    cluster.operate("fsck").map(drop)
}
