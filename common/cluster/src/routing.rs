//! Which replica of a group to ask, and what to do after a failed attempt.
//!
//! Pure: `group_call` has the loop that follows these decisions, and the simulator has another.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_proto::{CallError, ClusterMap, GroupId, NodeId, ProcessRole, Refusal};
use eggs_rpc::{HostAddress, RpcError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaAddress {
    /// `None` for a registry address that the cluster map does not have.
    pub(crate) node: Option<NodeId>,
    pub(crate) address: SocketAddr,
}

/// Returns all replicas of a group with a known address. For the registry, adds `seeds`.
pub(crate) fn targets(
    map: &ClusterMap,
    group: GroupId,
    seeds: &[HostAddress],
) -> Vec<ReplicaAddress> {
    if group == GroupId::REGISTRY {
        return registry_targets(map, seeds);
    }
    let replicas = map.groups.get(usize::from(group.0));
    let nodes = replicas.map_or(&[][..], |info| &info.replicas);
    nodes.iter().filter_map(|node| target(map, *node)).collect()
}

pub(crate) fn target(map: &ClusterMap, node: NodeId) -> Option<ReplicaAddress> {
    let address = map.node(node)?.address.parse().ok()?;
    Some(ReplicaAddress {
        node: Some(node),
        address,
    })
}

fn registry_targets(map: &ClusterMap, seeds: &[HostAddress]) -> Vec<ReplicaAddress> {
    let known = map.nodes.iter().map(|info| info.node);
    let registries = known.filter(|node| node.role() == ProcessRole::Registry);
    let mut all: Vec<ReplicaAddress> = registries.filter_map(|node| target(map, node)).collect();
    let is_map_empty = all.is_empty();
    for (index, address) in (0..).zip(seeds.iter().flat_map(HostAddress::known_addresses)) {
        if all.iter().all(|known| known.address != address) {
            // Without a map, the order of the addresses tells which processes they are.
            let node = is_map_empty.then(|| NodeId::new(ProcessRole::Registry, index));
            all.push(ReplicaAddress { node, address });
        }
    }
    all
}

/// A replica that can be asked.
pub trait Replica: Copy {
    fn node(&self) -> Option<NodeId>;
}

impl Replica for ReplicaAddress {
    fn node(&self) -> Option<NodeId> {
        self.node
    }
}

impl Replica for NodeId {
    fn node(&self) -> Option<NodeId> {
        Some(*self)
    }
}

/// What to do after an attempt without a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextAttempt {
    /// Ask this process at once; another replica named it as the leader.
    Named(NodeId),
    /// Ask the same replica after a pause.
    Again,
    /// Ask another replica after a pause.
    Elsewhere,
    /// Ask another replica after a pause, and refresh the cluster map.
    ElsewhereWithNewMap,
    /// Return the error. More attempts would not help.
    GiveUp,
}

/// Decides what to do after a reply without a decision of the group.
pub fn after_call_error(error: &CallError, asked: Option<NodeId>) -> NextAttempt {
    match error {
        CallError::NotLeader { leader: Some(node) } if Some(*node) != asked => {
            NextAttempt::Named(*node)
        }
        CallError::NotLeader { .. } | CallError::Deadline | CallError::Unavailable(_) => {
            NextAttempt::Elsewhere
        }
        CallError::NotHosted => NextAttempt::ElsewhereWithNewMap,
        CallError::Overloaded => NextAttempt::Again,
        CallError::Refused(Refusal::Locked) => NextAttempt::Again,
        CallError::Refused(_) | CallError::Malformed | CallError::Forbidden => NextAttempt::GiveUp,
    }
}

/// Decides what to do after a failed connection or time-out.
pub(crate) fn after_rpc_error(error: &RpcError) -> NextAttempt {
    if error.is_retryable() {
        NextAttempt::ElsewhereWithNewMap
    } else {
        NextAttempt::GiveUp
    }
}

/// The order in which one operation asks the replicas of a group.
#[derive(Debug)]
pub struct ReplicaOrder<R> {
    turn: usize,
    named: Option<NodeId>,
    sticky: Option<R>,
    first: bool,
    /// Number of consecutive hints to another leader. Two replicas may name each other.
    hops: u32,
}

const HOPS_MAX: u32 = 3;

impl<R: Replica> ReplicaOrder<R> {
    /// The round robin starts at replica `turn`.
    pub const fn new(turn: usize) -> Self {
        Self {
            turn,
            named: None,
            sticky: None,
            first: true,
            hops: 0,
        }
    }

    /// Returns true if the last replica has named the one to ask now.
    pub(crate) const fn follows_hint(&self) -> bool {
        self.named.is_some()
    }

    /// Returns the replica to ask now. Only the first attempt uses the remembered leader.
    pub fn choose_replica(&mut self, targets: &[R], leader: Option<NodeId>) -> Option<R> {
        // A successor usually serves at the address of its predecessor.
        let at_place = |node: NodeId| {
            let place = |t: &&R| t.node().map(NodeId::place) == Some(node.place());
            targets.iter().find(place)
        };
        let by_name = |node: NodeId| {
            let exact = targets.iter().find(|t| t.node() == Some(node));
            exact.or_else(|| at_place(node)).copied()
        };
        let preferred = match self.named.take() {
            Some(node) => by_name(node),
            None => self.sticky.take(),
        };
        let leader = if self.first { leader } else { None };
        self.first = false;
        preferred.or_else(|| leader.and_then(by_name)).or_else(|| {
            let chosen = targets.get(self.turn.checked_rem(targets.len())?);
            self.turn = self.turn.wrapping_add(1);
            chosen.copied()
        })
    }

