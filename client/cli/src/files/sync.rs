//! `sync`: `put -r` or `get -r`, by the side that names the cluster.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use super::{get_tree, put_tree};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::tree_copy::ExtraEntries;

pub(crate) async fn run(
    context: &VerbContext,
    (source, target): (&OsStr, &OsStr),
    extra: ExtraEntries,
) -> Result<ExitStatus, VerbFailure> {
    match (in_cluster(source), in_cluster(target)) {
        (None, Some(path)) => put_tree::run(context, source.as_ref(), path, extra).await,
        (Some(path), None) => get_tree::run(context, path, target.as_ref(), extra).await,
        (None, None) | (Some(_), Some(_)) => Err(VerbFailure::usage(
            "give one local directory and one eggsfs:PATH; `cp -r` copies within the cluster",
        )),
    }
}

/// An empty path is none, so that an unset variable does not name the root.
fn in_cluster(argument: &OsStr) -> Option<&OsStr> {
    let path = argument.as_bytes().strip_prefix(b"eggsfs:")?;
    (!path.is_empty()).then(|| OsStr::from_bytes(path))
}
