//! Resolves the paths on a command line, by the rules that several verbs share.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::SystemTime;

use clap::builder::{PathBufValueParser, TypedValueParser};
use eggs_admin::format::time::{PointInTime, show_log_ms};
use eggs_client::{
    Client, ClientError, EntryPath, FollowLast, NewEntry, OptionalResult as _, PathCause,
    PathContext as _, Resolved,
};
use eggs_proto::cdc::EntryName;
use eggs_proto::{InodeKind, Name, Refusal};

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};

/// Refuses an empty argument, so that an unset shell variable does not name the root.
pub(super) fn nonempty_path() -> impl TypedValueParser<Value = OsString> {
    PathBufValueParser::new().map(PathBuf::into_os_string)
}

/// Resolves a target: `path` itself, or `name` within it if it is a directory. `kind` is that of
/// the source, because only the new path of a directory may end with `/`.
pub(super) async fn resolve_target(
    client: &Client,
    path: &OsStr,
    name: Option<&OsStr>,
    kind: InodeKind,
) -> Result<EntryPath, VerbFailure> {
    let existing = client.resolve(path.as_bytes(), FollowLast::Yes).await;
    let (dir, name) = match (existing.if_found().with_path("write", path)?, name) {
        (Some(found), Some(name)) if found.inode.is_directory() => {
            let name = Name::new(name.as_bytes());
            let name = name.map_err(|error| VerbFailure::usage(error.to_string()))?;
            (found.inode, name)
        }
        (Some(found), None) if found.inode.is_directory() => {
            let sentence = format!(
                "{} is a directory; give the new file a name",
                show_path(path)
            );
            return Err(VerbFailure::usage(sentence));
        }
        (existing, _) => {
            let new = client.parent_of(path.as_bytes()).await;
            let new = new.with_path("write", path)?;
            if existing.is_none() && new.must_be_directory && kind != InodeKind::Directory {
                let cause = PathCause::Cluster(Refusal::NotFound.into());
                return Err(cause.at_path("write into", path).into());
            }
            (new.dir, new.name)
        }
    };
    let path = path.into();
    Ok(EntryPath { dir, name, path })
}

/// The last name of a resolved path.
pub(super) fn file_name(found: &Resolved) -> Option<&OsStr> {
    Some(OsStr::from_bytes(found.name.as_ref()?.as_bytes()))
}

/// The directory and name of a resolved path, for a verb that removes this name. Like rmdir(2), it
/// refuses paths that only lead to a directory: the root, `.`, `..` and `SYMLINK/`.
pub(super) async fn named_entry(
    client: &Client,
    found: &Resolved,
    path: &OsStr,
    action: &'static str,
) -> Result<EntryPath, VerbFailure> {
    let mut trimmed = path.as_bytes();
    while let Some(shorter) = trimmed.strip_suffix(b"/") {
        trimmed = shorter;
    }
    let Some(name) = found.name.clone().filter(|_| !trimmed.ends_with(b"/.")) else {
        let path = show_path(path);
        let sentence = format!("cannot {action} {path}: it is the root, or ends with `.` or `..`");
        return Err(VerbFailure::usage(sentence));
    };
    if trimmed != path.as_bytes() {
        let named = client.resolve(trimmed, FollowLast::No).await;
        if !named.with_path(action, path)?.inode.is_directory() {
            let path = show_path(path);
            let sentence = format!("cannot {action} {path}: it is a symlink; omit the last `/`");
            return Err(VerbFailure::usage(sentence));
        }
    }
    let (dir, path) = (found.parent, path.into());
    Ok(EntryPath { dir, name, path })
}

/// Resolves all but the last name of a path.
pub(super) async fn resolve_name(client: &Client, path: &OsStr) -> Result<EntryName, ClientError> {
    let NewEntry { dir, name, .. } = client.parent_of(path.as_bytes()).await?;
    Ok(EntryName { dir, name })
}

/// Resolves a path as it is now, or as it was at an earlier time.
pub(super) async fn resolve_version(
    context: &VerbContext,
    path: &OsStr,
    version: Option<PointInTime>,
) -> Result<Resolved, VerbFailure> {
    let Some(time) = version.map(|when| when.to_time(SystemTime::now())) else {
        return context.resolve_path(path, FollowLast::Yes, "read").await;
    };
    let versions = context.client.versions_at(path.as_bytes(), time).await;
    let versions = versions.with_path("read", path)?;
    let draft = versions.set_aside_at(time).map(|draft| draft.inode);
    let Some(inode) = draft.or(versions.inode_at(time)) else {
        let (path, time) = (show_path(path), show_log_ms(time));
        let sentence = format!("{path} did not exist at {time}; see `eggscli history`");
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    };
    Ok(Resolved {
        inode,
        attributes: context.client.stat(inode).await.with_path("read", path)?,
        parent: versions.entry.dir,
        name: Some(versions.entry.name),
    })
}
