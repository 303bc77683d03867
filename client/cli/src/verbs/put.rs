//! `put`: copies a local file into the cluster. It appears atomically.

use std::ffi::OsStr;
use std::io::Read as _;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use eggs_client::{Client, FileWriter, FollowLast, Linked, NewEntry};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, FileTime, InodeId, Name, NewAttributes};
use serde_json::json;

use crate::context::{VerbContext, attributes, copied_mode, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::copy_bar;
use crate::tree_copy::TreeCopy;

/// Bytes per read from the local file.
const READ_BYTES: u64 = 1 << 20;
/// Files of `/proc` have no size, and others may grow.
const READ_BYTES_MIN: u64 = 32 << 10;

pub(crate) async fn run(
    context: &VerbContext,
    local: &Path,
    path: &OsStr,
) -> Result<ExitStatus, VerbFailure> {
    let place = destination(context, path, local.file_name()).await?;
    let source = CopySource::open(local).await?;
    let progress = copy_bar(local.display().to_string(), source.size);
    let target = CopyTarget {
        dir: place.dir,
        name: &place.name,
        shown: show(path),
    };
    let add = |bytes| progress.inc(bytes);
    let (linked, size) = copy_file(&context.client, (source, local), &target, add).await?;
    drop(progress);
    if context.format == OutputFormat::Json {
        let mut output = VerbOutput::new();
        output.json(&json!({ "inode": linked.inode.to_string(), "size": size }))?;
        output.finish()?;
    }
    Ok(ExitStatus::Fine)
}

/// The name that a copy gets.
pub(crate) struct CopyTarget<'a> {
    pub(crate) dir: InodeId,
    pub(crate) name: &'a Name,
    /// Its path in messages.
    pub(crate) shown: String,
}

/// Copies a local file into the cluster, where it appears atomically. Calls `add` with the number
/// of written bytes. Returns the inode and the size.
pub(crate) async fn copy_file(
    client: &Client,
    (source, local): (CopySource, &Path),
    target: &CopyTarget<'_>,
    add: impl FnMut(u64),
) -> Result<(Linked, u64), VerbFailure> {
    let note = target.name.to_string();
    let mut writer = client.create(target.dir, source.attributes, &note);
    let copied = copy(source, local, target, &mut writer, add).await;
    let linked = match copied {
        Ok(()) => {
            let change = AttributeChange::default();
            let linked = writer.link(target.name, Replace::Files, change).await;
            linked.map_err(|error| VerbFailure::remote("write", &target.shown, &error))
        }
        Err(failure) => Err(failure),
    };
    let size = writer.len();
    match linked {
        Ok(linked) => Ok((linked, size)),
        Err(failure) => {
            // The first error matters. The transient file expires by itself.
            let _ = writer.scrap().await;
            Err(failure)
        }
    }
}

/// Resolves a target: `path` itself, or `name` below it if it is a directory.
pub(crate) async fn destination(
    context: &VerbContext,
    path: &OsStr,
    name: Option<&OsStr>,
) -> Result<NewEntry, VerbFailure> {
    let existing = context
        .client
        .resolve(path.as_bytes(), FollowLast::Yes)
        .await;
    let failed = |error| VerbFailure::remote("write", show(path), &error);
    let dir = match existing {
        Ok(found) if found.inode.is_directory() => found.inode,
        Ok(_) => {
            return context
                .client
                .parent_of(path.as_bytes())
                .await
                .map_err(failed);
        }
        Err(error) if error.is_not_found() => {
            let new = context
                .client
                .parent_of(path.as_bytes())
                .await
                .map_err(failed)?;
            if new.must_be_directory {
                let not_found = eggs_proto::Refusal::NotFound.into();
                return Err(VerbFailure::remote("write into", show(path), &not_found));
            }
            return Ok(new);
        }
        Err(error) => return Err(failed(error)),
    };
    let Some(name) = name.filter(|name| *name != "-") else {
        let sentence = format!("{} is a directory; give the new file a name", show(path));
        return Err(VerbFailure::usage(sentence));
    };
    let name = Name::new(name.as_bytes()).map_err(|error| VerbFailure::usage(error.to_string()))?;
    Ok(NewEntry {
        dir,
        name,
        must_be_directory: false,
    })
}

