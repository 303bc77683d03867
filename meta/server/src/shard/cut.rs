//! The part of a shard server in a cut: it delays changes, recalls drafts and delegations, and
//! answers reads of the pinned state (ADR 93).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use eggs_host::read_error;
use eggs_proto::hello::PeerRole;
use eggs_proto::meta::MetaReply;
use eggs_proto::shard::{CaptureQuery, ShardChange};
use eggs_proto::{CallError, CallResult, GroupId, Refusal, ShardId, Time};
use eggs_raft::Node;
use eggs_shard::leader::{DuringBarrier, PendingRequest, during_barrier};
use eggs_shard::{CaptureStates, answer_capture, has_expired_since};
use futures::future::join_all;
use tokio::sync::{RwLock, RwLockReadGuard};

use super::context::RequestContext;
use super::service::ShardService;
use crate::barriers::WriteBarriers;

/// How long a leader takes at most to confirm that it leads. One that cannot must not keep the
/// others from answering.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// A file may get its deadline from a command that was stamped this long before it was applied.
const STAMP_SLACK_MS: u64 = 5_000;

/// Delays the changes of a shard server for cuts.
#[derive(Default)]
pub(super) struct CutGate {
    barriers: WriteBarriers,
    /// Edits, and changes that begin a draft or a delegation, share this lock.
    beginning: RwLock<()>,
    /// The number of barriers so far. It grows after a barrier is set, and before the lock is
    /// taken.
    cuts: AtomicU64,
}

/// A change that may proceed. The caller keeps this until the change has ended.
pub(super) struct CutAdmission<'a> {
    _is_awaited: Option<RwLockReadGuard<'a, ()>>,
    /// See [`eggs_shard::PrepareContext::cut_epoch`]. The caller adds the term of the leader.
    pub cut_epoch: u64,
}

impl CutGate {
    /// Waits until a change may proceed.
    pub async fn admit_change(
        &self,
        change: &ShardChange,
        deadline: Instant,
    ) -> CallResult<CutAdmission<'_>> {
        let (rule, at_arrival) = (during_barrier(change), self.cuts.load(Ordering::SeqCst));
        if rule != DuringBarrier::Proceeds {
            self.barriers.wait_for_end(deadline).await?;
        }
        let _is_awaited = match rule {
            DuringBarrier::WaitsOrEndsFirst => Some(self.beginning.read().await),
            DuringBarrier::Waits | DuringBarrier::Proceeds => None,
        };
        // The change has not waited for a later barrier, so it may come before or after that pin.
        let is_uncertain = self.cuts.load(Ordering::SeqCst) != at_arrival;
        Ok(CutAdmission {
            _is_awaited,
            cut_epoch: if is_uncertain {
                rand::random()
            } else {
                at_arrival
            },
        })
    }
}

impl ShardService {
    /// Answers `Barrier`.
    pub(super) async fn pause_shards(
        &self,
        node: &Node,
        pin: u64,
        ms: u32,
        deadline: Instant,
    ) -> CallResult<MetaReply> {
        self.gate.barriers.set_barrier(pin, ms)?;
        if ms == 0 {
            return Ok(MetaReply::BarrierSet(Vec::new()));
        }
        if ms > eggs_proto::meta::REHEARSAL_MS {
            self.gate.cuts.fetch_add(1, Ordering::SeqCst);
        }
        // A waiting writer of the lock keeps new readers out, so it must not outlast the barrier.
        let barrier = Duration::from_millis(ms.into());
        let has_begun = tokio::time::timeout(barrier, self.gate.beginning.write());
        if has_begun.await.is_err() && ms > eggs_proto::meta::REHEARSAL_MS {
            return Err(CallError::Deadline);
        }
        let led = ShardId::all().filter_map(|shard| {
            let group = node.group(GroupId::of_shard(shard))?;
            group.is_leader().then(|| RequestContext {
                node,
                group,
                shard,
                fault: &self.fault,
                origin: PeerRole::Client,
                deadline,
            })
        });
        let recalls = led.map(|call| async move { self.recall_all(&call).await.ok().flatten() });
        let held = join_all(recalls).await.into_iter().flatten();
        Ok(MetaReply::BarrierSet(held.collect()))
    }

    /// Recalls all drafts and delegations of a shard. Returns its term, if this replica still
    /// leads.
    async fn recall_all(&self, call: &RequestContext<'_>) -> CallResult<Option<(GroupId, u64)>> {
        let group = &call.group;
        let soon = call.deadline.min(Instant::now() + CONFIRM_TIMEOUT);
        group.wait_readable(soon).await.map_err(read_error)?;
        let (epoch, steady) = (group.leader_epoch(), group.clock().steady);
        let met = call.read_state(|store| PendingRequest::for_pin(call.shard_view(store, steady)));
        if let Some(pending) = met? {
            self.await_turn(call, pending).await?;
        }
        Ok(epoch.map(|(term, _)| (group.id(), term)))
    }

    /// Answers `Capture`. The replica may have lost the leadership since the pin.
    pub(super) async fn read_capture(
        &self,
        node: &Node,
        pin: u64,
        (shard, query): (ShardId, CaptureQuery),
        deadline: Instant,
    ) -> CallResult<MetaReply> {
        let id = GroupId::of_shard(shard);
        let group = node.group(id).ok_or(CallError::NotHosted)?;
        let point = group.wait_readable_anywhere(deadline).await;
        let point = point.map_err(read_error)?;
        let answer = node.read_pinned(pin, id, move |pinned| {
            group.read_at(point, |current| {
                answer_capture(shard, CaptureStates { pinned, current }, &query)
            })
        });
        let being_replaced = || CallError::Unavailable("a checkpoint is being installed".into());
        let answer = answer.await?.ok_or_else(being_replaced)?;
        let reply = answer.map_err(|fault| self.fault.report_fault(&fault))?;
        Ok(MetaReply::Captured(reply?))
    }
}

/// Refuses to destroy a file that a pinned state may still name. The collector tries again later.
pub(super) fn check_unpinned(call: &RequestContext<'_>, change: &ShardChange) -> CallResult<()> {
    let ShardChange::DestroyTransient(expired) = change else {
        return Ok(());
    };
    let Some(age) = call.node.oldest_pin_age() else {
        return Ok(());
    };
    // Steady time never runs faster than this clock, so the result is no later than the pin.
    let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    let steady = call.group.clock().steady;
    let since = Time(
        steady
            .0
            .saturating_sub(age_ms)
            .saturating_sub(STAMP_SLACK_MS),
    );
    match call.read_state(|store| has_expired_since(call.shard, store, expired.file, since))? {
        true => Err(Refusal::Changed.into()),
        false => Ok(()),
    }
}
