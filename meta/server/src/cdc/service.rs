//! Handles requests to the coordinator.

use std::sync::Arc;
use std::time::Instant;

use eggs_authorize::AuditLog;
use eggs_authorize::access::{AccessWatch, needs};
use eggs_authorize::{QuotaDemand, QuotaVerdict, QuotaWatch, RetentionWatch};
use eggs_cdc::{CdcAnswer, CdcCommand};
use eggs_cluster::{ClusterClient, Deadline};
use eggs_host::{not_proposed, not_read};
use eggs_machine::Command;
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest};
use eggs_proto::hello::PeerRole;
use eggs_proto::meta::MetaReply;
use eggs_proto::retention::RetentionDemand;
use eggs_proto::{
    CallError, CallResult, ClientIdentity, GroupId, MessageKind, Refusal, RequestId, decode_request,
};
use eggs_raft::{Group, Node};
use eggs_rpc::{ActivityMeter, MetadataOperation, Peer, Reply, Request};
use eggs_shard::leader::{Admission, admit};
use eggs_trace::name_request;

use super::driver::TransactionService;
use super::pause::{PauseGate, TransactionPause};
use crate::audited_change::AuditedChange;
use crate::errors;
use crate::fault::FaultBox;
use crate::metrics::CdcMetrics;
use crate::router::MessageService;

/// Handles requests to the coordinator.
pub(super) struct CdcService {
    pub driver: Arc<TransactionService>,
    pub metrics: CdcMetrics,
    pub meter: ActivityMeter,
    pub fault: FaultBox,
    pub pause: TransactionPause,
    pub quotas: QuotaWatch,
    pub retention: RetentionWatch,
    pub access: AccessWatch,
    pub cluster: ClusterClient,
}

impl MessageService for CdcService {
    const KIND: MessageKind = MessageKind::Cdc;

    async fn serve(&self, node: &Arc<Node>, peer: &Peer, request: Request) -> Reply {
        let began = Instant::now();
        let deadline = request.deadline.into_std();
        let permitted = match peer.identity.as_deref() {
            None => Ok(()),
            Some(identity) => {
                let by = (peer, identity);
                Box::pin(self.permit(node, by, &request.body, deadline)).await
            }
        };
        let answer = match permitted {
            Ok(()) => {
                let caller = (peer, deadline);
                self.answer(node, caller, &request.body).await
            }
            Err(error) => Err(error),
        };
        let seconds = began.elapsed().as_secs_f64();
        self.metrics.request_seconds.observe(seconds);
        if peer.is_client && !matches!(answer, Err(CallError::NotLeader { .. })) {
            self.meter
                .record_latency(MetadataOperation::Change, began.elapsed());
        }
        self.metrics
            .requests
            .get_or_create(&[("outcome", errors::outcome(&answer))])
            .inc();
        errors::complain(peer, &answer);
        errors::reply(&answer)
    }

    fn cluster(&self) -> &ClusterClient {
        &self.cluster
    }

    fn audit(&self) -> &AuditLog {
        &self.access.audit
    }

    fn pause_transactions(&self, node: &Node, ms: u32) -> CallResult<MetaReply> {
        let group = node.group(GroupId::CDC).ok_or(CallError::NotHosted)?;
        if !group.is_leader() {
            let leader = group.leader();
            return Err(CallError::NotLeader { leader });
        }
        self.pause.set(ms);
        Ok(MetaReply::Done)
    }
}

impl CdcService {
    /// Checks a request of a restricted client (ADR 57).
    async fn permit(
        &self,
        node: &Node,
        (peer, identity): (&Peer, &ClientIdentity),
        body: &[u8],
        deadline: Instant,
    ) -> CallResult<()> {
        let request: CdcRequest = decode_request(body)?;
        let group = node.group(GroupId::CDC).ok_or(CallError::NotHosted)?;
        if !group.is_leader() {
            let leader = group.leader();
            return Err(CallError::NotLeader { leader });
        }
        let (needs, no_files) = (needs::of_cdc(&request), |_, _| Ok(None));
        let checked = (self.access).check(identity, needs, None, no_files, Deadline::at(deadline));
        let checked = checked.await;
        if let Err(CallError::Refused(denial @ Refusal::Denied(_))) = &checked {
            self.access.audit.denied(peer, request.kind(), denial);
        }
        checked
    }

