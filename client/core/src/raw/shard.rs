//! Requests to a shard.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::Client;
use crate::error::ClientError;
use crate::shards::QUERY_ATTEMPT;
use eggs_cluster::GroupCall;
use eggs_proto::shard::{
    ChangeRequest, QueryRequest, QuietShard, ShardCall, ShardReply, ShardRequest,
};
use eggs_proto::{GroupId, ShardId};

impl Client {
    /// Returns the quiesced shards, with one request to each process that leads any shard.
    ///
    /// This is only a hint: it leaves out the processes that do not answer within a second, and a
    /// leader may have been deposed a moment ago.
    pub async fn quiet_shards(&self) -> Vec<QuietShard> {
        let (map, cluster) = (self.map(), &self.inner.cluster);
        // Each call asks through other shards, because two requests in a row would wake one.
        let turn: u8 = rand::random();
        let leaders = ShardId::all().filter_map(|shard| {
            let shard = ShardId(shard.0.wrapping_add(turn));
            Some((
                map.groups
                    .get(usize::from(GroupId::of_shard(shard).0))?
                    .leader?,
                shard,
            ))
        });
        let deadline = self.deadline().at_most(Duration::from_secs(1));
        let asking = BTreeMap::from_iter(leaders)
            .into_values()
            .map(|shard| async move {
                let request = ShardRequest::QuietShards;
                let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
                match cluster.call_group(&call, deadline).await {
                    Ok(ShardReply::Quiet(quiet)) => quiet,
                    Ok(_) | Err(_) => Vec::new(),
                }
            });
        futures::future::join_all(asking).await.concat()
    }

    /// Sends a linearizable read to a shard and returns the reply to this kind of query. Waits
    /// while a transaction locks the name.
    ///
    /// # Errors
    /// The refusals of the query. Also the [common errors](crate#errors). A retry is safe.
    pub async fn shard_query<Q: QueryRequest>(
        &self,
        shard: ShardId,
        query: Q,
    ) -> Result<Q::Reply, ClientError> {
        self.inner.shards.query(shard, query, self.deadline()).await
    }

    /// Sends a change to a shard and returns the reply to this kind of change. It happens exactly
    /// once if the shard answers.
    ///
    /// Waits while a transaction locks the name.
    ///
    /// # Errors
    /// The refusals of the change. Also the [common errors](crate#errors). A retry is a new
    /// request, so it is safe only if the change is idempotent.
    pub async fn shard_change<C: ChangeRequest>(
        &self,
        shard: ShardId,
        change: C,
    ) -> Result<C::Reply, ClientError> {
        self.inner
            .shards
            .change(shard, change, self.deadline())
            .await
    }
}
