//! The arguments of `eggscli sign-in` and `eggscli metrics-token`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use eggs_proto::sign_in::{TOKEN_NAME_BYTES_MAX, is_token_name};

/// Where to sign in, and with which rights.
#[derive(Debug, Args)]
pub struct SignInArguments {
    /// Address of the dashboard, to print a link instead.
    #[arg(value_name = "URL")]
    pub dashboard: Option<String>,
    /// File with the cluster secret, to manage disks as well (secret/cluster in the directory of
    /// eggsrun).
    #[arg(long, value_name = "FILE", env = "EGGS_CLUSTER_SECRET_FILE")]
    pub cluster_secret_file: Option<PathBuf>,
}

/// What to do with tokens for metrics.
#[derive(Debug, Subcommand)]
pub enum MetricsTokenVerb {
    /// Print a new token. It is shown only now, and works until you revoke it.
    Issue {
        /// A name for the token, such as `prometheus`.
        #[arg(value_parser = parse_name)]
        name: String,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// List the names of all tokens.
    List {
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// Revoke a token.
    Revoke {
        /// The name of the token.
        #[arg(value_parser = parse_name)]
        name: String,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
}

impl MetricsTokenVerb {
    pub(crate) fn cluster_secret_file(&self) -> &Path {
        match self {
            Self::Issue {
                cluster_secret_file,
                ..
            }
            | Self::List {
                cluster_secret_file,
            }
            | Self::Revoke {
                cluster_secret_file,
                ..
            } => cluster_secret_file,
        }
    }
}

fn parse_name(name: &str) -> Result<String, String> {
    if is_token_name(name) {
        return Ok(name.into());
    }
    Err(format!(
        "use 1 to {TOKEN_NAME_BYTES_MAX} letters, digits, dots, dashes or underscores"
    ))
}
