//! Decides where replicas belong: on distinct hosts, and equally many on each process. Pure.
//!
//! **Invariant:** no planned move reduces the number of hosts of a group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use eggs_cluster::moves::Move;
use eggs_proto::{ClusterMap, GroupId, NodeId, NodeInfo, ProcessRole};

pub(crate) type NodeHosts = BTreeMap<NodeId, String>;
pub(super) type GroupVoters = BTreeMap<GroupId, BTreeSet<NodeId>>;

/// Returns true if this kind of process holds replicas of the metadata.
pub fn has_replicas(node: NodeId) -> bool {
    match node.role() {
        ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc => true,
        ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => false,
    }
}

pub(crate) fn metadata_servers(map: &ClusterMap) -> impl Iterator<Item = &NodeInfo> {
    map.nodes.iter().filter(|info| has_replicas(info.node))
}

/// Identifies the host of each process by its address without the port.
pub(crate) fn node_hosts(map: &ClusterMap) -> NodeHosts {
    let locate = |NodeInfo { node, address, .. }: &_| {
        let (host, _port) = address.rsplit_once(':').unwrap_or((address, ""));
        (*node, host.to_owned())
    };
    map.nodes.iter().map(locate).collect()
}

pub(crate) fn voters_on_map(map: &ClusterMap, group: GroupId) -> BTreeSet<NodeId> {
    let info = map.groups.get(usize::from(group.0)).into_iter();
    info.flat_map(|info| info.replicas.clone()).collect()
}

/// Returns by how much a move changes the number of hosts of these voters. Each process on an
/// unknown host counts as a host of its own.
fn hosts_gained(step: Move, voters: &BTreeSet<NodeId>, hosts: &NodeHosts) -> isize {
    let is_alone = |node| find_neighbor(node, step.from, voters, hosts).is_none();
    isize::from(is_alone(step.to)) - isize::from(is_alone(step.from))
}

/// Finds a voter other than `ignored` on the host of `node`.
pub(super) fn find_neighbor(
    node: NodeId,
    ignored: NodeId,
    voters: &BTreeSet<NodeId>,
    hosts: &NodeHosts,
) -> Option<NodeId> {
    let host = hosts.get(&node)?;
    let mut others = voters.iter().copied().filter(|voter| *voter != ignored);
    others.find(|voter| hosts.get(voter) == Some(host))
}

/// If a move would leave the group on fewer hosts, returns the voter on the target's host.
pub(super) fn find_crowded_voter(
    step: Move,
    voters: &BTreeSet<NodeId>,
    hosts: &NodeHosts,
) -> Option<NodeId> {
    // A move that has already begun may always finish.
    let loses_host = is_possible(step, voters) && hosts_gained(step, voters, hosts) < 0;
    find_neighbor(step.to, step.from, voters, hosts).filter(|_| loses_host)
}

fn is_possible(step: Move, voters: &BTreeSet<NodeId>) -> bool {
    voters.contains(&step.from) && !voters.contains(&step.to)
}

/// Plans moves between the processes in `hosts`, until each group has as many hosts as possible
/// and no further move makes the load more even.
pub(super) fn plan_balance(groups: &GroupVoters, hosts: &NodeHosts) -> Vec<Move> {
    let (mut placed, mut moves) = (groups.clone(), Vec::new());
    while let Some(step) = plan_next_move(&placed, hosts) {
        let voters = placed.entry(step.group).or_default();
        voters.remove(&step.from);
        voters.insert(step.to);
        moves.push(step);
    }
    moves
}

/// Prefers a move that adds a host to a group, then one that evens out the load. Either kind takes
/// the fullest possible source and the emptiest possible target.
fn plan_next_move(groups: &GroupVoters, hosts: &NodeHosts) -> Option<Move> {
    let load = count_replicas(groups, hosts);
    let spreading = groups.iter().find_map(|(&group, voters)| {
        let is_crowded = |node: &&NodeId| find_neighbor(**node, **node, voters, hosts).is_some();
        let steps_from = |&from| hosts.keys().map(move |&to| Move { group, from, to });
        let steps = voters.iter().filter(is_crowded).flat_map(steps_from);
        steps
            .filter(|step| is_possible(*step, voters) && hosts_gained(*step, voters, hosts) > 0)
            .max_by_key(|step| (load[&step.from], Reverse(load[&step.to]), *step))
    });
    if spreading.is_some() {
        return spreading;
    }
    let by_load: BTreeSet<_> = hosts.keys().map(|node| (load[node], *node)).collect();
    for &(most, from) in by_load.iter().rev() {
        for &(_, to) in by_load.iter().take_while(|(least, _)| least + 1 < most) {
            for (&group, voters) in groups {
                let step = Move { group, from, to };
                if is_possible(step, voters) && hosts_gained(step, voters, hosts) >= 0 {
                    return Some(step);
                }
            }
        }
    }
    None
}

