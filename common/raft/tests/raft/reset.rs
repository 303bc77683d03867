//! A node whose directory is reset to an older copy loses no acknowledged entry unnoticed.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::replicas::TroubleKind;
use eggs_raft::{FatalFault, Node};

use crate::common::{Cluster, copy, counter, eventually, node_id, within};

const NEWER: u32 = 0;
const RESET: u32 = 1;
const STALE: u32 = 2;
/// Each node prefers one group. So the terms of the two histories relate in different ways.
const GROUPS: u16 = 3;

fn node(cluster: &Cluster, index: u32) -> Arc<Node> {
    Arc::clone(cluster.nodes[index as usize].as_ref().expect("it runs"))
}

/// Adds to a counter in each group, and waits until all running nodes have applied that.
async fn add_everywhere(cluster: &Cluster, name: &str, times: u64) {
    for group in 0..GROUPS {
        let mut sum = 0;
        for _ in 0..times {
            sum = cluster.add(group, name).await;
        }
        for index in (0..3).filter(|index| cluster.nodes[*index as usize].is_some()) {
            let has_all = async || (local(cluster, index, group, name) == sum).then_some(());
            eventually("replica that has everything", has_all).await;
        }
    }
}

fn local(cluster: &Cluster, index: u32, group: u16, name: &str) -> u64 {
    let group = cluster.group(index, group);
    group.read_local(|store| counter(store, name.as_bytes()).unwrap())
}

async fn take_snapshot(cluster: &mut Cluster) {
    cluster.crash(RESET).await;
    copy(&cluster.path(RESET), &cluster.dir.path().join("snapshot"));
    cluster.start_node(RESET).await;
}

