//! Takes a consistent cut: pinned states of all shards that belong to one moment (ADR 93).
//!
//! Only transactions of the coordinator change several shards. So the coordinator is asked to start
//! none, and to count finished ones. If none was in progress before and after, and the count did
//! not change, there was none in between. This is also true if an answer was lost.
//!
//! The shard servers delay all other changes from before the first pin until after the last one.
//! That is certain if the pins were taken in time, and each by the leader with the barrier.
//!
//! **Invariant:** no transaction was in progress at any time between the first and the last pin.
//!
//! **Invariant:** if the cut has a change, it has all that were acknowledged before that one began.

mod cluster;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::meta::{PinnedGroup, REHEARSAL_MS};
use eggs_proto::{GroupId, NodeId, ProcessRole, ShardId};

use crate::error::ClientError;

/// How long a server may take to recall the drafts of a dead mount, with some time to spare.
const REHEARSAL_TIMEOUT: Duration = Duration::from_millis(eggs_proto::RECALL_MS + 1_000);
/// Time between two looks at the coordinator.
const POLL_PAUSE: Duration = Duration::from_millis(2);

/// What a cut is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutPurpose {
    /// It has all shards. Writers wait a second at most.
    Snapshot,
    /// It also has the coordinator and the registry. It waits longer for a busy cluster, and needs
    /// the cluster secret.
    Backup,
}

impl CutPurpose {
    /// How long one attempt may delay transactions, and how much of that the other changes.
    const fn patience(self) -> (Duration, Duration) {
        match self {
            Self::Snapshot => (Duration::from_secs(1), Duration::from_secs(1)),
            Self::Backup => (Duration::from_secs(24), Duration::from_secs(5)),
        }
    }

    fn groups(self) -> impl Iterator<Item = GroupId> {
        let others = [GroupId::CDC, GroupId::REGISTRY].into_iter();
        let others = others.filter(move |_| self == Self::Backup);
        ShardId::all().map(GroupId::of_shard).chain(others)
    }
}

/// The pinned state of each group, with its process.
pub type PinnedGroups = BTreeMap<GroupId, (NodeId, PinnedGroup)>;

/// Pinned states of one moment. A server releases an unread pin after a minute at most.
#[derive(Clone, Debug)]
pub struct ConsistentCut {
    /// The number by which the servers know the pins.
    pub pin: u64,
    /// The groups.
    pub groups: PinnedGroups,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TransactionCount {
    running: usize,
    finished: u64,
}

/// The servers that have answered a barrier, each with the shards that it leads and their terms.
type BarrierServers = BTreeMap<NodeId, Vec<(GroupId, u64)>>;

/// A request to delay changes.
#[derive(Clone, Copy, Debug)]
struct BarrierOrder {
    pin: u64,
    barrier: Duration,
    timeout: Duration,
}

/// Requests to a cluster that a cut needs. Tests simulate them.
trait CutRequests {
    /// A monotonic clock.
    fn elapsed(&self) -> Duration;
    fn servers(&self) -> Vec<NodeId>;
    /// Asks servers to delay changes.
    async fn set_barrier(&self, servers: &[NodeId], order: BarrierOrder)
    -> Attempt<BarrierServers>;
    async fn count_transactions(&self) -> Attempt<TransactionCount>;
    /// Pins the current state of the groups that these servers lead for certain.
    async fn pin_all(&self, servers: &[NodeId], pin: u64, timeout: Duration) -> PinnedGroups;
    async fn unpin(&self, servers: &[NodeId], pin: u64);
    async fn pause(&self, time: Duration);
}

/// Why an attempt has failed.
#[derive(Debug)]
enum CutFailure {
    /// Another attempt may succeed.
    Passing(String),
    Lasting(ClientError),
}

type Attempt<T> = Result<T, CutFailure>;

fn retry_because<T>(reason: impl Into<String>) -> Attempt<T> {
    Err(CutFailure::Passing(reason.into()))
}

/// The servers of one attempt. It asks only those that have just answered, so that a dead one does
/// not delay the writers.
struct CutAttempt<'a, C> {
    cluster: &'a C,
    purpose: CutPurpose,
    pin: u64,
    servers: Vec<NodeId>,
}

impl ConsistentCut {
    /// Each attempt has a pin of its own, from `first_pin` on. So no late request affects the next.
    async fn take_of(
        cluster: &impl CutRequests,
        purpose: CutPurpose,
        first_pin: u64,
        timeout: Duration,
    ) -> Result<Self, ClientError> {
        let (end, mut pin) = (cluster.elapsed() + timeout, first_pin);
        let mut pause = Duration::from_millis(50);
        loop {
            let mut attempt = CutAttempt {
                cluster,
                purpose,
                pin,
                servers: Vec::new(),
            };
            let cause = match attempt.run().await {
                Ok(groups) => return Ok(Self { pin, groups }),
                Err(CutFailure::Lasting(error)) => return Err(error),
                Err(CutFailure::Passing(cause)) => cause,
            };
            tracing::debug!(cause, "the cut has failed");
            if cluster.elapsed() >= end {
                let what = "a consistent state of the metadata".to_owned();
                let cause = format!("{cause}; see `eggscli status`, and try again");
                return Err(ClientError::Unreachable { what, cause });
            }
            cluster.pause(pause).await; // the writers catch up
            (pin, pause) = (pin.wrapping_add(1), (2 * pause).min(Duration::from_secs(1)));
        }
    }

