//! `put -r`: copies the entries of a local directory into the cluster.
//!
//! Files with equal size and time stay. So the same command continues after an interruption, and
//! updates a copy. With `--delete` the copy becomes exact: entries that the local directory lacks
//! are removed.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use eggs_client::ClientError;
use eggs_proto::shard::Dentry;
use eggs_proto::{AttributeChange, InodeId, InodeKind, LIST_ENTRIES_MAX, Name, NewAttributes};

use super::put::{self, CopySource, CopyTarget};
use super::rm;
use crate::context::{VerbContext, attributes, copied_mode, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::tree_copy::{CopyResult, ExtraEntries, TreeCopy, special_file};
use crate::upload_parts::is_part;

/// A local directory with its target.
struct DirectoryPair {
    local: PathBuf,
    remote: InodeId,
    /// Path of the target in messages.
    shown: String,
}

pub(crate) async fn run(
    context: &VerbContext,
    local: &Path,
    path: &OsStr,
    extra: ExtraEntries,
) -> Result<ExitStatus, VerbFailure> {
    let metadata = fs::metadata(local);
    let metadata = metadata.map_err(|error| VerbFailure::local("read", local.display(), &error))?;
    if !metadata.is_dir() {
        return put::run(context, local, path).await;
    }
    let copy = TreeCopy::new(local.display().to_string(), extra);
    copy.expect(bytes_below(local.to_owned()));
    let mut left = vec![DirectoryPair {
        local: local.to_owned(),
        remote: put::directory(context, &copy, (local.file_name(), like(&metadata)), path).await?,
        shown: show(path).trim_end_matches('/').to_owned(),
    }];
    while let Some(pair) = left.pop() {
        match directory(context, &copy, &pair).await {
            Ok(below) => left.extend(below),
            Err(failure) => copy.count(Err(failure))?,
        }
    }
    copy.finish(context.format)
}

/// Adds up the sizes of all files. The copy itself reports what cannot be read.
async fn bytes_below(top: PathBuf) -> Option<u64> {
    let (mut left, mut bytes) = (vec![top], 0);
    while let Some(dir) = left.pop() {
        let Ok(mut entries) = tokio::fs::read_dir(dir).await else {
            continue;
        };
        while let Some(entry) = entries.next_entry().await.ok()? {
            match entry.metadata().await {
                Ok(found) if found.is_dir() => left.push(entry.path()),
                found => bytes += found.map_or(0, |found| found.len()),
            }
        }
    }
    Some(bytes)
}

fn like(metadata: &Metadata) -> NewAttributes {
    NewAttributes {
        mode: copied_mode(metadata.mode(), metadata.uid(), metadata.gid()),
        ..attributes(0)
    }
}

/// Copies the entries of one directory. Returns its subdirectories.
async fn directory(
    context: &VerbContext,
    copy: &TreeCopy,
    pair: &DirectoryPair,
) -> Result<Vec<DirectoryPair>, VerbFailure> {
    let unreadable = |error| VerbFailure::local("read", pair.local.display(), &error);
    let mut there = entries(context, pair).await?;
    let (mut below, mut jobs) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(&pair.local).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let metadata = entry.metadata().map_err(unreadable)?;
        let local = entry.path();
        let name = match Name::new(entry.file_name().as_bytes()) {
            Ok(name) => name,
            Err(error) => {
                let sentence = format!("cannot copy {}: {error}", local.display());
                copy.count(Err(VerbFailure::usage(sentence)))?;
                continue;
            }
        };
        let mut known = there.remove(&name);
        if copy.removes_extra()
            && let Some(dentry) = known
            && dentry.inode.is_directory() != metadata.is_dir()
        {
            known = None;
            remove(context, copy, pair, (name.clone(), dentry)).await?;
        }
        let shown = format!("{}/{name}", pair.shown);
        if !metadata.is_dir() {
            let remote = pair.remote;
            jobs.push(file(
                context,
                copy,
                (local, metadata),
                (remote, name, shown),
                known,
            ));
            continue;
        }
        let remote = match known {
            Some(dentry) if dentry.inode.is_directory() => {
                copy_mode(context, like(&metadata), dentry)
                    .await
                    .map(|_| dentry.inode)
            }
            Some(_) => Err(eggs_proto::Refusal::NotDirectory.into()),
            None => {
                let made = context
                    .client
                    .make_directory(pair.remote, &name, like(&metadata));
                let made = made.await;
                made.inspect(|_| copy.made_directory())
            }
        };
        match remote {
            Ok(remote) => below.push(DirectoryPair {
                local,
                remote,
                shown,
            }),
            Err(error) => copy.count(Err(VerbFailure::remote("write into", shown, &error)))?,
        }
    }
    copy.all(jobs).await?;
    if copy.removes_extra() {
        for (name, dentry) in there {
            if !is_part(&name) {
                remove(context, copy, pair, (name, dentry)).await?;
            } else if !copy.has_failures() {
                // Mostly the upload has removed it by now.
                let _ = context.client.unlink(pair.remote, &name, None).await;
            }
        }
    }
    Ok(below)
}

