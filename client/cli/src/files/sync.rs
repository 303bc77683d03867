//! `sync`: runs `put -r` or `get -r`, depending on which argument names the cluster.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use super::copying::TreeCopyArgs;
use super::paths::nonempty_path;
use super::{get, put};
use crate::context::VerbContext;
use crate::failure::VerbFailure;
use crate::output::VerbResult;

/// Update a copy of a directory, like `put -r` or `get -r`. Files with the same size and
/// modification time are skipped.
#[derive(Debug, clap::Args)]
pub(crate) struct SyncArgs {
    #[command(flatten)]
    pub(super) tree: TreeCopyArgs,
    /// A local directory, or `eggsfs:PATH`.
    #[arg(value_parser = nonempty_path())]
    source: OsString,
    /// `eggsfs:PATH`, or a local directory.
    #[arg(value_parser = nonempty_path())]
    target: OsString,
}

pub(super) async fn run(context: &VerbContext, args: SyncArgs) -> VerbResult {
    match (cluster_path(&args.source), cluster_path(&args.target)) {
        (None, Some(path)) => {
            let args = put::PutArgs {
                recursive: true,
                tree: args.tree,
                part_size: None,
                local: args.source.into(),
                path,
            };
            put::run(context, args).await
        }
        (Some(path), None) => {
            let args = get::GetArgs {
                recursive: true,
                tree: args.tree,
                version: None,
                path,
                local: args.target.into(),
            };
            get::run(context, args).await
        }
        (None, None) | (Some(_), Some(_)) => Err(VerbFailure::usage(
            "give one local directory and one eggsfs:PATH; `cp -r` copies within the cluster",
        )),
    }
}

/// An empty path is rejected, so that an unset shell variable does not name the root.
fn cluster_path(argument: &OsStr) -> Option<OsString> {
    let path = argument.as_bytes().strip_prefix(b"eggsfs:")?;
    (!path.is_empty()).then(|| OsStr::from_bytes(path).into())
}
