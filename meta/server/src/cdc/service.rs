//! Handles requests to the coordinator.

use std::sync::Arc;
use std::time::Instant;

use eggs_authorize::access::{AccessWatch, needs};
use eggs_authorize::{
    AuditLog, QuotaDemand, QuotaVerdict, QuotaWatch, RetentionWatch, check_removal,
};
use eggs_cdc::{CdcAnswer, CdcCommand};
use eggs_cluster::{ClusterClient, Deadline};
use eggs_host::{propose_error, read_error};
use eggs_machine::Command;
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest};
use eggs_proto::hello::PeerRole;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::retention::RetentionDemand;
use eggs_proto::{
    CallError, CallResult, ClientIdentity, GroupId, MessageKind, Refusal, RequestId, decode_request,
};
use eggs_raft::{Group, Node};
use eggs_rpc::{ActivityMeter, MetadataOperation, Peer, Reply, Request};
use eggs_shard::leader::{Admission, admit_change};
use eggs_trace::name_request;

use super::driver::TransactionService;
use crate::audited_change::AuditedChange;
use crate::barriers::WriteBarriers;
use crate::errors::{self, require_leader};
use crate::fault::FaultBox;
use crate::metrics::CdcMetrics;
use crate::router::MessageService;

/// Handles requests to the coordinator.
pub(super) struct CdcService {
    pub driver: Arc<TransactionService>,
    pub metrics: CdcMetrics,
    pub meter: ActivityMeter,
    pub fault: FaultBox,
    pub barriers: WriteBarriers,
    pub quotas: QuotaWatch,
    pub retention: RetentionWatch,
    pub access: AccessWatch,
    pub cluster: ClusterClient,
}

impl MessageService for CdcService {
    const KIND: MessageKind = MessageKind::Cdc;

    async fn serve_message(&self, node: &Arc<Node>, peer: &Peer, request: Request) -> Reply {
        let began = Instant::now();
        let deadline = request.deadline.into_std();
        let answer = self
            .answer_request(node, peer, deadline, &request.body)
            .await;
        let seconds = began.elapsed().as_secs_f64();
        self.metrics.request_seconds.observe(seconds);
        if peer.is_client && !matches!(answer, Err(CallError::NotLeader { .. })) {
            self.meter
                .record_latency(MetadataOperation::Change, began.elapsed());
        }
        self.metrics
            .requests
            .get_or_create(&[("outcome", errors::outcome_label(&answer))])
            .inc();
        errors::log_bad_peer(peer, &answer);
        errors::encode_reply(&answer)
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
        let MetaRequest::Barrier { pin, ms } = request else {
            return node.handle_meta(request, deadline).await;
        };
        self.barriers.set_barrier(pin, ms)?;
        Ok(MetaReply::BarrierSet(Vec::new()))
    }
}

impl CdcService {
    /// Checks a request of a restricted client (ADR 57).
    async fn authorize_request(
        &self,
        peer: &Peer,
        identity: &ClientIdentity,
        request: &CdcRequest,
        deadline: Instant,
    ) -> CallResult<()> {
        let (needs, no_files) = (needs::of_cdc(request), |_, _| Ok(None));
        let checked =
            (self.access).check_needs(identity, needs, None, no_files, Deadline::at(deadline));
        let checked = checked.await;
        if let Err(CallError::Refused(denial @ Refusal::Denied(_))) = &checked {
            self.access.audit.log_denial(peer, request.kind(), denial);
        }
        checked
    }