/// Gives an entry the permissions of its source: what has become private must not stay readable.
pub(super) async fn copy_mode(
    context: &VerbContext,
    source: NewAttributes,
    there: Dentry,
) -> Result<CopyResult, ClientError> {
    let mode = Some(source.mode);
    if there.attributes.map(|there| there.mode & 0o7777) == mode {
        return Ok(CopyResult::Unchanged);
    }
    let change = AttributeChange {
        mode,
        ..AttributeChange::default()
    };
    context.client.set_attributes(there.inode, change).await?;
    Ok(CopyResult::Yes(0))
}

async fn remove(
    context: &VerbContext,
    copy: &TreeCopy,
    pair: &DirectoryPair,
    (name, dentry): (Name, Dentry),
) -> Result<(), VerbFailure> {
    let shown = format!("{}/{name}", pair.shown);
    let entry = (name, dentry.inode);
    copy.count_removed(rm::remove_entry(context, pair.remote, entry, shown).await)
}

/// Existing entries of the target.
async fn entries(
    context: &VerbContext,
    pair: &DirectoryPair,
) -> Result<HashMap<Name, Dentry>, VerbFailure> {
    let (mut all, mut after) = (HashMap::new(), None);
    loop {
        let page = context
            .client
            .list_with_attributes(pair.remote, after, LIST_ENTRIES_MAX)
            .await;
        let page = page.map_err(|error| VerbFailure::remote("list", &pair.shown, &error))?;
        after = page.cursor();
        let more = page.more;
        let entries = page.entries.into_iter();
        all.extend(entries.map(|entry| (entry.name, entry.dentry)));
        if !more {
            return Ok(all);
        }
    }
}

async fn file(
    context: &VerbContext,
    copy: &TreeCopy,
    (local, metadata): (PathBuf, Metadata),
    (dir, name, shown): (InodeId, Name, String),
    known: Option<Dentry>,
) -> Result<CopyResult, VerbFailure> {
    let kind = metadata.file_type();
    if kind.is_symlink() {
        return symlink(context, &local, (dir, &name, &shown), known).await;
    }
    if !kind.is_file() {
        return Err(special_file(local.display()));
    }
    let time = metadata.mtime().saturating_mul(1_000_000_000) + metadata.mtime_nsec();
    let same = known.and_then(|dentry| dentry.attributes).filter(|there| {
        there.inode.kind() == InodeKind::File
            && there.size == metadata.len()
            && there.mtime.0 == time
    });
    if let Some(there) = same.and(known) {
        copy.add(metadata.len());
        let copied = copy_mode(context, like(&metadata), there).await;
        return copied.map_err(|error| VerbFailure::remote("change", &shown, &error));
    }
    let source = CopySource::open(&local).await?;
    let target = CopyTarget {
        dir,
        name: &name,
        shown,
    };
    let add = |bytes| copy.add(bytes);
    let copied = put::copy_file(context, (source, &local), &target, add).await?;
    Ok(CopyResult::Yes(copied.size - copied.continued))
}

async fn symlink(
    context: &VerbContext,
    local: &Path,
    (dir, name, shown): (InodeId, &Name, &str),
    known: Option<Dentry>,
) -> Result<CopyResult, VerbFailure> {
    let target = fs::read_link(local);
    let target = target.map_err(|error| VerbFailure::local("read", local.display(), &error))?;
    let target = target.as_os_str().as_bytes();
    let failed = |error| VerbFailure::remote("write", shown, &error);
    if let Some(known) = known {
        if known.inode.kind() == InodeKind::Symlink {
            let there = context
                .client
                .read_link(known.inode)
                .await
                .map_err(failed)?;
            if there == target {
                return Ok(CopyResult::Unchanged);
            }
        }
        let removed = context.client.unlink(dir, name, Some(known.inode)).await;
        removed.map_err(failed)?;
    }
    let made = context.client.symlink(dir, name, target, attributes(0o777));
    made.await.map_err(failed)?;
    Ok(CopyResult::Yes(0))
}
