//! `get -r`: copies the entries of a directory to a local directory.
//!
//! As with `put -r`, files with equal size and time stay, and `--delete` makes the copy exact. It
//! never writes through a local symlink, because the content of the cluster must not decide where
//! it writes.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use eggs_client::{FollowLast, TreeEntry};
use eggs_proto::{Attributes, InodeId, InodeKind, LIST_ENTRIES_MAX, Name, SpecialKind};

use super::get::{self, LocalCopy};
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::partial_file::partial_name;
use crate::tree_copy::{CopyResult, ExtraEntries, TreeCopy, special_file};

/// Entries collected before copying starts.
const BATCH: usize = 256;

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    local: &Path,
    extra: ExtraEntries,
) -> Result<ExitStatus, VerbFailure> {
    let found = context.resolve(path, FollowLast::Yes, "read").await?;
    if !found.inode.is_directory() {
        return get::run(context, path, None, local).await;
    }
    let copy = TreeCopy::new(show(path), extra);
    copy.expect_tree(&context.client, found.inode);
    if !local.is_dir() {
        let made = DirBuilder::new()
            .mode(found.attributes.mode & 0o777 | 0o700)
            .create(local);
        made.map_err(|error| VerbFailure::local("make", local.display(), &error))?;
        copy.made_directory();
    } else if copy.removes_extra() {
        remove_extra(context, &copy, found.inode, local).await?;
    }
    let mut walk = context.client.walk_tree(found.inode);
    let mut batch = Vec::new();
    loop {
        let next = walk.next().await;
        let next = next.map_err(|error| VerbFailure::remote("list", show(path), &error))?;
        let is_last = next.is_none();
        if let Some(entry) = next {
            let target = local.join(OsStr::from_bytes(&entry.path));
            if entry.entry.dentry.inode.is_directory() {
                if let Err(failure) = directory(context, &copy, &entry, &target).await {
                    copy.count(Err(failure))?;
                    walk.skip();
                }
            } else {
                batch.push(file(context, &copy, entry, target));
            }
        }
        if is_last || batch.len() == BATCH {
            copy.all(std::mem::take(&mut batch)).await?;
        }
        if is_last {
            return copy.finish(context.format);
        }
    }
}

/// Makes or updates a directory with the same permissions. Its owner can always use it.
async fn directory(
    context: &VerbContext,
    copy: &TreeCopy,
    TreeEntry { path, entry }: &TreeEntry,
    target: &Path,
) -> Result<(), VerbFailure> {
    let failed = |error| VerbFailure::local("make", target.display(), &error);
    let found = context.client.stat(entry.dentry.inode).await;
    let found = found.map_err(|error| {
        let shown = show(OsStr::from_bytes(path));
        VerbFailure::remote("read", shown, &error)
    })?;
    let mode = found.mode & 0o777 | 0o700;
    match fs::symlink_metadata(target) {
        Ok(there) if there.is_dir() => {
            if copy.removes_extra() {
                remove_extra(context, copy, entry.dentry.inode, target).await?;
            }
            return update_mode(target, mode).map(drop);
        }
        Ok(_) if copy.removes_extra() => {
            copy.count_removed(fs::remove_file(target).map_err(failed))?;
        }
        Ok(_) => return Err(failed(io::ErrorKind::NotADirectory.into())),
        Err(_) => {}
    }
    let made = DirBuilder::new().mode(0o700).create(target);
    made.and_then(|()| fs::set_permissions(target, Permissions::from_mode(mode)))
        .map_err(failed)?;
    copy.made_directory();
    Ok(())
}

