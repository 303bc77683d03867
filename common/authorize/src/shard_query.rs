//! Questions of servers to other shards.

use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError};
use eggs_proto::shard::{QueryRoute, ShardCall, ShardQuery, ShardReply, ShardRequest};
use eggs_proto::{InodeId, Refusal};

/// Time-out of one attempt.
const ATTEMPT: Duration = Duration::from_millis(500);

/// Asks the shard of a query about one inode. A refusal is an answer, too.
pub(crate) async fn ask_shard(
    cluster: &ClusterClient,
    query: &ShardQuery,
    deadline: Deadline,
) -> Result<Result<ShardReply, Refusal>, GroupError> {
    let Some(inode) = subject_of(query) else {
        return Ok(Err(Refusal::Unsupported)); // no server asks anything else
    };
    let call = ShardCall {
        shard: inode.shard(),
        request: ShardRequest::query(QueryRoute::Leader, query.clone()),
    };
    let call = GroupCall::to_shard(&call, ATTEMPT);
    match cluster.call_group(&call, deadline).await {
        Ok(reply) => Ok(Ok(reply)),
        Err(GroupError::Refused(refusal)) => Ok(Err(refusal)),
        Err(error) => Err(error),
    }
}

const fn subject_of(query: &ShardQuery) -> Option<InodeId> {
    match query {
        ShardQuery::Directory { dir: inode }
        | ShardQuery::Tree { dir: inode }
        | ShardQuery::Lookup { dir: inode, .. }
        | ShardQuery::Versions { dir: inode, .. }
        | ShardQuery::Catalog { tree: inode }
        | ShardQuery::Stat { inode } => Some(*inode),
        _other => None,
    }
}
