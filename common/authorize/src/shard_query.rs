//! Questions of servers to other shards.

use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError};
use eggs_proto::Refusal;
use eggs_proto::shard::{QueryRoute, ShardCall, ShardQuery, ShardReply, ShardRequest};

/// Time-out of one attempt.
const ATTEMPT: Duration = Duration::from_millis(500);

/// Asks the shard of a query about one inode. A refusal is an answer, too.
pub(crate) async fn ask_shard(
    cluster: &ClusterClient,
    query: &ShardQuery,
    deadline: Deadline,
) -> Result<Result<ShardReply, Refusal>, GroupError> {
    let Some(inode) = query.subject() else {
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
