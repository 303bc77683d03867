//! Calling a Raft group: retries until a replica answers or the deadline passes.
//!
//! **Invariant:** all attempts send the same bytes. So a change keeps its request id until the
//! caller knows the answer.

use std::fmt::Display;
use std::time::Duration;

use crate::error::decode_reply;
use bytes::Bytes;
use eggs_proto::cdc::CdcRequest;
use eggs_proto::shard::ShardCall;
use eggs_proto::{
    CallError, CallResult, ClusterMap, GroupId, MessageKind, NodeId, Refusal, decode, encode,
};
use eggs_rpc::RpcError;
use eggs_trace::{fallible_step, note_event};
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::replica_health::{AVOIDED, DETOUR};
use crate::routing::{self, NextAttempt, ReplicaAddress, ReplicaOrder, RetryPause};
use crate::{Backoff, ClusterClient, Deadline, GroupError};

/// A request to a Raft group.
pub struct GroupCall {
    pub group: GroupId,
    pub kind: MessageKind,
    /// Names the request in traces.
    pub name: &'static str,
    pub body: Bytes,
    pub attempt: Duration,
    pub replica: ReplicaChoice,
}

/// Which replica may answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaChoice {
    /// Only the leader.
    Leader,
    /// Any replica, starting with this one.
    AnyReplica(usize),
}

impl GroupCall {
    /// A request to the leader of a group. Each attempt waits for `attempt`.
    pub fn to_leader(
        group: GroupId,
        kind: MessageKind,
        name: &'static str,
        message: &impl Serialize,
        attempt: Duration,
    ) -> Self {
        Self {
            group,
            kind,
            name,
            body: encode(message).into(),
            attempt,
            replica: ReplicaChoice::Leader,
        }
    }

    pub fn to_cdc(request: &CdcRequest, attempt: Duration) -> Self {
        let name = request.kind();
        Self::to_leader(GroupId::CDC, MessageKind::Cdc, name, request, attempt)
    }

    /// A request to the leader of a shard.
    pub fn to_shard(call: &ShardCall, attempt: Duration) -> Self {
        let group = GroupId::of_shard(call.shard);
        Self::to_leader(
            group,
            MessageKind::Shard,
            call.request.kind(),
            call,
            attempt,
        )
    }

    fn group_name(&self) -> String {
        self.group.to_string()
    }
}

/// Why an attempt did not return a decision of the group.
pub(crate) enum AttemptFailure {
    Rpc(RpcError),
    Call(CallError),
}

impl ClusterClient {
    /// Sends a request until the group decides or the deadline passes.
    ///
    /// [`Refusal::Locked`] is a decision, too: the caller retries with a new request id.
    pub async fn call_group<T: DeserializeOwned>(
        &self,
        call: &GroupCall,
        deadline: Deadline,
    ) -> Result<T, GroupError> {
        let name = || format!("{} {}", call.group, call.name);
        let calling = async {
            let reply = self.call_until_decided(call, deadline).await?;
            decode_answer(call.group, &reply)
        };
        fallible_step(name, calling).await
    }

    /// Sends a request to one replica, whether it leads or not, until it answers or the deadline
    /// passes.
    pub async fn call_replica<T: DeserializeOwned>(
        &self,
        node: NodeId,
        call: &GroupCall,
        deadline: Deadline,
    ) -> Result<T, GroupError> {
        let what = || format!("{node}, which has a replica of {}", call.group);
        let (mut backoff, mut cause) = (Backoff::new(), "it is not in the cluster map".to_owned());
        while let Some(timeout) = deadline.attempt_timeout(call.attempt) {
            if let Some(target) = routing::target(&self.map(), node) {
                match self.try_call(call, target, timeout).await {
                    Ok(reply) => return decode_answer(what(), &reply),
                    Err(failure) => cause = describe_failure(&failure),
                }
            }
            self.refresh_soon();
            backoff.pause(deadline).await;
        }
        Err(GroupError::Unreachable {
            what: what(),
            cause,
        })
    }

