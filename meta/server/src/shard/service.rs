//! Handles requests to shards and measures them.

use std::sync::Arc;
use std::time::Instant;

use eggs_authorize::AuditLog;
use eggs_authorize::access::AccessWatch;
use eggs_authorize::{QuotaWatch, RetentionWatch};
use eggs_cluster::ClusterClient;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{LeaseDetail, QueryRoute, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{CallError, CallResult, GroupId, MessageKind, decode_request};
use eggs_raft::Node;
use eggs_rpc::{ActivityMeter, MetadataOperation, Peer, Reply, Request};
use eggs_shard::leader::QuerySender;
use eggs_trace::name_request;

use super::data_news::DataReporter;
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
    pub meter: ActivityMeter,
    pub fault: FaultBox,
    /// The weight of each disk in placement.
    pub shares: DiskShares,
    /// Erasure schemes in recent use.
    pub schemes: SchemesInUse,
    /// Refused writes and changed policies, for the health report.
    pub news: DataReporter,
    /// Shards that may have totals to report.
    pub changed: ChangedShards,
    /// Quotas of directories.
    pub quotas: QuotaWatch,
    /// Snapshot policies and retention locks.
    pub retention: RetentionWatch,
    /// Rights of restricted clients.
    pub access: AccessWatch,
    /// Directory leases and recalls of drafts.
    pub leaders: ShardLeaders,
}

/// The role of the sender, and the deadline of its request.
#[derive(Clone, Copy)]
pub(super) struct RequestContext {
    pub origin: PeerRole,
    /// Whether the request counts towards the latency that the dashboard shows.
    pub is_client: bool,
    /// Whether the sender has an identity, which limits its rights.
    pub is_restricted: bool,
    pub deadline: Instant,
}

impl MessageService for ShardService {
    const KIND: MessageKind = MessageKind::Shard;

    async fn serve(&self, node: &Arc<Node>, peer: &Peer, request: Request) -> Reply {
        let caller = RequestContext {
            origin: peer.role,
            is_client: peer.is_client,
            is_restricted: peer.identity.is_some(),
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
        let (answer, operation) = match request {
            ShardRequest::Query { route, query, .. } => {
                let sender = match route {
                    QueryRoute::Leader => Some(QuerySender::Peer(caller.origin)),
                    QueryRoute::LoanHolder(holder) => Some(QuerySender::Holder(holder)),
                    QueryRoute::AnyReplica => None,
                };
                let answer = match sender {
                    Some(sender) => self.query(&group, shard, (caller, sender), query).await,
                    None => self.query_any_replica(&group, shard, caller, query).await,
                };
                (answer, MetadataOperation::Query)
            }
            ShardRequest::Change { client, .. }
                if client.is_some() && caller.origin == PeerRole::Client =>
            {
                (Err(CallError::Forbidden), MetadataOperation::Change)
            }
            ShardRequest::Change {
                id, client, change, ..
            } => {
                let by = client.unwrap_or(id.client);
                let answer = self.change_in_turn(&group, shard, caller, by, (id, change));
                (answer.await, MetadataOperation::Change)
            }
            ShardRequest::Lease(mut wanted) => {
                if caller.is_restricted {
                    (wanted.detail, wanted.recall_owner) = (LeaseDetail::Attributes, None);
                }
                let answer = self.lease(&group, shard, caller, &wanted).await;
                (answer, MetadataOperation::Query)
            }
            // It is not measured, because it waits on purpose.
            ShardRequest::AwaitRecall(poll) => {
                eggs_trace::expect_waiting();
                return Box::pin(self.await_recall(&group, shard, caller, poll)).await;
            }
        };
        let (count, time) = match operation {
            MetadataOperation::Query => (&self.metrics.queries, &self.metrics.query_seconds),
            MetadataOperation::Change => (&self.metrics.changes, &self.metrics.change_seconds),
        };
        let took = began.elapsed();
        time.observe(took.as_secs_f64());
        if caller.is_client && !matches!(answer, Err(CallError::NotLeader { .. })) {
            self.meter.record_latency(operation, took);
        }
        count
            .get_or_create(&[("outcome", errors::outcome(&answer))])
            .inc();
        answer
    }
}
