//! Keeps clients from changing a snapshot that is finished, or that an operator records (ADR 113).
//!
//! Only the catalog can tell, because a snapshot writes nothing on a shard without changes.

use eggs_cluster::{ClusterClient, Deadline};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{GetCatalog, ShardChange, ShardQuery, ShardReply};
use eggs_proto::{CallError, CallResult, Refusal};

use crate::shard_query::ask_shard;

/// Returns `NoSnapshot` if the change writes to a snapshot that is closed to its caller.
///
/// # Errors
/// `Unavailable` if the shard of the catalog does not answer in time.
pub async fn check_recording(
    cluster: &ClusterClient,
    caller: PeerRole,
    change: &ShardChange,
    deadline: Deadline,
) -> CallResult<Option<Refusal>> {
    let snapshot = match (caller, change) {
        (PeerRole::Client, ShardChange::FreezeInodes(change)) => change.snapshot,
        (PeerRole::Client, ShardChange::FreezeAndClean(change)) => change.freeze.snapshot,
        (PeerRole::Client, ShardChange::RecordEntries(change)) => change.snapshot,
        _other => return Ok(None),
    };
    let tree = snapshot.tree;
    // In a box, because other changes must not pay for its size.
    let ask =
        async { ask_shard(cluster, &ShardQuery::Catalog(GetCatalog { tree }), deadline).await };
    match Box::pin(ask).await {
        Ok(Ok(ShardReply::Catalog(it))) if it.is_open_to_clients(snapshot) => Ok(None),
        Ok(_) => Ok(Some(Refusal::NoSnapshot)),
        Err(error) => Err(CallError::Unavailable(format!(
            "cannot read the snapshots of {tree}: {error}"
        ))),
    }
}
