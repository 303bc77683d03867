//! The operator finishes an upgrade: the processes may use the formats of a newer level.
//!
//! **Invariant:** the level never decreases, and every registered process supports it.

use eggs_proto::upgrade::VERSION_BYTES_MAX;
use eggs_proto::{FeatureLevel, InvalidArgument, NodeId, Refusal};

use super::note_program::program_of;
use crate::map_log::MapEntry;
use crate::record::{LevelRecord, NodeRecord};
use crate::tables::{self, LEVEL, NODES};
use crate::transaction::{CommandError, Transaction};

/// Raises the level. Refuses it if a registered process, running or not, does not support it.
pub(crate) fn raise_level(
    tx: &mut Transaction<'_>,
    level: FeatureLevel,
    version: String,
) -> Result<(), CommandError> {
    if version.len() > VERSION_BYTES_MAX {
        return Err(Refusal::Invalid(InvalidArgument::Range).into());
    }
    let known: LevelRecord = tables::get(tx.store, LEVEL, ())?.unwrap_or_default();
    if level <= known.level {
        return Ok(()); // a repeat
    }
    for (node, _) in tables::list::<NodeId, NodeRecord>(tx.store, NODES)? {
        if !program_of(tx, node)?.levels.contains(level) {
            return Err(Refusal::Unsupported.into());
        }
    }
    tables::put(tx.store, LEVEL, (), &LevelRecord { level, version });
    tx.advance_epoch(MapEntry::Rules);
    Ok(())
}
