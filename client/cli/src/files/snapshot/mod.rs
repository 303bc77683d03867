//! The verb `eggscli snapshot`.

mod create;
mod diff;
mod restore;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use eggs_admin::format::show_name;
use eggs_admin::reports::snapshot::{CatalogReport, SnapshotReport};
use eggs_client::snapshot::SnapshotUpdate;
use eggs_client::{ClientError, PathContext as _};
use eggs_proto::snapshot::{CATALOG_NAME, SnapshotInfo};
use eggs_proto::{InodeId, Name, Refusal};

use super::paths::nonempty_path;
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// Record a directory tree at one moment, and work with such snapshots. They appear read-only in
/// the hidden directory DIR/.snapshots. The digest of a snapshot may stand for its name.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum SnapshotVerb {
    Create(create::CreateArgs),
    /// List the snapshots of a directory, the oldest one first, and its schedule.
    List {
        /// The directory.
        #[arg(value_parser = nonempty_path())]
        dir: OsString,
    },
    /// Delete snapshots. The collector then frees the space that only they hold. Those of
    /// operators, schedules and mirrors need the cluster secret.
    Delete {
        /// Also delete snapshots that a mirror is sending. Needs the cluster secret.
        #[arg(long)]
        force: bool,
        /// The directory.
        #[arg(value_parser = nonempty_path())]
        dir: OsString,
        /// The snapshots. If one of them does not exist, none is deleted.
        #[arg(required = true, value_parser = snapshot_name())]
        names: Vec<Name>,
    },
    Diff(diff::DiffArgs),
    Digest(create::DigestArgs),
    Restore(restore::RestoreArgs),
    Clone(restore::CloneArgs),
}

pub(super) async fn run(context: &VerbContext, verb: SnapshotVerb) -> VerbResult {
    match verb {
        SnapshotVerb::Create(args) => create::create_snapshot(context, args).await,
        SnapshotVerb::List { dir } => {
            let action = "list the snapshots of";
            let tree = resolve_tree(context, &dir, action).await?;
            let report = CatalogReport::fetch(&context.client, tree).await;
            context.format.print(&report.with_path(action, dir)?)
        }
        SnapshotVerb::Delete { force, dir, names } => {
            let update = if force {
                SnapshotUpdate::DeleteHeld
            } else {
                SnapshotUpdate::Delete
            };
            delete_snapshots(context, &dir, &names, update).await
        }
        SnapshotVerb::Diff(args) => diff::print_differences(context, args).await,
        SnapshotVerb::Digest(args) => create::print_digest(context, args).await,
        SnapshotVerb::Restore(args) => restore::restore_snapshot(context, args).await,
        SnapshotVerb::Clone(args) => restore::clone_snapshot(context, args).await,
    }
}

async fn delete_snapshots(
    context: &VerbContext,
    dir: &OsStr,
    names: &[Name],
    update: SnapshotUpdate,
) -> VerbResult {
    let mut found = BTreeMap::new();
    for name in names {
        let info = find_snapshot(context, dir, name, "delete").await?;
        if info.name != *name {
            check_unique_digest(context, dir, &info).await?;
        }
        found.insert(info.id, info);
    }
    for (done, info) in found.values().enumerate() {
        match context.client.update_snapshot(info.id, update).await {
            Ok(()) | Err(ClientError::Refused(Refusal::NoSnapshot)) => {}
            Err(error) => {
                let path = snapshot_path(dir, &info.name);
                let failure = match error {
                    ClientError::Refused(Refusal::SnapshotBusy) => VerbFailure::new(
                        ExitStatus::Failed,
                        format!(
                            "a mirror has begun to send {}; let it finish, or give --force",
                            path.display()
                        ),
                    ),
                    error => VerbFailure::remote("delete", path.display(), &error),
                };
                if done == 0 {
                    return Err(failure);
                }
                failure.print();
                let sentence = format!("deleted only the oldest {done} of these snapshots");
                return Err(VerbFailure::new(ExitStatus::Partly, sentence));
            }
        }
    }
    let deleted = Vec::from_iter(found.values().map(SnapshotReport::from));
    context.format.print_if_json(&deleted)
}

/// Refuses to pick one of several snapshots with the same digest.
async fn check_unique_digest(
    context: &VerbContext,
    dir: &OsStr,
    info: &SnapshotInfo,
) -> Result<(), VerbFailure> {
    let catalog = context.client.snapshot_catalog(info.id.tree).await;
    let catalog = catalog.with_path("find the snapshots of", Path::new(dir))?;
    let equal = catalog.published().filter(|it| it.digest == info.digest);
    let names = Vec::from_iter(equal.map(|it| show_name(&it.name)));
    if names.len() > 1 {
        let names = names.join(", ");
        let sentence = format!("the snapshots {names} have this digest; delete them by name");
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    Ok(())
}

fn snapshot_name() -> impl TypedValueParser<Value = Name> {
    OsStringValueParser::new().try_map(|text| Name::new(text.as_bytes()))
}

fn snapshot_path(dir: &OsStr, name: &Name) -> PathBuf {
    Path::new(dir).join(CATALOG_NAME).join(show_name(name))
}

/// Resolves a directory that can have snapshots.
pub(super) async fn resolve_tree(
    context: &VerbContext,
    dir: &OsStr,
    action: &'static str,
) -> Result<InodeId, VerbFailure> {
    let tree = context.resolve_directory(dir, action).await?.inode;
    if tree.is_read_only() {
        let dir = show_path(dir);
        let sentence = format!(
            "cannot {action} {dir}: it belongs to a snapshot; give the directory above {CATALOG_NAME}"
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    Ok(tree)
}

async fn find_snapshot(
    context: &VerbContext,
    dir: &OsStr,
    name: &Name,
    action: &'static str,
) -> Result<SnapshotInfo, VerbFailure> {
    let tree = resolve_tree(context, dir, "find the snapshots of").await?;
    let found = context.client.find_snapshot(tree, name).await;
    Ok(found.with_path(action, snapshot_path(dir, name))?)
}

/// Resolves a frozen directory: the snapshot `name` of the directory `path`, or else `path` itself.
/// Returns its path, too.
async fn resolve_frozen(
    context: &VerbContext,
    path: &OsStr,
    name: Option<&OsStr>,
    action: &'static str,
) -> Result<(InodeId, PathBuf), VerbFailure> {
    if let Some(name) = name {
        let invalid = |why| VerbFailure::usage(format!("'{}': {why}", show_path(name)));
        let name = Name::new(name.as_bytes()).map_err(invalid)?;
        let info = find_snapshot(context, path, &name, action).await?;
        return Ok((info.id.root, snapshot_path(path, &name)));
    }
    let dir = context.resolve_directory(path, action).await?.inode;
    if !dir.is_frozen() {
        let path = show_path(path);
        return Err(VerbFailure::usage(format!(
            "cannot {action} {path}: it is not in a snapshot; give DIR NAME, or a path that \
             begins with DIR/{CATALOG_NAME}/NAME"
        )));
    }
    Ok((dir, path.into()))
}
