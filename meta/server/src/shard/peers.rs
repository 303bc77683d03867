//! Requests from the leader of one shard to another shard.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{ShardCall, ShardChange, ShardReply, ShardRequest};
use eggs_proto::{CallError, CallResult, GroupId, RequestId, ShardId};
use eggs_raft::Node;

use super::service::{RequestContext, ShardService};
use crate::router::RequestRouter;

/// The timeout of a request to one replica.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The timeout of a request to a shard. It is short, because the work for other shards waits behind
/// a shard without a leader.
const CALL: Duration = Duration::from_secs(3);

/// Sends requests to shards as a server. A shard that this server leads is asked directly.
pub(super) struct ShardPeers {
    pub cluster: ClusterClient,
    pub router: Arc<RequestRouter<ShardService>>,
    pub node: Arc<Node>,
}

impl ShardPeers {
    pub async fn change(
        &self,
        shard: ShardId,
        (id, change): (RequestId, ShardChange),
    ) -> CallResult<ShardReply> {
        let group = GroupId::of_shard(shard);
        if let Some(group) = self.node.group(group).filter(eggs_raft::Group::is_leader) {
            let caller = RequestContext {
                is_restricted: false,
                origin: PeerRole::Server,
                is_client: false,
                deadline: Instant::now() + ATTEMPT,
            };
            let service = &self.router.service;
            let by = id.client;
            return service
                .change_in_turn(&group, shard, caller, by, (id, change))
                .await;
        }
        let request = ShardRequest::change(id, change);
        self.ask(&ShardCall { shard, request }).await
    }

    async fn ask(&self, call: &ShardCall) -> CallResult<ShardReply> {
        let request = GroupCall::to_shard(call, ATTEMPT);
        let asked = self.cluster.call_group(&request, Deadline::after(CALL));
        asked.await.map_err(|error| match error {
            GroupError::Refused(refusal) => CallError::Refused(refusal),
            error => CallError::Unavailable(error.to_string()),
        })
    }
}
