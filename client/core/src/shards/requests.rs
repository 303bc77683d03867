//! Sends queries and changes to a shard until it decides.

use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError, ReplicaChoice, extract_reply};
use eggs_proto::shard::{
    ChangeRequest, FilePlace, QueryInput, QueryRequest, QueryRoute, Recall, RecallRequest,
    ShardCall, ShardChange, ShardQuery, ShardReply, ShardRequest, Urgency,
};
use eggs_proto::{GroupId, InodeId, Refusal, ShardId};
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::lock_wait::LockWait;
use super::{CHANGE_ATTEMPT, FSCK_ATTEMPT, QUERY_ATTEMPT, ShardClient};
use crate::ReadFrom;
use crate::error::ClientError;

impl ShardClient {
    pub(crate) async fn query<Q: QueryRequest>(
        &self,
        shard: ShardId,
        query: Q,
        deadline: Deadline,
    ) -> Result<Q::Reply, ClientError> {
        let reply = self.any_query(shard, query.into(), deadline).await?;
        shard_reply(shard, reply)
    }

    fn any_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<ShardReply, ClientError>> {
        Box::pin(async move {
            let Some(places) = &self.places else {
                return self.send_query(shard, query, deadline).await;
            };
            let reply = Box::pin(self.send_query(shard, query.clone(), deadline)).await?;
            places.learn_reply(Some(&query), &reply);
            Ok(reply)
        })
    }

    async fn send_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
        deadline: Deadline,
    ) -> Result<ShardReply, ClientError> {
        let input = query.footprint().input;
        let attempt = match input == QueryInput::Check {
            true => FSCK_ATTEMPT,
            false => QUERY_ATTEMPT,
        };
        let holder = self.delegation_holder(shard);
        if holder.is_some() {
            self.await_queue_for_query(input).await;
        }
        let place = input.subject().and_then(|file| self.place_of(file));
        let (replica, route) = match (holder, self.read_from) {
            // Only the leader checks the place of a restricted client's file.
            _ if place.is_some() => (ReplicaChoice::Leader, QueryRoute::Leader),
            (Some(holder), _) => (ReplicaChoice::Leader, QueryRoute::DelegationHolder(holder)),
            (None, ReadFrom::Leader) => (ReplicaChoice::Leader, QueryRoute::Leader),
            (None, ReadFrom::Any) => {
                let subject_id = input.subject().map_or(0, InodeId::get);
                let replica = ReplicaChoice::AnyReplica(self.preference.first_for(subject_id));
                (replica, QueryRoute::AnyReplica)
            }
        };
        let request = ShardRequest::Query {
            route,
            place,
            query,
        };
        let call = GroupCall {
            replica,
            ..GroupCall::to_shard(&ShardCall { shard, request }, attempt)
        };
        self.call_unlocked(&call, deadline).await
    }

    fn place_of(&self, file: InodeId) -> Option<FilePlace> {
        self.places.as_ref()?.get(file)
    }

    /// Repeats a query while a transaction locks the name.
    pub(crate) async fn call_unlocked(
        &self,
        call: &GroupCall,
        deadline: Deadline,
    ) -> Result<ShardReply, ClientError> {
        let mut lock_wait = LockWait::default();
        loop {
            match self.cluster.call_group(call, deadline).await {
                Err(GroupError::Refused(Refusal::Locked)) if lock_wait.back_off(deadline).await => {
                }
                decided => return Ok(decided?),
            }
        }
    }

    pub(crate) async fn change<C: ChangeRequest>(
        &self,
        shard: ShardId,
        change: C,
        deadline: Deadline,
    ) -> Result<C::Reply, ClientError> {
        self.change_deferred(shard, change, None, deadline).await
    }

    /// With `wanted`, the change may wait for a later one to share its commit, until that token is
    /// cancelled.
    pub(crate) async fn change_deferred<C: ChangeRequest>(
        &self,
        shard: ShardId,
        change: C,
        wanted: Option<&CancellationToken>,
        deadline: Deadline,
    ) -> Result<C::Reply, ClientError> {
        let reply = self
            .any_change(shard, change.into(), wanted, deadline)
            .await?;
        shard_reply(shard, reply)
    }

    fn any_change<'a>(
        &'a self,
        shard: ShardId,
        change: ShardChange,
        wanted: Option<&'a CancellationToken>,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<ShardReply, ClientError>> {
        Box::pin(async move {
            self.await_queue_for_change(&change).await;
            let mut lock_wait = LockWait::default();
            loop {
                // The shard remembers `Locked` like any reply. So the next attempt needs a new id.
                let under_way = self.leases.begin_change(&change);
                let mut id = self.next_request_id();
                if let Some(under_way) = &under_way {
                    id.client = under_way.client;
                }
                let places = self.places.as_ref();
                let place = places.and_then(|it| it.get(change.footprint().subject?));
                let call_with = |urgency| {
                    let request = ShardRequest::Change {
                        id,
                        client: None,
                        place: place.clone(),
                        urgency,
                        change: change.clone(),
                    };
                    GroupCall::to_shard(&ShardCall { shard, request }, CHANGE_ATTEMPT)
                };
                let mut answer = None;
                if let Some(wanted) = wanted.filter(|it| !it.is_cancelled()) {
                    let call = call_with(Urgency::Deferred);
                    answer = wanted
                        .run_until_cancelled(Box::pin(self.cluster.call_group(&call, deadline)))
                        .await;
                }
                let answer = match answer {
                    Some(answer) => answer,
                    None => {
                        self.cluster
                            .call_group(&call_with(Urgency::Immediate), deadline)
                            .await
                    }
                };
                let answer = answer.map_err(ClientError::from);
                if let Some(under_way) = under_way {
                    under_way.record_answer(&change, &answer);
                }
                if let (Some(places), Ok(reply)) = (&self.places, &answer) {
                    places.learn_reply(None, reply);
                }
                match answer {
                    Err(ClientError::Refused(Refusal::Locked))
                        if lock_wait.back_off(deadline).await => {}
                    decided => return decided,
                }
            }
        })
    }
}

/// Takes the reply that a request expects out of any reply of a shard.
///
/// # Errors
/// [`ClientError::Protocol`] if the shard has sent another kind of reply.
pub fn shard_reply<T: TryFrom<ShardReply>>(
    shard: ShardId,
    reply: ShardReply,
) -> Result<T, ClientError> {
    Ok(extract_reply(GroupId::of_shard(shard), reply)?)
}

/// Answers a recall, and waits for the next one. Returns `None` if none comes within `timeout`.
pub(crate) async fn poll_recall(
    cluster: &ClusterClient,
    shard: ShardId,
    request: RecallRequest,
    timeout: Duration,
    deadline: Deadline,
) -> Result<Option<Recall>, ClientError> {
    let request = ShardRequest::AwaitRecall(request);
    let call = GroupCall::to_shard(&ShardCall { shard, request }, 2 * timeout);
    shard_reply(shard, cluster.call_group(&call, deadline).await?)
}