    /// Returns the encoded reply, so that one copy of this code serves all types of replies.
    fn call_until_decided<'a>(
        &'a self,
        call: &'a GroupCall,
        mut deadline: Deadline,
    ) -> BoxFuture<'a, Result<Bytes, GroupError>> {
        Box::pin(async move {
            if call.group != GroupId::REGISTRY {
                deadline = self.pace_request(deadline).await;
                self.refresh_if_stale();
            }
            let mut route = ReplicaOrder::new(match call.replica {
                ReplicaChoice::Leader => rand::random::<u16>().into(),
                ReplicaChoice::AnyReplica(turn) => turn,
            });
            let mut backoff = Backoff::new();
            let mut last: Option<AttemptFailure> = None;
            let mut rejections = 0;
            loop {
                let Some(timeout) = deadline.attempt_timeout(call.attempt) else {
                    return Err(deadline_error(call, last));
                };
                let targets = self.targets_of(call.group);
                let (first, willing) = match call.replica {
                    ReplicaChoice::Leader => (self.leader_of(call.group), None),
                    // A follower has named the leader, which alone can recall a draft.
                    ReplicaChoice::AnyReplica(_) if route.follows_hint() => (None, None),
                    ReplicaChoice::AnyReplica(_) => (
                        None,
                        Some(self.state.replica_health.filter_healthy(targets.clone())),
                    ),
                };
                let chosen = route.choose_replica(willing.as_deref().unwrap_or(&targets), first);
                let Some(target) = chosen else {
                    self.refresh_suspect_map(call);
                    if !backoff.pause(deadline).await {
                        return Err(deadline_error(call, last));
                    }
                    continue;
                };
                let failure = match self.try_call(call, target, timeout).await {
                    Ok(answer) => {
                        if call.replica == ReplicaChoice::Leader {
                            self.state.leaders.set(call.group, target.node);
                        }
                        return Ok(answer);
                    }
                    Err(failure) => failure,
                };
                let next = match &failure {
                    // Another cluster's process may have taken over the address of a replica.
                    AttemptFailure::Rpc(error)
                        if !error.is_retryable() && rejections + 1 < targets.len() =>
                    {
                        rejections += 1;
                        NextAttempt::ElsewhereWithNewMap
                    }
                    AttemptFailure::Rpc(error) => routing::after_rpc_error(error),
                    AttemptFailure::Call(error) => routing::after_call_error(error, target.node),
                };
                self.note_failure(call, target, next);
                match next {
                    NextAttempt::GiveUp => return Err(permanent_error(call.group_name(), failure)),
                    NextAttempt::ElsewhereWithNewMap => self.refresh_suspect_map(call),
                    NextAttempt::Elsewhere => {}
                    // The new leader joined the group after this map was made.
                    NextAttempt::Named(node) if targets.iter().all(|t| t.node != Some(node)) => {
                        self.refresh_suspect_map(call);
                    }
                    NextAttempt::Named(_) | NextAttempt::Again => {}
                }
                tracing::debug!(group = %call.group, ?next, cause = %describe_failure(&failure), "retrying");
                let locked = matches!(
                    failure,
                    AttemptFailure::Call(CallError::Refused(Refusal::Locked))
                );
                if locked {
                    return Err(Refusal::Locked.into());
                }
                note_event(|| format!("try again: {}", describe_failure(&failure)));
                last = Some(failure);
                if route.record_attempt(next, target) == RetryPause::Yes
                    && !backoff.pause(deadline).await
                {
                    return Err(deadline_error(call, last));
                }
            }
        })
    }

    /// Forgets the leader, or avoids the replica for reads, after it failed to answer.
    fn note_failure(&self, call: &GroupCall, asked: ReplicaAddress, next: NextAttempt) {
        match (next, call.replica) {
            (NextAttempt::Elsewhere | NextAttempt::ElsewhereWithNewMap, ReplicaChoice::Leader) => {
                self.state.leaders.set(call.group, None);
                if let Some(node) = asked.node.filter(|_| call.group == GroupId::REGISTRY) {
                    self.state.replica_health.record_failure(node, DETOUR);
                }
            }
            (
                NextAttempt::Elsewhere | NextAttempt::ElsewhereWithNewMap | NextAttempt::Named(_),
                ReplicaChoice::AnyReplica(_),
            ) => {
                if let Some(node) = asked.node {
                    self.state.replica_health.record_failure(node, AVOIDED);
                }
            }
            (NextAttempt::Named(_), ReplicaChoice::Leader)
            | (NextAttempt::Again | NextAttempt::GiveUp, _) => {}
        }
    }

    /// Refreshes the source of a group's addresses: the map, or for the registry its names.
    fn refresh_suspect_map(&self, call: &GroupCall) {
        if call.group == GroupId::REGISTRY {
            self.resolve_registry_soon();
        } else {
            self.refresh_soon();
        }
    }

    pub(crate) fn targets_of(&self, group: GroupId) -> Vec<ReplicaAddress> {
        routing::targets(&self.map(), group, &self.state.registry)
    }

    /// Returns the last known leader, or the one in the cluster map.
    pub(crate) fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        let hint = |map: &ClusterMap| map.groups.get(usize::from(group.0))?.leader;
        let known = self.state.leaders.get(group);
        if group == GroupId::REGISTRY {
            // Its followers forward requests, so the replica that has answered need not lead.
            let named = hint(&self.map());
            return named
                .filter(|it| self.state.replica_health.is_healthy(*it))
                .or(known)
                .or(named);
        }
        known.or_else(|| hint(&self.map()))
    }

    /// Asks one replica once. Returns its encoded reply, unless that is an error.
    async fn try_call(
        &self,
        call: &GroupCall,
        target: ReplicaAddress,
        timeout: Duration,
    ) -> Result<Bytes, AttemptFailure> {
        let body = call.body.clone();
        let (kind, none) = (call.kind, Bytes::new());
        let reply = self.rpc().call(target.address, kind, timeout, body, none);
        let reply = reply.await.map_err(AttemptFailure::Rpc)?;
        if kind == MessageKind::Shard {
            self.state.heard_tracking.learn_from(&reply.payload);
        }
        // An error has the same bytes for each type of reply.
        match decode::<CallResult<()>>(&reply.body) {
            Ok(Err(error)) => Err(AttemptFailure::Call(error)),
            Ok(Ok(())) | Err(_) => Ok(reply.body),
        }
    }
}

