//! Keeps the totals of directory trees up to date. Reports changed totals from the shards that this
//! server leads to the shards of their parents, as [`eggs_shard::trees`] decides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_cluster::{Deadline, GroupCall};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{ShardCall, ShardChange, ShardReply, ShardRequest, Urgency};
use eggs_proto::{GroupId, ShardId};
use eggs_raft::{Group, Node};
use eggs_shard::trees::{
    ROUND_MAX, ReportRound, ReportSchedule, RoundAction, RoundEvent, RoundResult, pending_work,
};
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::context::RequestContext;
use super::service::ShardService;
use crate::router::RequestRouter;

/// The timeout of a request to one replica.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The timeout of a request to a shard. It is short, because the work for other shards waits behind
/// a shard without a leader.
const CALL: Duration = Duration::from_secs(3);
/// The number of shards handled at the same time.
const SHARDS_IN_FLIGHT: usize = 8;

/// Shards with changes since the last round, and when their next rounds begin.
#[derive(Default)]
pub(super) struct ChangedShards {
    due: Mutex<BTreeMap<ShardId, Instant>>,
    notify: Notify,
}

impl ChangedShards {
    /// Notes an accepted change of a shard, whose totals wait for `gather` at most.
    pub fn record_change(&self, shard: ShardId, gather: Duration) {
        let at = Instant::now() + gather;
        let mut due = self.due.lock();
        if due.get(&shard).is_none_or(|known| at < *known) {
            due.insert(shard, at);
            self.notify.notify_one();
        }
    }

    /// The time until the next round; `None` without a change.
    fn until_next_round(&self) -> Option<Duration> {
        let next = self.due.lock().values().min().copied();
        next.map(|next| next.saturating_duration_since(Instant::now()))
    }

    /// Takes the shards whose rounds begin now.
    fn take_due(&self) -> BTreeSet<ShardId> {
        let now = Instant::now();
        let mut all = self.due.lock();
        let due = all.extract_if(.., |_, at| *at <= now);
        due.map(|(shard, _)| shard).collect()
    }
}

/// Reports totals to the shards of parent directories.
pub(super) struct TreeReporter {
    pub router: Arc<RequestRouter<ShardService>>,
    pub node: Arc<Node>,
}

impl TreeReporter {
    pub async fn run(self, stop: CancellationToken) {
        let this = &self;
        let mut schedule = ReportSchedule::default();
        let (began, mut epochs) = (Instant::now(), BTreeMap::new());
        loop {
            let changed = &self.router.service.changed;
            let idle = schedule.max_wait(began.elapsed());
            let wait = changed
                .until_next_round()
                .map_or(idle, |wait| wait.min(idle));
            tokio::select! {
                () = stop.cancelled() => return,
                () = changed.notify.notified() => continue, // perhaps it is due sooner
                () = tokio::time::sleep(wait) => {}
            }
            // A restore, or another leader, has left work that no change here has announced.
            let before = std::mem::replace(&mut epochs, self.leader_epochs());
            let led: BTreeSet<ShardId> = epochs.keys().copied().collect();
            let mut changed = changed.take_due();
            changed.extend(
                led.iter()
                    .filter(|shard| before.get(shard) != epochs.get(shard)),
            );
            let due = schedule.due_shards(changed, led, began.elapsed());
            let rounds = stream::iter(due)
                .map(|shard| async move { (shard, this.run_round(shard).await) })
                .buffer_unordered(SHARDS_IN_FLIGHT);
            let mut rounds = std::pin::pin!(rounds);
            while let Some((shard, result)) = rounds.next().await {
                schedule.end_round(shard, result, began.elapsed());
            }
        }
    }

    /// The shards that this server leads, each with its [`eggs_raft::Group::leader_epoch`].
    fn leader_epochs(&self) -> BTreeMap<ShardId, (u64, u64)> {
        let groups = self.node.groups();
        let led = groups.filter_map(|group| Some((group.id().shard()?, group.leader_epoch()?)));
        led.collect()
    }

    /// Sends a change as a server. A shard that this server leads is called directly.
    async fn send_change(&self, shard: ShardId, change: ShardChange) -> Option<ShardReply> {
        let service = &self.router.service;
        let id = service.cluster.next_request_id();
        let group = self.node.group(GroupId::of_shard(shard));
        if let Some(group) = group.filter(Group::is_leader) {
            let call = RequestContext {
                node: &self.node,
                group,
                shard,
                fault: &service.fault,
                origin: PeerRole::Server,
                deadline: Instant::now() + ATTEMPT,
            };
            service
                .metrics
                .server_requests
                .get_or_create(&[("kind", change.kind())])
                .inc();
            let answer = service
                .change_in_turn(&call, id.client, id, change, Urgency::Immediate)
                .await;
            return answer.ok();
        }
        let request = ShardRequest::change(id, change);
        let call = GroupCall::to_shard(&ShardCall { shard, request }, ATTEMPT);
        let answer = service.cluster.call_group(&call, Deadline::after(CALL));
        answer.await.ok()
    }

    async fn run_round(&self, shard: ShardId) -> RoundResult {
        let Some(group) = self.node.group(GroupId::of_shard(shard)) else {
            return RoundResult::Done;
        };
        let work = match group.read_local(|store| pending_work(shard, store, ROUND_MAX)) {
            Ok(work) => work,
            Err(fault) => {
                drop(self.router.service.fault.report_fault(&fault));
                return RoundResult::Done;
            }
        };
        let mut round = ReportRound::new(shard, work);
        let mut event = RoundEvent::Begun;
        loop {
            event = match round.next_action(event) {
                RoundAction::Change(target, change) => {
                    RoundEvent::Changed(self.send_change(target, change).await)
                }
                RoundAction::End(result) => return result,
            };
        }
    }
}