    async fn answer_request(
        &self,
        node: &Node,
        peer: &Peer,
        deadline: Instant,
        body: &[u8],
    ) -> CallResult<CdcReply> {
        let role = peer.role;
        let request: CdcRequest = decode_request(body)?;
        name_request(request.kind());
        let group = node.group(GroupId::CDC).ok_or(CallError::NotHosted)?;
        if let Some(identity) = &peer.identity {
            require_leader(&group)?;
            Box::pin(self.authorize_request(peer, identity, &request, deadline)).await?;
        }
        match request {
            CdcRequest::Run { id, operation } if self.access.is_auditing() => {
                group.wait_readable(deadline).await.map_err(read_error)?;
                let change = AuditedChange::of_cdc(id, operation.clone());
                let answer = self.run_transaction(&group, role, deadline, id, operation);
                Box::pin(change.run_logged(&self.access, peer, None, answer)).await
            }
            CdcRequest::Run { id, operation } => {
                self.run_transaction(&group, role, deadline, id, operation)
                    .await
            }
            CdcRequest::Status => {
                group.wait_readable(deadline).await.map_err(read_error)?;
                group
                    .read_local(|store| eggs_cdc::status(store))
                    .map(CdcReply::Status)
                    .map_err(|fault| self.fault.report_fault(&fault))
            }
            CdcRequest::Fsck { after, limit } => {
                group.wait_readable(deadline).await.map_err(read_error)?;
                let read = tokio::task::spawn_blocking(move || {
                    group.read_local(|store| eggs_cdc::check_page(store, after, limit))
                });
                read.await
                    .map_err(|_| CallError::Unavailable("the check was interrupted".into()))?
                    .map(CdcReply::Fsck)
                    .map_err(|fault| self.fault.report_fault(&fault))
            }
            CdcRequest::FixParent { .. } if role != PeerRole::Server => Err(CallError::Forbidden),
            CdcRequest::FixParent { dir, known, parent } => {
                let fix = CdcCommand::FixParent { dir, known, parent };
                let CdcAnswer::Fixed(answer) = propose_command(&group, &fix, deadline).await?
                else {
                    return Err(wrong_answer_error());
                };
                Ok(answer.map(|()| CdcReply::Done)?)
            }
        }
    }

    async fn run_transaction(
        &self,
        group: &Group,
        role: PeerRole,
        deadline: Instant,
        id: RequestId,
        operation: CdcOperation,
    ) -> CallResult<CdcReply> {
        require_leader(group)?;
        let retention = match RetentionDemand::of_transaction(&operation) {
            Some(demand) => {
                Box::pin(self.retention.check_demand(&demand, Deadline::at(deadline))).await?
            }
            None => None,
        };
        let removal = check_removal(&self.cluster, role, &operation, Deadline::at(deadline));
        let refusal = retention.or(Box::pin(removal).await?);
        self.barriers.wait_for_end(deadline).await?;
        let quota = match QuotaDemand::of_transaction(&operation) {
            Some(demand) => self.quotas.check_demand(demand).await,
            None => QuotaVerdict::Fits,
        };
        let quota = (quota == QuotaVerdict::Exceeds).then_some(Refusal::QuotaExceeded);
        let begin = match admit_change(operation.growth(), role, group.space(), refusal.or(quota)) {
            Admission::RefuseInLog(refusal) => CdcCommand::Refuse { id, refusal },
            Admission::RefuseAtOnce(refusal) => return Err(refusal.into()),
            Admission::Propose => CdcCommand::Begin { id, operation },
        };
        let mut waiting = self.driver.waiters.add_waiter(id);
        match propose_command(group, &begin, deadline).await? {
            CdcAnswer::Running(transaction) => self.driver.wake.wake_driver(transaction),
            CdcAnswer::Finished { outcome, .. } => return outcome.into_answer(),
            CdcAnswer::Overloaded => return Err(CallError::Overloaded),
            CdcAnswer::Ignored | CdcAnswer::Fixed(_) => return Err(wrong_answer_error()),
        }
        match tokio::time::timeout_at(deadline.into(), waiting.outcome()).await {
            Ok(Some(outcome)) => outcome.into_answer(),
            Ok(None) => Err(CallError::NotLeader {
                leader: group.leader(),
            }),
            Err(_) => Err(CallError::Deadline),
        }
    }
}

/// Proposes a command without a request id. The state machine recognizes a repeat itself, because
/// the reply table would forget long transactions too early.
async fn propose_command(
    group: &Group,
    command: &CdcCommand,
    deadline: Instant,
) -> CallResult<CdcAnswer> {
    let (header, body) = (group.command_header(None), command.encode());
    let reply = group.propose(Command { header, body }, deadline).await;
    CdcAnswer::decode(&reply.map_err(propose_error)?).ok_or_else(wrong_answer_error)
}

fn wrong_answer_error() -> CallError {
    CallError::Unavailable("the answer of the state machine does not fit the command".into())
}
