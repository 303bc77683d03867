//! A follower that needs the leader's state gets it once, however busy the group is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::meta::GroupMembers;
use eggs_proto::replicas::TroubleKind;
use eggs_proto::{GroupId, NodeId};
use eggs_raft::{Limits, Transport, TransportError};
use parking_lot::Mutex;

use crate::common::{Cluster, Load, TIMING, eventually, has_all, node_id};

const AWAY: u32 = 2;

/// Delays the chunks of checkpoints, and records those that have arrived.
#[derive(Default)]
pub struct ChunkGate {
    is_closed: AtomicBool,
    loses_second_response: AtomicBool,
    /// Keeps the entries of the load from the follower.
    loses_entries: AtomicBool,
    arrived: Mutex<Vec<Bytes>>,
}

struct GatedTransport(Arc<ChunkGate>, Arc<dyn Transport>);

impl ChunkGate {
    pub fn around(self: &Arc<Self>, inner: Arc<dyn Transport>) -> Arc<dyn Transport> {
        Arc::new(GatedTransport(Arc::clone(self), inner))
    }
}

#[async_trait::async_trait]
impl Transport for GatedTransport {
    async fn send(
        &self,
        to: NodeId,
        body: Bytes,
        chunk: Bytes,
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), TransportError> {
        let Self(gate, inner) = self;
        if gate.loses_entries.load(Ordering::SeqCst)
            && to == node_id(AWAY)
            && body.windows(4).any(|it| it == b"load")
        {
            return Err(TransportError::Unreachable(to, "reset by peer".into()));
        }
        let response = inner.send(to, body, chunk.clone(), deadline).await?;
        if chunk.is_empty() {
            return Ok(response);
        }
        gate.arrived.lock().push(chunk);
        while gate.is_closed.load(Ordering::SeqCst) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if gate.loses_second_response.load(Ordering::SeqCst) && gate.arrived.lock().len() == 2 {
            return Err(TransportError::Unreachable(to, "reset by peer".into()));
        }
        Ok(response)
    }
}

async fn wait_for_purge(cluster: &Cluster, index: u32, beyond: Option<u64>) {
    let group = cluster.group(index, 0);
    eventually("purge", async || {
        (group.status().purged > beyond).then_some(())
    })
    .await;
}

/// A busy group whose log lacks what its crashed follower needs.
async fn outrun(catch_up_bytes: u64) -> (Cluster, Load) {
    let limits = Limits {
        checkpoint_entries: 50,
        kept_entries: 10,
        catch_up_bytes,
        left_kept_ms: 1,
        ..Limits::default()
    };
    let mut cluster = Cluster::start_with(3, 1, limits, TIMING).await;
    cluster.add(0, "first").await;
    cluster.crash(AWAY).await;
    let load = Load::start(cluster.network.clone(), 0);
    for index in 0..AWAY {
        wait_for_purge(&cluster, index, Some(20)).await;
    }
    (cluster, load)
}

/// Starts the follower, and stops its transfer after the first chunk. Returns the leader, and an
/// index after the checkpoint.
async fn begin_transfer(cluster: &mut Cluster) -> (u32, Option<u64>) {
    cluster.chunks.is_closed.store(true, Ordering::SeqCst);
    cluster.start_node(AWAY).await;
    let has_begun = async || cluster.chunks.arrived.lock().first().map(drop);
    eventually("transfer", has_begun).await;
    let leader = cluster.leader(0).await;
    (leader, cluster.group(leader, 0).status().applied)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_is_sent_once_while_clients_write() {
    let (mut cluster, load) = outrun(1 << 30).await;
    let (leader, mut index) = begin_transfer(&mut cluster).await;
    // The other follower purges as the leader would.
    for _ in 0..2 {
        wait_for_purge(&cluster, 1 - leader, index).await;
        index = cluster.group(leader, 0).status().applied;
    }
    let troubles = || {
        cluster.nodes[leader as usize]
            .as_ref()
            .unwrap()
            .report()
            .troubles
    };
    let found = eventually("trouble", async || troubles().pop()).await;
    assert_eq!((found.node, found.kind), (node_id(AWAY), TroubleKind::Lags));

    cluster.chunks.is_closed.store(false, Ordering::SeqCst);
    eventually("end of it", async || troubles().is_empty().then_some(())).await;
    wait_for_purge(&cluster, leader, index).await;
    has_all(&cluster, AWAY, 0, load.end().await).await;
    assert_eq!(cluster.chunks.arrived.lock().len(), 1);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_beyond_the_bound_is_purged_during_a_transfer() {
    let (mut cluster, load) = outrun(1).await;
    let (leader, index) = begin_transfer(&mut cluster).await;
    wait_for_purge(&cluster, leader, index).await;
    let count = load.end().await;
    cluster.chunks.is_closed.store(false, Ordering::SeqCst);
    has_all(&cluster, AWAY, 0, count).await;
    assert!(cluster.chunks.arrived.lock().len() > 1);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_response_repeats_one_chunk() {
    let (mut cluster, load) = outrun(1 << 30).await;
    for name in 0..50 {
        cluster.add(0, &format!("{name:060000}")).await;
    }
    let loses = &cluster.chunks.loses_second_response;
    loses.store(true, Ordering::SeqCst);
    let count = load.end().await;
    cluster.start_node(AWAY).await;
    has_all(&cluster, AWAY, 0, count).await;
    let arrived = cluster.chunks.arrived.lock().clone();
    assert!(arrived[0] != arrived[1] && arrived[1] == arrived[2]);
    assert!(!arrived[1..].contains(&arrived[0]));
    cluster.shutdown().await;
}

/// A returning replica does that if its checkpoint is older than its admission.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_deletes_its_checkpoint_gets_another() {
    let (mut cluster, load) = outrun(1 << 30).await;
    let (leader, index) = begin_transfer(&mut cluster).await;
    wait_for_purge(&cluster, 1 - leader, index.map(|it| it + 20)).await;
    load.end().await;
    cluster.chunks.loses_entries.store(true, Ordering::SeqCst);
    cluster.chunks.is_closed.store(false, Ordering::SeqCst);
    wait_for_purge(&cluster, AWAY, Some(20)).await;
    let without_it = GroupMembers {
        group: GroupId(0),
        version: 1,
        voters: (0..AWAY).map(node_id).collect(),
    };
    let follower = cluster.nodes[AWAY as usize].as_ref().unwrap();
    let chunks = cluster.chunks.arrived.lock().len();
    follower.learn_members(&[without_it]);
    let is_repeated = async || cluster.chunks.arrived.lock().get(chunks).map(drop);
    eventually("second transfer", is_repeated).await;
    cluster.shutdown().await;
}