    async fn answer(
        &self,
        node: &Node,
        (peer, deadline): (&Peer, Instant),
        body: &[u8],
    ) -> CallResult<CdcReply> {
        let role = peer.role;
        let request: CdcRequest = decode_request(body)?;
        name_request(request.kind());
        let group = node.group(GroupId::CDC).ok_or(CallError::NotHosted)?;
        match request {
            CdcRequest::Run { id, operation } if self.access.is_auditing() => {
                group.ready_to_read(deadline).await.map_err(not_read)?;
                let change = AuditedChange::of_cdc(id, operation.clone());
                let answer = self.run(&group, (role, deadline), id, operation);
                Box::pin(change.run((&self.access, peer), None, answer)).await
            }
            CdcRequest::Run { id, operation } => {
                self.run(&group, (role, deadline), id, operation).await
            }
            CdcRequest::Status => {
                group.ready_to_read(deadline).await.map_err(not_read)?;
                group
                    .read_local(|store| eggs_cdc::status(store))
                    .map(CdcReply::Status)
                    .map_err(|fault| self.fault.report(&fault))
            }
            CdcRequest::Audit { after, limit } => {
                group.ready_to_read(deadline).await.map_err(not_read)?;
                let read = tokio::task::spawn_blocking(move || {
                    group.read_local(|store| eggs_cdc::audit(store, after, limit))
                });
                read.await
                    .map_err(|_| CallError::Unavailable("the audit was interrupted".into()))?
                    .map(CdcReply::Audit)
                    .map_err(|fault| self.fault.report(&fault))
            }
            CdcRequest::RepairParent { .. } if role != PeerRole::Server => {
                Err(CallError::Forbidden)
            }
            CdcRequest::RepairParent { dir, known, parent } => {
                let repair = CdcCommand::RepairParent { dir, known, parent };
                repair_parent(&group, deadline, &repair).await
            }
        }
    }

    async fn run(
        &self,
        group: &Group,
        (role, deadline): (PeerRole, Instant),
        id: RequestId,
        operation: CdcOperation,
    ) -> CallResult<CdcReply> {
        if !group.is_leader() {
            let leader = group.leader();
            return Err(CallError::NotLeader { leader });
        }
        let retention = match RetentionDemand::of_transaction(&operation) {
            Some(demand) => Box::pin(self.retention.check(&demand, Deadline::at(deadline))).await?,
            None => None,
        };
        if self.pause.pass(deadline).await == PauseGate::Shut {
            return Err(CallError::Deadline);
        }
        let quota = match QuotaDemand::of_transaction(&operation) {
            Some(demand) => self.quotas.check(demand).await,
            None => QuotaVerdict::Fits,
        };
        let quota = (quota == QuotaVerdict::Exceeds).then_some(Refusal::QuotaExceeded);
        let begin = match admit(operation.growth(), role, group.space(), retention.or(quota)) {
            Admission::RefuseInLog(refusal) => CdcCommand::Refuse { id, refusal },
            Admission::RefuseAtOnce(refusal) => return Err(refusal.into()),
            Admission::Propose => CdcCommand::Begin { id, operation },
        };
        let mut waiting = self.driver.waiters.join(id);
        let command = Command {
            // The state machine itself remembers request ids. The reply table would forget long
            // transactions too early.
            header: group.header(None),
            body: begin.encode(),
        };
        let reply = group
            .propose(command, deadline)
            .await
            .map_err(not_proposed)?;
        match CdcAnswer::decode(&reply) {
            Some(CdcAnswer::Running(transaction)) => self.driver.wake.start(transaction),
            Some(CdcAnswer::Finished { outcome, .. }) => return outcome.into_answer(),
            Some(CdcAnswer::Overloaded) => return Err(CallError::Overloaded),
            Some(CdcAnswer::Ignored | CdcAnswer::Repaired(_)) | None => {
                return Err(CallError::Unavailable(
                    "the state machine sent an unexpected reply".into(),
                ));
            }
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

async fn repair_parent(
    group: &Group,
    deadline: Instant,
    repair: &CdcCommand,
) -> CallResult<CdcReply> {
    let header = group.header(None); // a repeat does no harm
    let body = repair.encode();
    let reply = group
        .propose(Command { header, body }, deadline)
        .await
        .map_err(not_proposed)?;
    match CdcAnswer::decode(&reply) {
        Some(CdcAnswer::Repaired(answer)) => Ok(answer.map(|()| CdcReply::Done)?),
        Some(
            CdcAnswer::Running(_)
            | CdcAnswer::Finished { .. }
            | CdcAnswer::Overloaded
            | CdcAnswer::Ignored,
        )
        | None => Err(CallError::Unavailable(
            "the state machine sent an unexpected reply".into(),
        )),
    }
}
