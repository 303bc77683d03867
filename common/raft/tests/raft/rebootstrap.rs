//! A group is bootstrapped anew from the replicas that are left.

use eggs_proto::meta::MemberStep;
use eggs_proto::recovery::NewGroup;
use eggs_proto::{GroupId, Time};

use crate::common::{Cluster, eventually, node_id};

async fn rebootstrap(cluster: &Cluster, founder: u32, voters: &[u32]) {
    let new = NewGroup {
        group: GroupId(0),
        founder: node_id(founder),
        term: 1000,
        voters: voters.iter().copied().map(node_id).collect(),
    };
    let group = cluster.group(founder, 0);
    group.rebootstrap(&new, Time(1)).await.unwrap();
}

/// Adds one, and waits until the log of `survivor` has it.
async fn add_on(cluster: &Cluster, survivor: u32) {
    cluster.add(0, "a").await;
    let last = cluster.group(cluster.leader(0).await, 0).status().last_log;
    eventually("the entry on the survivor", async || {
        (cluster.group(survivor, 0).status().applied >= last).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_survivor_refounds_and_regrows_the_group() {
    for offset in [0, 1] {
        let mut cluster = Cluster::start(3, 1).await;
        let survivor = (cluster.leader(0).await + offset) % 3;
        add_on(&cluster, survivor).await;
        for lost in (0..3).filter(|index| *index != survivor) {
            cluster.destroy(lost).await;
        }
        rebootstrap(&cluster, survivor, &[survivor]).await;
        assert_eq!(cluster.add(0, "a").await, 2);
        // A repeat changes nothing, also after a restart.
        cluster.crash(survivor).await;
        cluster.start_node(survivor).await;
        rebootstrap(&cluster, survivor, &[survivor]).await;
        assert_eq!(cluster.add(0, "a").await, 3);
        let new = cluster.add_node().await;
        cluster
            .change(0, MemberStep::AddLearner(node_id(new)))
            .await;
        let (add, remove) = (node_id(new), None);
        cluster.change(0, MemberStep::Promote { add, remove }).await;
        assert_eq!(cluster.add(0, "a").await, 4);
        cluster.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_survivor_follows_the_founder() {
    let mut cluster = Cluster::start(5, 1).await;
    add_on(&cluster, 1).await;
    cluster.crash(1).await;
    add_on(&cluster, 0).await;
    for lost in 2..5 {
        cluster.destroy(lost).await;
    }
    cluster.start_node(1).await;
    rebootstrap(&cluster, 0, &[0, 1]).await;
    assert_eq!(cluster.add(0, "a").await, 3);
    assert_eq!(cluster.voters(0).await, [0, 1]);
    cluster.shutdown().await;
}
