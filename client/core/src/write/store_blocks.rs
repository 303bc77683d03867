//! Stores the blocks of one extent concurrently. A block moves to another disk if its disk
//! fails or is much slower than the others.
//!
//! **Invariant:** the writer passes on proofs of an extent only if at least `Scheme::blocks_min` of
//! its blocks are stored.

use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::shard::{ExtentProofs, PlacedBlock, ReplaceBlocks};
use eggs_proto::{Checksum, DiskId, EXCLUDE_MAX, MacTag, Refusal};
use eggs_rpc::Payload;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::encode::EncodedExtent;
use super::exclusions::avoided_disks;
use super::spare_domains::{SpareDomain, SpareDomains};
use super::stragglers::{StragglerAction, StragglerDetector};
use super::transient::TransientFile;
use super::write_block::write_block;
use crate::error::ClientError;
use crate::health::DiskFault;

/// Maximum number of disks to try per block.
const TRIES_MAX: usize = 6;
/// Pause before the next attempt on a disk that does not answer and that no other can replace.
const RESTART_PAUSE: Duration = Duration::from_millis(500);

/// Stores all blocks. Returns their proofs, which the next request takes to the shard.
pub(super) async fn store_blocks(
    transient: &TransientFile,
    offset: u64,
    encoded: EncodedExtent,
    placed: Vec<PlacedBlock>,
) -> Result<ExtentProofs, ClientError> {
    let deadline = transient.client.deadline();
    let count = encoded.blocks.len();
    let scheme = encoded.layout.scheme;
    let mut proofs: Vec<Option<MacTag>> = vec![None; count];
    let store = ExtentStore {
        spares: SpareDomains::count(
            &transient.client.inner.cluster.map(),
            &placed,
            &to_avoid(transient),
        ),
        transient,
        offset,
        deadline,
        replacing: Mutex::new(()),
        stragglers: StragglerDetector::new(scheme.blocks_min().max(usize::from(scheme.data))),
    };
    let mut writes: FuturesUnordered<_> = placed
        .into_iter()
        .filter_map(|place| {
            let index = usize::from(place.index);
            let block = encoded.blocks.get(index)?.clone();
            Some(store.store_block(place, block, *encoded.checksums.get(index)?))
        })
        .collect();
    drop(encoded);
    let mut problem = None;
    while let Some(outcome) = writes.next().await {
        match outcome {
            Ok((index, proof)) => {
                proofs[usize::from(index)] = Some(proof);
                store.stragglers.set_stored(proofs.iter().flatten().count());
            }
            Err(error) => problem = Some(error),
        }
    }
    drop(writes);
    let stored = proofs.iter().flatten().count();
    if stored < scheme.blocks_min() {
        let too_few = ClientError::TooFewBlocks {
            file: transient.file,
            offset,
            found: stored,
            needed: scheme.blocks_min(),
        };
        return Err(match problem {
            Some(ClientError::Refused(refusal)) => refusal.into(),
            Some(_) | None => too_few,
        });
    }
    if stored < count {
        let file = transient.file;
        tracing::warn!(%file, offset, stored, count, "an extent is stored with less redundancy than its policy asks for");
    }
    Ok(ExtentProofs { offset, proofs })
}

/// State of storing one extent.
struct ExtentStore<'a> {
    transient: &'a TransientFile,
    offset: u64,
    deadline: Deadline,
    /// Serializes replacements, because the shard refuses concurrent ones for the same extent.
    replacing: Mutex<()>,
    stragglers: StragglerDetector,
    /// Failure domains that can take blocks of stragglers.
    spares: SpareDomains,
}

/// The error of a block that no disk can take.
const NOWHERE: Refusal = Refusal::NoSpace {
    healthy: 0,
    needed: 1,
};

/// Result of writing a block to one disk.
enum WriteOutcome {
    Proved(MacTag),
    Failed(ClientError),
    /// The others were much faster. The block moves to a spare domain.
    Overtaken,
    /// The others were much faster, and there is no spare domain. The extent does without this
    /// block.
    GivenUp,
}

