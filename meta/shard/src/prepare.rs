//! The leader's part of a change: everything that is not deterministic.
//!
//! **Invariant:** a refusal that depends on the state or the cluster map goes through the log
//! ([`LeaderDecision::Refused`]). Only the reply table knows whether the change was accepted
//! before.
//!
//! On a new leader, the state may be older than the log. `apply` then compares the decision with
//! the current state, and answers `Locked` (ask again) if they differ.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::redundancy::{ExtentForm, Placement, Spread, Topology};
use eggs_proto::shard::{NewExtent, ShardChange};
use eggs_proto::{
    ClusterMap, Cookie, DiskId, DiskKey, EXCLUDE_MAX, ExtentProblem, InodeId, InvalidArgument,
    LEVELED_COMMANDS, Refusal, SHARED_DOMAINS, ShardId, StorageClass, Time,
};

use crate::operation::{check_origin, decide};
use crate::placement::weight::DiskWeights;
use crate::placement::{PlacementRequest, WantedForm, place_extent};
use crate::random::PlacementRandom;
use crate::result::{OpResult, split_refusal};
use crate::state::StateReader;
use crate::{LeaderDecision, ShardCommand};

/// The number of recent extents whose disks are preferred for the next extent.
const STICKY_EXTENTS: usize = 4;
/// A file changes its disks after so many bytes, so that its readers spread over the cluster
/// (ADR 89).
const RUN_BYTES: u64 = 64 << 20;

/// What the leader knows besides the state.
pub struct PrepareContext<'a> {
    pub map: &'a ClusterMap,
    pub keys: &'a dyn Fn(DiskId) -> Option<DiskKey>,
    /// The disks of `map`.
    pub topology: &'a Topology,
    /// The weight of each disk in placement, lowered for slow and failing disks.
    pub weights: &'a DiskWeights,
    /// Fresh random bytes, never used for another change.
    pub entropy: [u8; 32],
    pub origin: PeerRole,
    /// The date of the cluster.
    pub now: Time,
    /// Differs between two changes if a snapshot or a backup may have pinned the state between
    /// them.
    pub cut_epoch: u64,
}

/// Turns a change into a command. A refusal that is returned directly holds for each retry as well.
/// All other refusals travel in the command.
pub fn prepare_command(
    shard: ShardId,
    store: &dyn StoreRead,
    context: &PrepareContext<'_>,
    change: ShardChange,
) -> Result<Result<ShardCommand, Refusal>, Fault> {
    if let Err(refusal) = check_origin(&change, context.origin) {
        return Ok(Err(refusal));
    }
    if !change.fits_level(context.map.level) {
        return Ok(Err(Refusal::Unsupported)); // older replicas could not decode it
    }
    let (read, level) = (StateReader::new(shard, store), context.map.level);
    let decision = match split_refusal(decide(&change, read, context))? {
        Ok(decision) if level.permits(&LEVELED_COMMANDS) => {
            LeaderDecision::AtLevel(level, Box::new(decision))
        }
        Ok(decision) => decision,
        Err(refusal) => LeaderDecision::Refused(refusal),
    };
    #[cfg(feature = "next-level")]
    let decision = crate::state::next_level::mark_decision(level, decision);
    Ok(Ok(ShardCommand {
        change,
        origin: context.origin,
        decision,
    }))
}

impl PrepareContext<'_> {
    pub(crate) fn new_cookie(&self) -> Cookie {
        let [a, b, c, d, e, f, g, h, ..] = self.entropy;
        Cookie(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }
}

/// Chooses disks for all blocks of an extent. Falls back to the other storage class if the
/// requested one has too few failure domains. Prefers `sticky` disks, which already hold blocks
/// of the file.
pub(crate) fn choose_disks(
    context: &PrepareContext<'_>,
    extent: &NewExtent,
    sticky: &[DiskId],
) -> OpResult<(StorageClass, Vec<Option<DiskId>>)> {
    check_exclude(&extent.exclude)?;
    if !extent.layout.fits_size(extent.size) {
        return Err(ExtentProblem::Sizes.into());
    }
    let scheme = extent.layout.scheme;
    let rule = extent.placement.to_rule(scheme);
    let (spread, largest) = (rule.spread, rule.largest);
    let form = ExtentForm { scheme, spread };
    if !form.is_valid() || !largest.is_valid() {
        return Err(ExtentProblem::Sizes.into());
    }
    let is_one_host = context.topology.domains() == 1 && context.map.level.permits(&SHARED_DOMAINS);
    let (form, reserve_for) = match extent.placement {
        // Clients of 0.3.0 could otherwise store no parity in a cluster of one host.
        Placement::Hdd | Placement::Flash if is_one_host => {
            let spread = Spread::PerDomain(scheme.blocks() as u8);
            let form = ExtentForm { scheme, spread };
            (form, Some(form))
        }
        Placement::Repair(_) if context.origin == PeerRole::Server => (form, None),
        Placement::Hdd | Placement::Flash | Placement::Ruled(_) | Placement::Repair(_) => {
            (form, Some(largest))
        }
    };
    let wanted = WantedForm { form, reserve_for };
    let demand = PlacementRequest {
        class: rule.class,
        block_bytes: extent.layout.block_bytes(),
        sticky,
        exclude: &extent.exclude,
        usable: &|disk_id| (context.keys)(disk_id).is_some(),
        topology: context.topology,
        weights: context.weights,
    };
    let mut random = PlacementRandom::new(&context.entropy);
    Ok(place_extent(context.map, &demand, wanted, &mut random)?)
}

pub(crate) fn check_exclude(exclude: &[DiskId]) -> Result<(), Refusal> {
    if exclude.len() > EXCLUDE_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    Ok(())
}

/// The disks of the last extents that begin in the same run as `offset`, the latest first.
pub(crate) fn disks_of(read: StateReader<'_>, file: InodeId, offset: u64) -> OpResult<Vec<DiskId>> {
    let mut disks = Vec::new();
    let start = offset / RUN_BYTES * RUN_BYTES;
    let last = read.extents_until(file, start + (RUN_BYTES - 1), STICKY_EXTENTS)?;
    for record in last.iter().filter(|it| it.extent.offset >= start) {
        for disk_id in crate::state::disks(&record.extent) {
            if disk_id != DiskId::NOWHERE && !disks.contains(&disk_id) {
                disks.push(disk_id);
            }
        }
    }
    Ok(disks)
}