    /// The processes with the pins.
    pub fn servers(&self) -> Vec<NodeId> {
        let servers = BTreeSet::from_iter(self.groups.values().map(|(node, _)| *node));
        servers.into_iter().collect()
    }
}

impl<C: CutRequests> CutAttempt<'_, C> {
    async fn run(&mut self) -> Attempt<PinnedGroups> {
        self.rehearse().await?;
        let pinned = self.pause_and_pin().await;
        let ended = self.barrier(&self.servers, Duration::ZERO, REHEARSAL_TIMEOUT);
        let _ends_by_itself = ended.await;
        let used = |node: &NodeId| match &pinned {
            Ok(groups) => groups.values().any(|(server, _)| server == node),
            Err(_) => false,
        };
        let unused: Vec<_> = self
            .servers
            .iter()
            .copied()
            .filter(|it| !used(it))
            .collect();
        self.cluster.unpin(&unused, self.pin).await;
        pinned
    }

    /// Does the slow part while the writers go on: it connects, wakes the shards, and finds the
    /// mounts and servers that do not answer.
    async fn rehearse(&mut self) -> Attempt<()> {
        let mut servers = self.cluster.servers();
        if self.purpose == CutPurpose::Snapshot {
            servers.retain(|node| node.role() != ProcessRole::Registry);
        }
        let barrier = Duration::from_millis(REHEARSAL_MS.into());
        let holding = self.barrier(&servers, barrier, REHEARSAL_TIMEOUT).await?;
        let led = BTreeSet::from_iter(holding.values().flatten().map(|(group, _)| *group));
        let mut shards = ShardId::all().map(GroupId::of_shard);
        if let Some(group) = shards.find(|group| !led.contains(group)) {
            return retry_because(format!("{group} has no confirmed leader"));
        }
        self.cluster.count_transactions().await?;
        self.servers = holding.into_keys().collect();
        Ok(())
    }

    async fn pause_and_pin(&self) -> Attempt<PinnedGroups> {
        let (cluster, (total, for_shards)) = (self.cluster, self.purpose.patience());
        let begin = cluster.elapsed();
        let left = || total.saturating_sub(cluster.elapsed() - begin);
        let coordinators = self.with_role(ProcessRole::Cdc);
        self.barrier(&coordinators, total, total / 4).await?;
        let calm = loop {
            let count = cluster.count_transactions().await?;
            if left() < total / 3 {
                return retry_because("the coordinator did not become idle");
            } else if count.running == 0 {
                break count;
            }
            cluster.pause(POLL_PAUSE).await;
        };
        let (shard_servers, barrier) = (self.with_role(ProcessRole::Shard), for_shards.min(left()));
        // The servers count from later moments on. Their clocks may be a little faster.
        let barrier_ends = cluster.elapsed() + barrier * 9 / 10;
        let holding = self.barrier(&shard_servers, barrier, barrier).await?;
        let pinning = match self.purpose {
            CutPurpose::Snapshot => &shard_servers,
            CutPurpose::Backup => &self.servers,
        };
        let groups = cluster.pin_all(pinning, self.pin, barrier).await;
        if cluster.elapsed() >= barrier_ends {
            return retry_because("the servers took too long to pin their states");
        }
        if cluster.count_transactions().await? != calm {
            return retry_because("a transaction ran while groups were pinned");
        }
        let is_sure = |group: &GroupId| {
            groups.get(group).is_some_and(|(node, pinned)| {
                let held = holding.get(node).map_or(&[][..], Vec::as_slice);
                node.role() != ProcessRole::Shard || held.contains(&(*group, pinned.term))
            })
        };
        match self.purpose.groups().find(|group| !is_sure(group)) {
            Some(group) => retry_because(format!("{group} has no confirmed leader")),
            None => Ok(groups),
        }
    }

    async fn barrier(
        &self,
        servers: &[NodeId],
        barrier: Duration,
        timeout: Duration,
    ) -> Attempt<BarrierServers> {
        let pin = self.pin;
        let order = BarrierOrder {
            pin,
            barrier,
            timeout,
        };
        self.cluster.set_barrier(servers, order).await
    }

    fn with_role(&self, role: ProcessRole) -> Vec<NodeId> {
        let servers = self.servers.iter().copied();
        servers.filter(|node| node.role() == role).collect()
    }
}