fn describe_failure(failure: &AttemptFailure) -> String {
    match failure {
        AttemptFailure::Rpc(error) => error.to_string(),
        AttemptFailure::Call(error) => error.to_string(),
    }
}

pub(crate) fn permanent_error(what: String, failure: AttemptFailure) -> GroupError {
    match failure {
        AttemptFailure::Call(CallError::Refused(refusal)) => refusal.into(),
        AttemptFailure::Call(CallError::Forbidden) => GroupError::Forbidden,
        AttemptFailure::Rpc(RpcError::Unauthorized { .. } | RpcError::NotAdmitted { .. }) => {
            GroupError::Unauthorized {
                cause: describe_failure(&failure),
            }
        }
        AttemptFailure::Rpc(_) | AttemptFailure::Call(CallError::Unavailable(_)) => {
            GroupError::Unreachable {
                what,
                cause: describe_failure(&failure),
            }
        }
        AttemptFailure::Call(_) => {
            GroupError::protocol(what, "an error that does not fit the request")
        }
    }
}

/// Decodes a reply that is known to be no error.
fn decode_answer<T: DeserializeOwned>(sender: impl Display, body: &[u8]) -> Result<T, GroupError> {
    let answer: CallResult<T> = decode_reply(&sender, body)?;
    answer.map_err(|_| GroupError::protocol(sender, "an error that does not fit the request"))
}

fn deadline_error(call: &GroupCall, last: Option<AttemptFailure>) -> GroupError {
    let what = call.group_name();
    match last {
        Some(
            AttemptFailure::Rpc(RpcError::Deadline { .. })
            | AttemptFailure::Call(CallError::Deadline),
        ) => GroupError::Deadline { what },
        Some(failure @ AttemptFailure::Rpc(_)) => permanent_error(what, failure),
        Some(failure) => GroupError::Unreachable {
            what,
            cause: describe_failure(&failure),
        },
        None => GroupError::Unreachable {
            what,
            cause: "no replica of it is in the cluster map".to_owned(),
        },
    }
}
