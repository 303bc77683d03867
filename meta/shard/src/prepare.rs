//! The leader's part of a change: everything that is not deterministic.
//!
//! **Invariant:** a refusal that depends on the state or the cluster map goes through the log
//! ([`LeaderDecision::Refused`]). Only the reply table knows whether the change was accepted
//! before.
//!
//! On a new leader, the state may be older than the log. `apply` then compares the decision with
//! the current state, and answers `Locked` (ask again) if they differ.

use std::collections::BTreeSet;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{NewExtent, ShardChange};
use eggs_proto::{
    BlockServiceId, ClusterMap, Cookie, EXCLUDE_MAX, ExtentProblem, InodeId, InvalidArgument,
    MostFree, Refusal, ServiceKey, ShardId, StorageClass, Time,
};

use crate::operation::{check_origin, decide};
use crate::placement::weight::DiskWeights;
use crate::placement::{PlacementRequest, place_extent};
use crate::random::PlacementRandom;
use crate::result::{OpResult, split_refusal};
use crate::state::StateReader;
use crate::{LeaderDecision, ShardCommand};

/// The number of recent extents whose block services are preferred for the next extent.
const STICKY_EXTENTS: usize = 4;
/// A file changes its disks after so many bytes, so that its readers spread over the cluster
/// (ADR 89).
const RUN_BYTES: u64 = 64 << 20;

/// What the leader knows besides the state.
pub struct PrepareContext<'a> {
    /// The cluster map with all block services.
    pub map: &'a ClusterMap,
    /// Returns the key of a block service, if known.
    pub keys: &'a dyn Fn(BlockServiceId) -> Option<ServiceKey>,
    /// The largest free space of any disk in the map.
    pub most_free: MostFree,
    /// The weight of each disk in placement, lowered for slow and failing disks.
    pub weights: &'a DiskWeights,
    /// Fresh random bytes, never used for another change.
    pub entropy: [u8; 32],
    /// The role of the sender.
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
    let read = StateReader::new(shard, store);
    let decision = match split_refusal(decide(&change, read, context))? {
        Ok(decision) => decision,
        Err(refusal) => LeaderDecision::Refused(refusal),
    };
    #[cfg(feature = "next-level")]
    let decision = crate::state::next_level::mark_decision(context.map.level, decision);
    Ok(Ok(ShardCommand {
        change,
        origin: context.origin,
        decision,
    }))
}

impl PrepareContext<'_> {
    /// A fresh cookie.
    pub(crate) fn new_cookie(&self) -> Cookie {
        let [a, b, c, d, e, f, g, h, ..] = self.entropy;
        Cookie(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }
}

/// Chooses services for all blocks of an extent. Falls back to the other storage class if the
/// requested one has too few failure domains. Prefers `sticky` services, which already hold blocks
/// of the file.
pub(crate) fn choose_services(
    context: &PrepareContext<'_>,
    extent: &NewExtent,
    sticky: &[BlockServiceId],
) -> OpResult<(StorageClass, Vec<Option<BlockServiceId>>)> {
    check_exclude(&extent.exclude)?;
    if !extent.layout.fits_size(extent.size) {
        return Err(ExtentProblem::Sizes.into());
    }
    let demand = PlacementRequest {
        class: extent.class,
        block_bytes: extent.layout.block_bytes(),
        sticky,
        exclude: &extent.exclude,
        occupied: &BTreeSet::new(),
        usable: &|service| (context.keys)(service).is_some(),
        most_free: context.most_free,
        weights: context.weights,
    };
    let mut random = PlacementRandom::new(&context.entropy);
    let scheme = extent.layout.scheme;
    Ok(place_extent(context.map, &demand, scheme, &mut random)?)
}

pub(crate) fn check_exclude(exclude: &[BlockServiceId]) -> Result<(), Refusal> {
    if exclude.len() > EXCLUDE_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    Ok(())
}

/// The services of the last extents that begin in the same run as `offset`, the latest first.
pub(crate) fn services_of(
    read: StateReader<'_>,
    file: InodeId,
    offset: u64,
) -> OpResult<Vec<BlockServiceId>> {
    let mut services = Vec::new();
    let start = offset / RUN_BYTES * RUN_BYTES;
    let last = read.extents_until(file, start + (RUN_BYTES - 1), STICKY_EXTENTS)?;
    for record in last.iter().filter(|it| it.extent.offset >= start) {
        for service in crate::state::block_services(&record.extent) {
            if service != BlockServiceId::NOWHERE && !services.contains(&service) {
                services.push(service);
            }
        }
    }
    Ok(services)
}
