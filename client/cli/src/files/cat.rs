//! The verb `eggscli cat`.

use std::ffi::{OsStr, OsString};

use eggs_admin::format::time::{PointInTime, parse_when};
use eggs_client::{Client, PathContext as _};
use eggs_proto::InodeId;
use eggs_proto::hex::to_hex;
use serde::Serialize;

use super::paths::resolve_version;
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput, VerbResult};

const READ_BYTES: usize = 4 << 20;
/// Largest file in JSON output, in bytes.
const JSON_BYTES_MAX: u64 = 64 << 20;

/// Print the content of files.
#[derive(Debug, clap::Args)]
pub(crate) struct CatArgs {
    /// Read the version that existed at TIME: 2026-11-22T15:04:05.123Z, @1795359845123
    /// (milliseconds since 1970), or 10m (ten minutes ago). `history` lists the versions.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    version: Option<PointInTime>,
    /// The files.
    #[arg(required = true)]
    paths: Vec<OsString>,
}

#[derive(Serialize)]
struct ContentReport {
    path: String,
    size: usize,
    encoding: &'static str,
    content: String,
}

pub(super) async fn run(context: &VerbContext, args: CatArgs) -> VerbResult {
    let (client, mut contents) = (&context.client, Vec::new());
    for path in &args.paths {
        let file = resolve_version(context, path, args.version).await?.inode;
        // Only text can be streamed.
        match context.format {
            OutputFormat::Text => print_content(client, file, path).await?,
            OutputFormat::Json => contents.push(read_content(client, file, path).await?),
        }
    }
    context.format.print_if_json(&contents)
}

/// Copies a file to standard output.
pub(super) async fn print_content(
    client: &Client,
    file: InodeId,
    path: &OsStr,
) -> Result<(), VerbFailure> {
    let reader = client.open(file).await.with_path("read", path)?;
    let (mut output, mut at) = (VerbOutput::new(), 0);
    while at < reader.size() {
        let bytes = reader.read_at(at, READ_BYTES).await;
        let bytes = bytes.with_path("read", path)?;
        at += bytes.len() as u64;
        output.write_bytes(&bytes)?;
    }
    output.finish()
}

async fn read_content(
    client: &Client,
    file: InodeId,
    path: &OsStr,
) -> Result<ContentReport, VerbFailure> {
    let path = show_path(path);
    let reader = client.open(file).await.with_path("read", &path)?;
    if reader.size() > JSON_BYTES_MAX {
        let sentence = format!("cannot print {path} as JSON: it exceeds 64 MiB; omit --json");
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let bytes = reader.read_at(0, reader.size() as usize).await;
    let bytes = bytes.with_path("read", &path)?;
    let (encoding, content) = encode_bytes(&bytes);
    Ok(ContentReport {
        path,
        size: bytes.len(),
        encoding,
        content,
    })
}

/// Encodes bytes for JSON. Returns the name of the encoding, and the text.
pub(super) fn encode_bytes(bytes: &[u8]) -> (&'static str, String) {
    str::from_utf8(bytes).map_or_else(|_| ("hex", to_hex(bytes)), |text| ("utf-8", text.into()))
}
