//! Where copies are: the snapshots, schedules and continuous mirrors of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use eggs_client::{Client, ClientError, OptionalResult as _};
use eggs_proto::registry::{ListScheduledJobs, ScheduledJobKind};
use eggs_proto::shard::{HoldingFile, ListHoldingFiles, VisitCatalogs};
use eggs_proto::{InodeId, Name, ShardId, Time};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::snapshot::ScheduleReport;
use crate::requests::list_inodes;

const SHARDS_IN_FLIGHT: usize = 32;
/// Most directories of a report.
const TREES_MAX: usize = 200;

/// The directories with snapshots or schedules, and the continuous mirrors.
#[derive(Debug, Serialize)]
pub struct CopiesReport {
    trees: Vec<SnapshottedTree>,
    /// Whether the report leaves directories out.
    is_partial: bool,
    mirrors: Vec<WatchedMirror>,
}

#[derive(Debug, Serialize)]
struct SnapshottedTree {
    path: String,
    snapshots: usize,
    newest_ms: Option<Time>,
    schedule: Option<ScheduleReport>,
    is_behind: bool,
}

#[derive(Debug, Serialize)]
struct WatchedMirror {
    path: String,
    target: String,
    lag_ms: u64,
    is_behind: bool,
    verified_ms: Option<Time>,
}

/// The directories that have a catalog.
pub(crate) async fn list_trees(client: &Client) -> Result<Vec<InodeId>, ClientError> {
    let query = |after, limit| VisitCatalogs { after, limit };
    let lists = Vec::from_iter(
        ShardId::all().map(|shard| list_inodes(client, shard, query).try_collect::<Vec<_>>()),
    );
    stream::iter(lists)
        .buffered(SHARDS_IN_FLIGHT)
        .try_concat()
        .await
}

async fn find_paths(
    client: &Client,
    trees: &[InodeId],
) -> Result<impl Fn(InodeId) -> String + use<>, ClientError> {
    let paths = client.directory_paths(trees).await?;
    Ok(move |tree| match paths.get(&tree) {
        Some(path) => String::from_utf8_lossy(path).into_owned(),
        None => format!("inode {tree}"),
    })
}

impl CopiesReport {
    /// Asks the registry and all shards.
    ///
    /// # Errors
    /// The error of any request.
    pub async fn fetch(client: &Client) -> Result<Self, ClientError> {
        let (mut late, mut mirrors) = (BTreeSet::new(), Vec::new());
        for status in client.call_registry(ListScheduledJobs).await? {
            let is_behind = status.is_late();
            match status.job.kind {
                ScheduledJobKind::Schedule => late.extend(is_behind.then_some(status.job.tree)),
                ScheduledJobKind::Mirror { target } => mirrors.push(WatchedMirror {
                    path: status.path,
                    target,
                    lag_ms: status.lag_ms,
                    is_behind,
                    verified_ms: status.verified,
                }),
            }
        }
        let mut all = list_trees(client).await?;
        let is_partial = all.len() > TREES_MAX;
        all.sort_by_key(|tree| !late.contains(tree));
        all.truncate(TREES_MAX);
        let (path_of, mut trees) = (find_paths(client, &all).await?, Vec::new());
        for tree in all {
            let catalog = client
                .snapshot_catalog(tree)
                .await
                .if_found()?
                .unwrap_or_default();
            let schedule = match catalog.schedule {
                Some(_) => ScheduleReport::fetch(client, tree)
                    .await
                    .if_found()?
                    .flatten(),
                None => None,
            };
            trees.push(SnapshottedTree {
                path: path_of(tree),
                snapshots: catalog.published().count(),
                newest_ms: catalog.published().map(|it| it.lineage.identity.date).max(),
                schedule,
                is_behind: late.contains(&tree),
            });
        }
        trees.retain(|it| it.snapshots > 0 || it.schedule.is_some());
        trees.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(Self {
            trees,
            is_partial,
            mirrors,
        })
    }
}

/// Returns the paths under which snapshots have content of a file or old version.
///
/// # Errors
/// The error of any request.
pub async fn find_in_snapshots(client: &Client, file: InodeId) -> Result<Vec<String>, ClientError> {
    let holding: Vec<HoldingFile> = client
        .shard_query(file.shard(), ListHoldingFiles { file })
        .await?;
    let mut by_tree = BTreeMap::<_, BTreeSet<_>>::new();
    for HoldingFile { tree, frozen } in holding {
        by_tree.entry(tree).or_default().insert(frozen);
    }
    let path_of = find_paths(client, &Vec::from_iter(by_tree.keys().copied())).await?;
    let mut found = Vec::new();
    for (tree, frozen) in by_tree {
        let catalog = client
            .snapshot_catalog(tree)
            .await
            .if_found()?
            .unwrap_or_default();
        let (top, mut before, mut paths) = (path_of(tree), None, Vec::<Vec<Name>>::new());
        for info in catalog.published() {
            let mut dirs = pin!(client.diff_snapshots(before.replace(info.id.root), info.id.root));
            while let Some(dir) = dirs.try_next().await? {
                for entry in dir.entries {
                    let path = [&dir.path[..], &[entry.name]].concat();
                    paths.retain(|known| !known.starts_with(&path));
                    if entry
                        .new
                        .is_some_and(|new| frozen.contains(&new.attributes.inode))
                    {
                        paths.push(path);
                    }
                }
            }
            let root = format!("{}/.snapshots/{}", top.trim_end_matches('/'), info.name);
            found.extend(paths.iter().map(|path| {
                path.iter()
                    .fold(root.clone(), |text, name| format!("{text}/{name}"))
            }));
        }
    }
    Ok(found)
}
