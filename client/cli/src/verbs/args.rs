//! Arguments of the operator verbs.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use eggs_proto::settings::{BYTE_RATE_MIN, PAUSE_MS_MAX, REQUEST_RATE_MIN};
use eggs_proto::sign_in::{TOKEN_NAME_BYTES_MAX, is_token_name};
use eggs_proto::work::WorkKind;
use eggs_proto::{BlockServiceId, NodeId, ServiceState};

use crate::format::disk::{parse_service, parse_state};
use crate::format::size::{parse_count, parse_size};
use crate::format::time::parse_span;

/// What to do with an upgrade.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum UpgradeVerb {
    /// Show the versions of all processes, and what to do next.
    Status,
    /// Use the new formats, once every process has a version that knows them. Older versions cannot
    /// return after that, except with a backup.
    Finish {
        /// Do it. Without this option, the command only says what it would do.
        #[arg(long)]
        yes: bool,
        /// A process that is gone for good, as in blocks7; may be repeated. Its name is never used
        /// again.
        #[arg(long, value_name = "PROCESS")]
        gone: Vec<NodeId>,
    },
}

/// What to do with extended attributes.
#[derive(Debug, Subcommand)]
pub(crate) enum DiskVerb {
    /// Show all disks.
    List,
    /// Set the state of a disk: active, no_read, no_write, decommissioned.
    Set {
        /// The disk, as `list` shows it.
        #[arg(value_parser = parse_service)]
        service: BlockServiceId,
        /// Its new state.
        #[arg(value_parser = parse_state)]
        state: ServiceState,
    },
    /// Take disks out for good: their blocks are made again on others. Refused if these have no
    /// room for them.
    Drain {
        /// The disks, as `list` shows them.
        #[arg(required = true, value_parser = parse_service)]
        services: Vec<BlockServiceId>,
        /// No look at the room on other disks before.
        #[arg(long)]
        force: bool,
        /// Stay until they are empty.
        #[arg(long)]
        wait: bool,
    },
}

/// What to do with identities.
#[derive(Debug, Subcommand)]
pub(crate) enum IdentityVerb {
    /// Issue the credential of a new identity: for a host, a team or a job.
    Issue {
        /// Its name, for logs: letters, digits, dots, underscores and hyphens.
        name: String,
        /// A directory that it may use, with everything below; `:ro` at the end lets it only read.
        /// May be given several times.
        #[arg(long = "root", value_name = "PATH[:ro]", required = true)]
        roots: Vec<OsString>,
        /// A user that it acts as; without any, it may use all files. May be given several times.
        #[arg(long = "uid", value_name = "UID")]
        uids: Vec<u32>,
        /// A group of these users; without any, the groups with their numbers. May be given several
        /// times.
        #[arg(long = "gid", value_name = "GID", requires = "uids")]
        gids: Vec<u32>,
        /// Days until the credential expires.
        #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u64).range(1..=3650))]
        days: u64,
        /// Let the client renew the credential by itself until the identity is revoked.
        #[arg(long)]
        renewable: bool,
        /// A file that does not exist; for its owner alone.
        file: PathBuf,
    },
    /// Show all identities.
    List,
    /// Make another credential with the same rights. Earlier ones stay valid until they expire.
    Renew {
        /// The identity.
        name: String,
        /// Days until the credential expires.
        #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u64).range(1..=3650))]
        days: u64,
        /// The file, which is replaced as a whole; for its owner alone.
        file: PathBuf,
    },
    /// Limit the requests and the bandwidth of an identity. Its clients share the limits.
    Limit(LimitArguments),
    /// Refuse all credentials that the identity has so far, and close its connections.
    Revoke {
        /// The identity.
        name: String,
    },
}

/// What to do about clocks.
#[derive(Debug, Subcommand)]
pub(crate) enum ClockVerb {
    /// Show the date of the cluster and all wrong clocks; exit code 4 if a server has one.
    Status,
    /// Move dates to the present that were stored while the clocks of all hosts were ahead.
    Repair {
        /// Change the dates. Without it, the command only counts them.
        #[arg(long)]
        apply: bool,
    },
}

/// Where to sign in, and with which rights.
#[derive(Debug, Args)]
pub(crate) struct SignInArguments {
    /// Address of the dashboard, to print a link instead.
    #[arg(value_name = "URL")]
    pub(crate) dashboard: Option<String>,
}

/// What to do with tokens for metrics.
#[derive(Debug, Subcommand)]
pub(crate) enum MetricsTokenVerb {
    /// Print a new token. It is shown only now, and works until you revoke it.
    Issue {
        /// A name for the token, such as `prometheus`.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// List the names of all tokens.
    List,
    /// Revoke a token.
    Revoke {
        /// The name of the token.
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

fn parse_name(name: &str) -> Result<String, String> {
    if is_token_name(name) {
        return Ok(name.into());
    }
    Err(format!(
        "use 1 to {TOKEN_NAME_BYTES_MAX} letters, digits, dots, dashes or underscores"
    ))
}

/// A rate per second, or none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GivenRate(pub(crate) Option<u64>);

/// How to list damaged files.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DamageListing {
    /// List at most so many files, and only count the others.
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000)]
    pub(crate) limit: usize,
}

/// What to do with background work.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum GcVerb {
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
    },
    /// Stop one kind of work for some time.
    Pause {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
        /// The work goes on by itself after this time, at most 30d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = parse_pause)]
        ms: u64,
    },
    /// End a pause.
    Resume {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
    },
    /// Make one kind of work slower or faster than the options of eggsgc say.
    Throttle {
        /// `repair`, `balance`, `scrub` or `convert`.
        work: WorkKind,
        /// Bytes per second for each collector, such as 50M; `default` returns to the options.
        #[arg(value_parser = |text: &str| parse_bandwidth(text, "default"))]
        rate: GivenRate,
    },
    /// Store old files with the scheme and class that the policies of their directories give now.
    Convert(ConvertArguments),
}

/// Which files to convert.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConvertArguments {
    /// A file, or a directory with all below it. Without it, list the conversions under way.
    pub(crate) path: Option<OsString>,
    /// Start the conversion. Without this option, only show what would be converted.
    #[arg(long, requires = "path")]
    pub(crate) apply: bool,
    /// End the conversion. Converted files stay so.
    #[arg(long, requires = "path", conflicts_with = "apply")]
    pub(crate) cancel: bool,
}

/// What to do with the audit log.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AuditVerb {
    /// Begin to log the changes below a directory.
    Watch {
        /// The directory.
        path: OsString,
        /// Also log which clients read files and list directories.
        #[arg(long)]
        reads: bool,
    },
    /// Stop that.
    Unwatch {
        /// The directory as `audit list` shows it.
        path: OsString,
    },
    /// Show the watched directories.
    List,
    /// Read logs of eggsshard and eggscdc from standard input, and print their changes with paths.
    Show,
}

/// New limits of an identity. One that is not given stays.
#[derive(Clone, Debug, Args)]
pub(crate) struct LimitArguments {
    /// The identity.
    pub(crate) name: String,
    /// Requests for metadata per second, such as 500 or 2K; or `none`.
    #[arg(long, value_name = "NUMBER", value_parser = parse_requests, required_unless_present = "bandwidth")]
    pub(crate) requests: Option<GivenRate>,
    /// Bytes of content per second, read and written, such as 100M; or `none`.
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| parse_bandwidth(text, "none"))]
    pub(crate) bandwidth: Option<GivenRate>,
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
