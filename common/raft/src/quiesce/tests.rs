//! Tests that need private parts: a group that fails alone, and the responses to probes and
//! pre-votes.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_machine::{ApplyContext, Command, CommandHeader, Fault, Outcome, StateMachine, Store};
use eggs_proto::{GroupId, NodeId, ProcessRole, Time};
use openraft::raft::VoteRequest;

use crate::memory_network::MemoryNetwork;
use crate::net::{PROBE_GROUP, PeerRequest, PeerResponse, ProbeRequest, ProbeResponse, wire};
use crate::types::{LogId, Vote};
use crate::{Group, GroupSpec, Node, NodeConfig, Timing};

struct Nothing;

impl StateMachine for Nothing {
    fn apply(&self, _: &mut dyn Store, _: ApplyContext, _: &[u8]) -> Result<Outcome, Fault> {
        Ok(Outcome::Accepted(Vec::new()))
    }
}

fn id(index: u32) -> NodeId {
    NodeId::new(ProcessRole::Shard, index)
}

async fn start(network: &MemoryNetwork, dir: &Path) -> Vec<Arc<Node>> {
    let mut nodes = Vec::new();
    for index in 0..3 {
        let dir = dir.join(index.to_string());
        let mut config = NodeConfig::new(id(index), dir, Vec::new());
        config.timing = Timing {
            heartbeat_ms: 100,
            election_ms_min: 300,
            election_ms_max: 600,
        };
        let spec = |group| GroupSpec {
            group: GroupId(group),
            machine: Arc::new(Nothing),
            members: BTreeSet::from([0, 1, 2].map(id)),
        };
        let specs = vec![spec(0), spec(1)];
        let node = Node::start(config, specs, network.transport(id(index)))
            .await
            .unwrap();
        network.attach(&node);
        nodes.push(node);
    }
    nodes
}

async fn eventually<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + Duration::from_secs(20);
    loop {
        if let Some(done) = check() {
            return done;
        }
        assert!(Instant::now() < end, "no {what} in 20 s");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn replicas(nodes: &[Arc<Node>], group: u16) -> Vec<Group> {
    let replica = |node: &Arc<Node>| node.group(GroupId(group)).unwrap();
    nodes.iter().map(replica).collect()
}

async fn all_rest(groups: &[Group]) -> usize {
    eventually("rest", || {
        let leader = groups.iter().position(Group::is_leader)?;
        groups.iter().all(Group::is_quiesced).then_some(leader)
    })
    .await
}

async fn ask(node: &Node, group: GroupId, request: &PeerRequest) -> PeerResponse {
    let request = request.encode();
    let body = wire::encode_requests(node.id(), [(group, &request)].into_iter());
    let body = node.shared.peer_server.answer_frame(&body, &[]).await;
    wire::decode_answers(&body).unwrap().pop().unwrap()
}

/// One group fails while its process stays alive and answers probes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_stops_alone_is_replaced() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::default());
    let nodes = start(&network, dir.path()).await;
    let groups = replicas(&nodes, 0);
    let stopped = all_rest(&groups).await;
    groups[stopped].replica.raft.shutdown().await.unwrap();
    eventually("another leader", || {
        let mut others = groups.iter().enumerate().filter(|(at, _)| *at != stopped);
        others.any(|(_, group)| group.is_leader()).then_some(())
    })
    .await;
    for node in nodes {
        node.crash().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_disputes_false_quiesce_claims() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::default());
    let nodes = start(&network, dir.path()).await;
    let groups = replicas(&nodes, 0);
    let leader = all_rest(&groups).await;
    let term = groups[leader].status().term;
    let quiesced = vec![(0, term), (0, term + 1), (77, term)];
    let probe = PeerRequest::Probe(ProbeRequest { quiesced });
    let answer = ask(&nodes[leader], PROBE_GROUP, &probe).await;
    assert!(
        matches!(&answer, PeerResponse::Probe(ProbeResponse { disputed, .. }) if *disputed == [0, 77]),
        "the right claim and the wrong one are of the same group"
    );
    let quiesced = vec![(0, term)];
    let probe = PeerRequest::Probe(ProbeRequest { quiesced });
    let answer = ask(&nodes[leader], PROBE_GROUP, &probe).await;
    assert!(
        matches!(&answer, PeerResponse::Probe(ProbeResponse { disputed, .. }) if disputed.is_empty())
    );
    let other = (leader + 1) % 3;
    let answer = ask(&nodes[other], PROBE_GROUP, &probe).await;
    assert!(
        matches!(&answer, PeerResponse::Probe(ProbeResponse { disputed, .. }) if *disputed == [0])
    );
    let answer = ask(&nodes[other], GroupId(0), &probe).await;
    assert!(matches!(answer, PeerResponse::Malformed));
    for node in nodes {
        node.crash().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quiesced_follower_refuses_to_depose_its_leader() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::default());
    let nodes = start(&network, dir.path()).await;
    let groups = replicas(&nodes, 0);
    let leader = all_rest(&groups).await;
    // After the end of the lease, consensus alone would grant this pre-vote.
    let (lease, one) = (
        Duration::from_millis(groups[leader].replica.timing.election_ms_max),
        (leader + 2) % 3,
    );
    eventually("lapsed lease", || {
        let (_, heard) = groups[one].replica.quiesce_state.follower_state();
        heard.filter(|(_, ago)| *ago > lease)
    })
    .await;
    let term = groups[leader].status().term + 1;
    let (candidate, voter) = ((leader + 1) % 3, (leader + 2) % 3);
    let vote = Vote::new(term, nodes[candidate].id().get());
    let request = VoteRequest::new(vote, Some(LogId::new_term_index(term, 1_000)));
    let asked = PeerRequest::PreVote(request.into());
    let answer = ask(&nodes[voter], GroupId(0), &asked).await;
    assert!(matches!(answer, PeerResponse::HasLeader));
    let answer = ask(&nodes[leader], GroupId(0), &asked).await;
    assert!(matches!(answer, PeerResponse::HasLeader));
    // The leader has also woken to send a heartbeat, and works at once.
    let command = Command {
        header: CommandHeader::at(Time(1), None),
        body: Vec::new(),
    };
    let deadline = Instant::now() + Duration::from_secs(5);
    groups[leader].propose(command, deadline).await.unwrap();
    assert_eq!(groups[leader].status().term, term - 1);
    for node in nodes {
        node.crash().await;
    }
}
