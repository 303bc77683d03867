//! Verbs that change the settings of the cluster.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use eggs_proto::settings::{BYTE_RATE_MIN, PAUSE_MS_MAX, REQUEST_RATE_MIN};
use eggs_proto::work::WorkKind;

use crate::format::size::{parse_count, parse_size};
use crate::format::time::parse_span;

/// The option of verbs that need the cluster secret.
#[derive(Clone, Debug, Args)]
pub struct OperatorSecret {
    /// File with the cluster secret (secret/cluster in the directory of eggsrun).
    #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
    pub cluster_secret_file: PathBuf,
}

/// A rate per second, or none.
#[derive(Clone, Copy, Debug)]
pub struct GivenRate(pub Option<u64>);

/// How to list damaged files.
#[derive(Clone, Copy, Debug, Args)]
pub struct DamageListing {
    /// List at most so many files, and only count the others.
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000)]
    pub limit: usize,
}

/// What to do with background work.
#[derive(Clone, Debug, Subcommand)]
pub enum GcVerb {
    /// Show the rate of all background work, the time left, and files with lost blocks.
    Status,
    /// List unreadable and endangered files by path, the worst first.
    Damaged(DamageListing),
    /// Verify the blocks of a file, a tree or a disk now, and repair the damaged ones.
    Scrub {
        /// A file, a directory, or a disk as `disk list` shows it.
        #[arg(value_name = "PATH|DISK")]
        target: OsString,
        /// How to list the files that stay damaged.
        #[command(flatten)]
        listing: DamageListing,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Stop one kind of work for some time.
    Pause {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
        /// The work goes on by itself after this time, at most 30d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = parse_pause)]
        ms: u64,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// End a pause.
    Resume {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Make one kind of work slower or faster than the options of eggsgc say.
    Throttle {
        /// `repair`, `balance`, `scrub` or `convert`.
        work: WorkKind,
        /// Bytes per second for each collector, such as 50M; `default` returns to the options.
        #[arg(value_parser = |text: &str| parse_bandwidth(text, "default"))]
        rate: GivenRate,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Store old files with the scheme and class that the policies of their directories give now.
    Convert(ConvertArguments),
}

/// Which files to convert.
#[derive(Clone, Debug, Args)]
pub struct ConvertArguments {
    /// A file, or a directory with all below it. Without it, list the conversions under way.
    pub path: Option<OsString>,
    /// Start the conversion. Without this option, only show what would be converted.
    #[arg(long, requires = "path")]
    pub apply: bool,
    /// End the conversion. Converted files stay so.
    #[arg(long, requires = "path", conflicts_with = "apply")]
    pub cancel: bool,
    /// Only operators may do this.
    #[command(flatten)]
    pub secret: OperatorSecret,
}

/// What to do with the audit log.
#[derive(Clone, Debug, Subcommand)]
pub enum AuditVerb {
    /// Begin to log the changes below a directory.
    Watch {
        /// The directory.
        path: OsString,
        /// Also log which clients read files and list directories.
        #[arg(long)]
        reads: bool,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Stop that.
    Unwatch {
        /// The directory as `audit list` shows it.
        path: OsString,
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Show the watched directories.
    List {
        /// Only operators may do this.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Read logs of eggsshard and eggscdc from standard input, and print their changes with paths.
    Show,
}

/// New limits of an identity. One that is not given stays.
#[derive(Clone, Debug, Args)]
pub struct LimitArguments {
    /// The identity.
    pub name: String,
    /// Requests for metadata per second, such as 500 or 2K; or `none`.
    #[arg(long, value_name = "NUMBER", value_parser = parse_requests, required_unless_present = "bandwidth")]
    pub requests: Option<GivenRate>,
    /// Bytes of content per second, read and written, such as 100M; or `none`.
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| parse_bandwidth(text, "none"))]
    pub bandwidth: Option<GivenRate>,
    /// Only operators may do this.
    #[command(flatten)]
    pub secret: OperatorSecret,
}

impl GcVerb {
    pub(crate) fn cluster_secret_file(&self) -> Option<&Path> {
        match self {
            Self::Status | Self::Damaged(_) => None,
            Self::Pause { secret, .. }
            | Self::Scrub { secret, .. }
            | Self::Resume { secret, .. }
            | Self::Convert(ConvertArguments { secret, .. })
            | Self::Throttle { secret, .. } => Some(&secret.cluster_secret_file),
        }
    }
}

impl AuditVerb {
    pub(crate) fn cluster_secret_file(&self) -> Option<&Path> {
        match self {
            Self::Show => None,
            Self::Watch { secret, .. } | Self::Unwatch { secret, .. } | Self::List { secret } => {
                Some(&secret.cluster_secret_file)
            }
        }
    }
}

fn parse_pause(text: &str) -> Result<u64, String> {
    match parse_span(text)? {
        ms @ 1..=PAUSE_MS_MAX => Ok(ms),
        _ => Err("a pause lasts from 1s to 30d".into()),
    }
}

fn parse_bandwidth(text: &str, unset: &str) -> Result<GivenRate, String> {
    match parse_size(text.trim_end_matches("/s")) {
        Ok(rate @ BYTE_RATE_MIN..) => Ok(GivenRate(Some(rate))),
        _ if text == unset => Ok(GivenRate(None)),
        _ => Err(format!("give at least 100K, or `{unset}`")),
    }
}

fn parse_requests(text: &str) -> Result<GivenRate, String> {
    match parse_count(text.trim_end_matches("/s")) {
        Ok(rate @ REQUEST_RATE_MIN..) => Ok(GivenRate(Some(rate))),
        _ if text == "none" => Ok(GivenRate(None)),
        _ => Err(format!("give at least {REQUEST_RATE_MIN}, or `none`")),
    }
}
