//! The operator sets or removes the policy on use of a directory (ADR 133).

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::last_use::{TRACKED_TREES_MAX, TrackedTree};
use eggs_proto::registry::SetUsePolicy;
use eggs_proto::{InodeId, InvalidArgument, Refusal};
use serde::{Deserialize, Serialize};

use crate::map_log::MapEntry;
use crate::tables::{self, TRACKED_TREES};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

#[derive(Serialize, Deserialize)]
struct TreeRecord(TrackedTree);

impl Stored for TreeRecord {
    const WHAT: &'static str = "registry_tracked_trees";
}

/// Stores the policy. The epoch grows, so the servers fetch it within a second or two.
impl ApplyRequest for SetUsePolicy {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { dir, policy } = self;
        if !dir.is_directory() {
            return Err(Refusal::NotDirectory.into());
        } else if dir.is_read_only() {
            return Err(Refusal::ReadOnly.into());
        }
        let all = tracked_trees(tx.store)?;
        let known = all.iter().find(|tree| tree.dir == dir);
        match policy {
            Some(_) if known.is_none() && all.len() >= TRACKED_TREES_MAX => {
                return Err(Refusal::Invalid(InvalidArgument::List).into());
            }
            Some(policy) => {
                let began = known.map_or(tx.now, |tree| tree.began);
                let record = TreeRecord(TrackedTree { dir, policy, began });
                tables::put(tx.store, TRACKED_TREES, dir, &record);
            }
            None => tables::remove(tx.store, TRACKED_TREES, dir),
        }
        tx.advance_epoch(MapEntry::Rules);
        Ok(())
    }
}

/// All directories with a policy on use, in the order of their ids.
pub fn tracked_trees(store: &dyn StoreRead) -> Result<Vec<TrackedTree>, Fault> {
    let all = tables::list::<InodeId, TreeRecord>(store, TRACKED_TREES)?;
    Ok(all.into_iter().map(|(_, TreeRecord(tree))| tree).collect())
}

#[cfg(test)]
mod tests {
    use eggs_proto::Time;
    use eggs_proto::last_use::{UseExpiry, UsePolicy};

    use super::*;

    #[test]
    fn bytes_are_pinned() {
        let (after_ms, depth) = (2, Some(3));
        let expiry = Some(UseExpiry { after_ms, depth });
        let (dir, policy, began) = (InodeId::ROOT, UsePolicy { expiry }, Time(4));
        let bytes = eggs_machine::to_bytes(&TreeRecord(TrackedTree { dir, policy, began }));
        assert_eq!(
            eggs_proto::hex::to_hex(&bytes),
            "0180808080808080040102010304"
        );
    }
}
