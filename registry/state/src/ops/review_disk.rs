//! Keeps the disks whose extents the collectors have to review, until all shards are in order.
//!
//! **Invariant:** the command that shows the cause also begins the review. So health is never `ok`
//! in between.

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::location::{DiskReview, ReviewProgress};
use eggs_proto::{DiskId, InvalidArgument, Refusal, SHARD_COUNT, ShardId};
use serde::{Deserialize, Serialize};

use crate::map_log::MapEntry;
use crate::tables::{self, REVIEWS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ReviewRecord(DiskReview);

impl Stored for ReviewRecord {
    const WHAT: &'static str = "registry_reviews";
}

/// Why a disk needs a review.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReviewCause {
    Moved,
    Behind,
}

/// All reviews, in order of their disks.
pub fn read_reviews(store: &dyn StoreRead) -> Result<Vec<DiskReview>, Fault> {
    let all = tables::list::<DiskId, ReviewRecord>(store, REVIEWS)?;
    Ok(all.into_iter().map(|(_, record)| record.0).collect())
}

/// Begins a review. One that is under way begins anew, and keeps its causes.
pub(super) fn begin_review(
    tx: &mut Transaction<'_>,
    disk_id: DiskId,
    cause: ReviewCause,
) -> Result<(), Fault> {
    let known: Option<ReviewRecord> = tables::get(tx.store, REVIEWS, disk_id)?;
    let (is_moved, is_behind) = known.map_or((false, false), |r| (r.0.is_moved, r.0.is_behind));
    let review = DiskReview {
        disk_id,
        began: tx.cluster.epoch,
        is_moved: is_moved || cause == ReviewCause::Moved,
        is_behind: is_behind || cause == ReviewCause::Behind,
        shards_left: ShardId::all().collect(),
    };
    tables::put(tx.store, REVIEWS, disk_id, &ReviewRecord(review));
    tx.advance_epoch(MapEntry::Rules); // so that no later review has the same beginning
    Ok(())
}

/// Notes the shards that are in order. Ignores progress of a review that has begun anew since.
impl ApplyRequest for ReviewProgress {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        if self.shards.len() > SHARD_COUNT {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        let known: Option<ReviewRecord> = tables::get(tx.store, REVIEWS, self.disk_id)?;
        let Some(mut record) = known.filter(|record| record.0.began == self.began) else {
            return Ok(());
        };
        let left = &mut record.0.shards_left;
        left.retain(|shard| !self.shards.contains(shard));
        if left.is_empty() {
            tables::remove(tx.store, REVIEWS, self.disk_id);
        } else {
            tables::put(tx.store, REVIEWS, self.disk_id, &record);
        }
        Ok(())
    }
}
