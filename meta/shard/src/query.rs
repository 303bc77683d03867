//! The interface of all queries, and how a query finds its own answer.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{QueryRequest, ShardQuery, ShardReply};
use eggs_proto::{DiskId, DiskKey, Refusal, ShardId, Time, shard_queries};

use crate::result::{OpReply, OpResult, split_refusal};
use crate::state::StateReader;

/// What a query needs besides the state.
pub struct QueryContext<'a> {
    /// Returns the key of a disk, for erase capabilities.
    pub keys: &'a dyn Fn(DiskId) -> Option<DiskKey>,
    pub origin: PeerRole,
    /// The steady time of the replica that answers. Deadlines pass while no change is applied.
    pub now: Time,
}

/// How a shard answers one kind of query.
pub(crate) trait Query: QueryRequest {
    /// Reads a consistent view. If the answer depends on [`QueryContext::now`], the footprint of
    /// the request has to say so.
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply>;
}

/// Answers a query from a consistent view.
pub fn answer_query(
    shard: ShardId,
    store: &dyn StoreRead,
    context: &QueryContext<'_>,
    query: &ShardQuery,
) -> Result<Result<ShardReply, Refusal>, Fault> {
    split_refusal(dispatch_query(
        StateReader::new(shard, store),
        context,
        query,
    ))
}

macro_rules! dispatch {
    ($($kind:ident($request:ty),)*) => {
        fn dispatch_query(
            read: StateReader<'_>,
            context: &QueryContext<'_>,
            query: &ShardQuery,
        ) -> OpReply {
            Ok(match query {
                $(ShardQuery::$kind(request) => request.answer(read, context)?.into(),)*
            })
        }
    };
}

shard_queries!(dispatch);