fn count_replicas(groups: &GroupVoters, hosts: &NodeHosts) -> BTreeMap<NodeId, usize> {
    let mut counts: BTreeMap<NodeId, usize> = hosts.keys().map(|node| (*node, 0)).collect();
    for node in groups.values().flatten() {
        *counts.entry(*node).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(index: u32) -> NodeId {
        NodeId::new(ProcessRole::Shard, index)
    }

    /// Process `n` is on host `hosts[n]`.
    fn hosts(hosts: &[u32]) -> NodeHosts {
        (0..)
            .zip(hosts)
            .map(|(n, host)| (node(n), host.to_string()))
            .collect()
    }

    fn carried_out(groups: &GroupVoters, moves: &[Move]) -> GroupVoters {
        let mut placed = groups.clone();
        for Move { group, from, to } in moves {
            let voters = placed.get_mut(group).unwrap();
            assert!(
                voters.remove(from) && voters.insert(*to),
                "{group}: {from} -> {to}"
            );
        }
        placed
    }

    fn hosts_of(voters: &BTreeSet<NodeId>, hosts: &NodeHosts) -> usize {
        voters
            .iter()
            .map(|v| &hosts[v])
            .collect::<BTreeSet<_>>()
            .len()
    }

    #[test]
    fn balancing_moves_no_more_than_needed() {
        let full: BTreeSet<NodeId> = [0, 1, 2].map(node).into();
        let groups: GroupVoters = (0..256).map(|g| (GroupId(g), full.clone())).collect();
        for places in [[0, 0, 0, 0], [0, 1, 2, 3]] {
            let hosts = hosts(&places);
            let moves = plan_balance(&groups, &hosts);
            assert_eq!(moves.len(), 192);
            let placed = carried_out(&groups, &moves);
            assert!(
                count_replicas(&placed, &hosts)
                    .values()
                    .all(|count| *count == 192)
            );
            assert_eq!(plan_balance(&placed, &hosts), []);
        }
        assert_eq!(plan_balance(&groups, &hosts(&[0, 1, 2])), []);
    }

    #[test]
    fn a_host_gets_one_replica_of_a_group_even_if_that_is_uneven() {
        // Two processes on each of two hosts, one on a third.
        let hosts = hosts(&[0, 0, 1, 1, 2]);
        let together: BTreeSet<NodeId> = [0, 1, 2].map(node).into();
        let groups: GroupVoters = (0..64).map(|g| (GroupId(g), together.clone())).collect();
        let placed = carried_out(&groups, &plan_balance(&groups, &hosts));
        assert!(placed.values().all(|voters| hosts_of(voters, &hosts) == 3));
        let counts = count_replicas(&placed, &hosts);
        assert_eq!(counts[&node(4)], 64);
        for index in 0..4 {
            assert_eq!(counts[&node(index)], 32, "{counts:?}");
        }
    }

    #[test]
    fn any_layout_ends_spread_and_as_even_as_possible() {
        let mut state = 7u64;
        let mut below = move |end: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % end
        };
        for _ in 0..300 {
            let nodes = 3 + below(6);
            let places: Vec<u32> = (0..nodes).map(|_| below(5) as u32).collect();
            let hosts = hosts(&places);
            let mut voters = || {
                let mut chosen = BTreeSet::new();
                while chosen.len() < 3 {
                    chosen.insert(node(below(nodes) as u32));
                }
                chosen
            };
            let groups: GroupVoters = (0..20).map(|g| (GroupId(g), voters())).collect();
            let placed = carried_out(&groups, &plan_balance(&groups, &hosts));
            let all: BTreeSet<_> = places.iter().collect();
            for (group, voters) in &placed {
                assert_eq!(
                    hosts_of(voters, &hosts),
                    all.len().min(3),
                    "{group} of {places:?}"
                );
            }
            assert_eq!(plan_balance(&placed, &hosts), [], "{places:?}");
            let (mut distinct, counts) =
                (all.len() >= nodes as usize, count_replicas(&placed, &hosts));
            distinct |= all.len() == 1; // nothing to keep apart
            let (most, least) = (
                counts.values().max().unwrap(),
                counts.values().min().unwrap(),
            );
            assert!(!distinct || most - least <= 1, "{places:?}: {counts:?}");
        }
    }

    #[test]
    fn processes_that_do_not_answer_are_left_alone() {
        let groups: GroupVoters = (0..8)
            .map(|g| (GroupId(g), [0, 1, 9].map(node).into()))
            .collect();
        let moves = plan_balance(&groups, &hosts(&[0, 1, 2]));
        assert!(
            moves
                .iter()
                .all(|step| step.from != node(9) && step.to != node(9))
        );
        assert!(!moves.is_empty());
    }

    /// Process and host by their numbers.
    fn check(on: &[(u32, u32)], (from, to): (u32, u32), expected: Option<u32>) {
        let hosts: NodeHosts = on
            .iter()
            .map(|(process, host)| (node(*process), host.to_string()))
            .collect();
        let wanted = Move {
            group: GroupId(1),
            from: node(from),
            to: node(to),
        };
        let voters = [0, 1, 2].map(node);
        assert_eq!(
            find_crowded_voter(wanted, &voters.into(), &hosts),
            expected.map(node)
        );
    }

    #[test]
    fn a_group_is_not_put_on_fewer_hosts() {
        let apart = [(0, 10), (1, 11), (2, 12), (3, 11), (4, 13), (5, 10)];
        check(&apart, (0, 3), Some(1)); // with 1 on host 11
        check(&apart, (1, 3), None); // from host 11 to host 11
        check(&apart, (0, 4), None); // a host of its own
        check(&apart, (0, 5), None); // where it was
        check(&apart, (4, 3), None); // nothing to move
    }

    #[test]
    fn move_is_allowed_if_the_spread_gets_no_worse() {
        let laptop = [(0, 1), (1, 1), (2, 1), (3, 1)];
        check(&laptop, (0, 3), None);
        // Two of the three share a host already, so the move does not make it worse.
        check(&[(0, 1), (1, 1), (2, 2), (3, 1)], (0, 3), None);
        check(&[(0, 1), (1, 1), (2, 2), (3, 1)], (2, 3), Some(0));
    }

    #[test]
    fn spread_check_handles_processes_with_unknown_hosts() {
        // The host of the lost process is unknown. Its successor shares a host with another voter.
        check(&[(1, 11), (2, 12), (3, 11)], (0, 3), Some(1));
        check(&[(1, 11), (2, 12)], (0, 3), None);
    }
}
