//! Reads the state of replicas with `eggscli meta`, and destroys it.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{ProgramOutput, TestCluster};

/// Runs `eggscli meta ARGS`.
pub fn meta(cluster: &TestCluster, args: &[&str]) -> Result<ProgramOutput> {
    let secret = cluster.dir().join("secret/cluster");
    let secret = secret.to_str().context("a path in UTF-8")?;
    let line: Vec<&str> = [&["meta"], args, &["--cluster-secret-file", secret]].concat();
    cluster.cli(&line)
}

/// Lists the replicas of all groups.
pub fn meta_status(cluster: &TestCluster) -> Result<Value> {
    let said = meta(cluster, &["status", "--json"])?.stdout;
    serde_json::from_str(&said).context("JSON")
}

/// Counts the groups in which a process votes.
pub fn votes(status: &Value, node: &str) -> usize {
    let groups = status["groups"].as_array().into_iter().flatten();
    let with = |group: &&Value| {
        let mut members = group["members"].as_array().into_iter().flatten();
        members.any(|member| member["node"] == node && member["votes"] == true)
    };
    groups.filter(with).count()
}

/// Stops a cluster, and removes the directories of all processes but those with disks.
pub fn lose_all_metadata(cluster: &TestCluster) -> Result<()> {
    cluster.eggsrun(&["stop"])?.ok()?;
    for entry in std::fs::read_dir(cluster.dir().join("data")).context("list the data")? {
        let entry = entry.context("list the data")?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with("blocks") && !name.starts_with("spool") {
            std::fs::remove_dir_all(entry.path()).context("lose a directory")?;
        }
    }
    Ok(())
}