/// The target directory for the entries of another one. It is made if it is missing. If the path
/// ends with `/`, it is a new directory below.
pub(crate) async fn directory(
    context: &VerbContext,
    copy: &TreeCopy,
    (own_name, new): (Option<&OsStr>, NewAttributes),
    path: &OsStr,
) -> Result<InodeId, VerbFailure> {
    let mut wanted = path.as_bytes().to_vec();
    if let Some(name) = own_name
        && wanted.ends_with(b"/")
        && path != "/"
    {
        wanted.extend_from_slice(name.as_bytes());
    }
    let failed = |error| VerbFailure::remote("write into", show(path), &error);
    match context.client.resolve(&wanted, FollowLast::Yes).await {
        Ok(found) if found.inode.is_directory() => Ok(found.inode),
        Ok(_) => Err(failed(eggs_proto::Refusal::NotDirectory.into())),
        Err(error) if error.is_not_found() => {
            let place = context.client.parent_of(&wanted).await.map_err(failed)?;
            let made = context.client.make_directory(place.dir, &place.name, new);
            let made = made.await.map_err(failed)?;
            copy.made_directory();
            Ok(made)
        }
        Err(error) => Err(failed(error)),
    }
}

/// A local file that is copied.
pub(crate) struct CopySource {
    stream: std::fs::File,
    attributes: NewAttributes,
    size: Option<u64>,
}

impl CopySource {
    pub(crate) async fn open(local: &Path) -> Result<Self, VerbFailure> {
        if local == Path::new("-") {
            let input = std::io::stdin().as_fd().try_clone_to_owned();
            let input =
                input.map_err(|error| VerbFailure::local("read", "standard input", &error))?;
            return Ok(Self {
                stream: input.into(),
                attributes: attributes(0o666),
                size: None,
            });
        }
        let failed = |error: std::io::Error| VerbFailure::local("read", local.display(), &error);
        let file = tokio::fs::File::open(local).await.map_err(failed)?;
        let metadata = file.metadata().await.map_err(failed)?;
        if metadata.is_dir() {
            let sentence = format!("{} is a directory; `put -r` copies it", local.display());
            return Err(VerbFailure::usage(sentence));
        }
        let mtime = metadata.mtime().saturating_mul(1_000_000_000) + metadata.mtime_nsec();
        let attributes = NewAttributes {
            mode: copied_mode(metadata.mode(), metadata.uid(), metadata.gid()),
            mtime: metadata.is_file().then_some(FileTime(mtime)),
            ..attributes(0)
        };
        Ok(Self {
            stream: file.into_std().await,
            attributes,
            size: metadata.is_file().then_some(metadata.len()),
        })
    }
}

async fn copy(
    mut source: CopySource,
    local: &Path,
    target: &CopyTarget<'_>,
    writer: &mut FileWriter,
    mut add: impl FnMut(u64),
) -> Result<(), VerbFailure> {
    let len = source
        .size
        .unwrap_or(READ_BYTES)
        .clamp(READ_BYTES_MIN, READ_BYTES) as usize;
    let mut buffer = eggs_rpc::payload_buffer(len);
    buffer.resize(len, 0);
    loop {
        // Tokio's files would copy each byte once more.
        let reading =
            tokio::task::spawn_blocking(move || (source.stream.read(&mut buffer), source, buffer));
        let read;
        (read, source, buffer) = reading.await.expect("reading does not panic");
        let count = read.map_err(|error| VerbFailure::local("read", local.display(), &error))?;
        if count == 0 {
            return Ok(());
        }
        let written = writer.write(&buffer[..count]).await;
        written.map_err(|error| VerbFailure::remote("write", &target.shown, &error))?;
        add(count as u64);
    }
}
