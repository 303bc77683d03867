//! The verb `eggscli write`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use eggs_client::{EntryPath, PathContext as _};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeKind};
use serde::Serialize;

use super::paths::resolve_target;
use crate::context::{VerbContext, masked_attributes};
use crate::output::VerbResult;

/// Create a file that contains TEXT. An existing file is replaced.
#[derive(Debug, clap::Args)]
pub(crate) struct WriteArgs {
    /// The file.
    path: OsString,
    /// Its content.
    text: OsString,
    /// End the content with a line feed.
    #[arg(long)]
    newline: bool,
}

#[derive(Serialize)]
struct WrittenFile {
    inode: String,
    size: usize,
}

pub(super) async fn run(context: &VerbContext, args: WriteArgs) -> VerbResult {
    let (client, path, mut content) = (&context.client, &args.path, args.text.into_vec());
    content.extend(args.newline.then_some(b'\n'));
    let EntryPath { dir, name, .. } = resolve_target(client, path, None, InodeKind::File).await?;
    let mut writer = client.create(dir, masked_attributes(0o666), &name.to_string());
    writer.write(&content).await.with_path("write", path)?;
    let published = writer.publish_as(&name, Replace::Files, AttributeChange::default());
    context.format.print_if_json(&WrittenFile {
        inode: published.await.with_path("write", path)?.inode.to_string(),
        size: content.len(),
    })
}
