//! Verbs for policies and retention locks.

use std::ffi::OsString;

use clap::{Args, Subcommand};

use crate::format::policy::{ExtentRows, PolicyName, parse_age, parse_keep, parse_rows};
use crate::format::size::{parse_count, parse_size};
use crate::format::time::{PointInTime, parse_span, parse_when};

/// What to do with policies.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyVerb {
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
    },
}

/// A policy to be set.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyValue {
    /// How long old versions are kept.
    Snapshot {
        /// How long after removal or replacement, as in 10s, 5m, 12h, 30d; `forever`.
        #[arg(long, value_parser = parse_keep, default_value = "forever")]
        keep: RetentionTime,
        /// At most this many old versions of a name.
        #[arg(long)]
        versions: Option<u32>,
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
pub(crate) struct RetentionTime(pub(crate) Option<u64>);

/// What to do with retention locks and old versions.
#[derive(Debug, Subcommand)]
pub(crate) enum RetentionVerb {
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
    },
    /// Announce the end of a lock. The same command removes the lock one whole period later.
    Unlock {
        /// The directory, as `list` shows it.
        path: OsString,
    },
    /// Show all retention locks.
    List,
    /// Erase old versions of a file for good, unless a lock protects them.
    Purge(PurgeArguments),
}

/// Which old versions to erase.
#[derive(Debug, Args)]
pub(crate) struct PurgeArguments {
    /// The path that the file has or had.
    pub(crate) path: OsString,
    /// Only the version that had the name at this time, not all old ones; as for `cat`.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    pub(crate) version: Option<PointInTime>,
    /// Erase them. Without this option, the command only lists them.
    #[arg(long)]
    pub(crate) apply: bool,
}

/// Of `xattr`.
#[derive(Debug, Subcommand)]
pub(crate) enum XattrVerb {
    /// Show all of them.
    List {
        /// A file or directory.
        path: OsString,
    },
    /// Print the value of one.
    Get {
        /// A file or directory.
        path: OsString,
        /// As in user.origin.
        name: OsString,
    },
    /// Set one.
    Set {
        /// Refuse if it is there.
        #[arg(long, conflicts_with = "replace")]
        create: bool,
        /// Refuse if it is not there.
        #[arg(long)]
        replace: bool,
        /// A file or directory.
        path: OsString,
        /// As in user.origin.
        name: OsString,
        /// Its value, up to 64 KiB.
        value: OsString,
    },
    /// Remove one.
    Remove {
        /// A file or directory.
        path: OsString,
        /// As in user.origin.
        name: OsString,
    },
}

/// What to do with quotas.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaVerb {
    /// Limit everything below a directory. Replaces all limits that it had.
    Set {
        /// The directory.
        path: OsString,
        /// Most bytes of files, as in 10T.
        #[arg(long, value_name = "SIZE", value_parser = parse_size, required_unless_present = "files")]
        bytes: Option<u64>,
        /// Count the bytes of old versions, too. Deleting then makes no room until they expire.
        #[arg(long, requires = "bytes")]
        count_old: bool,
        /// Most files, symlinks and directories, as in 1M for a million.
        #[arg(long, value_name = "NUMBER", value_parser = parse_count)]
        files: Option<u64>,
    },
    /// Show the quotas that limit a directory, its own and those above it.
    Show {
        /// The directory.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Remove the quota of a directory.
    Clear {
        /// The directory.
        #[arg(required_unless_present = "removed")]
        path: Option<OsString>,
        /// Remove the quotas of all directories that were removed.
        #[arg(long, conflicts_with = "path")]
        removed: bool,
    },
    /// Show all quotas of the cluster.
    List,
}
