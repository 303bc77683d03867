//! `history`: lists all versions of a path.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{Client, ClientError, Versions, was_shown};
use eggs_proto::shard::Snapshot;
use eggs_proto::{Attributes, InodeId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use super::snapshots::state;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::mode::show_kind;
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_log_ms;
use crate::output::{OutputFormat, VerbOutput};

/// Attributes fetched in parallel.
const IN_FLIGHT: usize = 16;

/// One version.
struct VersionRow {
    created: Time,
    /// `None` for the current version.
    removed: Option<Time>,
    inode: InodeId,
    /// `None` if the inode is gone.
    attributes: Option<Attributes>,
    state: &'static str,
    owned: bool,
    /// False for a draft that was set aside.
    shown: bool,
    /// True for a delete marker, which has no inode.
    is_marker: bool,
}

pub(crate) async fn run(context: &VerbContext, path: &OsStr) -> Result<ExitStatus, VerbFailure> {
    let failed = |error| VerbFailure::remote("show the history of", show(path), &error);
    let client = &context.client;
    let places = client.path_history(path.as_bytes()).await.map_err(failed)?;
    let oldest_first = places.iter().rev();
    let mut rows: Vec<_> = oldest_first.flat_map(|it| rows(&it.versions)).collect();
    rows.sort_by_key(|row| (row.removed.is_none(), row.removed));
    if rows.is_empty() {
        let sentence = format!("cannot show the history of {}: it has none", show(path));
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let filled = stream::iter(rows.into_iter().map(|row| row.fill(client)));
    let filled = filled
        .buffered(IN_FLIGHT)
        .try_collect::<Vec<VersionRow>>()
        .await;
    let rows = filled.map_err(failed)?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&rows.iter().map(VersionRow::as_json).collect())?,
        OutputFormat::Text => output.lines(&as_lines(&rows))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// The versions, the oldest first.
fn rows(versions: &Versions) -> Vec<VersionRow> {
    let old = versions.old.iter().map(|old| VersionRow {
        created: versions.began(old),
        ..VersionRow::old(old)
    });
    let current = versions.current.zip(versions.current_since());
    let current = current.map(|(dentry, created)| VersionRow {
        created,
        removed: None,
        inode: dentry.inode,
        attributes: dentry.attributes,
        state: "current",
        owned: true,
        shown: true,
        is_marker: false,
    });
    old.chain(current).collect()
}

impl VersionRow {
    fn old(snapshot: &Snapshot) -> Self {
        Self {
            created: snapshot.key.created,
            removed: Some(snapshot.removed),
            inode: snapshot.inode,
            attributes: None,
            state: state(snapshot),
            owned: snapshot.owned,
            shown: was_shown(snapshot),
            is_marker: snapshot.kind.is_marker(),
        }
    }

    async fn fill(mut self, client: &Client) -> Result<Self, ClientError> {
        if self.attributes.is_none() && !self.is_marker {
            self.attributes = match client.stat(self.inode).await {
                Ok(attributes) => Some(attributes),
                Err(error) if error.is_not_found() => None,
                Err(error) => return Err(error),
            };
        }
        Ok(self)
    }

    fn kind(&self) -> &'static str {
        if self.is_marker {
            "marker"
        } else {
            show_kind(self.inode.kind(), 0)
        }
    }

    fn as_json(&self) -> Value {
        json!({
            "created_ms": self.created.0,
            "removed_ms": self.removed.map(|time| time.0),
            "kind": self.kind(),
            "size": self.attributes.map(|attributes| attributes.size),
            "inode": self.inode.to_string(),
            "owned": self.owned,
            "shown": self.shown,
            "collecting": self.state == "being collected",
            "state": self.state,
        })
    }
}

fn as_lines(rows: &[VersionRow]) -> Vec<String> {
    let heading = ["CREATED", "REMOVED", "KIND", "SIZE", "INODE", "STATE"]
        .map(String::from)
        .to_vec();
    let row = |row: &VersionRow| {
        let size = row.attributes.map(|attributes| show_size(attributes.size));
        vec![
            show_log_ms(row.created),
            row.removed.map_or("-".to_owned(), show_log_ms),
            row.kind().to_owned(),
            size.unwrap_or(if row.is_marker { "-" } else { "gone" }.to_owned()),
            row.inode.to_string(),
            row.state.to_owned(),
        ]
    };
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(rows.iter().map(row))
        .collect();
    let align = [
        ColumnAlign::Left,
        ColumnAlign::Left,
        ColumnAlign::Left,
        ColumnAlign::Right,
        ColumnAlign::Left,
        ColumnAlign::Left,
    ];
    lines(&align, &rows)
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{SnapshotKey, SnapshotKind};
    use eggs_proto::{InodeKind, Name, NameHash, ShardId};

    use super::*;

    #[test]
    fn a_row_says_when_and_what() {
        let snapshot = Snapshot {
            key: SnapshotKey {
                hash: NameHash(1),
                name: Name::new("f").unwrap(),
                created: Time(1_795_359_845_007),
            },
            removed: Time(1_795_359_846_000),
            removed_steady: Time(1_795_359_846_000),
            inode: InodeId::new(InodeKind::File, ShardId(0), 1),
            owned: true,
            collecting: true,
            reference: None,
            kind: SnapshotKind::Version,
        };
        let row = VersionRow::old(&snapshot);
        let shown = as_lines(std::slice::from_ref(&row)).remove(1);
        let times = "2026-11-22T15:04:05.007Z  2026-11-22T15:04:06.000Z  file";
        assert!(shown.starts_with(times), "{shown}");
        assert!(
            shown.contains("gone") && shown.ends_with("being collected"),
            "{shown}"
        );
        let json = row.as_json();
        assert_eq!(
            (&json["size"], &json["owned"]),
            (&Value::Null, &true.into())
        );
        assert_eq!(json["collecting"], true);
        let of_kind = |kind, owned| {
            let row = VersionRow::old(&Snapshot {
                kind,
                owned,
                collecting: false,
                ..snapshot.clone()
            });
            (row.kind(), row.state)
        };
        let marker = of_kind(SnapshotKind::NullMarker, false);
        assert_eq!(marker, ("marker", "delete marker"));
        let discarded = of_kind(SnapshotKind::Discarded, true);
        assert_eq!(discarded, ("file", "discarded"));
    }
}
