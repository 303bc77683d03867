//! Listings of a directory: its current entries, and deleted ones that can be restored.

use axum::Json;
use axum::extract::Query;
use eggs_admin::reports::listing::{EntryReport, InodeReport};
use eggs_client::{Client, ClientError, FollowLast, OptionalResult as _, push_if_newest};
use eggs_proto::shard::{DirectoryCursor, ListEntry, OldVersion};
use eggs_proto::{Attributes, InodeId, Name, NameHash, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::{Deserialize, Serialize};

use crate::answer::ApiError;
use crate::paths;
use crate::session::DashboardSession;

const ENTRIES_MAX: u32 = 1000;
/// Old versions to look through for one answer.
const VERSIONS_MAX: usize = 4096;
/// Requests at the same time for one answer.
const IN_FLIGHT: usize = 16;

#[derive(Deserialize)]
pub(crate) struct ListQuery {
    path: String,
    /// Where the answer before ended: its `next`.
    after: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct DirectoryListing {
    entries: Vec<ListedEntry>,
    /// Asks for the entries that follow; `null` at the end. Entries are ordered by a hash.
    next: Option<String>,
}

/// A name, or a deleted one.
#[derive(Serialize)]
struct ListedEntry {
    #[serde(flatten)]
    report: EntryReport,

    /// `null` unless the entry was deleted.
    removed_ms: Option<Time>,
}

impl ListedEntry {
    fn new(name: &Name, attributes: Attributes, removed_ms: Option<Time>) -> Self {
        Self {
            report: EntryReport {
                name: paths::show_name(name.as_bytes()),
                encoded_name: paths::encode(name),
                inode: InodeReport::new(attributes),
            },

            removed_ms,
        }
    }
}

/// `GET files`: entries of a directory.
pub(crate) async fn list_files(
    session: DashboardSession,
    Query(query): Query<ListQuery>,
) -> Result<Json<DirectoryListing>, ApiError> {
    let after = query.after.as_deref().map(parse_cursor).transpose()?;
    let (client, _permit) = session.acquire_client().await?;
    let dir = paths::resolve_directory(client, &query.path).await?;
    let page = client.list_with_attributes(dir, after, ENTRIES_MAX).await?;
    let next = page.cursor().filter(|_| page.more).map(show_cursor);
    let describe = |one: ListEntry| Some(ListedEntry::new(&one.name, one.dentry.attributes?, None));
    let entries = page.entries.into_iter().filter_map(describe).collect();
    Ok(Json(DirectoryListing { entries, next }))
}

/// `GET deleted`: deleted entries that can be restored.
pub(crate) async fn list_deleted(
    session: DashboardSession,
    Query(query): Query<ListQuery>,
) -> Result<Json<DirectoryListing>, ApiError> {
    let path = paths::decode(&query.path)?;
    let (client, _permit) = session.acquire_client().await?;
    let dir = match client.resolve(&path, FollowLast::Yes).await {
        // The directory itself may be deleted.
        Err(error) if error.is_not_found() => {
            let versions = client.versions(path).await?;
            versions.newest_kept().ok_or(error)?.inode
        }
        found => found?.inode,
    };
    let (newest, more) = newest_versions(client, paths::require_directory(dir)?).await?;
    let entries = stream::iter(newest).map(|old| async move {
        if client
            .lookup(dir, &old.key.name)
            .await
            .if_found()?
            .is_some()
        {
            return Ok::<_, ClientError>(None); // replaced, not deleted
        }
        let found = client.stat(old.inode).await.if_found()?;
        Ok(found.map(|attributes| ListedEntry::new(&old.key.name, attributes, Some(old.removed))))
    });
    let entries: Vec<_> = entries.buffered(IN_FLIGHT).try_collect().await?;
    Ok(Json(DirectoryListing {
        entries: entries.into_iter().flatten().collect(),
        next: more.then(String::new),
    }))
}

/// Returns the newest restorable version of each name, and whether there are more names.
async fn newest_versions(
    client: &Client,
    dir: InodeId,
) -> Result<(Vec<OldVersion>, bool), ClientError> {
    let (mut newest, mut all) = (Vec::new(), client.stream_old_versions(dir).enumerate());
    while let Some((seen, version)) = all.next().await {
        if seen == VERSIONS_MAX || newest.len() > ENTRIES_MAX as usize {
            return Ok((newest, true));
        }
        push_if_newest(&mut newest, version?);
    }
    Ok((newest, false))
}

fn show_cursor(cursor: DirectoryCursor) -> String {
    let name = cursor.name.as_ref().map_or(String::new(), paths::encode);
    format!("{:x}.{name}", cursor.hash.0)
}

fn parse_cursor(text: &str) -> Result<DirectoryCursor, ApiError> {
    let bad = || ApiError::bad_request("`after` must be the `next` of the previous page");
    let (hash, name) = text.split_once('.').ok_or_else(bad)?;
    let hash = u64::from_str_radix(hash, 16).map_err(|_| bad())?;
    let name: Vec<u8> = percent_encoding::percent_decode_str(name).collect();
    Ok(DirectoryCursor {
        hash: NameHash(hash),
        name: Some(Name::new(name).map_err(|_| bad())?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips() {
        let cursor = DirectoryCursor {
            hash: NameHash(u64::MAX),
            name: Some(Name::new(b"a.b \xff%").unwrap()),
        };
        assert_eq!(parse_cursor(&show_cursor(cursor.clone())).unwrap(), cursor);
        for bad in ["", ".", "1.", "x.a", "1.a%2Fb"] {
            assert!(parse_cursor(bad).is_err(), "{bad}");
        }
    }
}
