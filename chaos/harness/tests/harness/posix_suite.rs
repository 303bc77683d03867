//! The public POSIX test suite for file systems, `pjdfstest`, on a mount that allows edits.
//! `posix_suite/config.toml` lists the tests that are expected to fail; one of them that passes is
//! an error, too.

use std::fs;

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, TestCluster};

const CONFIG: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/posix_suite/config.toml"
);

#[test]
fn the_posix_suite_passes() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: the suite acts as other users, which needs root");
        return Ok(());
    }
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--edit"],
        ..ClusterOptions::default()
    })?;
    cluster.wait_healthy()?;
    fs::create_dir(cluster.mount().join("suite")).context("make a directory")?;
    // The suite goes on after a failure and tells of all of them.
    let line = format!("pjdfstest --configuration-file {CONFIG} --path suite");
    println!("{}", cluster.shell("bash", &line)?.ok()?);
    Ok(())
}
