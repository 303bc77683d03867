//! Verbs for policies and retention locks.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};

use super::settings::OperatorSecret;
use crate::format::policy::{ExtentRows, PolicyName, parse_age, parse_keep, parse_rows};
use crate::format::size::parse_size;
use crate::format::time::{PointInTime, parse_span, parse_when};

/// What to do with policies.
#[derive(Debug, Subcommand)]
pub enum PolicyVerb {
    /// Show all policies that are set on any directory.
    List,
    /// Show the policies that apply, and which are set on the directory itself.
    Get {
        /// The directory.
        path: OsString,
    },
    /// Set a policy for a directory and everything below it.
    Set {
        /// The directory.
        path: OsString,
        /// The policy.
        #[command(subcommand)]
        policy: PolicyValue,
    },
    /// Inherit a policy again.
    Clear {
        /// The directory.
        path: OsString,
        /// Which.
        kind: PolicyName,
        /// File with the cluster secret. Only a shorter retention of old versions needs it.
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: Option<PathBuf>,
    },
}

/// A policy to be set.
#[derive(Debug, Subcommand)]
pub enum PolicyValue {
    /// How long old versions are kept.
    Snapshot {
        /// How long after removal or replacement, as in 10s, 5m, 12h, 30d; `forever`.
        #[arg(long, value_parser = parse_keep, default_value = "forever")]
        keep: RetentionTime,
        /// At most this many old versions of a name.
        #[arg(long)]
        versions: Option<u32>,
        /// File with the cluster secret. Only a shorter retention of old versions needs it.
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: Option<PathBuf>,
    },
    /// Erasure scheme by extent size.
    Extent {
        /// As in 64K=1+4,1M=4+4,20M=10+4.
        #[arg(value_parser = parse_rows)]
        rows: ExtentRows,
    },
    /// Class of disk by extent size.
    Class {
        /// Extents up to this size go to flash, as in 1M.
        #[arg(value_parser = parse_size)]
        flash_max: u64,
    },
    /// When files move from flash to hard disks.
    Hdd {
        /// How long after their creation, as in 12h, 30d; `never`.
        #[arg(long, value_name = "AGE", value_parser = parse_age)]
        after: RetentionTime,
    },
    /// How mounts let programs change files.
    Edit {
        /// What programs may do to a file that has content.
        state: crate::format::policy::EditState,
    },
    /// When FUSE mounts make new files and changes of names durable.
    Durability {
        /// The call that waits for it.
        at: crate::format::policy::DurableAt,
    },
    /// Data bytes of one stripe.
    Stripe {
        /// As in 1M.
        #[arg(value_parser = parse_size)]
        size: u64,
    },
    /// Largest file that is kept in the metadata.
    Inline {
        /// As in 4K.
        #[arg(value_parser = parse_size)]
        size: u64,
    },
}

/// How long files are kept, in milliseconds; `None` for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionTime(pub Option<u64>);

impl PolicyVerb {
    pub(crate) fn cluster_secret_file(&self) -> Option<&Path> {
        match self {
            Self::Set {
                policy:
                    PolicyValue::Snapshot {
                        cluster_secret_file,
                        ..
                    },
                ..
            }
            | Self::Clear {
                kind: PolicyName::Snapshot,
                cluster_secret_file,
                ..
            } => cluster_secret_file.as_deref(),
            Self::List | Self::Get { .. } | Self::Set { .. } | Self::Clear { .. } => None,
        }
    }
}

/// What to do with retention locks and old versions.
#[derive(Debug, Subcommand)]
pub enum RetentionVerb {
    /// Keep all old versions below a directory for a period that no operator can shorten. Files
    /// there can no longer be changed in place.
    Lock {
        /// The directory.
        path: OsString,
        /// How long after removal or replacement, as in 12h, 30d; at most 100 years.
        #[arg(long, value_name = "PERIOD", value_parser = parse_span)]
        keep: u64,
        /// Confirm that the lock cannot be removed before one whole period has passed.
        #[arg(long, required = true)]
        yes: bool,
        /// The cluster secret.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Announce the end of a lock. The same command removes the lock one whole period later.
    Unlock {
        /// The directory, as `list` shows it.
        path: OsString,
        /// The cluster secret.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Show all retention locks.
    List {
        /// The cluster secret.
        #[command(flatten)]
        secret: OperatorSecret,
    },
    /// Erase old versions of a file for good, unless a lock protects them.
    Purge(PurgeArguments),
}

/// Which old versions to erase.
#[derive(Debug, Args)]
pub struct PurgeArguments {
    /// The path that the file has or had.
    pub path: OsString,
    /// Only the version that had the name at this time, not all old ones; as for `cat`.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    pub version: Option<PointInTime>,
    /// Erase them. Without this option, the command only lists them.
    #[arg(long)]
    pub apply: bool,
    /// The cluster secret.
    #[command(flatten)]
    pub secret: OperatorSecret,
}

impl RetentionVerb {
    pub(crate) fn cluster_secret_file(&self) -> &Path {
        match self {
            Self::Lock { secret, .. }
            | Self::Unlock { secret, .. }
            | Self::List { secret }
            | Self::Purge(PurgeArguments { secret, .. }) => &secret.cluster_secret_file,
        }
    }
}
