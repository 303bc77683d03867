//! The arguments of `eggscli clock`.

use std::path::{Path, PathBuf};

use clap::Subcommand;

/// What to do about clocks.
#[derive(Debug, Subcommand)]
pub enum ClockVerb {
    /// Show the date of the cluster and all wrong clocks; exit code 4 if a server has one.
    Status,
    /// Move dates to the present that were stored while the clocks of all hosts were ahead.
    Repair {
        /// Change the dates. Without it, the command only counts them.
        #[arg(long)]
        apply: bool,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
}

impl ClockVerb {
    pub(crate) fn cluster_secret_file(&self) -> Option<&Path> {
        match self {
            Self::Status => None,
            Self::Repair {
                cluster_secret_file,
                ..
            } => Some(cluster_secret_file),
        }
    }
}
