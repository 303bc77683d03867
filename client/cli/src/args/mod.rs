//! The command line.

mod clock;
mod dashboard;
mod policy;
mod settings;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use eggs_client::ReadFrom;
use eggs_proto::{BlockServiceId, InodeKind, NodeId, ServiceState};
use glob::Pattern;

use crate::format::disk::{parse_service, parse_state};
use crate::format::size::{parse_count, parse_size};
use crate::format::time::{PointInTime, parse_when};
use crate::host_cluster::CLUSTER_FILE;
use crate::kernel::KernelVerb;
use crate::meta::MetaVerb;
use crate::verbs::{AuthorityVerb, SecretVerb};
pub use clock::ClockVerb;
pub use dashboard::{MetricsTokenVerb, SignInArguments};
pub use policy::{PolicyValue, PolicyVerb, PurgeArguments, RetentionTime, RetentionVerb};
pub use settings::{AuditVerb, ConvertArguments, GcVerb, LimitArguments, OperatorSecret};

/// Works with the files of an EggsFS cluster.
///
/// Paths begin at the root of the file system; the leading `/` may be left out.
///
/// Exit codes: 0 fine, 1 failed, 2 usage, 3 partly done, 4 the cluster is degraded (`status`,
/// `fsck`), 5 the cluster cannot be reached.
#[derive(Debug, Parser)]
#[command(name = "eggscli", version, max_term_width = 100)]
pub struct Args {
    /// Registry addresses, separated by commas; the others are learned from the cluster. Without
    /// it, those of /etc/eggsfs/cluster.conf, with its secret, if that file exists.
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        default_value = "127.0.0.1:10001",
        global = true
    )]
    pub registry: String,
    /// File with the client secret, or with the credential of an identity [default:
    /// eggsfs/<host>_<port>.secret in ~/.config].
    #[arg(long, env = "EGGS_SECRET_FILE", value_name = "FILE", global = true)]
    pub secret_file: Option<PathBuf>,
    /// Seconds after which an operation that gets no answer is given up.
    #[arg(long, value_name = "SECONDS", default_value_t = 30, global = true,
          value_parser = clap::value_parser!(u64).range(1..=120))]
    pub timeout: u64,
    /// Which replicas of the metadata answer reads: `leader` or `any`. Either way a read sees every
    /// change that was acknowledged before.
    #[arg(long, value_name = "REPLICAS", default_value_t = ReadFrom::Leader, global = true)]
    pub read_from: ReadFrom,
    /// Keep content that is read in this directory on a local disk, for the next time. While
    /// another process has it, reads go on without.
    #[arg(long, env = "EGGS_CACHE", value_name = "DIR", global = true)]
    pub cache: Option<PathBuf>,
    /// Most bytes that --cache takes, 16M to 16T; another size than before begins anew.
    #[arg(long, value_name = "SIZE", default_value = "10G", value_parser = parse_size, global = true)]
    pub cache_size: u64,
    /// Print JSON instead of text.
    #[arg(long, global = true)]
    pub json: bool,
    /// Print to the standard error where the time went: each request, each server, and what it did.
    /// Servers log the printed id.
    #[arg(long, global = true)]
    pub trace: bool,
    /// What to do.
    #[command(subcommand)]
    pub verb: CliVerb,
}

impl Args {
    /// Reads the command line, the environment and the host's `cluster.conf`. Exits after wrong
    /// usage.
    pub fn of_this_process() -> Self {
        let matches = Self::command().get_matches();
        let mut args = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        if matches.value_source("registry") == Some(ValueSource::DefaultValue)
            && let Ok(text) = std::fs::read_to_string(CLUSTER_FILE)
        {
            args.use_host_cluster(&text);
        }
        args
    }

