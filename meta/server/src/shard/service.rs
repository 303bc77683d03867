//! Handles requests to shards and measures them.

use std::sync::Arc;
use std::time::Instant;

use eggs_cluster::access::{AccessWatch, AuditLog};
use eggs_cluster::{ClusterClient, QuotaWatch};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{ShardCall, ShardReply, ShardRequest};
use eggs_proto::{CallError, CallResult, GroupId, MessageKind, decode_request};
use eggs_raft::Node;
use eggs_rpc::{Peer, Reply, Request};
use eggs_trace::name_request;

use super::disk_shares::DiskShares;
use super::leader::ShardLeaders;
use super::schemes::SchemesInUse;
use super::tree_totals::ChangedShards;
use crate::errors;
use crate::fault::FaultBox;
use crate::metrics::ShardMetrics;
use crate::router::MessageService;

/// Handles requests to all shards of this server.
pub(super) struct ShardService {
    pub cluster: ClusterClient,
    pub metrics: ShardMetrics,
    pub fault: FaultBox,
    /// The weight of each disk in placement.
    pub shares: DiskShares,
    /// Erasure schemes in recent use.
    pub schemes: SchemesInUse,
    /// Shards that may have totals to report.
    pub changed: ChangedShards,
    /// Quotas of directories.
    pub quotas: QuotaWatch,
    /// Rights of restricted clients.
    pub access: AccessWatch,
    /// Directory leases and recalls of drafts.
    pub leaders: ShardLeaders,
}

/// The role of the sender, and the deadline of its request.
#[derive(Clone, Copy)]
pub(super) struct RequestContext {
    pub origin: PeerRole,
    pub deadline: Instant,
}

impl MessageService for ShardService {
    const KIND: MessageKind = MessageKind::Shard;

    async fn serve(&self, node: &Arc<Node>, peer: &Peer, request: Request) -> Reply {
        let caller = RequestContext {
            origin: peer.role,
            deadline: request.deadline.into_std(),
        };
        let answer = match peer.identity.as_deref() {
            None if self.access.is_auditing() => {
                Box::pin(self.answer_audited(node, peer, caller, &request.body)).await
            }
            None => self.answer(node, caller, &request.body).await,
            // In a box, because requests of other clients must not pay for its size.
            Some(identity) => {
                let by = (peer, identity);
                Box::pin(self.answer_restricted(node, by, caller, &request.body)).await
            }
        };
        errors::complain(peer, &answer);
        errors::reply(&answer)
    }

    fn cluster(&self) -> &ClusterClient {
        &self.cluster
    }

    fn audit(&self) -> &AuditLog {
        &self.access.audit
    }
}

impl ShardService {
    pub(super) async fn answer(
        &self,
        node: &Node,
        caller: RequestContext,
        body: &[u8],
    ) -> CallResult<ShardReply> {
        let ShardCall { shard, request } = decode_request(body)?;
        let group = node
            .group(GroupId::of_shard(shard))
            .ok_or(CallError::NotHosted)?;
        name_request(request.kind());
        let began = Instant::now();
        let (answer, count, time) = match request {
            ShardRequest::Query(query) | ShardRequest::QueryPlaced { query, .. } => {
                let answer = self.query(&group, shard, caller, query).await;
                (answer, &self.metrics.queries, &self.metrics.query_seconds)
            }
            ShardRequest::QueryAny(query) => {
                let answer = self.query_any_replica(&group, shard, caller, query).await;
                (answer, &self.metrics.queries, &self.metrics.query_seconds)
            }
            ShardRequest::Change { id, change } | ShardRequest::ChangePlaced { id, change, .. } => {
                let by = id.client;
                let answer = self.change_in_turn(&group, shard, caller, by, (id, change));
                let (answers, time) = (&self.metrics.changes, &self.metrics.change_seconds);
                (answer.await, answers, time)
            }
            ShardRequest::ChangeFor { client, id, change } => {
                let answer = match caller.origin {
                    PeerRole::Server => {
                        let change = (id, change);
                        self.change_in_turn(&group, shard, caller, client, change)
                            .await
                    }
                    PeerRole::Client => Err(CallError::Forbidden),
                };
                (answer, &self.metrics.changes, &self.metrics.change_seconds)
            }
            ShardRequest::Lease(wanted) => {
                let answer = self.lease(&group, shard, caller, &wanted).await;
                (answer, &self.metrics.queries, &self.metrics.query_seconds)
            }
            // It is not measured, because it waits on purpose.
            ShardRequest::AwaitRecall(poll) => {
                eggs_trace::expect_waiting();
                return Box::pin(self.await_recall(&group, shard, caller, poll)).await;
            }
        };
        time.observe(began.elapsed().as_secs_f64());
        count
            .get_or_create(&[("outcome", errors::outcome(&answer))])
            .inc();
        answer
    }
}
