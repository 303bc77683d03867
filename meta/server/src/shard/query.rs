//! Linearizable queries. They read the state without writing to the log.

use eggs_host::read_error;
use eggs_machine::StoreRead;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    GetDirectorySettings, QueryClock, QueryRequest, QueryRoute, ShardQuery, ShardReply,
};
use eggs_proto::{CallError, CallResult, Refusal, Time};
use eggs_raft::Group;
use eggs_rpc::Peer;
use eggs_shard::QueryContext;
use eggs_shard::leader::{PendingRequest, QuerySender};

use super::context::RequestContext;
use super::service::ShardService;
use crate::errors::require_leader;

/// What the first look at the state gives.
enum QueryOutcome {
    Answer(ShardReply),
    /// The query has met a draft or a delegation.
    Recall(Box<PendingRequest>),
}

impl ShardService {
    /// A follower answers only if the route and the footprint of the query permit that.
    pub(super) async fn answer_query(
        &self,
        call: &RequestContext<'_>,
        peer: &Peer,
        route: QueryRoute,
        query: ShardQuery,
    ) -> CallResult<ShardReply> {
        // An operator has the rights of a server, but has to see what other clients see.
        let role = if peer.is_client {
            PeerRole::Client
        } else {
            call.origin
        };
        let sender = QuerySender::of_route(route, role);
        let needs_leader = query.footprint().needs_leader();
        let group = &call.group;
        let point = if route == QueryRoute::AnyReplica && !needs_leader {
            let point = group.wait_readable_anywhere(call.deadline).await;
            Some(point.map_err(read_error)?)
        } else {
            call.ready_to_read().await?;
            None
        };
        if let ShardQuery::Fsck(_) = query {
            return self.run_fsck(call, query).await;
        }
        let now = steady_time(group, &query);
        let look = |store: &dyn StoreRead| self.evaluate_query(call, store, now, sender, &query);
        let being_replaced = || CallError::Unavailable("a checkpoint is being installed".into());
        let found = match point {
            Some(point) => group.read_at(point, look).ok_or_else(being_replaced)??,
            None => group.read_local(look)?,
        };
        self.finish_query(call, sender, &query, found).await
    }

    fn evaluate_query(
        &self,
        call: &RequestContext<'_>,
        store: &dyn StoreRead,
        now: Time,
        sender: QuerySender,
        query: &ShardQuery,
    ) -> CallResult<QueryOutcome> {
        let answer = self.answer_from(call, store, now, query);
        let view = call.shard_view(store, now);
        let pending = PendingRequest::for_query(view, sender, query, answer.as_ref().ok());
        match pending.map_err(|fault| self.fault.report_fault(&fault))? {
            Some(pending) => Ok(QueryOutcome::Recall(Box::new(pending))),
            None => answer.map(QueryOutcome::Answer),
        }
    }

    /// Returns the answer. After a recall, which only the leader can make, it repeats the read.
    async fn finish_query(
        &self,
        call: &RequestContext<'_>,
        sender: QuerySender,
        query: &ShardQuery,
        found: QueryOutcome,
    ) -> CallResult<ShardReply> {
        let group = &call.group;
        let found = match found {
            // The first look did not know the time, and the delegation may have expired.
            QueryOutcome::Recall(met) if met.has_met_delegation() => {
                let now = group.clock().steady;
                group.read_local(|store| self.evaluate_query(call, store, now, sender, query))?
            }
            found => found,
        };
        let pending = match found {
            QueryOutcome::Answer(reply) => return Ok(reply),
            QueryOutcome::Recall(pending) => pending,
        };
        require_leader(group)?;
        // In a box, because other queries must not pay for its size.
        Box::pin(async {
            self.await_turn(call, *pending).await?;
            call.ready_to_read().await
        })
        .await?;
        let now = group.clock().steady;
        group.read_local(
            |store| match self.evaluate_query(call, store, now, sender, query)? {
                QueryOutcome::Answer(reply) => Ok(reply),
                QueryOutcome::Recall(met) if met.has_met_delegation() => {
                    Err(Refusal::Locked.into())
                }
                QueryOutcome::Recall(_) => self.answer_from(call, store, now, query),
            },
        )
    }

    pub(super) fn answer_from(
        &self,
        call: &RequestContext<'_>,
        store: &dyn StoreRead,
        now: Time,
        query: &ShardQuery,
    ) -> CallResult<ShardReply> {
        let view = self.cluster.known_cluster();
        let keys = |service| view.keys.get(&service).cloned();
        let context = QueryContext {
            keys: &keys,
            origin: call.origin,
            now,
        };
        let mut reply = eggs_shard::answer_query(call.shard, store, &context, query)
            .map_err(|fault| self.fault.report_fault(&fault))??;
        if let ShardReply::Directory(info) = &mut reply {
            info.has_retention_lock = self.retention.has_lock(info.attributes.inode);
        }
        if let (ShardQuery::Settings(GetDirectorySettings { dir }), ShardReply::Settings(stored)) =
            (query, &mut reply)
        {
            *stored = eggs_authorize::all_settings(&self.cluster, *dir, std::mem::take(stored))?;
        }
        Ok(reply)
    }

    /// Runs fsck on a blocking thread, because it takes long. It reads a consistent view,
    /// so the shard continues.
    async fn run_fsck(
        &self,
        call: &RequestContext<'_>,
        query: ShardQuery,
    ) -> CallResult<ShardReply> {
        let (group, shard, origin) = (call.group.clone(), call.shard, call.origin);
        let read = tokio::task::spawn_blocking(move || {
            let context = QueryContext {
                keys: &|_| None, // only capabilities need them
                origin,
                now: Time(0), // fsck checks no deadline
            };
            group.read_local(|store| eggs_shard::answer_query(shard, store, &context, &query))
        });
        read.await
            .map_err(|_| CallError::Unavailable("fsck was interrupted".into()))?
            .map_err(|fault| self.fault.report_fault(&fault))?
            .map_err(CallError::Refused)
    }
}

/// The steady time for a query. Most queries need none, and do not pay for reading it.
fn steady_time(group: &Group, query: &ShardQuery) -> Time {
    match query.footprint().clock {
        QueryClock::Unused => Time(0),
        QueryClock::Replica | QueryClock::Leader => group.clock().steady,
    }
}
