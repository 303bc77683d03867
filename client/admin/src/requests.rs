//! Requests that several operations send.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use eggs_client::{Client, ClientError, FollowLast, Resolved};
use eggs_proto::meta::{MetaReply, MetaRequest, ReplicaInfo};
use eggs_proto::registry::GetSettings;
use eggs_proto::settings::ClusterSettings;
use eggs_proto::shard::{
    FilesOnDisk, InodePage, QueryRequest, TransientInfo, TransientPage, VisitTransients,
};
use eggs_proto::{
    CallError, ClusterMap, DiskId, GroupId, InodeId, LIST_ENTRIES_MAX, NodeId, Refusal, ShardId,
};
use futures::{Stream, TryStreamExt as _, stream};

use crate::error::{AdminError, AdminResult, ErrorContext as _};

/// The number of shards that a scan of the cluster queries concurrently.
pub(crate) const SHARDS_IN_FLIGHT: usize = 16;

pub(crate) async fn fetch_map(client: &Client) -> AdminResult<Arc<ClusterMap>> {
    client.refresh_map().await.context("fetch the cluster map")
}

/// Fetches the settings of the cluster.
///
/// # Errors
/// Fails if the registry is unreachable.
pub async fn fetch_settings(client: &Client) -> AdminResult<ClusterSettings> {
    let settings = client.call_registry(GetSettings).await;
    settings.context("read the settings")
}

/// Resolves a path in the cluster. `verb` names the operation in errors.
pub(crate) async fn resolve_path(
    client: &Client,
    path: &Path,
    verb: &str,
) -> AdminResult<Resolved> {
    let found = client.resolve(path.as_os_str().as_bytes(), FollowLast::Yes);
    found.await.context(format!("{verb} {}", path.display()))
}

pub(crate) async fn resolve_directory(
    client: &Client,
    path: &Path,
    verb: &str,
) -> AdminResult<InodeId> {
    let inode = resolve_path(client, path, verb).await?.inode;
    let error = ClientError::Refused(Refusal::NotDirectory);
    let dir = inode.is_directory().then_some(inode).ok_or(error);
    dir.context(format!("{verb} {}", path.display()))
}

/// Finds the current paths of directories. A removed directory has no entry.
///
/// # Errors
/// Fails if a shard on the way to the root is unreachable.
pub async fn find_directory_paths(
    client: &Client,
    dirs: impl Iterator<Item = InodeId>,
) -> AdminResult<BTreeMap<InodeId, PathBuf>> {
    let dirs = Vec::from_iter(BTreeSet::from_iter(dirs));
    let paths = client.directory_paths(&dirs).await;
    let paths = paths.context("find the paths of directories")?;
    let to_path = |(dir, bytes)| (dir, OsString::from_vec(bytes).into());
    Ok(paths.into_iter().map(to_path).collect())
}

/// Sends one request to one metadata server. The inner error is a reason to retry.
pub(crate) async fn ask_server(
    client: &Client,
    node: NodeId,
    request: &MetaRequest,
) -> AdminResult<Result<MetaReply, String>> {
    match client.call_meta(node, request).await {
        Ok(Err(CallError::Forbidden)) => Err(AdminError::NeedsClusterSecret),
        Ok(reply) => Ok(reply.map_err(|error| error.to_string())),
        Err(error) => Ok(Err(error.to_string())),
    }
}

/// Finds the leader of a group. Returns it with its report on the group.
pub(crate) async fn find_leader(
    client: &Client,
    group: GroupId,
) -> AdminResult<Option<(NodeId, ReplicaInfo)>> {
    let found = client.cluster().find_leader(group, &[]).await;
    found.map_err(|_| AdminError::NeedsClusterSecret)
}

/// Returns an id for a pin or a digest, which concurrent commands do not use.
pub(crate) fn new_unique_id(client: &Client) -> u64 {
    let id = client.next_request_id();
    id.client.wrapping_add(id.sequence)
}

/// Streams the inodes of a paged query. `query` gets the cursor and the page size.
pub(crate) fn list_inodes<Q: QueryRequest<Reply = InodePage>>(
    client: &Client,
    shard: ShardId,
    query: impl Fn(Option<InodeId>, u32) -> Q + Copy,
) -> impl Stream<Item = Result<InodeId, ClientError>> + Unpin {
    let pages = stream::try_unfold(Some(None), move |cursor| async move {
        let Some(after) = cursor else {
            return Ok::<_, ClientError>(None);
        };
        let page = client.shard_query(shard, query(after, LIST_ENTRIES_MAX));
        let InodePage { inodes, more } = page.await?;
        let cursor = inodes.last().copied().filter(|_| more).map(Some);
        Ok(Some((stream::iter(inodes.into_iter().map(Ok)), cursor)))
    });
    Box::pin(pages).try_flatten()
}

/// Lists the transient files of a shard, each with the milliseconds until it expires.
///
/// # Errors
/// Fails if the shard is unreachable. A retry is safe.
pub async fn list_transient_files(
    client: &Client,
    shard: ShardId,
) -> Result<Vec<(TransientInfo, u64)>, ClientError> {
    let (mut all, mut after, limit) = (Vec::new(), None, LIST_ENTRIES_MAX);
    loop {
        let query = VisitTransients { after, limit };
        let TransientPage {
            transients,
            more,
            now,
        } = client.shard_query(shard, query).await?;
        after = transients.last().map(|last| (last.deadline, last.file));
        all.extend(transients.into_iter().map(|info| {
            let ms_left = info.deadline.ms_since(now);
            (info, ms_left)
        }));
        if !more || after.is_none() {
            return Ok(all);
        }
    }
}

/// Streams the files of a shard that have blocks on a disk, including old versions.
pub(crate) fn list_files_on_disk(
    client: &Client,
    shard: ShardId,
    disk_id: DiskId,
) -> impl Stream<Item = Result<InodeId, ClientError>> + Unpin {
    let query = move |after, limit| FilesOnDisk {
        disk_id,
        after,
        limit,
    };
    list_inodes(client, shard, query)
}
