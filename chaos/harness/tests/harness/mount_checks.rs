//! The promises of the mount, as named checks on two mounts: see `chaos/mount-model/checks`.
//!
//! `MOUNT_CHECKS="locks growing.git"` runs only the checks with one of these words in their names.

use std::process::Command;

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster, program_dir};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../mount-model");

/// Starts a small cluster that can store large files.
pub fn small_cluster(options: ClusterOptions<'_>) -> Result<TestCluster> {
    let cluster = TestCluster::start(options)?;
    cluster.operate("policy set / extent 64K=1+2,20M=3+2")?;
    Ok(cluster)
}

/// Runs a script of `chaos/mount-model` on two mounts, and checks the metadata afterwards.
pub fn run_on_two_mounts(cluster: &TestCluster, script: &str, args: &[String]) -> Result<()> {
    let second = ExtraMount::start(cluster, &cluster.dir().join("secret/client"), &[])?;
    let second_option = [format!("--second={}", second.point().display())];
    run_script(cluster, script, &[&second_option, args].concat())
}

/// The same with only the mount of the cluster.
pub fn run_script(cluster: &TestCluster, script: &str, args: &[String]) -> Result<()> {
    let secrets = cluster.dir().join("secret");
    let path = format!("{}:{}", program_dir()?.display(), std::env::var("PATH")?);
    let status = Command::new("python3")
        .args(["-B", &format!("{SCRIPTS}/{script}")])
        .arg(format!("--mount={}", cluster.mount().display()))
        .args(args)
        .env("PATH", path)
        .env("EGGS_REGISTRY", cluster.registry().to_string())
        .env("EGGS_SECRET_FILE", secrets.join("client"))
        .env("EGGS_CLUSTER_SECRET_FILE", secrets.join("cluster"))
        .status()?;
    ensure!(status.success(), "{script} has failed");
    cluster.operate("fsck").map(drop)
}

#[test]
fn two_mounts_keep_all_promises() -> Result<()> {
    let cluster = small_cluster(ClusterOptions::small())?;
    let words = std::env::var("MOUNT_CHECKS").unwrap_or_default();
    let words: Vec<String> = words.split_whitespace().map(String::from).collect();
    run_on_two_mounts(&cluster, "check.py", &words)
}