    /// The cluster secret, for what only servers may do: it gives all rights of a server.
    pub(crate) fn cluster_secret_file(&self) -> Option<&Path> {
        if let CliVerb::Fsck {
            repair: true,
            cluster_secret_file,
            ..
        } = &self.verb
        {
            return cluster_secret_file.as_deref();
        }
        if let CliVerb::Meta {
            cluster_secret_file,
            ..
        } = &self.verb
        {
            return cluster_secret_file.as_deref();
        }
        if let CliVerb::SignIn(arguments) = &self.verb {
            return arguments.cluster_secret_file.as_deref();
        }
        if let CliVerb::MetricsToken(verb) = &self.verb {
            return Some(verb.cluster_secret_file());
        }
        if let CliVerb::Policy(verb) = &self.verb {
            return verb.cluster_secret_file();
        }
        if let CliVerb::Retention(verb) = &self.verb {
            return Some(verb.cluster_secret_file());
        }
        if let CliVerb::Gc(verb) = &self.verb {
            return verb.cluster_secret_file();
        }
        if let CliVerb::Audit(verb) = &self.verb {
            return verb.cluster_secret_file();
        }
        if let CliVerb::Authority(verb) = &self.verb {
            return Some(verb.cluster_secret_file());
        }
        if let CliVerb::Identity(verb) = &self.verb {
            return Some(verb.cluster_secret_file());
        }
        if let CliVerb::Quota(
            QuotaVerb::Set {
                cluster_secret_file,
                ..
            }
            | QuotaVerb::Clear {
                cluster_secret_file,
                ..
            },
        ) = &self.verb
        {
            return Some(cluster_secret_file);
        }
        if let CliVerb::Clock(verb) = &self.verb {
            return verb.cluster_secret_file();
        }
        if let CliVerb::Upgrade(UpgradeVerb::Finish {
            cluster_secret_file,
            ..
        }) = &self.verb
        {
            return Some(cluster_secret_file);
        }
        let CliVerb::Disk(verb) = &self.verb else {
            return None;
        };
        match verb {
            DiskVerb::List => None,
            DiskVerb::Set {
                cluster_secret_file,
                ..
            }
            | DiskVerb::Drain {
                cluster_secret_file,
                ..
            } => Some(cluster_secret_file),
        }
    }
}

