//! The options that every verb accepts.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use eggs_client::ReadFrom;
use eggs_proto::units::{parse_duration, parse_size, parse_within};

use crate::failure::VerbFailure;
use crate::output::OutputFormat;

/// Describes the cluster of a host with the Debian packages. `eggsfs-setup` writes it, so that the
/// commands which `status` and the alerts suggest work without options.
pub(crate) const CLUSTER_FILE: &str = "/etc/eggsfs/cluster.conf";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options of all commands")]
pub(crate) struct GlobalOptions {
    /// Registry addresses, separated by commas. One reachable address is enough. If this option is
    /// omitted and /etc/eggsfs/cluster.conf exists, that file provides the addresses and the
    /// secret.
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        default_value = "127.0.0.1:10001",
        global = true
    )]
    pub(crate) registry: String,
    /// File with the client secret, or with the credential of an identity [default:
    /// eggsfs/<host>_<port>.secret in ~/.config].
    #[arg(long, env = "EGGS_SECRET_FILE", value_name = "FILE", global = true)]
    pub(crate) secret_file: Option<PathBuf>,
    /// File with the cluster secret (secret/cluster in the directory of eggsrun). Only commands
    /// that need operator rights read it.
    #[arg(
        long,
        env = "EGGS_CLUSTER_SECRET_FILE",
        value_name = "FILE",
        global = true
    )]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// Fail an operation if the cluster has not answered within DURATION.
    #[arg(long, value_name = "DURATION", default_value = "30s", global = true)]
    #[arg(value_parser = parse_within(parse_duration, "1s"..="2m"))]
    pub(crate) timeout: Duration,
    /// Which metadata replicas serve reads: `leader` or `any`. With both, a read sees every change
    /// that was acknowledged before it began.
    #[arg(long, value_name = "REPLICAS", default_value_t = ReadFrom::Leader, global = true)]
    pub(crate) read_from: ReadFrom,
    /// Cache file content in this local directory. Processes of one user can share it.
    #[arg(long, env = "EGGS_CACHE", value_name = "DIR", global = true)]
    pub(crate) cache: Option<PathBuf>,
    /// Maximum size of the cache, from 16M to 16T [default: what it had before, or 10G].
    #[arg(long, value_name = "SIZE", value_parser = parse_size, global = true)]
    pub(crate) cache_size: Option<u64>,
    /// Print JSON instead of text.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Print the latency of each request, by server and step, to standard error. The servers log
    /// the trace ID that is printed.
    #[arg(long, global = true)]
    pub(crate) trace: bool,
    /// Whether reads count as uses of their files. Those of backups and mirrors do not.
    #[arg(skip)]
    pub(crate) reports_reads: bool,
}

/// Whether a verb connects with the cluster secret, which grants all rights of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretUse {
    /// The verb runs with a client's rights, even if the environment names the cluster secret.
    Unused,
    /// The verb uses the cluster secret if it is given.
    Optional,
    /// A missing cluster secret is a usage error.
    Required,
}

impl GlobalOptions {
    pub(crate) const fn format(&self) -> OutputFormat {
        if self.json {
            OutputFormat::Json
        } else {
            OutputFormat::Text
        }
    }

    /// Keeps the cluster secret only for a verb that uses it.
    pub(crate) fn select_secret(&mut self, secret_use: SecretUse) -> Result<(), VerbFailure> {
        match secret_use {
            SecretUse::Unused => self.cluster_secret_file = None,
            SecretUse::Required if self.cluster_secret_file.is_none() => {
                return Err(VerbFailure::usage(
                    "this command needs the cluster secret; give it with --cluster-secret-file",
                ));
            }
            SecretUse::Required | SecretUse::Optional => {}
        }
        Ok(())
    }

    /// Takes the registry from the text of [`CLUSTER_FILE`], and with it the file of the secret.
    pub(crate) fn use_host_cluster(&mut self, text: &str) {
        // The last line counts, as for a shell.
        let value = |key: &str| {
            let found = text.lines().rev().find_map(|line| line.strip_prefix(key));
            found.map(|value| value.trim().trim_matches(['"', '\'']))
        };
        if let Some(registry) = value("EGGS_REGISTRY=") {
            registry.clone_into(&mut self.registry);
            let secret = value("EGGS_SECRET_FILE=").map(PathBuf::from);
            // Mostly only root can read it. Other users keep theirs in `~/.config`.
            let secret = secret.filter(|path| File::open(path).is_ok());
            self.secret_file = self.secret_file.take().or(secret);
        }
    }
}
