//! `cat`: prints files.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::sync::Arc;
use std::time::SystemTime;

use eggs_client::{FileReader, FollowLast, Resolved};
use serde_json::json;

use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::{PointInTime, show_log_ms};
use crate::output::{OutputFormat, VerbOutput};

/// Bytes read at once.
pub(crate) const READ_BYTES: usize = 4 << 20;
/// Largest file in JSON output, in bytes.
const JSON_BYTES_MAX: u64 = 64 << 20;

pub(crate) async fn run(
    context: &VerbContext,
    paths: &[OsString],
    version: Option<PointInTime>,
) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    let mut contents = Vec::new();
    for path in paths {
        let reader = open(context, path, version).await?;
        match context.format {
            OutputFormat::Text => copy(&reader, path, &mut output).await?,
            OutputFormat::Json => contents.push(document(&reader, path).await?),
        }
    }
    if context.format == OutputFormat::Json {
        output.json(&contents.into())?;
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// Opens a file by its path.
async fn open(
    context: &VerbContext,
    path: &OsStr,
    version: Option<PointInTime>,
) -> Result<Arc<FileReader>, VerbFailure> {
    let found = find(context, path, version).await?;
    let opened = context.client.open(found.inode).await;
    opened.map_err(|error| VerbFailure::remote("read", show(path), &error))
}

/// Resolves a path, also at an earlier time.
pub(crate) async fn find(
    context: &VerbContext,
    path: &OsStr,
    version: Option<PointInTime>,
) -> Result<Resolved, VerbFailure> {
    let Some(when) = version else {
        return context.resolve(path, FollowLast::Yes, "read").await;
    };
    let time = when.time(SystemTime::now());
    let failed = |error| VerbFailure::remote("read", show(path), &error);
    let client = &context.client;
    let versions = client
        .versions_at(path.as_bytes(), time)
        .await
        .map_err(failed)?;
    let draft = versions.set_aside_at(time).map(|draft| draft.inode);
    let Some(inode) = draft.or(versions.at(time)) else {
        let sentence = format!(
            "cannot read {}: nothing had that name at {}; see `eggscli history`",
            show(path),
            show_log_ms(time)
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    };
    let attributes = client.stat(inode).await.map_err(failed)?;
    Ok(Resolved {
        inode,
        attributes,
        parent: versions.entry.dir,
        name: Some(versions.entry.name),
    })
}

/// Copies a file to standard output.
pub(crate) async fn copy(
    reader: &FileReader,
    path: &OsStr,
    output: &mut VerbOutput,
) -> Result<(), VerbFailure> {
    let mut at = 0;
    while at < reader.size() {
        let read = reader.read_at(at, READ_BYTES).await;
        let bytes = read.map_err(|error| VerbFailure::remote("read", show(path), &error))?;
        at += bytes.len() as u64;
        output.bytes(&bytes)?;
    }
    Ok(())
}

async fn document(reader: &FileReader, path: &OsStr) -> Result<serde_json::Value, VerbFailure> {
    if reader.size() > JSON_BYTES_MAX {
        let sentence = format!(
            "cannot print {} as JSON: it is too large; leave out --json",
            show(path)
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let read = reader.read_at(0, reader.size() as usize).await;
    let bytes = read.map_err(|error| VerbFailure::remote("read", show(path), &error))?;
    let (encoding, content) = match std::str::from_utf8(&bytes) {
        Ok(text) => ("utf-8", text.to_owned()),
        Err(_) => (
            "hex",
            bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
        ),
    };
    Ok(json!({
        "path": show(path),
        "size": bytes.len(),
        "encoding": encoding,
        "content": content,
    }))
}
