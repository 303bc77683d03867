//! Handles requests to shards and measures them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_authorize::access::AccessWatch;
use eggs_authorize::{AuditLog, QuotaWatch, RetentionWatch};
use eggs_cluster::{ClusterClient, Deadline};
use eggs_proto::hello::PeerRole;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::shard::{
    ChangeRequest, GetUsage, QueryRoute, QuietShard, ShardCall, ShardQuery, ShardReply,
    ShardRequest, UseTracking,
};
use eggs_proto::{CallError, CallResult, GroupId, MessageKind, decode_request};
use eggs_raft::Node;
use eggs_rpc::{ActivityMeter, MetadataOperation, Peer, Reply, Request};
use eggs_trace::name_request;

use super::context::RequestContext;
use super::cut::CutGate;
use super::data_events::DataReporter;
use super::disk_weights::CurrentWeights;
use super::forms::PolicyView;
use super::leader::ShardLeaders;
use super::reads::ReadRecorder;
use super::schemes::SchemesInUse;
use super::tree_totals::ChangedShards;
use crate::errors;
use crate::fault::FaultBox;
use crate::metrics::ShardMetrics;
use crate::router::MessageService;

/// How long a request that counts as a read waits until that is on the disk.
const LOG_WAIT: Duration = Duration::from_millis(500);

/// Handles requests to all shards of this server.
pub(super) struct ShardService {
    pub cluster: ClusterClient,
    pub metrics: ShardMetrics,
    pub meter: ActivityMeter,
    pub fault: FaultBox,
    /// The weight of each disk in placement.
    pub weights: CurrentWeights,
    /// Erasure schemes in recent use.
    pub schemes: SchemesInUse,
    /// Refused writes and changed policies, for the health report.
    pub events: DataReporter,
    /// Shards that may have totals to report.
    pub changed: ChangedShards,
    pub quotas: QuotaWatch,
    /// Retention policies and retention locks.
    pub retention: RetentionWatch,
    /// Rights of restricted clients.
    pub access: AccessWatch,
    /// Directory leases and recalls of drafts.
    pub leaders: ShardLeaders,
    /// Delays changes while a client takes a cut.
    pub gate: CutGate,
    /// Reads of files under a policy on use.
    pub reads: Arc<ReadRecorder>,
}

impl MessageService for ShardService {
    const KIND: MessageKind = MessageKind::Shard;

    async fn serve_message(&self, node: &Arc<Node>, peer: &Peer, request: Request) -> Reply {
        let answer = self.dispatch_request(node, peer, &request).await;
        errors::log_bad_peer(peer, &answer);
        let mut reply = errors::encode_reply(&answer);
        if peer.is_client && peer.reports_reads {
            reply.payload = self.cluster.fetched_use_tracking().to_payload().into();
        }
        reply
    }

    fn cluster(&self) -> &ClusterClient {
        &self.cluster
    }

    fn audit_log(&self) -> &AuditLog {
        &self.access.audit
    }

    async fn serve_meta(
        &self,
        node: &Node,
        request: MetaRequest,
        deadline: Instant,
    ) -> CallResult<MetaReply> {
        match request {
            MetaRequest::Barrier { pin, ms } => self.pause_shards(node, pin, ms, deadline).await,
            MetaRequest::Capture { pin, shard, query } => {
                self.read_capture(node, pin, (shard, query), deadline).await
            }
            other => node.handle_meta(other, deadline).await,
        }
    }
}

impl ShardService {
    /// Finds the replica. A request passes the access check and the audit log only if they apply.
    async fn dispatch_request(
        &self,
        node: &Node,
        peer: &Peer,
        sent: &Request,
    ) -> CallResult<ShardReply> {
        let ShardCall { shard, mut request } = decode_request(&sent.body)?;
        let view = PolicyView::take_from(&mut request);
        let group = node.group(GroupId::of_shard(shard));
        let call = &RequestContext {
            node,
            group: group.ok_or(CallError::NotHosted)?,
            shard,
            fault: &self.fault,
            origin: peer.role,
            deadline: sent.deadline.into_std(),
        };
        let grain = peer.is_client.then(|| self.cluster.fetched_use_tracking());
        let grain = grain.and_then(UseTracking::grain);
        let mut used = Vec::from_iter(grain.and(eggs_shard::copied_by(&request)));
        if grain.is_some() && !peer.reports_reads {
            used.extend(eggs_shard::exposed_by(&request));
        }
        // In boxes, because other requests must not pay for the size of these futures.
        let reply = match peer.identity.as_deref() {
            Some(identity) => Box::pin(self.answer_restricted(call, peer, identity, request)).await,
            None if self.access.is_auditing() => {
                Box::pin(self.answer_audited(call, peer, request)).await
            }
            None => self.answer_request(call, peer, request).await,
        };
        if let (Some(grain), Ok(reply)) = (grain, &reply) {
            let found = eggs_shard::found_by(reply).filter(|_| !peer.reports_reads);
            if (self.reads).note_reads(call, grain, used.into_iter().chain(found))? {
                // A failing disk must not fail the request. Its log then gets another number.
                let soon = call.deadline.min(Instant::now() + LOG_WAIT);
                Box::pin(self.reads.wait_until_durable(soon)).await;
            }
        }
        match reply {
            Ok(ShardReply::Directory(info)) => Ok(view.show(&self.cluster.known_cluster(), info)),
            reply => reply,
        }
    }

