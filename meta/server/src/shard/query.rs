//! Linearizable queries. They read the state without writing to the log.

use eggs_host::not_read;
use eggs_machine::StoreRead;
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{CallError, CallResult, Refusal, ShardId, Time};
use eggs_raft::Group;
use eggs_shard::QueryContext;
use eggs_shard::leader::{PendingRequest, QuerySender, ShardView};

use super::leader::require_leader;
use super::service::{RequestContext, ShardService};

/// What the first look at the state gives.
enum QueryOutcome {
    Answer(ShardReply),
    /// The query has met a draft or a loan.
    Recall(Box<PendingRequest>),
}

impl ShardService {
    pub(super) async fn query(
        &self,
        group: &Group,
        shard: ShardId,
        by @ (caller, _): (RequestContext, QuerySender),
        query: ShardQuery,
    ) -> CallResult<ShardReply> {
        group
            .ready_to_read(caller.deadline)
            .await
            .map_err(not_read)?;
        if let ShardQuery::Audit { .. } = query {
            return self.audit(group, shard, caller, query).await;
        }
        let now = steady_time(group, &query);
        let found = group.read_local(|store| self.look(store, (shard, now), by, &query))?;
        self.settle((group, shard), by, &query, found).await
    }

    /// Answers a query on any replica. Audits go to the leader, because they keep a replica busy
    /// for long. So do tests of locks, because only the leader sees a deadline pass.
    pub(super) async fn query_any_replica(
        &self,
        group: &Group,
        shard: ShardId,
        caller: RequestContext,
        query: ShardQuery,
    ) -> CallResult<ShardReply> {
        let by = (caller, QuerySender::Peer(caller.origin));
        if let ShardQuery::Audit { .. }
        | ShardQuery::AuditTrees { .. }
        | ShardQuery::TestLock { .. } = query
        {
            return self.query(group, shard, by, query).await;
        }
        let point = group.ready_to_read_anywhere(caller.deadline).await;
        let point = point.map_err(not_read)?;
        let now = steady_time(group, &query);
        let look = |store: &dyn StoreRead| self.look(store, (shard, now), by, &query);
        let being_replaced = || {
            let what = "a checkpoint is being installed";
            Err(CallError::Unavailable(what.into()))
        };
        let found = group.read_at(point, look).unwrap_or_else(being_replaced)?;
        self.settle((group, shard), by, &query, found).await
    }

    fn look(
        &self,
        store: &dyn StoreRead,
        (shard, now): (ShardId, Time),
        (caller, sender): (RequestContext, QuerySender),
        query: &ShardQuery,
    ) -> CallResult<QueryOutcome> {
        let answer = self.answer_from(store, (shard, now), caller, query);
        let view = ShardView {
            shard,
            store,
            steady: now,
        };
        let pending = PendingRequest::query(view, sender, query, answer.as_ref().ok());
        match pending.map_err(|fault| self.fault.report(&fault))? {
            Some(pending) => Ok(QueryOutcome::Recall(Box::new(pending))),
            None => answer.map(QueryOutcome::Answer),
        }
    }

    /// Returns the answer. After a recall, which only the leader can make, it reads the state anew.
    async fn settle(
        &self,
        (group, shard): (&Group, ShardId),
        by @ (caller, _): (RequestContext, QuerySender),
        query: &ShardQuery,
        found: QueryOutcome,
    ) -> CallResult<ShardReply> {
        let look = || {
            let at = (shard, group.clock().steady);
            group.read_local(|store| self.look(store, at, by, query))
        };
        let found = match found {
            // The first look did not know the time, and the loan may have expired.
            QueryOutcome::Recall(met) if met.has_met_loan() => look()?,
            found => found,
        };
        let pending = match found {
            QueryOutcome::Answer(reply) => return Ok(reply),
            QueryOutcome::Recall(pending) => pending,
        };
        require_leader(group)?;
        let deadline = caller.deadline;
        // In a box, because other queries must not pay for its size.
        Box::pin(async {
            self.await_turn((group, shard), deadline, *pending).await?;
            group.ready_to_read(deadline).await.map_err(not_read)
        })
        .await?;
        let at = (shard, group.clock().steady);
        group.read_local(|store| match self.look(store, at, by, query)? {
            QueryOutcome::Answer(reply) => Ok(reply),
            QueryOutcome::Recall(met) if met.has_met_loan() => Err(Refusal::Locked.into()),
            QueryOutcome::Recall(_) => self.answer_from(store, at, caller, query),
        })
    }

    pub(super) fn answer_from(
        &self,
        store: &dyn StoreRead,
        (shard, now): (ShardId, Time),
        caller: RequestContext,
        query: &ShardQuery,
    ) -> CallResult<ShardReply> {
        let view = self.cluster.snapshot();
        let keys = |service| view.keys.get(&service).cloned();
        let context = QueryContext {
            keys: &keys,
            origin: caller.origin,
            now,
        };
        let mut reply = eggs_shard::query(shard, store, &context, query)
            .map_err(|fault| self.fault.report(&fault))??;
        if let ShardReply::Directory(info) = &mut reply {
            info.has_retention_lock = self.retention.has_lock(info.attributes.inode);
        }
        Ok(reply)
    }

    /// Runs an audit on a blocking thread, because it takes long. It reads a consistent snapshot,
    /// so the shard continues.
    async fn audit(
        &self,
        group: &Group,
        shard: ShardId,
        caller: RequestContext,
        query: ShardQuery,
    ) -> CallResult<ShardReply> {
        let group = group.clone();
        let read = tokio::task::spawn_blocking(move || {
            let context = QueryContext {
                keys: &|_| None, // only certificates need them
                origin: caller.origin,
                now: Time(0), // an audit checks no deadline
            };
            group.read_local(|store| eggs_shard::query(shard, store, &context, &query))
        });
        read.await
            .map_err(|_| CallError::Unavailable("the audit was interrupted".into()))?
            .map_err(|fault| self.fault.report(&fault))?
            .map_err(CallError::Refused)
    }
}

/// The steady time for a query. Most queries need none, and do not pay for reading it.
fn steady_time(group: &Group, query: &ShardQuery) -> Time {
    if eggs_shard::needs_time(query) {
        group.clock().steady
    } else {
        Time(0)
    }
}
