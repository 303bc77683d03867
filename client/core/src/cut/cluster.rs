//! Sends the requests for a consistent cut.

use std::time::{Duration, Instant};

use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{CallError, CallResult, NodeId, ProcessRole, Refusal};
use futures::future::join_all;

use super::{
    Attempt, BarrierOrder, BarrierServers, ConsistentCut, CutFailure, CutPurpose, CutRequests,
    PinnedGroups, REHEARSAL_TIMEOUT, TransactionCount, retry_because,
};
use crate::client::Client;
use crate::error::ClientError;

struct CutCluster<'a> {
    client: &'a Client,
    began: Instant,
}

impl CutCluster<'_> {
    /// Sends a request to several servers at once. Returns the answers that arrive in time.
    async fn ask_all(
        &self,
        servers: &[NodeId],
        request: &MetaRequest,
        timeout: Duration,
    ) -> Vec<(NodeId, CallResult<MetaReply>)> {
        let cluster = self.client.cluster();
        let asked = servers.iter().map(|node| async move {
            Some((
                *node,
                cluster.call_meta(*node, request, timeout).await.ok()?,
            ))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

impl CutRequests for CutCluster<'_> {
    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn servers(&self) -> Vec<NodeId> {
        use ProcessRole::{Cdc, Registry, Shard};
        self.client.cluster().refresh_if_stale();
        let map = self.client.map();
        let nodes = map.nodes.iter().map(|info| info.node);
        let has_replicas = |node: &NodeId| [Registry, Shard, Cdc].contains(&node.role());
        nodes.filter(has_replicas).collect()
    }

    async fn set_barrier(
        &self,
        servers: &[NodeId],
        order: BarrierOrder,
    ) -> Attempt<BarrierServers> {
        let (pin, ms) = (order.pin, order.barrier.as_millis() as u32); // seconds at most
        let (request, mut holding) = (MetaRequest::Barrier { pin, ms }, BarrierServers::new());
        for (node, answer) in self.ask_all(servers, &request, order.timeout).await {
            let shards = match answer {
                Ok(MetaReply::BarrierSet(shards)) => shards,
                Err(CallError::Forbidden) => {
                    return Err(CutFailure::Lasting(Refusal::Forbidden.into()));
                }
                // The registry delays no changes. The later checks show whether the others do.
                Ok(_) | Err(_) => Vec::new(),
            };
            holding.insert(node, shards);
        }
        Ok(holding)
    }

    async fn count_transactions(&self) -> Attempt<TransactionCount> {
        match self.client.cdc_status().await {
            Ok(status) => Ok(TransactionCount {
                running: status.running.len(),
                finished: status.finished,
            }),
            Err(error) if error.is_retryable() => retry_because(error.to_string()),
            Err(error) => Err(CutFailure::Lasting(error)),
        }
    }

    async fn pin_all(&self, servers: &[NodeId], pin: u64, timeout: Duration) -> PinnedGroups {
        let mut groups = PinnedGroups::new();
        let request = MetaRequest::Pin { pin };
        for (node, answer) in self.ask_all(servers, &request, timeout).await {
            if let Ok(MetaReply::Pinned(pinned)) = answer {
                groups.extend(pinned.into_iter().map(|it| (it.group, (node, it))));
            }
        }
        groups
    }

    async fn unpin(&self, servers: &[NodeId], pin: u64) {
        let request = MetaRequest::Unpin { pin };
        self.ask_all(servers, &request, REHEARSAL_TIMEOUT).await;
    }

    async fn pause(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

impl Client {
    /// Pins the states of all shards at one moment. All writers of the cluster wait meanwhile.
    ///
    /// # Errors
    /// `Forbidden` without the rights for this purpose. [`ClientError::Unreachable`] if no attempt
    /// succeeds within twice the client's time-out. A retry is safe.
    pub async fn take_cut(&self, purpose: CutPurpose) -> Result<ConsistentCut, ClientError> {
        let id = self.next_request_id();
        let pin = id.client.wrapping_add(id.sequence << 20);
        ConsistentCut::take_of(&self.as_cut_cluster(), purpose, pin, 2 * self.timeout()).await
    }

    /// Releases the pins of a cut.
    pub async fn release_cut(&self, cut: &ConsistentCut) {
        self.as_cut_cluster().unpin(&cut.servers(), cut.pin).await;
    }

    fn as_cut_cluster(&self) -> CutCluster<'_> {
        let (client, began) = (self, Instant::now());
        CutCluster { client, began }
    }
}