/// The kinds of `find --type`.
fn parse_kind(text: &str) -> Result<InodeKind, &'static str> {
    match text {
        "f" => Ok(InodeKind::File),
        "d" => Ok(InodeKind::Directory),
        "l" => Ok(InodeKind::Symlink),
        _ => Err("give f, d or l"),
    }
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum CliVerb {
    /// List a directory, or show a file.
    Ls {
        /// Kind, mode, owner, size and time as well.
        #[arg(short, long)]
        long: bool,
        /// What to list.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Print the content of files.
    Cat {
        /// What the paths stood for at this time, as in 2026-11-22T15:04:05.123Z, @1795359845123,
        /// or 10m for ten minutes ago; see `history`.
        #[arg(long, value_name = "TIME", value_parser = parse_when)]
        version: Option<PointInTime>,
        /// The files.
        #[arg(required = true)]
        paths: Vec<OsString>,
    },
    /// Copy a local file into the cluster, replacing what is there.
    Put {
        /// What is in a local directory, into a directory that is made if it is missing. Files that
        /// are there with the same size and time stay, so a copy that was interrupted goes on where
        /// it was.
        #[arg(short, long)]
        recursive: bool,
        /// With -r: also remove what the local directory lacks, so that the copy is exact. The
        /// snapshot policy keeps it for a while.
        #[arg(long, requires = "recursive")]
        delete: bool,
        /// Upload a file of twice this size in hidden parts, so that the same command continues
        /// after an interruption; 0 for never [default: 1000M].
        #[arg(long, value_name = "SIZE", value_parser = parse_size)]
        part_size: Option<u64>,
        /// The local file; `-` for the standard input.
        local: PathBuf,
        /// The new path; a directory, or a path that ends with `/`, to put it there under its own
        /// name.
        path: OsString,
    },
    /// Bring a copy of a directory up to date, like `put -r` and `get -r`. Files with the same size
    /// and time stay.
    Sync {
        /// Also remove what the source lacks.
        #[arg(long)]
        delete: bool,
        /// A local directory, or `eggsfs:PATH`.
        source: OsString,
        /// `eggsfs:PATH`, or a local directory.
        target: OsString,
    },
    /// Copy a file out of the cluster, replacing what is there.
    Get {
        /// What is in a directory, into a local directory that is made if it is missing; as for
        /// `put`.
        #[arg(short, long, conflicts_with = "version")]
        recursive: bool,
        /// With -r: also remove local files that the directory of the cluster lacks, so that the
        /// copy is exact.
        #[arg(long, requires = "recursive")]
        delete: bool,
        /// What the path stood for at this time; as for `cat`.
        #[arg(long, value_name = "TIME", value_parser = parse_when)]
        version: Option<PointInTime>,
        /// The file.
        path: OsString,
        /// The local path, or a local directory; `-` for the standard output.
        local: PathBuf,
    },
    /// Copy within the cluster, replacing files that are there. Large files take no more space on
    /// the disks where that is possible.
    Cp {
        /// What is in a directory, into a directory that is made if it is missing; as for `put`.
        #[arg(short, long)]
        recursive: bool,
        /// What to copy.
        source: OsString,
        /// The new path; a directory, or a path that ends with `/`, to copy it there under its own
        /// name.
        target: OsString,
    },
    /// Print the paths below a directory; only those for which everything that is asked for is so.
    Find {
        /// The name fits this pattern: `*` is any text, `?` any character.
        #[arg(long, value_name = "PATTERN", value_parser = Pattern::new)]
        name: Option<Pattern>,
        /// `f` for files, `d` for directories, `l` for symlinks.
        #[arg(long = "type", value_name = "KIND", value_parser = parse_kind)]
        kind: Option<InodeKind>,
        /// At least this size, as in 100M.
        #[arg(long, value_name = "SIZE", value_parser = parse_size)]
        size_min: Option<u64>,
        /// Changed since this time; as for `cat --version`.
        #[arg(long, value_name = "TIME", value_parser = parse_when)]
        since: Option<PointInTime>,
        /// Where to look.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Print a directory as a tree, with the sizes of files.
    Tree {
        /// Print so many levels.
        #[arg(long, value_name = "LEVELS", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
        depth: u32,
        /// Where to begin.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Make a file with this text, replacing what is there.
    #[command(alias = "echo_into")]
    Write {
        /// The file.
        path: OsString,
        /// Its content.
        text: OsString,
        /// End the content with a line feed.
        #[arg(long)]
        newline: bool,
    },
    /// Make directories.
    Mkdir {
        /// Missing parents as well; no complaint about directories that exist.
        #[arg(short, long)]
        parents: bool,
        /// The directories.
        #[arg(required = true)]
        paths: Vec<OsString>,
    },
    /// Remove files, symlinks and empty directories. Until its snapshot policy says otherwise, what
    /// was removed is kept.
    Rm {
        /// Directories with everything in them.
        #[arg(short, long)]
        recursive: bool,
        /// No complaint about what does not exist.
        #[arg(short, long)]
        force: bool,
        /// What to remove.
        #[arg(required = true)]
        paths: Vec<OsString>,
    },
    /// Rename or move, replacing a file that is there.
    Mv {
        /// Refuse if the new path is taken.
        #[arg(short, long, conflicts_with = "exchange")]
        no_clobber: bool,
        /// Let both paths change places.
        #[arg(long)]
        exchange: bool,
        /// The old path.
        source: OsString,
        /// The new path, or a directory to move it to.
        target: OsString,
    },
    /// Show everything about a path: inode, shard, times, extents, blocks and where they are,
    /// policies.
    Stat {
        /// Show a symlink's target instead of the symlink.
        #[arg(short = 'L', long)]
        dereference: bool,
        /// What to show.
        path: OsString,
    },
    /// Give a file another name, or make a symlink with `-s`.
    Ln {
        /// Make a symlink.
        #[arg(short, long)]
        symbolic: bool,
        /// The file, or with `-s` where the symlink points.
        target: OsString,
        /// The new name.
        path: OsString,
    },
    /// Show or change how a directory keeps its files.
    #[command(subcommand)]
    Policy(PolicyVerb),
    /// Lock the retention of old versions, or purge old versions.
    #[command(subcommand)]
    Retention(RetentionVerb),
    /// Show or change how much fits into a directory.
    #[command(subcommand)]
    Quota(QuotaVerb),
    /// Show or change extended attributes.
    #[command(subcommand)]
    Xattr(XattrVerb),
    /// Help the kernel client with its credential and its connections. `mount.eggsfs` runs this.
    #[command(subcommand)]
    Kernel(KernelVerb),
    /// Show old versions of what is or was in a directory.
    Snapshots {
        /// The directory.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Show all versions of a path, also of one that was removed.
    History {
        /// The path.
        path: OsString,
    },
    /// Bring back what was removed or replaced.
    Undelete {
        /// Also everything that was in it; of a directory that is there, what was removed from it.
        #[arg(short, long)]
        recursive: bool,
        /// Another name for it, in the same directory.
        #[arg(long = "as", value_name = "NAME")]
        name: Option<OsString>,
        /// The version that had the name at this time, not the newest; as for `cat`.
        #[arg(long, value_name = "TIME", value_parser = parse_when)]
        version: Option<PointInTime>,
        /// Only what was removed at this time or later.
        #[arg(long, value_name = "TIME", value_parser = parse_when)]
        deleted_after: Option<PointInTime>,
        /// Replace a file that has the name now; it becomes an old version.
        #[arg(long)]
        replace: bool,
        /// Only show what would come back.
        #[arg(short = 'n', long)]
        dry_run: bool,
        /// The path it had.
        path: OsString,
    },
    /// Show files that are being written, drafts, and files that were given up.
    #[command(name = "transient-files", alias = "transient_files")]
    TransientFiles,
    /// Count what is below a path, and what old versions in it hold. Changes are seen within
    /// seconds.
    Du {
        /// What to count.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Check the whole file system while it is in use; exit code 4 if it found damage that it did
    /// not repair.
    Fsck {
        /// Only what this one shard can see by itself.
        #[arg(long, value_name = "NUMBER")]
        shard: Option<u8>,
        /// Say what a repair would do.
        #[arg(long, conflicts_with = "repair")]
        dry_run: bool,
        /// Put right what can be computed from the rest, and give what has no name one in
        /// /lost+found. Look at what --dry-run says first. Needs the cluster secret.
        #[arg(long, requires = "cluster_secret_file")]
        repair: bool,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: Option<PathBuf>,
    },
    /// Show disks, set their state, empty them.
    #[command(subcommand)]
    Disk(DiskVerb),
    /// Show, pause and throttle the background work of the garbage collectors.
    #[command(subcommand)]
    Gc(GcVerb),
    /// Log every change below some directories, with the client that made it.
    #[command(subcommand)]
    Audit(AuditVerb),
    /// Show the cluster's health, processes and disks; exit code 4 unless it is healthy.
    Status,
    /// Find wrong clocks, and repair the dates that they have left.
    #[command(subcommand)]
    Clock(ClockVerb),
    /// Follow an upgrade of the servers, and finish it.
    #[command(subcommand)]
    Upgrade(UpgradeVerb),
    /// Look after the replicas of the metadata. Needs the cluster secret.
    Meta {
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(
            long,
            env = "EGGS_CLUSTER_SECRET_FILE",
            value_name = "FILE",
            global = true
        )]
        cluster_secret_file: Option<PathBuf>,
        /// Seconds to wait for one group to be moved.
        #[arg(long, value_name = "SECONDS", default_value_t = 600, global = true)]
        patience: u64,
        /// What to do.
        #[command(subcommand)]
        verb: MetaVerb,
    },
    /// Print a code with which a browser signs in to the dashboard, once and within ten minutes.
    SignIn(SignInArguments),
    /// Let Prometheus and scripts read metrics and status. Needs the cluster secret.
    #[command(subcommand)]
    MetricsToken(MetricsTokenVerb),
    /// Make and show the secret files of processes and clients.
    #[command(subcommand)]
    Secret(SecretVerb),
    /// Admit hosts, revoke credentials, and replace the authority. Needs the cluster secret.
    #[command(subcommand)]
    Authority(AuthorityVerb),
    /// Give restricted clients access to parts of the file system. Needs the cluster secret.
    #[command(subcommand)]
    Identity(IdentityVerb),
    /// Older spelling of `put`, with the path first.
    #[command(name = "copy_into", alias = "copy-into")]
    CopyInto {
        /// The new path.
        path: OsString,
        /// The local file; `-` for the standard input.
        local: PathBuf,
    },
}

/// What to do with an upgrade.
#[derive(Clone, Debug, Subcommand)]
pub enum UpgradeVerb {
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
}

/// What to do with extended attributes.
#[derive(Debug, Subcommand)]
pub enum DiskVerb {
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
}

/// Of `xattr`.
#[derive(Debug, Subcommand)]
pub enum XattrVerb {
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
pub enum QuotaVerb {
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// Show all quotas of the cluster.
    List,
}

/// What to do with identities.
#[derive(Debug, Subcommand)]
pub enum IdentityVerb {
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
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// Show all identities.
    List {
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// Make another credential with the same rights. Earlier ones stay valid until they expire.
    Renew {
        /// The identity.
        name: String,
        /// Days until the credential expires.
        #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u64).range(1..=3650))]
        days: u64,
        /// The file, which is replaced as a whole; for its owner alone.
        file: PathBuf,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
    /// Limit the requests and the bandwidth of an identity. Its clients share the limits.
    Limit(LimitArguments),
    /// Refuse all credentials that the identity has so far, and close its connections.
    Revoke {
        /// The identity.
        name: String,
        /// File with the cluster secret (secret/cluster in the directory of eggsrun).
        #[arg(long, env = "EGGS_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: PathBuf,
    },
}

impl IdentityVerb {
    pub(crate) fn cluster_secret_file(&self) -> &Path {
        match self {
            Self::Limit(arguments) => &arguments.secret.cluster_secret_file,
            Self::Issue {
                cluster_secret_file,
                ..
            }
            | Self::List {
                cluster_secret_file,
            }
            | Self::Renew {
                cluster_secret_file,
                ..
            }
            | Self::Revoke {
                cluster_secret_file,
                ..
            } => cluster_secret_file,
        }
    }
}
