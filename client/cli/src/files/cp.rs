//! `cp`: copies within the cluster. Copies share large extents where possible.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{FollowLast, Resolved, TreeEntry};
use eggs_proto::shard::Replace;
use eggs_proto::{
    AttributeChange, Attributes, InodeId, InodeKind, Name, NewAttributes, SpecialKind,
};
use rustix::fs::FileType;

use super::put;
use super::put_tree::copy_mode;
use crate::context::{VerbContext, attributes, copied_mode, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::progress::copy_bar;
use crate::tree_copy::{CopyResult, ExtraEntries, TreeCopy, special_file};

/// Entries collected before copying starts.
const BATCH: usize = 256;
/// Bytes between two updates of the progress bar, at least.
const STEP_BYTES: u64 = 256 << 20;

pub(crate) async fn run(
    context: &VerbContext,
    (source, target): (&OsStr, &OsStr),
    recursive: bool,
) -> Result<ExitStatus, VerbFailure> {
    let found = context.resolve(source, FollowLast::Yes, "read").await?;
    if recursive && found.inode.is_directory() {
        return tree(context, (source, &found), target).await;
    }
    if found.inode.is_directory() {
        let sentence = format!("{} is a directory; `cp -r` copies it", show(source));
        return Err(VerbFailure::usage(sentence));
    }
    let name = found
        .name
        .as_ref()
        .map(|name| OsStr::from_bytes(name.as_bytes()));
    let place = put::destination(context, target, name).await?;
    let (dir, name, shown) = (place.dir, &place.name, show(target));
    let progress = copy_bar(show(source), Some(found.attributes.size));
    file(
        context,
        (found.inode, &found.attributes),
        (dir, name, &shown),
        |bytes| progress.inc(bytes),
    )
    .await?;
    Ok(ExitStatus::Fine)
}

/// A copy keeps mode and time, but belongs to the user who copies.
fn like(attributes_there: &Attributes) -> NewAttributes {
    let kind = if attributes_there.inode.is_directory() {
        FileType::Directory
    } else {
        FileType::RegularFile
    };
    NewAttributes {
        mode: copied_mode(
            kind.as_raw_mode() | attributes_there.mode,
            attributes_there.uid,
            attributes_there.gid,
        ),
        mtime: Some(attributes_there.mtime),
        ..attributes(0)
    }
}

async fn file(
    context: &VerbContext,
    (inode, there): (InodeId, &Attributes),
    (dir, name, shown): (InodeId, &Name, &str),
    add: impl Fn(u64),
) -> Result<(), VerbFailure> {
    let failed = |error| VerbFailure::remote("write", shown, &error);
    if SpecialKind::of_mode(there.mode).is_some() {
        return Err(special_file(shown));
    }
    if inode.kind() == InodeKind::Symlink {
        let text = context.client.read_link(inode).await.map_err(failed)?;
        let made = context.client.symlink(dir, name, &text, like(there));
        return made.await.map(drop).map_err(failed);
    }
    let mut writer = context.client.create(dir, like(there), &name.to_string());
    let copied = async {
        // One reader for all steps, so that they copy one version.
        let reader = context.client.open(inode).await?;
        let size = reader.size();
        // A step ends with an extent, because only whole extents are shared.
        let extents = if size > STEP_BYTES {
            context.client.extents(inode).await?
        } else {
            Vec::new()
        };
        let starts = extents.iter().map(|extent| extent.offset);
        for end in starts.filter(|start| *start < size).chain([size]) {
            let done = writer.len();
            if end >= done + STEP_BYTES || end == size {
                writer.append_from(&reader, done..end).await?;
                add(end - done);
            }
        }
        writer
            .link(name, Replace::Files, AttributeChange::default())
            .await
            .map(drop)
    }
    .await;
    if copied.is_err() {
        let _ = writer.scrap().await; // an abandoned transient file goes by itself
    }
    copied.map_err(failed)
}

async fn tree(
    context: &VerbContext,
    (source, found): (&OsStr, &Resolved),
    target: &OsStr,
) -> Result<ExitStatus, VerbFailure> {
    let copy = TreeCopy::new(show(source), ExtraEntries::Keep);
    copy.expect_tree(&context.client, found.inode);
    let own_name = found
        .name
        .as_ref()
        .map(|name| OsStr::from_bytes(name.as_bytes()));
    let like_source = like(&found.attributes);
    let top = put::directory(context, &copy, (own_name, like_source), target).await?;
    let mut directories = HashMap::from([(Vec::new(), top)]);
    let mut walk = context.client.walk_tree(found.inode);
    let mut batch = Vec::new();
    loop {
        let next = walk.next().await;
        let next = next.map_err(|error| VerbFailure::remote("list", show(source), &error))?;
        let is_last = next.is_none();
        if let Some(TreeEntry { path, entry }) = next {
            let parent = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
            let parent = directories.get(&path[..parent]).copied();
            let inode = entry.dentry.inode;
            match parent {
                // When a directory is copied into itself, the copy is left out.
                _ if inode == top => walk.skip(),
                None => walk.skip(), // its own directory was not copied, which has been told
                Some(dir) if inode.is_directory() => {
                    match subdirectory(context, &copy, (dir, &entry.name), inode).await {
                        Ok(made) => drop(directories.insert(path, made)),
                        Err(failure) => {
                            copy.count(Err(failure))?;
                            walk.skip();
                        }
                    }
                }
                Some(dir) => {
                    let there = entry.dentry.attributes;
                    batch.push(one(context, &copy, (inode, there), dir, entry.name));
                }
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

async fn subdirectory(
    context: &VerbContext,
    copy: &TreeCopy,
    (dir, name): (InodeId, &Name),
    source: InodeId,
) -> Result<InodeId, VerbFailure> {
    let failed = |error| VerbFailure::remote("copy", name, &error);
    let new = like(&context.client.stat(source).await.map_err(failed)?);
    match context.client.lookup(dir, name).await {
        Ok(there) if there.inode.is_directory() => {
            copy_mode(context, new, there).await.map_err(failed)?;
            return Ok(there.inode);
        }
        Ok(_) => return Err(failed(eggs_proto::Refusal::NotDirectory.into())),
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(failed(error)),
    }
    let made = context.client.make_directory(dir, name, new).await;
    let made = made.map_err(failed)?;
    copy.made_directory();
    Ok(made)
}

/// Copies one file or symlink, unless it is there already.
async fn one(
    context: &VerbContext,
    copy: &TreeCopy,
    (inode, attributes): (InodeId, Option<Attributes>),
    dir: InodeId,
    name: Name,
) -> Result<CopyResult, VerbFailure> {
    let shown = name.to_string();
    let failed = |error| VerbFailure::remote("copy", &shown, &error);
    let attributes = match attributes {
        Some(attributes) => attributes,
        None => context.client.stat(inode).await.map_err(failed)?,
    };
    match context.client.lookup(dir, &name).await {
        Ok(there) => {
            let same = there.attributes.is_some_and(|there| {
                there.size == attributes.size
                    && there.mtime == attributes.mtime
                    && there.inode.kind() == inode.kind()
            });
            if same {
                copy.add(attributes.size);
                return copy_mode(context, like(&attributes), there)
                    .await
                    .map_err(failed);
            }
            if inode.kind() == InodeKind::Symlink {
                let removed = context.client.unlink(dir, &name, Some(there.inode)).await;
                removed.map_err(failed)?;
            }
        }
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(failed(error)),
    }
    file(
        context,
        (inode, &attributes),
        (dir, &name, &shown),
        |bytes| copy.add(bytes),
    )
    .await?;
    Ok(CopyResult::Yes(attributes.size))
}
