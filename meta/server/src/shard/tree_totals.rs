//! Keeps the totals of directory trees up to date. Reports changed totals from the shards that this
//! server leads to the shards of their parents, as [`eggs_shard::trees`] decides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_proto::{GroupId, RequestId, ShardId};
use eggs_shard::trees::{
    ROUND_MAX, ReportRound, ReportSchedule, RoundAction, RoundEvent, RoundResult, pending,
};
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::peers::ShardPeers;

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
    pub fn note(&self, shard: ShardId, gather: Duration) {
        let at = Instant::now() + gather;
        let mut due = self.due.lock();
        if due.get(&shard).is_none_or(|known| at < *known) {
            due.insert(shard, at);
            self.notify.notify_one();
        }
    }

    /// The time until the next round; `None` without a change.
    fn wait(&self) -> Option<Duration> {
        let next = self.due.lock().values().min().copied();
        next.map(|next| next.saturating_duration_since(Instant::now()))
    }

    /// Takes the shards whose rounds begin now.
    fn take(&self) -> BTreeSet<ShardId> {
        let now = Instant::now();
        let due = self
            .due
            .lock()
            .extract_if(.., |_, at| *at <= now)
            .collect::<Vec<_>>();
        due.into_iter().map(|(shard, _)| shard).collect()
    }
}

/// Reports totals to the shards of parent directories.
pub(super) struct TreeReporter {
    pub peers: ShardPeers,
    /// The client number in request ids. It is random for each process.
    pub client: u64,
}

/// Creates request ids.
struct RequestIds {
    client: u64,
    next: u64,
}

impl RequestIds {
    fn next(&mut self) -> RequestId {
        self.next += 1;
        RequestId {
            client: self.client,
            sequence: self.next,
        }
    }
}

impl TreeReporter {
    pub async fn run(self, stop: CancellationToken) {
        let this = &self;
        let (mut schedule, mut sequence) = (ReportSchedule::default(), 0);
        let (began, mut epochs) = (Instant::now(), BTreeMap::new());
        loop {
            let changed = &self.peers.router.service.changed;
            let idle = schedule.wait(began.elapsed());
            let wait = changed.wait().map_or(idle, |wait| wait.min(idle));
            tokio::select! {
                () = stop.cancelled() => return,
                () = changed.notify.notified() => continue, // perhaps it is due sooner
                () = tokio::time::sleep(wait) => {}
            }
            // A restore, or another leader, has left work that no change here has announced.
            let before = std::mem::replace(&mut epochs, self.epochs());
            let led: BTreeSet<ShardId> = epochs.keys().copied().collect();
            let mut changed = changed.take();
            changed.extend(
                led.iter()
                    .filter(|shard| before.get(shard) != epochs.get(shard)),
            );
            let due = schedule.due(changed, led, began.elapsed());
            let numbered = due.into_iter().map(|shard| {
                sequence += ROUND_MAX as u64 * 4; // more ids than a round needs
                (shard, sequence)
            });
            let rounds = stream::iter(numbered.collect::<Vec<_>>())
                .map(|(shard, first)| async move { (shard, this.round(shard, first).await) })
                .buffer_unordered(SHARDS_IN_FLIGHT);
            let mut rounds = std::pin::pin!(rounds);
            while let Some((shard, result)) = rounds.next().await {
                schedule.ended(shard, result, began.elapsed());
            }
        }
    }

    /// The shards that this server leads, each with its [`eggs_raft::Group::leader_epoch`].
    fn epochs(&self) -> BTreeMap<ShardId, (u64, u64)> {
        let groups = self.peers.node.groups();
        let led = groups.filter_map(|group| Some((group.id().shard()?, group.leader_epoch()?)));
        led.collect()
    }

    async fn round(&self, shard: ShardId, first: u64) -> RoundResult {
        let Some(group) = self.peers.node.group(GroupId::of_shard(shard)) else {
            return RoundResult::Done;
        };
        let work = match group.read_local(|store| pending(shard, store, ROUND_MAX)) {
            Ok(work) => work,
            Err(fault) => {
                drop(self.peers.router.service.fault.report(&fault));
                return RoundResult::Done;
            }
        };
        let mut ids = RequestIds {
            client: self.client,
            next: first,
        };
        let mut round = ReportRound::new(shard, work);
        let mut event = RoundEvent::Begun;
        loop {
            event = match round.next(event) {
                RoundAction::Change(target, change) => {
                    let answer = self.peers.change(target, (ids.next(), change)).await;
                    RoundEvent::Changed(answer.ok())
                }
                RoundAction::End(result) => return result,
            };
        }
    }
}
