//! The verbs that work with files and directories, one per file.

pub(crate) mod args;
mod cat;
mod cp;
mod du;
mod find;
mod get;
mod get_tree;
mod history;
mod ln;
mod ls;
mod mkdir;
mod mv;
pub(crate) mod policy;
mod policy_list;
mod purge;
mod put;
mod put_tree;
mod quota;
mod retention;
mod rm;
mod snapshots;
mod stat;
mod sync;
mod transient_files;
mod tree;
mod undelete;
mod write;
mod xattr;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Subcommand;
use eggs_proto::InodeKind;
use glob::Pattern;

use crate::args::SecretUse;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::policy::PolicyName;
use crate::format::size::parse_size;
use crate::format::time::{PointInTime, parse_when};
use args::{PolicyValue, PolicyVerb, QuotaVerb, RetentionVerb, XattrVerb};

/// The kinds of `find --type`.
fn parse_kind(text: &str) -> Result<InodeKind, &'static str> {
    match text {
        "f" => Ok(InodeKind::File),
        "d" => Ok(InodeKind::Directory),
        "l" => Ok(InodeKind::Symlink),
        _ => Err("give f, d or l"),
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum FileVerb {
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
    /// Older spelling of `put`, with the path first.
    #[command(name = "copy_into", alias = "copy-into")]
    CopyInto {
        /// The new path.
        path: OsString,
        /// The local file; `-` for the standard input.
        local: PathBuf,
    },
}

impl FileVerb {
    pub(crate) const fn secret_use(&self) -> SecretUse {
        match self {
            Self::Retention(_) | Self::Quota(QuotaVerb::Set { .. } | QuotaVerb::Clear { .. }) => {
                SecretUse::Required
            }
            Self::Policy(
                PolicyVerb::Set {
                    policy: PolicyValue::Snapshot { .. },
                    ..
                }
                | PolicyVerb::Clear {
                    kind: PolicyName::Snapshot,
                    ..
                },
            ) => SecretUse::Optional,
            _ => SecretUse::Unused,
        }
    }

    pub(crate) async fn run(self, context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
        match self {
            Self::Ls { long, path } => {
                let detail = if long {
                    ls::ListDetail::Long
                } else {
                    ls::ListDetail::Names
                };
                ls::run(context, &path, detail).await
            }
            Self::Cat { version, paths } => cat::run(context, &paths, version).await,
            Self::Put {
                recursive: true,
                delete,
                local,
                path,
                ..
            } => put_tree::run(context, &local, &path, delete.into()).await,
            Self::Put {
                local,
                path,
                part_size,
                ..
            } => {
                put::run(
                    &VerbContext {
                        part_bytes: part_size.unwrap_or(context.part_bytes),
                        ..context.clone()
                    },
                    &local,
                    &path,
                )
                .await
            }
            Self::CopyInto { path, local } => put::run(context, &local, &path).await,
            Self::Get {
                recursive: true,
                delete,
                path,
                local,
                ..
            } => get_tree::run(context, &path, &local, delete.into()).await,
            Self::Get {
                version,
                path,
                local,
                ..
            } => get::run(context, &path, version, &local).await,
            Self::Sync {
                delete,
                source,
                target,
            } => sync::run(context, (&source, &target), delete.into()).await,
            Self::Cp {
                recursive,
                source,
                target,
            } => cp::run(context, (&source, &target), recursive).await,
            Self::Find {
                name,
                kind,
                size_min,
                since,
                path,
            } => {
                let wanted = find::FindFilter {
                    name,
                    kind,
                    size_min,
                    since,
                };
                find::run(context, &path, &wanted).await
            }
            Self::Tree { depth, path } => tree::run(context, &path, depth).await,
            Self::Write {
                path,
                text,
                newline,
            } => write::run(context, &path, text, newline.into()).await,
            Self::Mkdir { parents, paths } => mkdir::run(context, &paths, parents.into()).await,
            Self::Rm {
                recursive,
                force,
                paths,
            } => {
                let options = rm::RemoveOptions { recursive, force };
                rm::run(context, &paths, options).await
            }
            Self::Mv {
                no_clobber,
                exchange,
                source,
                target,
            } => {
                let replace = mv::replace(no_clobber, exchange);
                mv::run(context, &source, &target, replace).await
            }
            Self::Stat { dereference, path } => stat::run(context, &path, dereference).await,
            Self::Ln {
                symbolic,
                target,
                path,
            } => ln::run(context, &target, &path, symbolic).await,
            Self::Policy(verb) => policy::run(context, verb).await,
            Self::Retention(verb) => retention::run(context, verb).await,
            Self::Quota(verb) => quota::run(context, verb).await,
            Self::Xattr(verb) => xattr::run(context, verb).await,
            Self::Snapshots { path } => snapshots::run(context, &path).await,
            Self::History { path } => history::run(context, &path).await,
            Self::Undelete {
                recursive,
                name,
                version,
                deleted_after,
                replace,
                dry_run,
                path,
            } => {
                let options = undelete::UndeleteOptions {
                    depth: undelete::UndeleteDepth::of(recursive),
                    name,
                    version,
                    deleted_after,
                    replace: undelete::replace(replace),
                    intent: undelete::intent(dry_run),
                };
                undelete::run(context, &path, options).await
            }
            Self::TransientFiles => transient_files::run(context).await,
            Self::Du { path } => du::run(context, &path).await,
        }
    }
}
