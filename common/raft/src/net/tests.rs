//! The responses of a replica that has just started to vote requests.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use eggs_machine::{ApplyContext, Fault, Outcome, StateMachine, Store};
use eggs_proto::{GroupId, NodeId, ProcessRole};
use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::consensus::{AppendAnswer, AppendMessage, VoteMessage};
use super::wire::{self, PeerRequest, PeerResponse};
use crate::memory_network::MemoryNetwork;
use crate::types::{LogId, Vote};
use crate::{GroupSpec, Node, NodeConfig, Timing};

const GROUP: GroupId = GroupId(1);

struct Nothing;

impl StateMachine for Nothing {
    fn apply(&self, _: &mut dyn Store, _: ApplyContext, _: &[u8]) -> Result<Outcome, Fault> {
        Ok(Outcome::Accepted(Vec::new()))
    }
}

fn node_id(index: u32) -> NodeId {
    NodeId::new(ProcessRole::Shard, index)
}

/// Starts one of three nodes. The others never start.
async fn start(dir: &Path) -> Arc<Node> {
    let mut config = NodeConfig::new(node_id(0), dir, Vec::new());
    config.timing = Timing {
        heartbeat_ms: 100,
        election_ms_min: 300,
        election_ms_max: 1_500,
    };
    let spec = GroupSpec {
        group: GROUP,
        machine: Arc::new(Nothing),
        members: BTreeSet::from([0, 1, 2].map(node_id)),
    };
    let network = MemoryNetwork::default();
    let transport = network.transport(node_id(0));
    Node::start(config, vec![spec], transport).await.unwrap()
}

async fn ask(node: &Node, request: &PeerRequest) -> PeerResponse {
    let request = request.encode();
    let body = wire::encode_requests(node.id(), [(GROUP, &request)].into_iter());
    let body = node.shared.peer_server.answer_frame(&body, &[]).await;
    wire::decode_answers(&body).unwrap().pop().unwrap()
}

fn request(term: u64) -> VoteMessage {
    let vote = Vote::new(term, node_id(1).get());
    VoteRequest::new(vote, Some(LogId::new_term_index(term - 1, 9))).into()
}

#[tokio::test]
async fn only_a_pristine_replica_votes_without_a_pause() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    let answer = ask(&node, &PeerRequest::Vote(request(50))).await;
    assert!(matches!(answer, PeerResponse::Vote(given) if given.is_granted));
    node.crash().await;
    drop(node);

    let node = start(dir.path()).await;
    // The silence has begun during the start, which may take long.
    let started = tokio::time::Instant::now();
    for request in [
        PeerRequest::Vote(request(60)),
        PeerRequest::PreVote(request(60)),
    ] {
        assert!(matches!(
            ask(&node, &request).await,
            PeerResponse::VotesPaused
        ));
    }
    tokio::time::sleep_until(started + std::time::Duration::from_millis(1_700)).await;
    let answer = ask(&node, &PeerRequest::Vote(request(70))).await;
    assert!(matches!(answer, PeerResponse::Vote(given) if given.is_granted));
    node.crash().await;
}

/// A heartbeat of the leader of this term.
fn nothing_new(term: u64) -> PeerRequest {
    PeerRequest::Append(AppendMessage::from(&AppendEntriesRequest {
        vote: Vote::new_committed(term, node_id(1).get()),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    }))
}

#[tokio::test]
async fn append_in_progress_prevents_reclaim() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    let replica = node.group(GROUP).unwrap().replica;
    let answer = ask(&node, &nothing_new(50)).await;
    assert!(matches!(
        answer,
        PeerResponse::Append(AppendAnswer::Success)
    ));
    let request = nothing_new(60);
    let mut asked = std::pin::pin!(ask(&node, &request));
    assert!(futures::poll!(&mut asked).is_pending());
    assert!(!replica.reclaimed.try_set() && !replica.reclaimed.is_set());
    let answer = asked.await;
    assert!(matches!(
        answer,
        PeerResponse::Append(AppendAnswer::Success)
    ));
    // The follower has recorded the heartbeat by now.
    let heard = replica.quiesce_state.follower_state().1;
    assert!(heard.is_some_and(|(term, _)| term == 60), "{heard:?}");
    assert!(replica.reclaimed.try_set() && replica.reclaimed.is_set());
    assert!(matches!(
        ask(&node, &nothing_new(70)).await,
        PeerResponse::Reclaimed
    ));
    replica.reclaimed.set(false);
    let answer = ask(&node, &nothing_new(70)).await;
    assert!(matches!(
        answer,
        PeerResponse::Append(AppendAnswer::Success)
    ));
    node.crash().await;
}

#[tokio::test]
async fn request_for_an_unhosted_group_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    let request = PeerRequest::PreVote(request(2)).encode();
    let nonsense = Bytes::from_static(b"\xff\xff");
    let here = [(GroupId(9), &request), (GROUP, &nonsense)];
    let body = wire::encode_requests(node_id(0), here.into_iter());
    let body = node.shared.peer_server.answer_frame(&body, &[]).await;
    let answers = wire::decode_answers(&body).unwrap();
    assert!(matches!(
        answers[..],
        [PeerResponse::NoSuchGroup, PeerResponse::Malformed]
    ));
    node.crash().await;
}
