//! Stores the blocks of one extent concurrently. A block moves to another disk if its disk
//! fails or is much slower than the others.
//!
//! **Invariant:** the writer passes on proofs of an extent only if at least `Scheme::blocks_min` of
//! its blocks are stored.

use std::time::Duration;

use eggs_proto::block::BlockRefusal;
use eggs_proto::redundancy::{Spread, StoredBlocks};
use eggs_proto::shard::{ExtentProofs, PlacedBlock, ReplaceBlocks};
use eggs_proto::{Checksum, DiskId, EXCLUDE_MAX, ExtentPlan, MacTag, Refusal};
use eggs_rpc::Payload;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::block_queue::BlockBundle;
use super::encode::EncodedExtent;
use super::exclusions::avoided_disks;
use super::spare_domains::{SpareDomain, SpareDomains};
use super::stragglers::{StragglerAction, StragglerDetector};
use super::transient::TransientFile;
use super::write_block::{RENEW_AFTER, write_block};
use crate::disks::DiskFault;
use crate::error::ClientError;
use crate::flow::{IdleDeadline, Lateness, LinkTransfer};

/// Maximum number of disks to try per block.
const TRIES_MAX: usize = 6;
/// Pause before the next attempt on a disk that does not answer and that no other can replace.
const RESTART_PAUSE: Duration = Duration::from_millis(500);

/// Stores all blocks. Returns their proofs, which the next request takes to the shard.
///
/// Fails unless the stored blocks survive what a degraded write of their form must survive.
pub(super) async fn store_blocks(
    transient: &TransientFile,
    offset: u64,
    encoded: EncodedExtent,
    placed: Vec<PlacedBlock>,
) -> Result<ExtentProofs, ClientError> {
    let deadline = IdleDeadline::new(transient.client.deadline());
    let count = encoded.blocks.len();
    let (form, scheme) = (encoded.plan.form(), encoded.layout.scheme);
    let mut proofs: Vec<Option<MacTag>> = vec![None; count];
    let store = ExtentStore {
        spares: SpareDomains::count(
            &transient.client.inner.cluster.map(),
            form,
            &placed,
            &to_avoid(transient),
        ),
        transient,
        offset,
        deadline,
        replacing: Mutex::new(()),
        bundle: (form.spread == Spread::DataTogether).then(|| BlockBundle::new(scheme.data)),
        stragglers: StragglerDetector::new(disks_awaited(encoded.plan)),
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
    let (mut problem, mut disks) = (None, Vec::new());
    let storing = async {
        while let Some(outcome) = writes.next().await {
            match outcome {
                Ok((place, proof)) => {
                    proofs[usize::from(place.index)] = Some(proof);
                    disks.push(place.facts.disk_id);
                }
                Err(error) => problem = Some(error),
            }
        }
    };
    tokio::select! {
        biased;
        () = storing => {}
        never = transient.keep_alive_for_ever() => match never {},
    }
    drop(writes);
    let (stored, map) = (disks.len(), transient.client.inner.cluster.map());
    let is_safe = || {
        let infos = disks.iter().filter_map(|disk_id| map.disk(*disk_id));
        StoredBlocks::on_disks(scheme.data, infos).survives(form.promise_min())
    };
    if stored < count && !is_safe() {
        let too_few = ClientError::TooFewBlocks {
            file: transient.file,
            offset,
            found: stored,
            needed: scheme.blocks_min().max(stored + 1),
        };
        return Err(match problem {
            Some(ClientError::Refused(refusal)) => refusal.into(),
            Some(_) | None => too_few,
        });
    }
    if stored < count && form.spread != Spread::Interim {
        let file = transient.file;
        tracing::warn!(%file, offset, stored, count, "an extent is stored with less redundancy than its policy asks for");
    }
    Ok(ExtentProofs { offset, proofs })
}

/// On how many disks an extent must have blocks before the others count as stragglers.
fn disks_awaited(plan: ExtentPlan) -> usize {
    let form = plan.form();
    match form.spread {
        // Other forms have too few blocks left if one failure domain hangs.
        Spread::PerDomain(_) if form.promise().domains > 1 => form.blocks_safe(),
        Spread::PerDomain(_) | Spread::DataTogether | Spread::Interim => form.scheme.blocks_min(),
    }
}

/// State of storing one extent.
struct ExtentStore<'a> {
    transient: &'a TransientFile,
    offset: u64,
    deadline: IdleDeadline,
    /// Serializes replacements, because the shard refuses concurrent ones for the same extent.
    replacing: Mutex<()>,
    /// The data blocks, if they share a disk.
    bundle: Option<BlockBundle>,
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
    /// The block has waited or travelled for so long that it needs a new capability.
    Outdated,
}

