//! Requests by which a process gets its name, joins the cluster and leaves it.

use std::time::{Duration, Instant};

use eggs_proto::location::{ClaimVerdicts, LocationClaim, LocationVerdict};
use eggs_proto::registry::{
    ClaimName, ConfirmName, DescribeNode, Heartbeat, HeartbeatAck, NameSuccessor, RegisterNode,
    ReportMetricsAddress, ReportProgram, RetireNode, Succession,
};
use eggs_proto::upgrade::Admission;
use eggs_proto::{CallError, CallResult, InvalidArgument, NodeId, Refusal};
use eggs_registry_state::{
    ClaimNews, DISKS_PER_NODE_MAX, GROUPS_MAX, ReportUrgency, compare_claim, is_bound, map_epochs,
};

use crate::config::UnknownProcess;
use crate::operation::{
    AuditEntry, Caller, METADATA_SERVERS, Operation, RequestContext, SERVERS, check_length,
};

/// A heartbeat waits at most this long for a quorum to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(100);

impl Operation for ReportProgram {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let (node, version) = (self.node, self.program.version.clone());
        let admission = cx.propose(self).await?;
        if let Admission::WrongLevel { level, .. } = &admission {
            tracing::warn!(%node, version, %level, "refused a process whose version does not support the feature level of the cluster");
        }
        Ok(admission)
    }
}

impl Operation for RegisterNode {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        let (node, address) = (self.node, self.address.clone());
        // Shards and the CDC claim their names before they register. Registry processes are bound
        // once the registry works, and the other roles have no replicas.
        if METADATA_SERVERS.contains(&node.role()) {
            require_bound(cx, node).await?;
        }
        let outcome = cx.propose(self).await;
        match &outcome {
            Ok(()) => tracing::info!(%node, address, "process registered"),
            Err(CallError::Refused(refusal)) => {
                tracing::warn!(%node, address, %refusal, "registration refused");
            }
            Err(_) => {} // the process retries
        }
        outcome
    }
}

impl Operation for DescribeNode {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for ReportMetricsAddress {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for Heartbeat {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.report.node);

    fn caller(&self) -> Caller<Self> {
        match (self.clock_and_trust, &self.report.leads[..]) {
            (Some(_), _) => Caller::Authority,
            (None, []) => Self::CALLER,
            (None, _) => Caller::Itself(METADATA_SERVERS, |it| it.report.node),
        }
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        check_length(&self.report.leads, GROUPS_MAX)?;
        check_length(&self.report.disks, DISKS_PER_NODE_MAX)?;
        check_length(&self.latencies, DISKS_PER_NODE_MAX)?;
        if self
            .activity
            .as_ref()
            .is_some_and(|it| !it.is_within_limits())
        {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        let (replica, node) = (cx.replica, self.report.node);
        replica.require_leader()?;
        let urgency =
            replica.read_local(|store| replica.heard.lock().receive_heartbeat(store, &self))??;
        if urgency == ReportUrgency::AtOnce {
            replica.urgent_report.notify_one();
        }
        if !self.latencies.is_empty() {
            replica.latencies.store_report(node, self.latencies);
        }
        if let Some(activity) = self.activity {
            replica
                .activity
                .store_report(node, *activity, Instant::now());
        }
        if let Some((wall, trust)) = self.clock_and_trust {
            replica.cluster.compare_with_replica(wall, trust);
        }

        let deadline = cx.deadline.min(Instant::now() + CONFIRM_TIMEOUT);
        let cx = RequestContext { deadline, ..*cx };
        let epochs = cx.read_state(map_epochs);
        let confirmed = epochs.await.ok().zip(eggs_rpc::clock::agreed_date());
        Ok(confirmed.map(|((epoch, fill_epoch), date)| HeartbeatAck {
            epoch,
            fill_epoch,
            date,
            trust: replica.cluster.trust_checksum(),
        }))
    }
}

/// A claim that repeats an earlier one costs no log entry. New marks share that of the heartbeats.
impl Operation for LocationClaim {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let deferral = match cx.read_state(|store| compare_claim(store, &self)).await? {
            ClaimNews::Nothing => return Ok(ClaimVerdicts::granted(&self)),
            ClaimNews::NextMarks => cx.replica.observe_every,
            ClaimNews::Other => Duration::ZERO,
        };
        let (node, address) = (self.node, self.address.clone());
        let verdicts: ClaimVerdicts = cx.propose_within(self, deferral).await?;
        if let LocationVerdict::Copy(holder) = &verdicts.process {
            tracing::warn!(%node, address, original = holder.address, "refused a clone of a running process");
        }
        Ok(verdicts)
    }
}

impl Operation for ClaimName {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for ConfirmName {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.0.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        match cx.replica.unknown_process {
            UnknownProcess::Accept => {}
            UnknownProcess::Refuse => require_bound(cx, self.0.node).await?,
        }
        cx.propose(self.0).await
    }
}

impl Operation for NameSuccessor {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let (lost, outcome) = (self.node, cx.propose(self).await);
        match &outcome {
            Ok(Succession::Named { node, .. }) => {
                tracing::warn!(%lost, %node, "a process has lost its directory and is rebuilt under a new name");
            }
            Ok(Succession::Waits(_)) => {}
            Err(error) => tracing::debug!(%lost, %error, "cannot name a successor"),
        }
        outcome
    }
}

impl Operation for RetireNode {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("retire process", self.node))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        tracing::info!(node = %self.node, "a process retires");
        cx.propose(self).await
    }
}

/// Refuses a process whose name only another registry can have bound.
async fn require_bound(cx: &RequestContext<'_>, node: NodeId) -> CallResult<()> {
    if cx.read_state(|store| is_bound(store, node)).await? {
        return Ok(());
    }
    tracing::warn!(
        %node,
        "refused a process that belongs to another registry: this registry may have been created while \
         the disks of the original were unmounted. If they are lost, start the registry with --force-new-registry"
    );
    Err(CallError::Refused(Refusal::NotFound))
}
