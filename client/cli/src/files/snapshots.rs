//! `snapshots`: lists old versions in a directory.

use std::ffi::OsStr;

use eggs_client::was_shown;
use eggs_proto::LIST_ENTRIES_MAX;
use eggs_proto::shard::{Snapshot, SnapshotKind};
use serde_json::{Value, json};

use crate::context::{VerbContext, show, show_name};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_log;
use crate::output::{OutputFormat, VerbOutput};

pub(crate) async fn run(context: &VerbContext, path: &OsStr) -> Result<ExitStatus, VerbFailure> {
    let dir = context
        .directory(path, "list the snapshots of")
        .await?
        .inode;
    let mut all = Vec::new();
    let mut after = None;
    loop {
        let page = context.client.snapshots(dir, after, LIST_ENTRIES_MAX).await;
        let page =
            page.map_err(|error| VerbFailure::remote("list the snapshots of", show(path), &error))?;
        after = page.snapshots.last().map(|last| last.key.clone());
        all.extend(page.snapshots);
        if !page.more || after.is_none() {
            break;
        }
    }
    all.sort_by(|a, b| (&a.key.name, a.removed).cmp(&(&b.key.name, b.removed)));
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&all.iter().map(as_json).collect())?,
        OutputFormat::Text if all.is_empty() => output.line("no old versions")?,
        OutputFormat::Text => output.lines(&as_lines(&all))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// The state of a version.
pub(super) fn state(snapshot: &Snapshot) -> &'static str {
    match (snapshot.collecting, snapshot.owned) {
        (true, _) => "being collected",
        (false, _) if snapshot.kind.is_marker() => "delete marker",
        (false, true) if snapshot.kind == SnapshotKind::Discarded => "discarded",
        (false, true) if !was_shown(snapshot) => "kept, never shown",
        (false, true) => "kept",
        (false, false) => "moved away",
    }
}

fn as_lines(all: &[Snapshot]) -> Vec<String> {
    let heading = ["NAME", "CREATED", "REMOVED", "INODE", "STATE"]
        .map(String::from)
        .to_vec();
    let row = |one: &Snapshot| {
        vec![
            show_name(&one.key.name),
            show_log(one.key.created),
            show_log(one.removed),
            one.inode.to_string(),
            state(one).to_owned(),
        ]
    };
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(all.iter().map(row))
        .collect();
    lines(&[ColumnAlign::Left; 5], &rows)
}

fn as_json(one: &Snapshot) -> Value {
    json!({
        "name": one.key.name.to_string(),
        "created_ms": one.key.created.0,
        "removed_ms": one.removed.0,
        "inode": one.inode.to_string(),
        "owned": one.owned,
        "shown": was_shown(one),
        "state": state(one),
    })
}
