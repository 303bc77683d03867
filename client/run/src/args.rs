//! The command line. Scripts rely on it, so options keep their meaning.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use crate::roster::MemberRole;

/// Runs a whole EggsFS cluster on this machine.
#[derive(Debug, Parser)]
#[command(name = "eggsrun", version = eggs_obs::version_text(), args_conflicts_with_subcommands = false)]
pub struct Cli {
    /// Directory that holds the cluster: data, logs, secrets. Made if it does not exist
    /// [default: the variable EGGS_RUN_DIR, or ~/eggsfs; for `exec`, a temporary directory].
    #[arg(long, global = true)]
    pub dir: Option<PathBuf>,

    /// What the cluster consists of and how to start it.
    #[command(flatten)]
    pub start: StartArgs,

    /// Without a command: start the cluster.
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// What the cluster consists of, and where it listens.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct ClusterArgs {
    /// Where to mount; by default DIR/mnt.
    #[arg(long)]
    pub mount: Option<PathBuf>,
    /// Do not mount.
    #[arg(long, conflicts_with = "mount")]
    pub no_mount: bool,
    /// Replicas of each metadata group and of the registry: 1, 3 or 5.
    #[arg(long, value_parser = ["1", "3", "5"])]
    pub meta_replicas: Option<String>,
    /// Number of failure domains, each with one eggsblocks process (default 16).
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub failure_domains: Option<u32>,
    /// HDD-class disk directories per failure domain (default 1).
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=16))]
    pub hdd_per_domain: Option<u32>,
    /// Flash-class disk directories per failure domain (default 1).
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=16))]
    pub flash_per_domain: Option<u32>,
    /// Port of the first registry replica; 0 chooses a free one.
    #[arg(long, default_value_t = 10001)]
    pub registry_port: u16,
    /// Port of the dashboard; 0 chooses a free one.
    #[arg(long, default_value_t = 5000)]
    pub http_port: u16,
    /// Restart processes that die (the default).
    #[arg(long, overrides_with = "no_supervise")]
    pub supervise: bool,
    /// Do not restart processes that die.
    #[arg(long)]
    pub no_supervise: bool,
}

/// Options of a start.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct StartArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Create an empty registry, after the data directories of all its replicas were lost. Without
    /// this option, an empty replica only copies the state of the surviving ones.
    #[arg(long)]
    pub force_new_registry: bool,
    /// Leave the processes running even if the cluster does not serve, so that you can recover it
    /// with `eggscli meta recover` or `replace`. Has no effect on the first start.
    #[arg(long, conflicts_with = "force_new_registry")]
    pub no_wait: bool,
    /// Return once the cluster is healthy and mounted, and leave it running.
    #[arg(long)]
    pub daemon: bool,
    /// Set by --daemon for the process that stays.
    #[arg(long, hide = true)]
    pub detached: bool,
}

impl From<ClusterArgs> for StartArgs {
    fn from(cluster: ClusterArgs) -> Self {
        Self {
            cluster,
            force_new_registry: false,
            no_wait: false,
            daemon: false,
            detached: false,
        }
    }
}

/// Options of `exec`.
#[derive(Clone, Debug, Args)]
#[command(
    mut_arg("registry_port", |port| port.default_value("0")),
    mut_arg("http_port", |port| port.default_value("0"))
)]
pub struct ExecArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The program and its arguments. It finds the cluster in the variables EGGS_REGISTRY,
    /// EGGS_SECRET_FILE, EGGS_CLUSTER_SECRET_FILE, EGGS_MOUNT, EGGS_DASHBOARD and EGGS_RUN_DIR.
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
}

/// What to do instead of a plain start.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Start a cluster on free ports, run a command, stop the cluster, and exit with the status of
    /// the command. Without --dir, the cluster is temporary.
    Exec(ExecArgs),
    /// Show the processes and the health of the cluster.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Stop everything and unmount.
    Stop,
    /// Kill one process at once (SIGKILL); it stays dead until `start`.
    Kill {
        /// Name of the process, such as `shard0`, `blocks3`, `fuse0`.
        name: String,
    },
    /// Pause one process (SIGSTOP).
    Pause {
        /// Name of the process, such as `shard0`.
        name: String,
    },
    /// Let a paused process run again (SIGCONT).
    Resume {
        /// Name of the process, such as `shard0`.
        name: String,
    },
    /// Start one process that was killed.
    Start {
        /// Name of the process, such as `shard0`.
        name: String,
    },
    /// Start one more metadata process, with an empty directory and no replicas, and print its
    /// name. `eggscli meta` moves replicas to it.
    Add {
        /// Role of the new process.
        role: MemberRole,
    },
    /// Stop a metadata process permanently, after `eggscli meta replace` has moved its replicas.
    Remove {
        /// Name of the process, such as `shard0`.
        name: String,
    },
    /// Replace a metadata process, even if its data directory is lost. This runs `add`,
    /// `eggscli meta replace` and `remove`.
    Replace {
        /// Name of the process, such as `shard0`.
        name: String,
    },
}