    /// Records the result of an attempt. Returns whether to pause before the next one.
    pub fn record_attempt(&mut self, next: NextAttempt, asked: R) -> RetryPause {
        match next {
            NextAttempt::Named(node) => {
                self.named = Some(node);
                self.hops += 1;
                if self.hops <= HOPS_MAX {
                    return RetryPause::No;
                }
            }
            NextAttempt::Again => self.sticky = Some(asked),
            NextAttempt::Elsewhere | NextAttempt::ElsewhereWithNewMap | NextAttempt::GiveUp => {}
        }
        self.hops = 0;
        RetryPause::Yes
    }
}

/// Whether to pause before the next attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPause {
    Yes,
    /// The caller asks again at once.
    No,
}

/// The last known leader of each group.
#[derive(Debug)]
pub(crate) struct LeaderCache(Vec<AtomicU64>);

const NO_LEADER: u64 = u64::MAX;
const GROUPS: usize = 258;

impl LeaderCache {
    pub(crate) fn new() -> Self {
        Self((0..GROUPS).map(|_| AtomicU64::new(NO_LEADER)).collect())
    }

    pub(crate) fn get(&self, group: GroupId) -> Option<NodeId> {
        let known = self.0.get(usize::from(group.0))?.load(Ordering::Relaxed);
        NodeId::from_u64(known)
    }

    pub(crate) fn set(&self, group: GroupId, leader: Option<NodeId>) {
        if let Some(slot) = self.0.get(usize::from(group.0)) {
            slot.store(leader.map_or(NO_LEADER, NodeId::get), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(index: u32) -> ReplicaAddress {
        ReplicaAddress {
            node: Some(NodeId::new(ProcessRole::Shard, index)),
            address: SocketAddr::from(([127, 0, 0, 1], 1000 + index as u16)),
        }
    }

    #[test]
    fn the_remembered_leader_comes_first_and_then_all_replicas_in_turn() {
        let all = [shard(0), shard(1), shard(2)];
        let mut route = ReplicaOrder::new(0);
        assert_eq!(route.choose_replica(&all, shard(2).node), Some(shard(2)));
        let mut seen = Vec::new();
        for _ in 0..3 {
            assert_eq!(
                route.record_attempt(NextAttempt::Elsewhere, shard(2)),
                RetryPause::Yes
            );
            seen.push(route.choose_replica(&all, shard(2).node).unwrap());
        }
        assert_eq!(seen, all);
    }

    #[test]
    fn a_named_leader_is_asked_at_once_but_not_for_ever() {
        let all = [shard(0), shard(1)];
        let mut route = ReplicaOrder::new(0);
        let mut asked = route.choose_replica(&all, None).unwrap();
        let mut pauses = 0;
        for _ in 0..8 {
            let other = if asked == all[0] { all[1] } else { all[0] };
            let named = NextAttempt::Named(other.node.unwrap());
            pauses += usize::from(route.record_attempt(named, asked) == RetryPause::Yes);
            asked = route.choose_replica(&all, None).unwrap();
            assert_eq!(asked, other);
        }
        assert_eq!(pauses, 2);
    }

    #[test]
    fn a_hint_to_a_successor_leads_to_its_place() {
        let all = [shard(0), shard(1), shard(2)];
        let successor = all[2].node.unwrap().successor().unwrap();
        let mut route = ReplicaOrder::new(0);
        let asked = route.choose_replica(&all, None).unwrap();
        route.record_attempt(NextAttempt::Named(successor), asked);
        assert_eq!(route.choose_replica(&all, None), Some(all[2]));
    }

    #[test]
    fn an_empty_group_does_not_panic() {
        let mut route = ReplicaOrder::<ReplicaAddress>::new(7);
        assert_eq!(route.choose_replica(&[], shard(0).node), None);
    }

    #[test]
    fn leader_hint_to_the_same_replica_is_ignored() {
        let me = shard(0).node;
        let error = CallError::NotLeader { leader: me };
        assert_eq!(after_call_error(&error, me), NextAttempt::Elsewhere);
    }

    #[test]
    fn seeds_are_not_asked_twice() {
        let seeds = ["127.0.0.1:10001".parse().unwrap()];
        let mut map = ClusterMap::default();
        map.nodes.push(eggs_proto::NodeInfo {
            node: NodeId::new(ProcessRole::Registry, 0),
            address: "127.0.0.1:10001".into(),
            last_seen: eggs_proto::Time(0),
            started: eggs_proto::Time(0),
        });
        let all = targets(&map, GroupId::REGISTRY, &seeds);
        assert_eq!(all.len(), 1);
        assert!(all[0].node.is_some());
        let two = [seeds[0].clone(), "127.0.0.1:10002".parse().unwrap()];
        let node = |map, at: usize| targets(map, GroupId::REGISTRY, &two)[at].node;
        assert_eq!(node(&map, 1), None, "the map tells who is who");
        let second = NodeId::new(ProcessRole::Registry, 1);
        assert_eq!(node(&ClusterMap::default(), 1), Some(second));
    }
}