/// Removes local entries that the cluster lacks.
async fn remove_extra(
    context: &VerbContext,
    copy: &TreeCopy,
    dir: InodeId,
    local: &Path,
) -> Result<(), VerbFailure> {
    let (mut names, mut after) = (HashSet::new(), None);
    loop {
        let page = context.client.list(dir, after, LIST_ENTRIES_MAX).await;
        let page = page.map_err(|error| VerbFailure::remote("list", local.display(), &error))?;
        after = page.cursor();
        // Interrupted downloads stay, so that they continue.
        let partial = page
            .entries
            .iter()
            .map(|entry| partial_name(entry.name.as_bytes()));
        names.extend(partial.flat_map(Name::new));
        names.extend(page.entries.into_iter().map(|entry| entry.name));
        if !page.more {
            break;
        }
    }
    let failed = |error| VerbFailure::local("remove from", local.display(), &error);
    for entry in fs::read_dir(local).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let is_there =
            Name::new(entry.file_name().as_bytes()).is_ok_and(|name| names.contains(&name));
        if !is_there {
            let path = entry.path();
            let removed = match entry.file_type() {
                Ok(kind) if kind.is_dir() => fs::remove_dir_all(&path),
                Ok(_) => fs::remove_file(&path),
                Err(error) => Err(error),
            };
            let removed =
                removed.map_err(|error| VerbFailure::local("remove", path.display(), &error));
            copy.count_removed(removed)?;
        }
    }
    Ok(())
}

async fn file(
    context: &VerbContext,
    copy: &TreeCopy,
    TreeEntry { path, entry }: TreeEntry,
    target: PathBuf,
) -> Result<CopyResult, VerbFailure> {
    let (inode, shown) = (entry.dentry.inode, show(OsStr::from_bytes(&path)));
    let failed = |error| VerbFailure::remote("read", &shown, &error);
    let mode = entry.dentry.attributes.map_or(0, |known| known.mode);
    if SpecialKind::of_mode(mode).is_some() {
        return Err(special_file(shown));
    }
    let attributes = match entry.dentry.attributes {
        Some(attributes) => attributes,
        None => context.client.stat(inode).await.map_err(failed)?,
    };
    if copy.removes_extra() && target.is_dir() && !target.is_symlink() {
        let removed = fs::remove_dir_all(&target);
        let removed =
            removed.map_err(|error| VerbFailure::local("remove", target.display(), &error));
        copy.count_removed(removed)?;
    }
    if inode.kind() == InodeKind::Symlink {
        return symlink(context, inode, (&shown, &target)).await;
    }
    if is_same(&target, &attributes) {
        copy.add(attributes.size);
        return update_mode(&target, attributes.mode);
    }
    let reader = context.client.open(inode).await.map_err(failed)?;
    let add = |bytes| copy.add(bytes);
    let local = LocalCopy::replacing(&target, &get::as_opened(attributes, &reader))?;
    get::copy_file(&reader, &shown, local, add).await?;
    Ok(CopyResult::Yes(reader.size()))
}

/// Takes away the permissions that the cluster does not give: what has become private must not stay
/// readable. Adds none, because the local user may have removed them.
fn update_mode(target: &Path, mode: u32) -> Result<CopyResult, VerbFailure> {
    let failed = |error| VerbFailure::local("change", target.display(), &error);
    let local = fs::symlink_metadata(target).map_err(failed)?.mode();
    let extra = local & !mode & 0o777;
    if extra == 0 {
        return Ok(CopyResult::Unchanged);
    }
    fs::set_permissions(target, Permissions::from_mode(local ^ extra)).map_err(failed)?;
    Ok(CopyResult::Yes(0))
}

fn is_same(target: &Path, attributes: &Attributes) -> bool {
    fs::symlink_metadata(target).is_ok_and(|there| {
        let time = there.mtime().saturating_mul(1_000_000_000) + there.mtime_nsec();
        there.is_file() && there.len() == attributes.size && time == attributes.mtime.0
    })
}

async fn symlink(
    context: &VerbContext,
    inode: InodeId,
    (shown, target): (&str, &Path),
) -> Result<CopyResult, VerbFailure> {
    let text = context.client.read_link(inode).await;
    let text = text.map_err(|error| VerbFailure::remote("read", shown, &error))?;
    let text = Path::new(OsStr::from_bytes(&text));
    let failed = |error| VerbFailure::local("write", target.display(), &error);
    match fs::read_link(target) {
        Ok(there) if there == text => return Ok(CopyResult::Unchanged),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Ok(_) | Err(_) => fs::remove_file(target).map_err(failed)?,
    }
    std::os::unix::fs::symlink(text, target).map_err(failed)?;
    Ok(CopyResult::Yes(0))
}
