//! Gives up the forked replicas of a node, so that their leaders send them the running history.
//!
//! A forked replica has acknowledged no entry of that history since the fork, so it may start empty
//! under its old name. The other replicas of the node stay: their groups may need them (ADR 118).
//!
//! **Invariant:** the note of the fork goes last, so the next start finishes the deletion.

use std::collections::BTreeMap;

use eggs_proto::GroupId;

use super::keys;
use super::recover::{RecoveredLog, column_family, store_error};
use crate::StartError;
use crate::storage::codec;
use crate::storage::kv::{DB, WriteBatch, WriteOptions};
use crate::storage::state::StateDb;

/// Deletes state and log of each forked replica. It keeps the vote, but forgets that it has won.
pub(super) fn discard_forks(
    db: &DB,
    state: &StateDb,
    logs: &mut BTreeMap<GroupId, RecoveredLog>,
) -> Result<(), StartError> {
    let (entries, facts) = (
        column_family(db, keys::ENTRIES)?,
        column_family(db, keys::FACTS)?,
    );
    let mut batch = WriteBatch::default();
    for (&group, log) in logs {
        if log.forked_at.is_none() || log.forked_at != log.last {
            continue;
        }
        tracing::info!(%group, "this replica gives up its forked history");
        state.forget_group(group)?;
        let [first, end] = [0, u64::MAX].map(|index| keys::entry_key(group, index));
        batch.delete_range_cf(entries, first, end);
        for tag in [keys::PURGED, keys::COMMITTED, keys::FORKED, keys::TERMS] {
            batch.delete_cf(facts, keys::fact_key(group, tag));
        }
        *log = RecoveredLog {
            vote: log.vote,
            ..RecoveredLog::default()
        };
        if let Some(vote) = &mut log.vote {
            vote.committed = false;
            let key = keys::fact_key(group, keys::VOTE);
            batch.put_cf(facts, key, codec::encode_vote(vote));
        }
    }
    state.flush_blocking()?;
    let mut options = WriteOptions::default();
    options.set_sync(true);
    db.write_opt(batch, &options).map_err(store_error)
}
