//! Another mount of a test cluster, as on a second host.

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::mount::{UnmountFlags, unmount};

use crate::{TestCluster, until};

/// An `eggsfuse`. Dropping it kills the process.
pub struct ExtraMount {
    process: Child,
    point: PathBuf,
}

impl ExtraMount {
    /// Mounts with a secret file and further options, and waits until the mount answers.
    pub fn start(cluster: &TestCluster, secret: &Path, options: &[&str]) -> Result<Self> {
        Self::start_daemon(cluster, cluster.program("eggsfuse"), secret, options)
    }

    /// The same with another build of `eggsfuse`.
    pub fn start_daemon(
        cluster: &TestCluster,
        mut command: Command,
        secret: &Path,
        options: &[&str],
    ) -> Result<Self> {
        let scratch = tempfile::tempdir_in(cluster.scratch()?)?.keep();
        let (point, ready) = (scratch.join("mount"), scratch.join("ready"));
        std::fs::create_dir(&point)?;
        command.arg("--mount").arg(&point).args(options);
        command.arg("--secret-file").arg(secret);
        command.arg("--ready-file").arg(&ready);
        let process = command.spawn().context("start eggsfuse")?;
        let mount = Self { process, point };
        until("the mount is there", Duration::from_secs(60), || {
            ready.exists()
        })?;
        Ok(mount)
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    pub fn point(&self) -> &Path {
        &self.point
    }
}

impl Drop for ExtraMount {
    fn drop(&mut self) {
        let _ = unmount(&self.point, UnmountFlags::DETACH);
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
