//! Uploads one file.

use std::fs::{File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId, NewAttributes, Refusal};

use super::copier::FileCopier;
use super::side::EntryState;
use super::upload_parts::UploadParts;
use crate::error::ClientError;
use crate::tree::error::{PathCause, PathContext as _, PathResult};
use crate::tree::remove::EntryPath;
use crate::write::FileWriter;

/// Bytes per read from the local file.
const READ_BYTES: u64 = 1 << 20;
/// Files of `/proc` have no size, and others may grow.
const READ_BYTES_MIN: u64 = 32 << 10;
/// How long a quota may still count a removed file.
const QUOTA_DELAY: Duration = Duration::from_secs(5);

/// A local file or stream to upload.
pub struct UploadSource {
    stream: Arc<File>,
    path: PathBuf,
    attributes: NewAttributes,
    /// `None` unless it is a regular file.
    metadata: Option<Metadata>,
}

impl UploadSource {
    /// Opens a local file, following symlinks.
    ///
    /// # Errors
    /// The error of the operating system.
    pub async fn open(path: &Path) -> PathResult<Self> {
        let file = tokio::fs::File::open(path).await.with_path("read", path)?;
        let metadata = file.metadata().await.with_path("read", path)?;
        let attributes = EntryState::from(&metadata).for_copy();
        let mut source = Self::from_stream(file.into_std().await, path, attributes);
        source.metadata = metadata.is_file().then_some(metadata);
        Ok(source)
    }

    /// Reads an open stream to its end. Such an upload cannot resume. Errors report `path`.
    pub fn from_stream(stream: File, path: &Path, attributes: NewAttributes) -> Self {
        Self {
            stream: Arc::new(stream),
            path: path.to_owned(),
            attributes,
            metadata: None,
        }
    }

    /// Returns the size of a regular file.
    pub fn size(&self) -> Option<u64> {
        self.metadata.as_ref().map(Metadata::len)
    }
}

/// The result of [`FileCopier::upload_file`].
#[derive(Clone, Copy, Debug)]
pub struct UploadedFile {
    /// The published file.
    pub inode: InodeId,
    /// Its size in bytes.
    pub size: u64,
    /// Bytes that an earlier, interrupted upload had already stored.
    pub resumed_bytes: u64,
}

impl FileCopier<'_> {
    /// Uploads a file.
    ///
    /// # Errors
    /// An error of reading the source, or of writing or publishing the file. A retry resumes after
    /// the last complete part.
    pub async fn upload_file(
        &self,
        source: UploadSource,
        target: &EntryPath,
    ) -> PathResult<UploadedFile> {
        let client = self.client;
        let parts = match &source.metadata {
            Some(metadata) => UploadParts::plan(client, target, metadata, self.part_bytes).await,
            None => None,
        };
        let mut writer = client.create(target.dir, source.attributes, &target.name.to_string());
        let written = self
            .write_upload(&source, target, &mut writer, parts.as_ref())
            .await;
        match (&written, parts) {
            (Ok(_), Some(parts)) => parts.remove_all().await,
            (Ok(_), None) => {}
            // The first error matters. The transient file expires by itself.
            (Err(_), _) => drop(writer.abort().await),
        }
        written.map_err(|cause| match cause {
            PathCause::Cluster(_) => cause.at_path("write", &target.path),
            PathCause::Local(_) | PathCause::SpecialFile => cause.at_path("read", &source.path),
        })
    }

    /// Writes the file, from parts if it has any, and publishes it.
    async fn write_upload(
        &self,
        source: &UploadSource,
        target: &EntryPath,
        writer: &mut FileWriter,
        parts: Option<&UploadParts<'_>>,
    ) -> Result<UploadedFile, PathCause> {
        let resumed_bytes = match parts {
            Some(parts) => self.write_parts(source, writer, parts).await?,
            None => 0,
        };
        self.write_bytes(source, writer, u64::MAX).await?;
        let change = AttributeChange::default();
        let mut result = writer
            .publish_as(&target.name, Replace::Files, change)
            .await;
        if let (Err(ClientError::Refused(Refusal::QuotaExceeded)), Some(parts)) = (&result, parts) {
            // The parts count as well, below a quota that this client cannot see.
            parts.remove_all().await;
            tokio::time::sleep(QUOTA_DELAY).await;
            result = writer
                .publish_as(&target.name, Replace::Files, change)
                .await;
        }
        Ok(UploadedFile {
            inode: result?.inode,
            size: writer.len(),
            resumed_bytes,
        })
    }

    /// Stores the missing parts, and appends all of them. Returns the bytes of those that existed.
    async fn write_parts(
        &self,
        source: &UploadSource,
        writer: &mut FileWriter,
        parts: &UploadParts<'_>,
    ) -> Result<u64, PathCause> {
        let (mut stored, mut resumed_bytes) = (Vec::new(), 0);
        for number in 0..parts.count {
            if let Some(part) = parts.find_part(number).await {
                (&*source.stream).seek(SeekFrom::Start((number + 1) * parts.bytes))?;
                (self.on_progress)(parts.bytes);
                resumed_bytes += parts.bytes;
                stored.push(part);
                continue;
            }
            let mut part = parts.create_part(number);
            self.write_bytes(source, &mut part, parts.bytes).await?;
            if part.len() < parts.bytes {
                return Err(io::Error::other("the file was truncated during the upload").into());
            }
            stored.push(parts.publish_part(number, part).await?);
        }
        for part in stored {
            let reader = parts.open_part(part);
            writer.append_from(&reader, 0..parts.bytes).await?;
        }
        Ok(resumed_bytes)
    }

    /// Copies until the source ends, or the writer has `bytes_max`.
    async fn write_bytes(
        &self,
        source: &UploadSource,
        writer: &mut FileWriter,
        bytes_max: u64,
    ) -> Result<(), PathCause> {
        let size = source.size().unwrap_or(READ_BYTES);
        let len = size.clamp(READ_BYTES_MIN, READ_BYTES);
        let mut buffer = eggs_rpc::payload_buffer(len as usize);
        buffer.resize(len as usize, 0);
        loop {
            let wanted = len.min(bytes_max - writer.len()) as usize;
            let mut stream = source.stream.clone();
            // Tokio's files would copy each byte once more.
            let reading =
                tokio::task::spawn_blocking(move || (stream.read(&mut buffer[..wanted]), buffer));
            let read;
            (read, buffer) = reading.await.map_err(io::Error::from)?;
            let count = read?;
            if count == 0 {
                return Ok(());
            }
            writer.write(&buffer[..count]).await?;
            (self.on_progress)(count as u64);
        }
    }
}
