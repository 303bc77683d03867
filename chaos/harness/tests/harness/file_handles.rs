//! An NFS server keeps handles of files, and expects them to work after any restart.

use std::fs;

use anyhow::Result;
use eggs_harness::{ClusterOptions, TestCluster};

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/file_handles/handle.py"
);

#[test]
fn file_handle_outlasts_a_restart_of_cluster_and_mount() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        eprintln!("skipped: opening a file by its handle needs root");
        return Ok(());
    }
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let run_script = |words: &str| {
        cluster
            .shell("sh", &format!("python3 {SCRIPT} {words}"))?
            .ok()
    };
    fs::create_dir(cluster.mount().join("dir"))?;
    fs::write(cluster.mount().join("dir/file"), "content")?;
    let handle = run_script("make dir/file")?;
    cluster.eggsrun(&["stop"])?.ok()?;
    cluster.start_again()?;
    assert_eq!(run_script(&format!("read {handle}"))?, "content");
    Ok(())
}
