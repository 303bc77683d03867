//! `write`: makes a file from an argument.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt as _;

use eggs_client::ClientError;
use eggs_proto::AttributeChange;
use eggs_proto::shard::Replace;
use serde_json::json;

use super::put::destination;
use crate::context::{VerbContext, attributes, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

/// Whether to add a line feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineFeed {
    Added,
    AsGiven,
}

impl From<bool> for LineFeed {
    fn from(flag: bool) -> Self {
        if flag { Self::Added } else { Self::AsGiven }
    }
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    text: OsString,
    line_feed: LineFeed,
) -> Result<ExitStatus, VerbFailure> {
    let place = destination(context, path, None).await?;
    let mut content = text.into_vec();
    if line_feed == LineFeed::Added {
        content.push(b'\n');
    }
    let note = place.name.to_string();
    let mut writer = context.client.create(place.dir, attributes(0o666), &note);
    let failed = |error: ClientError| VerbFailure::remote("write", show(path), &error);
    writer.write(&content).await.map_err(failed)?;
    let change = AttributeChange::default();
    let linked = writer
        .link(&place.name, Replace::Files, change)
        .await
        .map_err(failed)?;
    if context.format == OutputFormat::Json {
        let mut output = VerbOutput::new();
        output.json(&json!({ "inode": linked.inode.to_string(), "size": content.len() }))?;
        output.finish()?;
    }
    Ok(ExitStatus::Fine)
}
