//! Executes the decisions of [`ShardLeader`]: requests wait for recalls (ADR 67) and for leases
//! (ADR 49).
//!
//! **Invariant:** a task locks a leader before it reads the state, never while it does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_host::read_error;
use eggs_machine::Command;
use eggs_proto::registry::SpaceLevel;
use eggs_proto::settings::AuditScope;
use eggs_proto::shard::{
    AllowLongLeases, LeaseDetail, LeaseRequest, LeasedNames, RecallRequest, ShardChange,
    ShardReply, Urgency,
};
use eggs_proto::{
    CallError, CallResult, LEASE_MS, LEASED_NAMES_MAX, LEASES_MAX, RequestId, ShardId, encode,
};
use eggs_raft::Group;
use eggs_rpc::clock;
use eggs_shard::ShardCommand;
use eggs_shard::leader::{
    ChangeOutcome, LEASE_MAX, LeaderStep, LeadershipWindow, PendingRequest, RequestTicket,
    ShardLeader,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::context::RequestContext;
use super::cut::check_unpinned;
use super::forms::may_be_shown_schemes;
use super::service::ShardService;
use crate::errors::require_leader;

/// The time-out for proposing a record of long leases.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);
/// The records of this time share a log entry, because programs walk through many directories.
const RECORD_DEFERRAL: Duration = Duration::from_millis(250);

pub(super) struct ShardLeaders(Arc<[Mutex<RunningLeader>]>);

struct RunningLeader {
    rules: ShardLeader,
    /// The tasks that wait. Each wakes when its sender is dropped.
    sleepers: BTreeMap<RequestTicket, oneshot::Sender<()>>,
}

impl Default for ShardLeaders {
    fn default() -> Self {
        let leader = |shard| RunningLeader {
            rules: ShardLeader::new(shard, rand::random()),
            sleepers: BTreeMap::new(),
        };
        Self(ShardId::all().map(leader).map(Mutex::new).collect())
    }
}

impl ShardLeaders {
    fn lock_shard(&self, shard: ShardId) -> MutexGuard<'_, RunningLeader> {
        self.0[usize::from(shard.0)].lock()
    }
}

impl RunningLeader {
    fn wake_waiters(&mut self) {
        for ticket in self.rules.take_woken() {
            self.sleepers.remove(&ticket);
        }
    }
}

/// A request that its leader knows. It ends when this is dropped.
pub(super) struct RequestUnderWay<'a> {
    leaders: &'a ShardLeaders,
    shard: ShardId,
    pending: Option<PendingRequest>,
    /// Set once it has waited.
    ticket: Option<RequestTicket>,
    ending: ChangeOutcome,
}

impl Drop for RequestUnderWay<'_> {
    fn drop(&mut self) {
        let mut leader = self.leaders.lock_shard(self.shard);
        if let Some(ticket) = self.ticket {
            leader.sleepers.remove(&ticket);
        }
        if let Some(pending) = self.pending.take() {
            leader
                .rules
                .finish_request(Instant::now(), pending, self.ending);
        }
        leader.wake_waiters();
    }
}

impl ShardService {
    /// Waits as long as the leader says. Returns its last step, which is no wait.
    pub(super) async fn await_turn(
        &self,
        call: &RequestContext<'_>,
        pending: PendingRequest,
    ) -> CallResult<(LeaderStep, RequestUnderWay<'_>)> {
        let (shard, deadline) = (call.shard, call.deadline);
        if pending.has_met_draft() {
            call.group.end_deferrals(); // its end may be among them
        }
        let mut request = RequestUnderWay {
            leaders: &self.leaders,
            shard,
            pending: Some(pending),
            ticket: None,
            ending: ChangeOutcome::Dropped,
        };
        loop {
            let (until, woken) = {
                let mut leader = self.leaders.lock_shard(shard);
                let pending = request.pending.as_mut().expect("only a drop takes it");
                let now = Instant::now();
                let step = call.read_state(|store| leader.rules.step_request(now, store, pending));
                leader.wake_waiters();
                let (ticket, until) = match step? {
                    LeaderStep::Wait(ticket, until) => (ticket, until),
                    step @ (LeaderStep::Serve | LeaderStep::Recall(_)) => {
                        return Ok((step, request));
                    }
                };
                let (wake, woken) = oneshot::channel();
                leader.sleepers.insert(ticket, wake);
                request.ticket = Some(ticket);
                (until, woken)
            };
            // In a box, because requests that do not wait must not pay for its size.
            let _ = Box::pin(tokio::time::timeout_at(until.min(deadline).into(), woken)).await;
            if Instant::now() >= deadline {
                return Err(CallError::Deadline);
            }
            require_leader(&call.group)?;
        }
    }

