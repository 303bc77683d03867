//! Paths below the directory of a cluster.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Names the directory of the cluster to the processes that `eggsrun` starts.
pub const RUN_DIR_VARIABLE: &str = "EGGS_RUN_DIR";

#[derive(Clone, Debug)]
pub struct ClusterLayout {
    dir: PathBuf,
}

impl ClusterLayout {
    /// The cluster in `dir`, which must be absolute.
    pub fn new(dir: PathBuf) -> Self {
        Self { dir }
    }

    /// The cluster in `dir`, which may be relative to the working directory.
    pub fn resolve(dir: &Path) -> Result<Self> {
        let absolute = std::path::absolute(dir).map(Self::new);
        absolute.with_context(|| format!("resolve {}", dir.display()))
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn manifest_file(&self) -> PathBuf {
        self.dir.join("eggsrun.json")
    }

    /// Processes that joined or left.
    pub fn roster_file(&self) -> PathBuf {
        self.dir.join("crew.json")
    }

    /// Exists while the supervisor must read the roster again.
    pub fn roster_changed(&self) -> PathBuf {
        self.run_dir().join("crew.changed")
    }

    pub fn run_dir(&self) -> PathBuf {
        self.dir.join("run")
    }

    pub fn log_dir(&self) -> PathBuf {
        self.dir.join("log")
    }

    pub fn data_dir(&self, name: &str) -> PathBuf {
        self.dir.join("data").join(name)
    }

    pub fn secrets_dir(&self) -> PathBuf {
        self.dir.join("secret")
    }

    pub fn cluster_secret(&self) -> PathBuf {
        self.secrets_dir().join("cluster")
    }

    pub fn client_secret(&self) -> PathBuf {
        self.secrets_dir().join("client")
    }

    pub fn default_mount(&self) -> PathBuf {
        self.dir.join("mnt")
    }

    pub fn pid_file(&self, name: &str) -> PathBuf {
        self.run_dir().join(format!("{name}.pid"))
    }

    pub fn log_file(&self, name: &str) -> PathBuf {
        self.log_dir().join(format!("{name}.log"))
    }

    /// Exists while a process must stay dead.
    pub fn down_marker(&self, name: &str) -> PathBuf {
        self.run_dir().join(format!("{name}.down"))
    }

    /// Locked by the supervisor.
    pub fn lock_file(&self) -> PathBuf {
        self.run_dir().join("eggsrun.lock")
    }

    /// The current work of the supervisor as text, for `--daemon` and `status`.
    pub fn progress_file(&self) -> PathBuf {
        self.run_dir().join("progress")
    }

    /// Why a detached supervisor has failed, for the command that waits for it.
    pub fn failure_file(&self) -> PathBuf {
        self.run_dir().join("failure")
    }

    /// Facts about the running cluster.
    pub fn state_file(&self) -> PathBuf {
        self.run_dir().join("current.json")
    }

    /// Written by eggsfuse when the mount answers.
    pub fn mounted_marker(&self) -> PathBuf {
        self.run_dir().join("mounted")
    }
}
