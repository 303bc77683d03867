//! `ls`: lists a directory, or shows a file.

use std::ffi::OsStr;
use std::io::IsTerminal as _;

use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::shard::ListEntry;
use eggs_proto::{Attributes, InodeId, InodeKind, LIST_ENTRIES_MAX, MODE_MASK, Name, SpecialKind};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use crate::context::{VerbContext, show, show_name};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::mode::{show_kind, show_mode};
use crate::format::table::{ColumnAlign, lines};
use crate::format::time;
use crate::output::{OutputFormat, VerbOutput};

/// How much to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListDetail {
    Names,
    Long,
}

/// Symlinks read in parallel.
const LINKS_IN_FLIGHT: usize = 32;

struct ListLine {
    name: Vec<u8>,
    inode: InodeId,
    attributes: Option<Attributes>,
    target: Option<Vec<u8>>,
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    detail: ListDetail,
) -> Result<ExitStatus, VerbFailure> {
    let wanted = match (detail, context.format) {
        (ListDetail::Names, OutputFormat::Text) => ListDetail::Names,
        (ListDetail::Long, _) | (_, OutputFormat::Json) => ListDetail::Long,
    };
    if let Some(roots) = context.roots_at(path) {
        let roots = list_roots(context, roots).await?;
        return print(context.format, detail, roots);
    }
    let found = context.resolve(path, FollowLast::No, "list").await?;
    let failed = |error: ClientError| VerbFailure::remote("list", show(path), &error);
    let mut listed = if found.inode.is_directory() {
        list(&context.client, found.inode, wanted)
            .await
            .map_err(failed)?
    } else {
        let name = found
            .name
            .as_ref()
            .map_or(Vec::new(), |name| name.as_bytes().to_vec());
        vec![ListLine {
            name,
            inode: found.inode,
            attributes: Some(found.attributes),
            target: None,
        }]
    };
    if wanted == ListDetail::Long {
        listed = with_targets(&context.client, listed)
            .await
            .map_err(failed)?;
    }
    print(context.format, detail, listed)
}

/// The directories of a restricted client that has several.
async fn list_roots(
    context: &VerbContext,
    names: Vec<String>,
) -> Result<Vec<ListLine>, VerbFailure> {
    let mut listed = Vec::new();
    for name in names {
        let found = context.resolve(OsStr::new(&name), FollowLast::No, "list");
        let found = found.await?;
        listed.push(ListLine {
            name: name.into_bytes(),
            inode: found.inode,
            attributes: Some(found.attributes),
            target: None,
        });
    }
    Ok(listed)
}

fn print(
    format: OutputFormat,
    detail: ListDetail,
    mut listed: Vec<ListLine>,
) -> Result<ExitStatus, VerbFailure> {
    listed.sort_by(|a, b| a.name.cmp(&b.name));
    let mut output = VerbOutput::new();
    match (format, detail) {
        (OutputFormat::Json, _) => output.json(&listed.iter().map(as_json).collect())?,
        (OutputFormat::Text, ListDetail::Long) => output.lines(&long(&listed))?,
        (OutputFormat::Text, ListDetail::Names) => {
            let terminal = std::io::stdout().is_terminal();
            for line in &listed {
                if terminal {
                    output.line(printable(&line.name))?;
                } else {
                    output.line(&line.name)?;
                }
            }
        }
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn list(
    client: &Client,
    dir: InodeId,
    detail: ListDetail,
) -> Result<Vec<ListLine>, ClientError> {
    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let page = match detail {
            ListDetail::Names => client.list(dir, after, LIST_ENTRIES_MAX).await?,
            ListDetail::Long => {
                client
                    .list_with_attributes(dir, after, LIST_ENTRIES_MAX)
                    .await?
            }
        };
        after = page.cursor();
        let more = page.more && after.is_some();
        listed.extend(page.entries.into_iter().map(line));
        if !more {
            return Ok(listed);
        }
    }
}

fn line(entry: ListEntry) -> ListLine {
    ListLine {
        name: entry.name.as_bytes().to_vec(),
        inode: entry.dentry.inode,
        attributes: entry.dentry.attributes,
        target: None,
    }
}

async fn with_targets(
    client: &Client,
    listed: Vec<ListLine>,
) -> Result<Vec<ListLine>, ClientError> {
    let read = listed.into_iter().map(|mut line| async move {
        let mode = line.attributes.map_or(0, |known| known.mode);
        let special = SpecialKind::of_mode(mode);
        if line.inode.kind() == InodeKind::Symlink && special.is_none() {
            line.target = match client.read_link(line.inode).await {
                Ok(target) => Some(target),
                Err(error) if error.is_not_found() => None, // removed meanwhile
                Err(error) => return Err(error),
            };
        }
        Ok(line)
    });
    stream::iter(read)
        .buffered(LINKS_IN_FLIGHT)
        .try_collect()
        .await
}

fn printable(name: &[u8]) -> String {
    let checked = Name::new(name);
    checked.map_or_else(
        |_| String::from_utf8_lossy(name).into_owned(),
        |name| show_name(&name),
    )
}

fn long(listed: &[ListLine]) -> Vec<String> {
    let row = |line: &ListLine| {
        let target = line
            .target
            .as_deref()
            .map(|t| format!(" -> {}", String::from_utf8_lossy(t)));
        let name = printable(&line.name) + &target.unwrap_or_default();
        let kind = line.inode.kind();
        match &line.attributes {
            Some(a) => vec![
                show_mode(kind, a.mode),
                a.uid.to_string(),
                a.gid.to_string(),
                a.size.to_string(),
                time::show(a.mtime),
                name,
            ],
            None => ["?", "?", "?", "?", "?"]
                .map(String::from)
                .into_iter()
                .chain([name])
                .collect(),
        }
    };
    let rows: Vec<Vec<String>> = listed.iter().map(row).collect();
    let right = ColumnAlign::Right;
    lines(
        &[
            ColumnAlign::Left,
            right,
            right,
            right,
            ColumnAlign::Left,
            ColumnAlign::Left,
        ],
        &rows,
    )
}

fn as_json(line: &ListLine) -> Value {
    let mode = line.attributes.map_or(0, |known| known.mode);
    let mut value = json!({
        "name": String::from_utf8_lossy(&line.name),
        "inode": line.inode.to_string(),
        "kind": show_kind(line.inode.kind(), mode),
    });
    if let Some(attributes) = &line.attributes {
        add_attributes(&mut value, attributes);
    }
    if let Some(target) = &line.target {
        value["target"] = String::from_utf8_lossy(target).into();
    }
    value
}

/// Adds attributes, in the format of all JSON output.
pub(crate) fn add_attributes(value: &mut Value, attributes: &Attributes) {
    value["size"] = attributes.size.into();
    if attributes.inode.kind() == InodeKind::File {
        value["version"] = attributes.version.to_string().into();
    }
    value["physical_bytes"] = attributes.physical_bytes.into();
    value["links"] = attributes.links.into();
    value["mode"] = format!("{:04o}", attributes.mode & MODE_MASK).into();
    value["uid"] = attributes.uid.into();
    value["gid"] = attributes.gid.into();
    value["mtime"] = time::show_precise(attributes.mtime).into();
    value["ctime"] = time::show_precise(attributes.ctime).into();
    value["atime"] = time::show_precise(attributes.atime).into();
    value["created"] = time::show_precise(attributes.created).into();
}
