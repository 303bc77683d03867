//! The part of a directory's settings that its shard knows (ADR 123).

use eggs_machine::{Fault, StoreRead};
use eggs_proto::{DirectorySettings, InodeId, ShardId};

use crate::keys::snapshot::CopySeries;
use crate::result::{OpResult, split_refusal};
use crate::state::StateReader;

impl StateReader<'_> {
    pub(crate) fn settings(self, dir: InodeId) -> OpResult<DirectorySettings> {
        let policies = self.directory(dir)?.policies;
        Ok(DirectorySettings::of_shard(&policies, &self.catalog(dir)?))
    }
}

/// The settings that a shard stores for a directory. One that it does not have has none.
pub fn stored_settings(
    shard: ShardId,
    store: &dyn StoreRead,
    dir: InodeId,
) -> Result<DirectorySettings, Fault> {
    Ok(split_refusal(StateReader::new(shard, store).settings(dir))?.unwrap_or_default())
}

/// Returns true if a snapshot of one of these trees has the directory `source` of this shard.
pub fn is_in_snapshot(
    shard: ShardId,
    store: &dyn StoreRead,
    trees: &[InodeId],
    source: InodeId,
) -> Result<bool, Fault> {
    for &tree in trees {
        let series = CopySeries { tree, source };
        if !(StateReader::new(shard, store).copies_from(series, 0, 1)?).is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