/// One attempt to write a block.
#[derive(Clone, Copy)]
struct WriteAttempt<'a> {
    deadline: &'a IdleDeadline,
    /// When the shard issued the capability.
    placed_at: Instant,
    is_first: bool,
    is_last: bool,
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
    ) -> Result<(PlacedBlock, MacTag), ClientError> {
        let (mut tried, mut placed_at, mut renewals) = (Vec::new(), Instant::now(), 0);
        loop {
            // The shard does not know these for a preallocated block.
            (place.facts.size, place.facts.checksum) = (block.len() as u64, checksum);
            let disk_id = place.facts.disk_id;
            // To send the block to the same disk again is no progress of the extent.
            let repeated = tried
                .contains(&disk_id)
                .then(|| IdleDeadline::new(self.deadline.get()));
            if repeated.is_none() {
                tried.push(disk_id);
            }
            let last =
                tried.len() + renewals >= TRIES_MAX || self.deadline.get().remaining().is_none();
            let attempt = WriteAttempt {
                deadline: repeated.as_ref().unwrap_or(&self.deadline),
                placed_at,
                is_first: tried.len() == 1,
                is_last: last,
            };
            let (file, offset) = (self.transient.file, self.offset);
            let disk_health = &self.transient.client.inner.disks.health;
            let mut is_unanswered = false;
            let spare_domains = match self.try_disk(&mut place, block.clone(), attempt).await {
                WriteOutcome::Proved(proof) => return Ok((place, proof)),
                WriteOutcome::Outdated => {
                    place = self
                        .place_again(place.index, Vec::new())
                        .await?
                        .ok_or(NOWHERE)?;
                    (placed_at, renewals) = (Instant::now(), renewals + 1);
                    tried.retain(|it| *it != disk_id);
                    continue;
                }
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
                    self.spares.take_spare(place.index)
                }
            };
            let replaced = self.replace_disk(place.index, &tried, spare_domains).await;
            place = match replaced {
                Ok(Some(new)) => {
                    placed_at = Instant::now();
                    new
                }
                Ok(None) => return Err(NOWHERE.into()),
                Err(ClientError::Refused(Refusal::NoSpace { .. })) if is_unanswered => {
                    let pause = self
                        .deadline
                        .get()
                        .attempt_timeout(RESTART_PAUSE)
                        .unwrap_or_default();
                    tokio::time::sleep(pause).await;
                    place
                }
                Err(error) => return Err(error),
            };
        }
    }

    /// Waits for the link, and writes to one disk.
    async fn try_disk(
        &self,
        place: &mut PlacedBlock,
        block: Payload,
        attempt: WriteAttempt<'_>,
    ) -> WriteOutcome {
        let inner = &self.transient.client.inner;
        let transfer = inner.disks.uploads.prepare_transfer(block.len() as u64);
        if let Err(error) = transfer.begin(attempt.deadline).await {
            return WriteOutcome::Failed(error);
        }
        if attempt.placed_at.elapsed() >= RENEW_AFTER {
            match Box::pin(self.place_again(place.index, Vec::new())).await {
                Ok(Some(new)) => *place = new,
                Ok(None) => return WriteOutcome::Failed(NOWHERE.into()),
                Err(error) => tracing::debug!(%error, "cannot renew the capability of a block"),
            }
        }
        let began = Instant::now();
        let outcome = self
            .write_or_overtake(place, block, &transfer, attempt)
            .await;
        let is_bundled = self
            .bundle
            .as_ref()
            .is_some_and(|it| it.contains(place.index));
        match outcome {
            WriteOutcome::Proved(_) if is_bundled && place.index > 0 => {} // its disk counts once
            WriteOutcome::Proved(_) => self.stragglers.note_stored(began.elapsed()),
            WriteOutcome::Failed(ClientError::Block {
                refusal: BlockRefusal::Expired,
                ..
            }) if !attempt.is_last && attempt.placed_at.elapsed() >= RENEW_AFTER => {
                return WriteOutcome::Outdated;
            }
            WriteOutcome::Failed(_)
            | WriteOutcome::Overtaken
            | WriteOutcome::GivenUp
            | WriteOutcome::Outdated => {}
        }
        outcome
    }

    /// Writes to one disk until the block counts as a straggler.
    async fn write_or_overtake(
        &self,
        place: &PlacedBlock,
        block: Payload,
        transfer: &LinkTransfer<'_>,
        attempt: WriteAttempt<'_>,
    ) -> WriteOutcome {
        let inner = &self.transient.client.inner;
        let bundle = self.bundle.as_ref().filter(|it| it.contains(place.index));
        let writing = write_block(inner, place, block, bundle, transfer, attempt.deadline);
        let overtaking = async {
            if !attempt.is_last {
                let lateness = self
                    .stragglers
                    .wait_until_straggling(transfer, StragglerAction::Move)
                    .await;
                if lateness == Lateness::Slow {
                    inner.disks.suspect_slow_link(place.facts.disk_id);
                }
                // If a second disk of the host is late as well, the host is the cause.
                let tries_sibling = attempt.is_first
                    && lateness == Lateness::Silent
                    && self.spares.has_sibling(
                        &inner.cluster.map(),
                        place,
                        &to_avoid(self.transient),
                    );
                if tries_sibling || self.spares.take_spare(place.index) == SpareDomain::Taken {
                    return WriteOutcome::Overtaken;
                }
            }
            self.stragglers
                .wait_until_straggling(transfer, StragglerAction::GiveUp)
                .await;
            WriteOutcome::GivenUp
        };
        tokio::select! {
            biased;
            written = writing => written.map_or_else(WriteOutcome::Failed, WriteOutcome::Proved),
            outcome = overtaking => outcome,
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
        let transient = self.transient;
        let inner = &transient.client.inner;
        let mut exclude = match spare_domains {
            SpareDomain::Taken => to_avoid(transient),
            SpareDomain::None => avoided_disks(&inner.disks).failed,
        };
        exclude.retain(|disk_id| !tried.contains(disk_id));
        exclude.truncate(EXCLUDE_MAX.saturating_sub(tried.len()));
        exclude.extend_from_slice(tried);
        self.place_again(index, exclude).await
    }

    /// Gives a block a new place and capability. Without exclusions it may stay on its disk.
    async fn place_again(
        &self,
        index: u8,
        exclude: Vec<DiskId>,
    ) -> Result<Option<PlacedBlock>, ClientError> {
        let _alone = self.replacing.lock().await;
        let (transient, inner) = (self.transient, &self.transient.client.inner);
        let change = ReplaceBlocks {
            file: transient.file,
            cookie: transient.cookie,
            offset: self.offset,
            indexes: vec![index],
            exclude,
        };
        let shard = transient.file.shard();
        let placed = inner
            .shards
            .change(shard, change, self.deadline.get())
            .await?;
        Ok(placed.into_iter().find(|new| new.index == index))
    }
}

/// Returns the disks that blocks should not move to; failed ones come first.
fn to_avoid(transient: &TransientFile) -> Vec<DiskId> {
    let avoided = avoided_disks(&transient.client.inner.disks);
    [avoided.failed, avoided.slow].concat()
}
