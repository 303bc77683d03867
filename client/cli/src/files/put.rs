//! `put`: copies a local file into the cluster. It appears atomically.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::{ClientError, FileWriter, FollowLast, NewEntry};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, FileTime, InodeId, Name, NewAttributes, Refusal};
use serde_json::json;

use crate::context::{VerbContext, attributes, copied_mode, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::copy_bar;
use crate::tree_copy::TreeCopy;
use crate::upload_parts::UploadParts;

/// Bytes per read from the local file.
const READ_BYTES: u64 = 1 << 20;
/// Files of `/proc` have no size, and others may grow.
const READ_BYTES_MIN: u64 = 32 << 10;
/// How long a quota may still count a removed file.
const QUOTA_DELAY: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    context: &VerbContext,
    local: &Path,
    path: &OsStr,
) -> Result<ExitStatus, VerbFailure> {
    let place = destination(context, path, local.file_name()).await?;
    let source = CopySource::open(local).await?;
    let progress = copy_bar(local.display().to_string(), source.size());
    let target = CopyTarget {
        dir: place.dir,
        name: &place.name,
        shown: show(path),
    };
    let add = |bytes| progress.inc(bytes);
    let copied = copy_file(context, (source, local), &target, add).await?;
    drop(progress);
    if context.format == OutputFormat::Json {
        let mut output = VerbOutput::new();
        output.json(&json!({
            "inode": copied.inode.to_string(),
            "size": copied.size,
            "continued_bytes": copied.continued,
        }))?;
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

/// A finished copy.
pub(crate) struct CopiedFile {
    inode: InodeId,
    pub(crate) size: u64,
    /// Bytes that an earlier run has sent.
    pub(crate) continued: u64,
}

/// Copies a local file into the cluster, where it appears atomically. Calls `add` with the number
/// of bytes that it has written or found.
pub(crate) async fn copy_file(
    context: &VerbContext,
    (source, local): (CopySource, &Path),
    target: &CopyTarget<'_>,
    add: impl FnMut(u64),
) -> Result<CopiedFile, VerbFailure> {
    let (client, place) = (&context.client, (target.dir, target.name));
    let parts = match &source.metadata {
        Some(metadata) => UploadParts::plan(client, place, metadata, context.part_bytes).await,
        None => None,
    };
    let mut writer = client.create(target.dir, source.attributes, &target.name.to_string());
    let mut upload = FileUpload {
        source,
        local,
        target,
        add,
    };
    let copied = upload.run(&mut writer, parts.as_ref()).await;
    match (&copied, parts) {
        (Ok(_), Some(parts)) => parts.remove().await,
        (Ok(_), None) => {}
        // The first error matters. The transient file expires by itself.
        (Err(_), _) => drop(writer.scrap().await),
    }
    copied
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
                let not_found = Refusal::NotFound.into();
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
        Ok(_) => Err(failed(Refusal::NotDirectory.into())),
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
    stream: Arc<std::fs::File>,
    attributes: NewAttributes,
    /// `None` unless it is a regular file.
    metadata: Option<Metadata>,
}

impl CopySource {
    pub(crate) async fn open(local: &Path) -> Result<Self, VerbFailure> {
        if local == Path::new("-") {
            let input = std::io::stdin().as_fd().try_clone_to_owned();
            let input =
                input.map_err(|error| VerbFailure::local("read", "standard input", &error))?;
            return Ok(Self {
                stream: Arc::new(input.into()),
                attributes: attributes(0o666),
                metadata: None,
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
            stream: Arc::new(file.into_std().await),
            attributes,
            metadata: metadata.is_file().then_some(metadata),
        })
    }

    fn size(&self) -> Option<u64> {
        self.metadata.as_ref().map(Metadata::len)
    }
}

/// The copy of one file.
struct FileUpload<'a, F> {
    source: CopySource,
    local: &'a Path,
    target: &'a CopyTarget<'a>,
    add: F,
}

impl<F: FnMut(u64)> FileUpload<'_, F> {
    /// Writes the file, from parts if it has any, and gives it its name.
    async fn run(
        &mut self,
        writer: &mut FileWriter,
        parts: Option<&UploadParts<'_>>,
    ) -> Result<CopiedFile, VerbFailure> {
        let continued = match parts {
            Some(parts) => self.copy_parts(writer, parts).await?,
            None => 0,
        };
        self.copy(writer, u64::MAX).await?;
        let change = AttributeChange::default();
        let mut linked = writer.link(self.target.name, Replace::Files, change).await;
        if let (Err(ClientError::Refused(Refusal::QuotaExceeded)), Some(parts)) = (&linked, parts) {
            // The parts count as well, below a quota that this client cannot see.
            parts.remove().await;
            tokio::time::sleep(QUOTA_DELAY).await;
            linked = writer.link(self.target.name, Replace::Files, change).await;
        }
        Ok(CopiedFile {
            inode: linked.map_err(|error| self.not_written(&error))?.inode,
            size: writer.len(),
            continued,
        })
    }

    /// Stores the missing parts, and appends all of them. Returns the bytes of those that it found.
    async fn copy_parts(
        &mut self,
        writer: &mut FileWriter,
        parts: &UploadParts<'_>,
    ) -> Result<u64, VerbFailure> {
        let (mut stored, mut continued) = (Vec::new(), 0);
        for number in 0..parts.count {
            if let Some(part) = parts.find(number).await {
                let next = SeekFrom::Start((number + 1) * parts.bytes);
                let skipped = self.source.stream.seek(next);
                skipped.map_err(|error| self.not_read(&error))?;
                (self.add)(parts.bytes);
                continued += parts.bytes;
                stored.push(part);
                continue;
            }
            let mut part = parts.create(number);
            self.copy(&mut part, parts.bytes).await?;
            if part.len() < parts.bytes {
                return Err(self.not_read(&io::Error::other("it became shorter meanwhile")));
            }
            let kept = parts.keep(number, part).await;
            stored.push(kept.map_err(|error| self.not_written(&error))?);
        }
        for part in stored {
            let part = parts.reader(part);
            let appended = writer.append_from(&part, 0..parts.bytes).await;
            appended.map_err(|error| self.not_written(&error))?;
        }
        Ok(continued)
    }

    /// Copies until the source ends, or the writer has `bytes_max`.
    async fn copy(&mut self, writer: &mut FileWriter, bytes_max: u64) -> Result<(), VerbFailure> {
        let size = self.source.size().unwrap_or(READ_BYTES);
        let len = size.clamp(READ_BYTES_MIN, READ_BYTES);
        let mut buffer = eggs_rpc::payload_buffer(len as usize);
        buffer.resize(len as usize, 0);
        loop {
            let wanted = len.min(bytes_max - writer.len()) as usize;
            let mut stream = self.source.stream.clone();
            // Tokio's files would copy each byte once more.
            let reading =
                tokio::task::spawn_blocking(move || (stream.read(&mut buffer[..wanted]), buffer));
            let read;
            (read, buffer) = reading.await.expect("reading does not panic");
            let count = read.map_err(|error| self.not_read(&error))?;
            if count == 0 {
                return Ok(());
            }
            let written = writer.write(&buffer[..count]).await;
            written.map_err(|error| self.not_written(&error))?;
            (self.add)(count as u64);
        }
    }

    fn not_read(&self, error: &io::Error) -> VerbFailure {
        VerbFailure::local("read", self.local.display(), error)
    }

    fn not_written(&self, error: &ClientError) -> VerbFailure {
        VerbFailure::remote("write", &self.target.shown, error)
    }
}