    pub(super) async fn answer_request(
        &self,
        call: &RequestContext<'_>,
        peer: &Peer,
        request: ShardRequest,
    ) -> CallResult<ShardReply> {
        name_request(request.kind());
        if let Some(dir) = directory_of(&request).filter(|it| it.is_directory()) {
            eggs_trace::name_directory(dir);
        }
        let requests = match peer.is_client {
            true => &self.metrics.client_requests,
            false => &self.metrics.server_requests,
        };
        requests.get_or_create(&[("kind", request.kind())]).inc();
        let began = Instant::now();
        let (answer, operation) = match request {
            ShardRequest::Query { route, query, .. } => {
                let answer = self.answer_query(call, peer, route, query).await;
                (answer, MetadataOperation::Query)
            }
            ShardRequest::Change { client, .. }
                if client.is_some() && call.origin == PeerRole::Client =>
            {
                (Err(CallError::Forbidden), MetadataOperation::Change)
            }
            ShardRequest::Change {
                id,
                client,
                urgency,
                change,
                ..
            } => {
                let by = client.unwrap_or(id.client);
                let answer = self.change_in_turn(call, by, id, change, urgency);
                (answer.await, MetadataOperation::Change)
            }
            ShardRequest::Lease(mut wanted) => {
                if peer.identity.is_some() {
                    (wanted.detail, wanted.recall_owner) = (wanted.detail.without_extents(), None);
                }
                let mut answer = self.grant_lease(call, &wanted).await;
                if let Ok(ShardReply::Leased(Some(lease))) = &mut answer
                    && peer.identity.is_some()
                {
                    lease.inherits_from = None;
                }
                (answer, MetadataOperation::Query)
            }
            ShardRequest::Leases(wanted) => (
                Box::pin(self.grant_leases(call, &wanted)).await,
                MetadataOperation::Query,
            ),
            ShardRequest::QuietShards => {
                // A process that is cut off fails this query.
                let confirmed = Box::pin(self.answer_query(
                    call,
                    peer,
                    QueryRoute::Leader,
                    ShardQuery::Usage(GetUsage),
                ))
                .await;
                (
                    confirmed.map(|_| ShardReply::Quiet(quiesced_shards(call.node))),
                    MetadataOperation::Query,
                )
            }
            ShardRequest::ReadLog(request) => {
                let grain = self.cluster.fetched_use_tracking().grain();
                let answer = Box::pin(self.reads.answer_request(call, grain, request));
                (answer.await, MetadataOperation::Query)
            }
            ShardRequest::Quotas(dir) => {
                let found = Box::pin(self.quotas.quotas_above(dir, Deadline::at(call.deadline)));
                let answer = found.await.map(ShardReply::Quotas);
                let unknown = |error| CallError::Unavailable(format!("find quotas: {error}"));
                (answer.map_err(unknown), MetadataOperation::Query)
            }
            // It is not measured, because it waits on purpose.
            ShardRequest::AwaitRecall(poll) => {
                eggs_trace::expect_waiting();
                return Box::pin(self.await_recall(call, poll)).await;
            }
        };
        let (count, time) = match operation {
            MetadataOperation::Query => (&self.metrics.queries, &self.metrics.query_seconds),
            MetadataOperation::Change => (&self.metrics.changes, &self.metrics.change_seconds),
        };
        let took = began.elapsed();
        time.observe(took.as_secs_f64());
        if peer.is_client && !matches!(answer, Err(CallError::NotLeader { .. })) {
            self.meter.record_latency(operation, took);
        }
        count
            .get_or_create(&[("outcome", errors::outcome_label(&answer))])
            .inc();
        answer
    }
}

fn quiesced_shards(node: &Node) -> Vec<QuietShard> {
    let quiet = node
        .groups()
        .filter(|group| group.is_leader() && group.is_quiesced());
    quiet
        .filter_map(|group| {
            Some(QuietShard {
                shard: group.id().shard()?,
                applied: group.status().applied?,
            })
        })
        .collect()
}

/// The inode under which `eggscli top` counts a request, if that is a directory.
fn directory_of(request: &ShardRequest) -> Option<eggs_proto::InodeId> {
    match request {
        ShardRequest::Query { query, .. } => query.subject(),
        ShardRequest::Change { change, .. } => {
            change.footprint().touched().named().first().copied()
        }
        ShardRequest::Lease(wanted) => Some(wanted.dir),
        ShardRequest::Leases(_)
        | ShardRequest::QuietShards
        | ShardRequest::ReadLog(_)
        | ShardRequest::Quotas(_)
        | ShardRequest::AwaitRecall(_) => None,
    }
}
