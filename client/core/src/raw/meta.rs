//! Requests about replicas, to one process. Most need the cluster secret.

use std::time::Duration;

use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{CallResult, NodeId, ProcessRole};
use futures::future::join_all;

use super::META_ATTEMPT;
use crate::client::Client;
use crate::error::ClientError;

/// After this time, a server has heard of a change by its own heartbeat, unless it is cut off.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

impl Client {
    /// Waits until the metadata servers enforce what this client has just changed in the registry.
    /// A server that does not answer learns of it when it reaches the registry again.
    pub async fn announce_change(&self) {
        let cluster = &self.inner.cluster;
        if let Err(error) = Box::pin(cluster.refresh_map(REFRESH_TIMEOUT)).await {
            tracing::debug!(%error, "cannot look for new servers");
        }
        let mut servers: Vec<NodeId> = cluster.map().nodes.iter().map(|it| it.node).collect();
        servers.retain(|node| [ProcessRole::Shard, ProcessRole::Cdc].contains(&node.role()));
        join_all(servers.into_iter().map(|node| async move {
            let answer = cluster
                .call_meta(node, &MetaRequest::Refresh, REFRESH_TIMEOUT)
                .await;
            if !matches!(answer, Ok(Ok(_))) {
                tracing::warn!(%node, ?answer, "a server has not confirmed the change yet");
            }
        }))
        .await;
    }

    /// Sends one request to one process, without retries. Does not follow a hint to another leader.
    ///
    /// # Errors
    /// The [common errors](crate#errors) if the process does not answer. The inner result has its
    /// refusal. A retry is safe if the request is idempotent.
    pub async fn call_meta(
        &self,
        node: NodeId,
        request: &MetaRequest,
    ) -> Result<CallResult<MetaReply>, ClientError> {
        let cluster = &self.inner.cluster;
        cluster.refresh_if_stale();
        let timeout = self.timeout().min(META_ATTEMPT);
        Ok(cluster.call_meta(node, request, timeout).await?)
    }
}