    /// Runs a change for `client`, after the recalls and leases that it has to wait for.
    pub(super) async fn change_in_turn(
        &self,
        call: &RequestContext<'_>,
        client: u64,
        id: RequestId,
        mut change: ShardChange,
        urgency: Urgency,
    ) -> CallResult<ShardReply> {
        let group = &call.group;
        require_leader(group)?;
        let admitted = self.gate.admit_change(&change, call.deadline).await?;
        if !group.has_applied_own_term() {
            // A new leader may not have applied all drafts yet.
            Box::pin(call.ready_to_read()).await?;
        }
        // The log has one line for each change of an audited directory, with its user.
        if let ShardChange::Delegate(acquire) = &mut change
            && self.access.is_auditing()
        {
            for dir in std::mem::take(&mut acquire.directories)
                .into_iter()
                .take(eggs_proto::DELEGATION_DIRECTORIES_MAX)
            {
                let is_audited = Box::pin(self.access.is_audited(dir, AuditScope::Changes)).await;
                acquire.directories.extend((!is_audited).then_some(dir));
            }
        }
        check_unpinned(call, &change)?;
        let (steady, since) = (group.clock().steady, group.leads_since());
        let pending = call.read_state(|store| {
            PendingRequest::for_change(call.shard_view(store, steady), since, client, &change)
        })?;
        let (_, mut request) = self.await_turn(call, pending).await?;
        request.ending = ChangeOutcome::Unknown; // if this task is dropped
        // A leader knows nothing of the cuts that earlier ones have served.
        let term = group.leader_epoch().map_or(0, |(term, _)| term);
        let cut_epoch = admitted.cut_epoch.wrapping_add(term << 32);
        let answer = self
            .handle_change(call, client, id, change, cut_epoch, urgency)
            .await;
        request.ending = ChangeOutcome::from_answer(&answer);
        answer
    }

    /// Takes an owner's answer to a recall, and waits for the next recall.
    pub(super) async fn await_recall(
        &self,
        call: &RequestContext<'_>,
        poll: RecallRequest,
    ) -> CallResult<ShardReply> {
        // A deposed leader must not keep the owner from the new one.
        call.ready_to_read().await?;
        let timeout = call.deadline.saturating_duration_since(Instant::now());
        let pending = PendingRequest::for_poll(poll, timeout);
        let (step, _) = self.await_turn(call, pending).await?;
        Ok(ShardReply::Recall(match step {
            LeaderStep::Recall(recall) => recall,
            LeaderStep::Serve | LeaderStep::Wait(..) => None,
        }))
    }

    /// Grants a lease of a directory and returns its entries.
    pub(super) async fn grant_lease(
        &self,
        call: &RequestContext<'_>,
        wanted: &LeaseRequest,
    ) -> CallResult<ShardReply> {
        // The holder would list the directory and open its files without a line in the log.
        // A frozen file may also have a name in another directory, which is audited.
        if self.access.is_auditing_reads()
            && (wanted.dir.is_frozen()
                || Box::pin(self.access.is_audited(wanted.dir, AuditScope::Reads)).await)
        {
            return Ok(ShardReply::Leased(None));
        }
        let group = &call.group;
        let window = group
            .leader_lease(call.deadline, LEASE_MAX)
            .await
            .map_err(read_error)?;
        let Some(window) = window else {
            return Ok(ShardReply::Leased(None));
        };
        let window = LeadershipWindow {
            epoch: window.epoch,
            until: window.until,
        };
        let steady = group.clock().steady;
        let rules = &mut self.leaders.lock_shard(call.shard).rules;
        let granted = call.read_state(|store| {
            let view = call.shard_view(store, steady);
            let reply = rules.grant_lease(Instant::now(), view, window, wanted)?;
            if let (Ok(ShardReply::Leased(Some(lease))), Some(_)) = (&reply, wanted.recall_owner)
                && u64::from(lease.ms) <= LEASE_MS
                && wanted.detail != LeaseDetail::Path
                && let Some(record) = rules.wanted_record(view, clock::date(), wanted.dir)?
            {
                tokio::spawn(allow_long_leases(group.clone(), record));
            }
            Ok(reply)
        });
        let mut reply = granted??;
        if let ShardReply::Leased(Some(lease)) = &mut reply
            && (self.retention.has_lock(wanted.dir) || may_be_shown_schemes(wanted))
        {
            lease.inherits_from = None;
        }
        Ok(reply)
    }

    /// Grants leases until the reply is full.
    pub(super) async fn grant_leases(
        &self,
        call: &RequestContext<'_>,
        all: &[LeaseRequest],
    ) -> CallResult<ShardReply> {
        let (mut leases, mut names) = (Vec::new(), 0);
        for wanted in all.iter().take(LEASES_MAX) {
            let lease = match self.grant_lease(call, wanted).await {
                Ok(ShardReply::Leased(lease)) => lease,
                Ok(_) | Err(CallError::Refused(_)) => None,
                Err(error) => return Err(error),
            };
            if let Some(LeasedNames::All(told) | LeasedNames::Range(_, told)) =
                lease.as_ref().map(|it| &it.names)
            {
                names += told.len();
            }
            leases.push(lease);
            if names >= LEASED_NAMES_MAX as usize || wanted.detail.has_extents() {
                break;
            }
        }
        Ok(ShardReply::ManyLeased(leases))
    }
}

/// Proposes the record of long leases. If that fails, clients go on with ordinary leases.
async fn allow_long_leases(group: Group, record: AllowLongLeases) {
    if group.space() != SpaceLevel::Ample {
        return;
    }
    let (header, body) = (
        group.command_header(None),
        encode(&ShardCommand::plain(record.into())),
    );
    let deadline = Instant::now() + RECORD_TIMEOUT;
    if let Err(error) = group
        .propose_within(Command { header, body }, RECORD_DEFERRAL, deadline)
        .await
    {
        tracing::debug!(%error, "cannot record long leases");
    }
}
