//! The versions of a path, and the old versions in a directory.

use eggs_client::{Client, ClientError, OptionalResult as _, Versions, was_published};
use eggs_proto::shard::{OldVersion, VersionKind};
use eggs_proto::{InodeId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use super::rows::{ReportRow, TableReport};
use crate::format::mode::show_kind;
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::{show_log, show_log_ms};
use crate::format::{as_text, encode_path, show_optional, show_printable};

/// Most concurrent requests for attributes.
const IN_FLIGHT: usize = 16;
/// The kind of a delete marker, which has no inode.
const MARKER: &str = "marker";

/// The versions of a path, the oldest first.
pub type HistoryReport = TableReport<SizedVersion>;

#[derive(Serialize)]
struct VersionFacts {
    created_ms: Time,
    /// `None` for the current version.
    removed_ms: Option<Time>,
    kind: &'static str,
    #[serde(serialize_with = "as_text")]
    inode: InodeId,
    /// False if the inode has moved to another name.
    owned: bool,
    /// False for a draft that was set aside without ever being visible.
    shown: bool,
    collecting: bool,
    state: &'static str,
}

impl VersionFacts {
    fn old(old: &OldVersion, created_ms: Time) -> Self {
        let kind = show_kind(old.inode.kind(), 0);
        Self {
            created_ms,
            removed_ms: Some(old.removed),
            kind: if old.kind.is_marker() { MARKER } else { kind },
            inode: old.inode,
            owned: old.owned,
            shown: was_published(old),
            collecting: old.collecting,
            state: match (old.collecting, old.owned) {
                (true, _) => "being collected",
                (false, _) if old.kind.is_marker() => "delete marker",
                (false, true) if old.kind == VersionKind::Discarded => "discarded",
                (false, true) if !was_published(old) => "kept, never published",
                (false, true) => "kept",
                (false, false) => "moved away",
            },
        }
    }

    fn current(versions: &Versions) -> Option<Self> {
        let inode = versions.current?.inode;
        Some(Self {
            created_ms: versions.current_since()?,
            removed_ms: None,
            kind: show_kind(inode.kind(), 0),
            inode,
            owned: true,
            shown: true,
            collecting: false,
            state: "current",
        })
    }
}

#[derive(Serialize)]
pub struct SizedVersion {
    #[serde(flatten)]
    facts: VersionFacts,
    /// `None` if the inode no longer exists.
    size: Option<u64>,
}

/// Describes the newest `limit` versions of a path. `places` has the versions from each directory
/// that the path has led to, the newest directory first.
pub async fn fetch_history(
    client: &Client,
    places: &[Versions],
    limit: usize,
) -> Result<HistoryReport, ClientError> {
    let mut all = Vec::new();
    for versions in places.iter().rev() {
        let old = versions.old.iter();
        all.extend(old.map(|old| VersionFacts::old(old, versions.start_of(old))));
        all.extend(VersionFacts::current(versions));
    }
    all.sort_by_key(|facts| (facts.removed_ms.is_none(), facts.removed_ms));
    all.drain(..all.len().saturating_sub(limit));
    let rows = stream::iter(all).map(|mut facts| async move {
        let attributes = match facts.kind {
            MARKER => None,
            _ => client.stat(facts.inode).await.if_found()?,
        };
        // A snapshot does not record when a name was made.
        if let Some(frozen) = attributes.filter(|_| facts.created_ms == Time(0)) {
            facts.created_ms = Time(u64::try_from(frozen.ctime.0 / 1_000_000).unwrap_or(0));
        }
        let size = attributes.map(|attributes| attributes.size);
        Ok::<_, ClientError>(SizedVersion { facts, size })
    });
    Ok(TableReport(rows.buffered(IN_FLIGHT).try_collect().await?))
}

impl ReportRow for SizedVersion {
    const TITLES: &str = "CREATED|REMOVED|KIND|>SIZE|INODE|STATE";

    fn add_to(&self, table: &mut TextTable) {
        let VersionFacts { kind, inode, .. } = self.facts;
        let created = show_log_ms(self.facts.created_ms);
        let removed = show_optional(self.facts.removed_ms.map(show_log_ms));
        let no_size = if kind == MARKER { "-" } else { "gone" };
        let size = self.size.map_or(no_size.into(), show_size);
        table.add_row(&[&created, &removed, &kind, &size, &inode, &self.facts.state]);
    }
}

/// One old version in a directory.
#[derive(Serialize)]
pub struct NamedVersion {
    name: String,
    encoded_name: String,
    #[serde(flatten)]
    facts: VersionFacts,
}

impl From<OldVersion> for NamedVersion {
    fn from(old: OldVersion) -> Self {
        Self {
            name: old.key.name.to_string(),
            encoded_name: encode_path(old.key.name.as_bytes()),
            facts: VersionFacts::old(&old, old.key.created),
        }
    }
}

impl ReportRow for NamedVersion {
    const TITLES: &str = "NAME|CREATED|REMOVED|INODE|STATE";
    const IF_EMPTY: &str = "no old versions";

    fn add_to(&self, table: &mut TextTable) {
        let (name, facts) = (show_printable(&self.name), &self.facts);
        let created = show_log(facts.created_ms);
        let removed = show_optional(facts.removed_ms.map(show_log));
        table.add_row(&[&name, &created, &removed, &facts.inode, &facts.state]);
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{VersionKey, VersionKind};
    use eggs_proto::{InodeKind, Name, NameHash, ShardId};

    use super::*;

    #[test]
    fn history_row_shows_times_kind_and_state() {
        let version = OldVersion {
            key: VersionKey {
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
            kind: VersionKind::Version,
        };
        let facts = VersionFacts::old(&version, version.key.created);
        let report = TableReport(vec![SizedVersion { facts, size: None }]);
        let shown = report.to_string().lines().nth(1).unwrap().to_owned();
        let times = "2026-11-22T15:04:05.007Z  2026-11-22T15:04:06.000Z  file";
        assert!(shown.starts_with(times), "{shown}");
        assert!(
            shown.contains("gone") && shown.ends_with("being collected"),
            "{shown}"
        );
        let json = serde_json::to_value(&report.0[0]).unwrap();
        assert_eq!(
            (&json["size"], &json["owned"]),
            (&serde_json::Value::Null, &true.into())
        );
        assert_eq!(json["collecting"], true);
        let of_kind = |kind, owned| {
            let old = OldVersion {
                kind,
                owned,
                collecting: false,
                ..version.clone()
            };
            let row = VersionFacts::old(&old, Time(0));
            (row.kind, row.state)
        };
        let marker = of_kind(VersionKind::NullMarker, false);
        assert_eq!(marker, ("marker", "delete marker"));
        let discarded = of_kind(VersionKind::Discarded, true);
        assert_eq!(discarded, ("file", "discarded"));
    }
}
