//! Further collectors for a cluster.

use std::process::{Child, Stdio};

use anyhow::{Context, Result};

use crate::TestCluster;

/// A collector that soon gives up silent disks, and soon balances.
pub struct ImpatientCollector(Child);

impl ImpatientCollector {
    /// Starts `eggsgc` with this number. Dropping it kills the process.
    pub fn start(cluster: &TestCluster, id: u32) -> Result<Self> {
        Self::start_with(cluster, id, &[])
    }

    /// Replaces the collector of the cluster by one that also collects and polls without delay.
    pub fn replace_first(cluster: &TestCluster) -> Result<Self> {
        cluster.eggsrun(&["kill", "gc0"])?.ok()?;
        let eager = ["--collect-every=300ms", "--poll-every=300ms"];
        Self::start_with(cluster, 0, &eager)
    }

    fn start_with(cluster: &TestCluster, id: u32, options: &[&str]) -> Result<Self> {
        let mut command = cluster.program("eggsgc");
        command
            .arg(format!("--id={id}"))
            .arg(format!("--dir={}", cluster.data("gc0").display()))
            .arg(format!("--registry={}", cluster.registry()))
            .arg(format!(
                "--secret-file={}",
                cluster.dir().join("secret/cluster").display()
            ))
            .args([
                "--repair-after=1s",
                "--repair-every=500ms",
                "--balance-every=3s",
            ])
            .args(options)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(Self(command.spawn().context("start eggsgc")?))
    }
}

impl Drop for ImpatientCollector {
    fn drop(&mut self) {
        let _ended_already = self.0.kill();
        let _reaped = self.0.wait();
    }
}
