//! Listings of a directory: what is there, and what was deleted and can come back.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::shard::{DirectoryCursor, Snapshot, SnapshotKey};
use eggs_proto::{Attributes, InodeId, InodeKind, Name, NameHash};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::answer::ApiError;
use crate::paths;
use crate::session::DashboardSession;

/// Entries of one answer.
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
    /// For people.
    name: String,
    /// The name as a part of a path.
    segment: String,
    kind: &'static str,
    size: Option<u64>,
    mtime_ms: Option<i64>,
    mode: Option<u32>,
    /// Times of a deleted version.
    created_ms: Option<u64>,
    removed_ms: Option<u64>,
}

impl ListedEntry {
    fn new(name: &Name, inode: InodeId, attributes: Option<&Attributes>) -> Self {
        Self {
            name: paths::show(name.as_bytes()),
            segment: paths::encode(name),
            kind: kind_name(inode),
            size: attributes.map(|known| known.size),
            mtime_ms: attributes.map(|known| known.mtime.0 / 1_000_000),
            mode: attributes.map(|known| known.mode),
            created_ms: None,
            removed_ms: None,
        }
    }
}

pub(crate) const fn kind_name(inode: InodeId) -> &'static str {
    match inode.kind() {
        InodeKind::File => "file",
        InodeKind::Directory => "directory",
        InodeKind::Symlink => "symlink",
    }
}

/// `GET files`: entries of a directory.
pub(crate) async fn list(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<ListQuery>,
) -> Result<Json<DirectoryListing>, ApiError> {
    let path = paths::decode(&query.path)?;
    let after = query.after.as_deref().map(parse_cursor).transpose()?;
    let (client, _permit) = console.client().await?;
    let dir = client.resolve(&path, FollowLast::Yes).await?.inode;
    let page = client.list_with_attributes(dir, after, ENTRIES_MAX).await?;
    let next = page.cursor().filter(|_| page.more).map(show_cursor);
    let entries = page.entries.iter().map(|entry| {
        let dentry = &entry.dentry;
        ListedEntry::new(&entry.name, dentry.inode, dentry.attributes.as_ref())
    });
    Ok(Json(DirectoryListing {
        entries: entries.collect(),
        next,
    }))
}

/// `GET deleted`: names that are free now and had something that can come back.
pub(crate) async fn list_deleted(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<ListQuery>,
) -> Result<Json<DirectoryListing>, ApiError> {
    let path = paths::decode(&query.path)?;
    let (client, _permit) = console.client().await?;
    let dir = directory(client, &path).await?;
    let (newest, more) = newest_versions(client, dir).await?;
    let entries = newest.into_iter().map(|version| async move {
        match client.lookup(dir, &version.key.name).await {
            Ok(_) => Ok(None), // the name is taken: an older version of something that is there
            Err(error) if error.is_not_found() => deleted(client, &version).await.map(Some),
            Err(error) => Err(error),
        }
    });
    let entries: Vec<Option<ListedEntry>> = stream::iter(entries)
        .buffered(IN_FLIGHT)
        .try_collect()
        .await?;
    Ok(Json(DirectoryListing {
        entries: entries.into_iter().flatten().collect(),
        next: more.then(String::new),
    }))
}

async fn deleted(client: &Client, version: &Snapshot) -> Result<ListedEntry, ClientError> {
    let attributes = match client.stat(version.inode).await {
        Ok(attributes) => Some(attributes),
        Err(error) if error.is_not_found() => None,
        Err(error) => return Err(error),
    };
    let mut entry = ListedEntry::new(&version.key.name, version.inode, attributes.as_ref());
    entry.created_ms = Some(version.key.created.0);
    entry.removed_ms = Some(version.removed.0);
    Ok(entry)
}

/// Returns a directory, also a deleted one.
pub(crate) async fn directory(client: &Client, path: &[u8]) -> Result<InodeId, ApiError> {
    let found = match client.resolve(path, FollowLast::Yes).await {
        Ok(found) => found.inode,
        Err(error) if error.is_not_found() => {
            let versions = client.versions(path).await?;
            versions.newest_kept().ok_or(error)?.inode
        }
        Err(error) => return Err(error.into()),
    };
    if found.is_directory() {
        return Ok(found);
    }
    Err(ApiError::bad_request("this is not a directory"))
}

/// Returns the newest restorable version of each name, and whether there are more names.
async fn newest_versions(
    client: &Client,
    dir: InodeId,
) -> Result<(Vec<Snapshot>, bool), ClientError> {
    let mut newest: Vec<Snapshot> = Vec::new();
    let mut after: Option<SnapshotKey> = None;
    let mut seen = 0;
    loop {
        let page = client.snapshots(dir, after, ENTRIES_MAX).await?;
        seen += page.snapshots.len();
        after = page.snapshots.last().map(|last| last.key.clone());
        for version in page.snapshots {
            if !version.owned || version.collecting {
                continue;
            }
            match newest.last_mut() {
                // Versions of one name are adjacent.
                Some(other) if other.key.name == version.key.name => {
                    if version.removed >= other.removed {
                        *other = version;
                    }
                }
                Some(_) | None => newest.push(version),
            }
        }
        let ended = !page.more || after.is_none();
        if ended || seen >= VERSIONS_MAX || newest.len() >= ENTRIES_MAX as usize {
            return Ok((newest, !ended));
        }
    }
}

fn show_cursor(cursor: DirectoryCursor) -> String {
    let name = cursor.name.as_ref().map_or(String::new(), paths::encode);
    format!("{:x}.{name}", cursor.hash.0)
}

fn parse_cursor(text: &str) -> Result<DirectoryCursor, ApiError> {
    let bad = || ApiError::bad_request("`after` is not the `next` of an answer");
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
    fn a_cursor_comes_back() {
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