/// Leaves the reset node and the stale one running.
async fn reset_without_the_newer_node(cluster: &mut Cluster) {
    cluster.crash(NEWER).await;
    cluster.destroy(RESET).await;
    fs::rename(cluster.dir.path().join("snapshot"), cluster.path(RESET)).unwrap();
    cluster.start_node(RESET).await;
    cluster.start_node(STALE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_peer_stops_a_node_that_was_reset() {
    let mut cluster = Cluster::start(3, GROUPS).await;
    add_everywhere(&cluster, "early", 1).await;
    take_snapshot(&mut cluster).await;
    // With only two nodes, the stale one hears from the other for each entry that it leads.
    cluster.crash(NEWER).await;
    add_everywhere(&cluster, "seen", 1).await;
    cluster.start_node(NEWER).await;
    add_everywhere(&cluster, "seen", 5).await;
    cluster.crash(STALE).await;
    add_everywhere(&cluster, "late", 3).await;
    reset_without_the_newer_node(&mut cluster).await;

    let reset = node(&cluster, RESET);
    let reason = tokio::time::timeout(Duration::from_secs(20), reset.wait_fatal()).await;
    assert!(matches!(reason, Ok(FatalFault::Reset(_))));
    // It runs on here, and must not vote.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!(0..GROUPS).any(|group| cluster.group(STALE, group).is_leader()));
    drop(reset);
    cluster.crash(RESET).await;
    cluster.start_node(NEWER).await;
    for group in 0..GROUPS {
        assert_eq!(cluster.add(group, "late").await, 4);
    }
    cluster.shutdown().await;
}

fn count_forks(cluster: &Cluster, index: u32) -> usize {
    let troubles = node(cluster, index).report().troubles;
    let forks = troubles.iter().filter(|t| t.kind == TroubleKind::Forked);
    forks.count()
}

async fn wait_for_forks(cluster: &Cluster) {
    eventually("fork of each group, only on the newer node", async || {
        let forks = [NEWER, RESET, STALE].map(|index| count_forks(cluster, index));
        (forks == [usize::from(GROUPS), 0, 0]).then_some(())
    })
    .await;
}

async fn hand_over(cluster: &Cluster, to: u32) {
    for group in 0..GROUPS {
        eventually("the heir", async || {
            let leader = cluster.leader(group).await;
            if leader != to {
                let leader = cluster.group(leader, group);
                leader.transfer_leader(node_id(to)).await;
            }
            (leader == to).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_history_goes_on_after_the_newer_node_has_won_an_election() {
    let mut cluster = Cluster::start(3, GROUPS).await;
    add_everywhere(&cluster, "early", 1).await;
    cluster.crash(STALE).await;
    take_snapshot(&mut cluster).await;
    // The lost history gets the higher terms, so its log wins each election.
    for leader in [NEWER, RESET].repeat(10) {
        hand_over(&cluster, leader).await;
        add_everywhere(&cluster, "lost", 1).await;
    }
    node(&cluster, NEWER).shutdown().await;
    reset_without_the_newer_node(&mut cluster).await;
    add_everywhere(&cluster, "new", 1).await;
    hand_over(&cluster, STALE).await;
    for other in [NEWER, RESET] {
        cluster.network.cut(node_id(STALE), node_id(other));
    }

    // Neither history has a majority now. Health still names the fork.
    cluster.start_node(NEWER).await;
    let is_reported = async || (count_forks(&cluster, RESET) > 0).then_some(());
    eventually("report of a fork", is_reported).await;

    cluster.network.heal();
    wait_for_forks(&cluster).await;
    for group in 0..GROUPS {
        assert_eq!(local(&cluster, NEWER, group, "new"), 0);
        assert_eq!(local(&cluster, RESET, group, "lost"), 0);
    }
    // Replicas that have not forked stay, even if they are the only ones with the running history.
    for index in [RESET, STALE, NEWER] {
        cluster.crash(index).await;
    }
    for index in [RESET, STALE, NEWER] {
        rejoin(&mut cluster, index).await;
    }
    add_everywhere(&cluster, "new", 1).await;
    assert!((0..GROUPS).all(|group| local(&cluster, NEWER, group, "new") == 2));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_rejoins_a_leader_that_has_forgotten_a_later_term_of_its_own() {
    let mut cluster = Cluster::start(3, GROUPS).await;
    add_everywhere(&cluster, "early", 1).await;
    cluster.crash(STALE).await;
    take_snapshot(&mut cluster).await;
    for leader in [NEWER, RESET].repeat(3) {
        hand_over(&cluster, leader).await;
        add_everywhere(&cluster, "lost", 1).await;
    }
    node(&cluster, NEWER).shutdown().await;
    reset_without_the_newer_node(&mut cluster).await;
    add_everywhere(&cluster, "new", 1).await;
    hand_over(&cluster, RESET).await;
    cluster.start_node(NEWER).await;
    wait_for_forks(&cluster).await;
    cluster.crash(NEWER).await;

    // The newer node still has its vote for the node that leads now, in a higher term.
    rejoin(&mut cluster, NEWER).await;
    // Reads keep the groups awake, because a group at rest would elect another leader anyway.
    eventually("new history on the newer node", async || {
        for group in 0..GROUPS {
            let _may_fail = cluster.group(RESET, group).wait_readable(within(20)).await;
        }
        let has_rejoined = |group| local(&cluster, NEWER, group, "new") > 0;
        (0..GROUPS).all(has_rejoined).then_some(())
    })
    .await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_follows_after_two_leaders_of_a_term_have_written_nothing() {
    // Among so many groups, some have the same term in both histories, with different leaders.
    const IDLE_GROUPS: u16 = 24;
    let have_leaders = async |cluster: &Cluster| {
        for group in 0..IDLE_GROUPS {
            let has_committed = async || {
                let leader = cluster.group(cluster.leader(group).await, group);
                leader.wait_readable(within(500)).await.ok()
            };
            eventually("leader with a majority", has_committed).await;
        }
    };
    let mut cluster = Cluster::start(3, IDLE_GROUPS).await;
    have_leaders(&cluster).await;
    cluster.crash(STALE).await;
    take_snapshot(&mut cluster).await;
    have_leaders(&cluster).await;
    reset_without_the_newer_node(&mut cluster).await;
    have_leaders(&cluster).await;

    cluster.start_node(NEWER).await;
    for group in 0..IDLE_GROUPS {
        eventually("replica that follows or reports a fork", async || {
            let troubles = node(&cluster, NEWER).report().troubles;
            let mut forks = troubles.iter().filter(|it| it.kind == TroubleKind::Forked);
            let leader = cluster.group(cluster.leader(group).await, group).status();
            let follows = leader.leader == Some(node_id(NEWER))
                || (leader.progress.get(&node_id(NEWER)))
                    .is_some_and(|newer| newer.matched == leader.last_log);
            (follows || forks.any(|it| it.group.0 == group)).then_some(())
        })
        .await;
    }
    cluster.shutdown().await;
}

/// The lost history and the new one have these numbers of entries.
async fn keeps_the_newer_replica(lost: u64, new: u64) {
    let mut cluster = Cluster::start(3, GROUPS).await;
    add_everywhere(&cluster, "early", 1).await;
    cluster.crash(STALE).await;
    take_snapshot(&mut cluster).await;
    add_everywhere(&cluster, "lost", lost).await;
    node(&cluster, NEWER).shutdown().await; // its state shows below what it has kept
    reset_without_the_newer_node(&mut cluster).await;
    add_everywhere(&cluster, "new", new).await;

    for start in 1..=2 {
        cluster.start_node(NEWER).await;
        wait_for_forks(&cluster).await;
        for group in 0..GROUPS {
            assert_eq!(cluster.add(group, "new").await, new + start);
            assert_eq!(local(&cluster, NEWER, group, "lost"), lost);
            assert_eq!(local(&cluster, NEWER, group, "new"), 0);
            let forked = cluster.group(NEWER, group);
            assert!(forked.wait_readable(within(100)).await.is_err());
        }
        cluster.crash(NEWER).await;
    }
    rejoin(&mut cluster, NEWER).await;
    cluster.crash(STALE).await;
    add_everywhere(&cluster, "new", 1).await;
    assert!((0..GROUPS).all(|group| local(&cluster, NEWER, group, "lost") == 0));
    cluster.shutdown().await;
}

async fn rejoin(cluster: &mut Cluster, index: u32) {
    fs::write(cluster.path(index).join("rejoin"), "").unwrap();
    cluster.start_node(index).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_keeps_a_longer_forked_history() {
    keeps_the_newer_replica(30, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_keeps_a_shorter_forked_history() {
    keeps_the_newer_replica(2, 30).await;
}
