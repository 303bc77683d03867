//! A second mount of the cluster, with `--write-behind`.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_harness::{TestCluster, until};
use rustix::mount::{UnmountFlags, unmount};

/// The mount. It ends with the cluster at the latest.
pub struct WriteBehindMount {
    process: Child,
    pub point: PathBuf,
}

impl WriteBehindMount {
    /// Mounts. Returns `None` if the programs of the cluster do not know the option.
    pub fn start(cluster: &TestCluster) -> Result<Option<Self>> {
        let point = cluster.scratch()?.join("write-behind");
        fs::create_dir(&point).context("make a mount point")?;
        // The CPU time of processes with such a file is measured.
        let ready = cluster.dir().join("run/fuse1.pid");
        let mut program = cluster.program("eggsfuse");
        program.arg("--write-behind").arg("--mount").arg(&point);
        program.arg("--ready-file").arg(&ready);
        let secret = cluster.dir().join("secret/client");
        program.arg("--secret-file").arg(secret);
        let process = program.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let mut mount = Self {
            process: process.context("start eggsfuse")?,
            point,
        };
        let mut failed = false;
        until("the second mount is there", Duration::from_secs(30), || {
            failed = matches!(mount.process.try_wait(), Ok(Some(_)));
            failed || ready.exists()
        })?;
        Ok((!failed).then_some(mount))
    }
}

impl Drop for WriteBehindMount {
    fn drop(&mut self) {
        unmount(&self.point, UnmountFlags::DETACH).ok();
        self.process.kill().ok();
        self.process.wait().ok();
    }
}
