//! Membership changes under load, with crashes in between.

use std::time::Duration;

use eggs_proto::meta::MemberStep;
use eggs_raft::{ChangeError, Limits};

use crate::common::{
    Cluster, Load, TIMING, command, eventually, has_all, load_seen, node_id, within,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_replica_is_replaced_under_load_and_redundancy_is_back() {
    let mut cluster = Cluster::start(3, 3).await;
    let loads: Vec<_> = (0..3)
        .map(|group| Load::start(cluster.network.clone(), group))
        .collect();
    cluster.destroy(1).await;
    let new = cluster.add_node().await;
    assert!(!cluster.group(new, 0).is_leader());
    for group in 0..3 {
        cluster.replace(group, 1, new).await;
        cluster.replace(group, 1, new).await; // already done
        assert_eq!(cluster.voters(group).await, [0, 2, 3]);
    }
    // Another voter crashes, so the group needs the new one.
    cluster.crash(0).await;
    let before: Vec<u64> = (0..3).map(|g| load_seen(&cluster, new, g)).collect();
    eventually("progress of every group", async || {
        let more = (0..3).all(|g| load_seen(&cluster, new, g) > before[usize::from(g)] + 5);
        more.then_some(())
    })
    .await;
    for (group, load) in (0..3).zip(loads) {
        let count = load.end().await;
        has_all(&cluster, new, group, count).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_finishes_a_change_after_a_leader_crash() {
    let mut cluster = Cluster::start(3, 1).await;
    let load = Load::start(cluster.network.clone(), 0);
    let mut spare = cluster.add_node().await;
    for round in 0..6u64 {
        let leader = cluster.leader(0).await;
        let voters = cluster.voters(0).await;
        let leaves = voters.into_iter().find(|index| *index != leader).unwrap();
        cluster
            .change(0, MemberStep::AddLearner(node_id(spare)))
            .await;
        let promote = MemberStep::Promote {
            add: node_id(spare),
            remove: Some(node_id(leaves)),
        };
        eventually("a learner that is up to date", async || {
            let status = cluster.group(leader, 0).status();
            let matched = status.progress.get(&node_id(spare))?.matched?;
            (matched + 8 >= status.last_log?).then_some(())
        })
        .await;
        let group = cluster.group(leader, 0);
        let changing =
            tokio::spawn(async move { group.change_members(promote, within(2_000)).await });
        tokio::time::sleep(Duration::from_micros(300 * round * round)).await;
        cluster.crash(leader).await;
        let _ = changing.await; // whatever the result
        cluster.start_node(leader).await;
        if round % 2 == 0 {
            // The change is not repeated, but must not stay unfinished.
            eventually("whole or nothing", async || {
                let leader = cluster.leader(0).await;
                let members = cluster.group(leader, 0).status().members;
                (!members.is_joint).then_some(())
            })
            .await;
        }
        cluster
            .change(0, MemberStep::AddLearner(node_id(spare)))
            .await;
        cluster.change(0, promote).await;
        let voters = cluster.voters(0).await;
        assert!(voters.len() == 3 && voters.contains(&spare) && !voters.contains(&leaves));
        spare = leaves; // returns later with its old state
    }
    let count = load.end().await;
    for index in cluster.voters(0).await {
        has_all(&cluster, index, 0, count).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_voter_comes_and_goes_through_a_joint_configuration() {
    let mut cluster = Cluster::start(3, 1).await;
    let add = node_id(cluster.add_node().await);
    cluster.change(0, MemberStep::AddLearner(add)).await;
    cluster
        .change(0, MemberStep::Promote { add, remove: None })
        .await;
    // Each replica stops at a membership that skips the joint configuration.
    let count = cluster.add(0, "load").await;
    has_all(&cluster, add.index(), 0, count).await;
    assert_eq!(cluster.voters(0).await, [0, 1, 2, 3]);
    cluster.change(0, MemberStep::Remove(add)).await;
    assert_eq!(cluster.add(0, "load").await, count + 1);
    assert_eq!(cluster.voters(0).await, [0, 1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_learner_is_harmless_and_removable() {
    let mut cluster = Cluster::start(3, 1).await;
    cluster.add(0, "load").await;
    let lost = cluster.add_node().await;
    cluster
        .change(0, MemberStep::AddLearner(node_id(lost)))
        .await;
    cluster.destroy(lost).await;
    for expected in 2..20 {
        assert_eq!(cluster.add(0, "load").await, expected);
    }
    let promote = MemberStep::Promote {
        add: node_id(lost),
        remove: Some(node_id(0)),
    };
    eventually("a leader that misses it", async || {
        let leader = cluster.leader(0).await;
        let group = cluster.group(leader, 0);
        let changed = group.change_members(promote, within(2_000)).await;
        matches!(changed, Err(ChangeError::Behind { .. })).then_some(())
    })
    .await;
    let leader = cluster.leader(0).await;
    let stranger = MemberStep::Promote {
        add: node_id(77),
        remove: None,
    };
    let group = cluster.group(leader, 0);
    let refused = group.change_members(stranger, within(2_000));
    assert_eq!(refused.await, Err(ChangeError::NotMember(node_id(77))));
    cluster.change(0, MemberStep::Remove(node_id(lost))).await;
    let follower = cluster.group((leader + 1) % 3, 0);
    let refused = follower.change_members(MemberStep::Settle, within(2_000));
    assert!(matches!(refused.await, Err(ChangeError::NotLeader { .. })));
    let new = cluster.add_node().await;
    cluster.replace(0, 0, new).await;
    assert_eq!(cluster.voters(0).await, [1, 2, new]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_answers_heartbeats_but_takes_no_entries_makes_no_majority() {
    let cluster = Cluster::start(3, 1).await;
    cluster.add(0, "load").await;
    let first = cluster.leader(0).await;
    let stalled = (first + 1) % 3;
    has_all(&cluster, stalled, 0, 1).await;
    cluster.network.lose_large_frames(node_id(stalled), 4096);
    cluster.add(0, &format!("load={}", "x".repeat(4096))).await;
    let leader = eventually("heartbeats after a timeout of the entry", async || {
        let leader = cluster.leader(0).await;
        let status = cluster.group(leader, 0).status();
        let progress = status.progress.get(&node_id(stalled))?;
        (progress.is_stalled && progress.heard? < Duration::from_secs(1)).then_some(leader)
    })
    .await;
    // Without the third voter, the group could commit nothing.
    let healthy = node_id(3 - leader - stalled);
    let remove = MemberStep::Remove(healthy);
    let group = cluster.group(leader, 0);
    let refused = group.change_members(remove, within(2_000)).await;
    assert_eq!(refused, Err(ChangeError::NoMajority(healthy)));
    cluster.network.heal();
    cluster.change(0, remove).await;
    assert_eq!(cluster.add(0, "load").await, 3);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_gets_a_checkpoint_and_keeps_its_place_over_a_restart() {
    let limits = Limits {
        checkpoint_entries: 50,
        kept_entries: 10,
        ..Limits::default()
    };
    let mut cluster = Cluster::start_with(3, 1, limits, TIMING).await;
    let mut count = 0;
    for _ in 0..200 {
        count = cluster.add(0, "load").await;
    }
    let leader = cluster.leader(0).await;
    eventually("a purge", async || {
        let purged = cluster.group(leader, 0).status().purged;
        purged.filter(|index| *index > 100)
    })
    .await;
    let new = cluster.add_node().await;
    cluster.replace(0, (leader + 1) % 3, new).await;
    has_all(&cluster, new, 0, count).await;
    assert!(cluster.group(new, 0).status().purged > Some(100));
    cluster.crash(new).await;
    cluster.start_node(new).await;
    // The two old voters can commit the promotion alone, and the checkpoint does not contain it.
    eventually("the new member's knowledge of its vote", async || {
        let members = cluster.group(new, 0).status().members;
        members.voters.contains(&node_id(new)).then_some(())
    })
    .await;
    // The group needs both other current voters.
    cluster.crash((leader + 2) % 3).await;
    assert_eq!(cluster.add(0, "load").await, count + 1);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_member_does_not_campaign_until_readmitted() {
    let mut cluster = Cluster::start(3, 1).await;
    cluster.add(0, "load").await;
    let new = cluster.add_node().await;
    let leader = cluster.leader(0).await;
    let old = (leader + 1) % 3;
    cluster.network.cut(node_id(old), node_id(leader)); // is not told that it leaves
    cluster.replace(0, old, new).await;
    cluster.network.heal();
    let version = cluster.group(leader, 0).status().members.version.unwrap();
    let left = cluster.group(old, 0);
    left.leave(version);
    // Its old state does not matter. It does not campaign, so the terms do not grow.
    let term = cluster.group(leader, 0).status().term;
    assert!(left.status().members.version < Some(version));
    tokio::time::sleep(Duration::from_millis(3 * TIMING.election_ms_max)).await;
    assert_eq!(left.status().term, term);
    assert_eq!(cluster.leader(0).await, leader);
    cluster.replace(0, new, old).await;
    cluster.crash(new).await;
    cluster.crash(leader).await;
    let successor = eventually("a new leader", async || {
        (0..3u32).find(|i| cluster.nodes[*i as usize].is_some() && cluster.group(*i, 0).is_leader())
    });
    assert_ne!(
        successor.await,
        leader,
        "two of three are there, one of them back"
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_handed_over_quickly() {
    let cluster = Cluster::start(3, 8).await;
    for group in 0..8 {
        cluster.add(group, "load").await;
    }
    let mut slowest = Duration::ZERO;
    for group in 0..8 {
        let leader = cluster.leader(group).await;
        let successor = (leader + 1) % 3;
        eventually("an heir that is up to date", async || {
            let status = cluster.group(leader, group).status();
            let matched = status.progress.get(&node_id(successor))?.matched;
            (matched == status.last_log).then_some(())
        })
        .await;
        let begin = std::time::Instant::now();
        cluster
            .group(leader, group)
            .transfer_leader(node_id(successor))
            .await;
        eventually("the heir", async || {
            let successor = cluster.group(successor, group);
            successor
                .propose(command("load", None), within(1_000))
                .await
                .ok()
        })
        .await;
        slowest = slowest.max(begin.elapsed());
    }
    eprintln!("slowest planned hand-over: {slowest:?}");
    // An election would take longer than the lease of 600 ms.
    assert!(
        slowest < Duration::from_millis(TIMING.election_ms_max),
        "{slowest:?}"
    );
    cluster.shutdown().await;
}
