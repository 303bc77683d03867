//! Finds the leader of a group, and moves its replicas step by step.
//!
//! The leader reports the state of its group, and [`crate::moves`] derives the next step from
//! it. So a move needs no stored progress, and any process may continue it.

use std::net::SocketAddr;
use std::time::Duration;

use crate::error::decode_reply;
use crate::moves::{Move, Next, next_step, next_to_add};
use bytes::Bytes;
use eggs_proto::meta::{MetaReply, MetaRequest, ReplicaInfo};
use eggs_proto::{CallError, CallResult, GroupId, MessageKind, NodeId, encode};

use crate::{ClusterClient, GroupError};

/// Time-out of a question about a replica.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(2);
/// Time-out of a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// How far a replica has moved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveProgress {
    /// The replica is where it should be.
    Done,
    /// There is no replica to move.
    Nothing,
    /// The leader has taken a step. Others may follow.
    Advanced,
    /// The next step has to wait, for this reason.
    Waits(String),
}

impl ClusterClient {
    /// Sends one request about replicas to one process, without retries. Needs server credentials.
    pub async fn call_meta(
        &self,
        node: NodeId,
        request: &MetaRequest,
        timeout: Duration,
    ) -> Result<CallResult<MetaReply>, GroupError> {
        let what = node.to_string();
        let Some(address) = self.address_of(node) else {
            let cause = "it is not in the cluster map".to_owned();
            return Err(GroupError::Unreachable { what, cause });
        };
        self.send_meta(what, address, request, timeout).await
    }

    /// Like [`Self::call_meta`], for a process that the cluster map may not have.
    pub async fn call_meta_at(
        &self,
        address: SocketAddr,
        request: &MetaRequest,
        timeout: Duration,
    ) -> Result<CallResult<MetaReply>, GroupError> {
        let what = address.to_string();
        self.send_meta(what, address, request, timeout).await
    }

    async fn send_meta(
        &self,
        what: String,
        address: SocketAddr,
        request: &MetaRequest,
        timeout: Duration,
    ) -> Result<CallResult<MetaReply>, GroupError> {
        let (kind, none) = (MessageKind::Meta, Bytes::new());
        let body = Bytes::from(encode(request));
        match self.rpc().call(address, kind, timeout, body, none).await {
            Ok(reply) => decode_reply(what, &reply.body),
            Err(error) => {
                let cause = error.to_string();
                Err(GroupError::Unreachable { what, cause })
            }
        }
    }

    /// Finds the leader of a group by asking its replicas. Returns it with its report on the group.
    ///
    /// Skips processes that are `gone`, even if the cluster map names them. Fails only without
    /// server credentials.
    pub async fn find_leader(
        &self,
        group: GroupId,
        gone: &[NodeId],
    ) -> Result<Option<(NodeId, ReplicaInfo)>, GroupError> {
        self.refresh_if_stale();
        let map = self.map();
        let Some(known) = map.groups.get(usize::from(group.0)) else {
            return Ok(None);
        };
        let mut candidates: Vec<NodeId> = known.leader.into_iter().collect();
        candidates.extend(&known.replicas);
        // The map may lack a process that has just become a member.
        let role = candidates.last().map(|node| node.role());
        let others = map.nodes.iter().map(|info| info.node);
        candidates.extend(others.filter(|node| Some(node.role()) == role));
        let mut asked = gone.to_vec();
        let mut at = 0;
        while let Some(node) = candidates.get(at).copied() {
            at += 1;
            if asked.contains(&node) {
                continue;
            }
            asked.push(node);
            let request = MetaRequest::Replicas { group: Some(group) };
            let replicas = match self.call_meta(node, &request, QUESTION_TIMEOUT).await {
                Ok(Ok(MetaReply::Replicas(replicas))) => replicas,
                Ok(Err(CallError::Forbidden)) => return Err(GroupError::Forbidden),
                Ok(_) | Err(_) => continue,
            };
            let Some(info) = replicas.into_iter().next() else {
                continue;
            };
            match info.leader {
                Some(leader) if leader == node => return Ok(Some((node, info))),
                Some(leader) => candidates.insert(at, leader),
                None => {}
            }
        }
        Ok(None)
    }

    /// Asks the leader for the next step of a move. Skips processes that are `gone` when it looks
    /// for the leader.
    pub async fn advance_move(
        &self,
        wanted: Move,
        gone: &[NodeId],
    ) -> Result<MoveProgress, GroupError> {
        self.advance_membership(wanted.group, gone, |info| next_step(info, wanted))
            .await
    }

    /// Asks the leader for the next step that gives a group one more voter.
    pub async fn advance_addition(
        &self,
        group: GroupId,
        node: NodeId,
    ) -> Result<MoveProgress, GroupError> {
        self.advance_membership(group, &[], |info| next_to_add(info, node))
            .await
    }

    async fn advance_membership(
        &self,
        group: GroupId,
        gone: &[NodeId],
        next: impl FnOnce(&ReplicaInfo) -> Next,
    ) -> Result<MoveProgress, GroupError> {
        let Some((leader, info)) = self.find_leader(group, gone).await? else {
            return Ok(MoveProgress::Waits("the group has no leader".to_owned()));
        };
        let change = match next(&info) {
            Next::Done => return Ok(MoveProgress::Done),
            Next::Nothing => return Ok(MoveProgress::Nothing),
            Next::Ask(change) => change,
        };
        let request = MetaRequest::Change { group, change };
        let why = match self.call_meta(leader, &request, STEP_TIMEOUT).await {
            Ok(Ok(MetaReply::Done)) => return Ok(MoveProgress::Advanced),
            Ok(Ok(MetaReply::Waits(wait))) => wait.to_string(),
            Ok(Err(CallError::Forbidden)) => return Err(GroupError::Forbidden),
            Ok(Err(error)) => error.to_string(),
            Ok(Ok(_)) => format!("{leader} sent an unexpected reply"),
            Err(error) => error.to_string(),
        };
        Ok(MoveProgress::Waits(why))
    }
}