impl ExtentStore<'_> {
    /// Stores one block, on another disk if the first one fails.
    ///
    /// If no other disk can take the block, and the extent needs it, this waits for the first
    /// one: its server may be restarting, or the network may have stalled.
    async fn store_block(
        &self,
        mut place: PlacedBlock,
        block: Payload,
        checksum: Checksum,
    ) -> Result<(u8, MacTag), ClientError> {
        let mut tried = Vec::new();
        loop {
            // The shard does not know these for a preallocated block.
            (place.facts.size, place.facts.checksum) = (block.len() as u64, checksum);
            let disk_id = place.facts.disk_id;
            if !tried.contains(&disk_id) {
                tried.push(disk_id);
            }
            let last = tried.len() >= TRIES_MAX || self.deadline.remaining().is_none();
            let (file, offset) = (self.transient.file, self.offset);
            let disk_health = &self.transient.client.inner.disk_health;
            let mut is_unanswered = false;
            let spare_domains = match self.write_or_overtake(&place, block.clone(), last).await {
                WriteOutcome::Proved(proof) => return Ok((place.index, proof)),
                WriteOutcome::Overtaken => {
                    disk_health.record_fault(disk_id, DiskFault::WriteSlow);
                    tracing::info!(%disk_id, %file, offset, "a block write is slow; moving the block to another disk");
                    SpareDomain::Taken
                }
                WriteOutcome::GivenUp => {
                    disk_health.record_fault(disk_id, DiskFault::WriteSlow);
                    disk_health.record_fault(disk_id, DiskFault::Failed);
                    tracing::info!(%disk_id, %file, offset, "a block write is slow; storing the extent without this block");
                    let what = format!("disk {disk_id}");
                    return Err(ClientError::Deadline { what });
                }
                WriteOutcome::Failed(error) => {
                    disk_health.record_fault(disk_id, DiskFault::WriteRefused);
                    tracing::info!(%disk_id, %file, offset, %error, "a block write failed; moving the block to another disk");
                    if last {
                        return Err(error);
                    }
                    is_unanswered = matches!(
                        error,
                        ClientError::Unreachable { .. } | ClientError::Deadline { .. }
                    );
                    self.spares.take_spare()
                }
            };
            let replaced = self.replace_disk(place.index, &tried, spare_domains).await;
            place = match replaced {
                Ok(Some(new)) => new,
                Ok(None) => return Err(NOWHERE.into()),
                Err(ClientError::Refused(Refusal::NoSpace { .. })) if is_unanswered => {
                    let pause = self
                        .deadline
                        .attempt_timeout(RESTART_PAUSE)
                        .unwrap_or_default();
                    tokio::time::sleep(pause).await;
                    place
                }
                Err(error) => return Err(error),
            };
        }
    }

    /// Writes to one disk until the block counts as a straggler.
    async fn write_or_overtake(
        &self,
        place: &PlacedBlock,
        block: Payload,
        last_try: bool,
    ) -> WriteOutcome {
        let inner = &self.transient.client.inner;
        let began = Instant::now();
        let mut writing = std::pin::pin!(write_block(inner, place, block, self.deadline));
        let ended = |written| match written {
            Ok(proof) => WriteOutcome::Proved(proof),
            Err(error) => WriteOutcome::Failed(error),
        };
        tokio::select! {
            biased;
            written = &mut writing => return ended(written),
            () = self.stragglers.wait_until_straggling(began, StragglerAction::Move), if !last_try => {
                match self.spares.take_spare() {
                    SpareDomain::Taken => return WriteOutcome::Overtaken,
                    SpareDomain::None => {}
                }
            }
        }
        tokio::select! {
            biased;
            written = writing => ended(written),
            () = self.stragglers.wait_until_straggling(began, StragglerAction::GiveUp) => WriteOutcome::GivenUp,
        }
    }

    /// Asks the shard for another disk for one block.
    ///
    /// This invalidates proofs of the old placement. If no disk remains, the extent does without
    /// the block, and this returns `None`. So without a spare domain the client excludes only
    /// failed disks, not slow ones. If the extent needs the block, the shard refuses with
    /// `NoSpace` and changes nothing.
    async fn replace_disk(
        &self,
        index: u8,
        tried: &[DiskId],
        spare_domains: SpareDomain,
    ) -> Result<Option<PlacedBlock>, ClientError> {
        let _alone = self.replacing.lock().await;
        let transient = self.transient;
        let inner = &transient.client.inner;
        let mut exclude = match spare_domains {
            SpareDomain::Taken => to_avoid(transient),
            SpareDomain::None => avoided_disks(inner).failed,
        };
        exclude.retain(|disk_id| !tried.contains(disk_id));
        exclude.truncate(EXCLUDE_MAX.saturating_sub(tried.len()));
        exclude.extend_from_slice(tried);
        let change = ReplaceBlocks {
            file: transient.file,
            cookie: transient.cookie,
            offset: self.offset,
            indexes: vec![index],
            exclude,
        };
        let shard = transient.file.shard();
        let placed = inner.change(shard, change, self.deadline).await?;
        Ok(placed.into_iter().find(|new| new.index == index))
    }
}

/// Returns the disks that blocks should not move to; failed ones come first.
fn to_avoid(transient: &TransientFile) -> Vec<DiskId> {
    let avoided = avoided_disks(&transient.client.inner);
    [avoided.failed, avoided.slow].concat()
}
