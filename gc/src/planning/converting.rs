//! Decides which extents of a conversion a collector takes, and whether they can be converted now.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_client::maintenance::OutdatedExtent;
use eggs_proto::conversion::{ConversionPart, ConversionRequest};
use eggs_proto::redundancy::{Occupancy, Placement};
use eggs_proto::{ClusterMap, NodeId, PLACEMENT_SLACK_BYTES, ShardId};

use super::ageing::HEADROOM_PARTS;
use super::is_shard_of;
use super::repair::takes_block;

/// The pause after a round, and the first pause after a round that is stuck.
const REST_MIN: Duration = Duration::from_secs(3);
const REST_MAX: Duration = Duration::from_secs(600);

/// The parts of a request that a collector works on. They are divided like shards.
pub fn conversion_parts(
    map: &ClusterMap,
    collector: NodeId,
    request: &ConversionRequest,
) -> BTreeSet<ConversionPart> {
    let is_mine = |part: &ConversionPart| is_shard_of(map, collector, ShardId(part.0));
    request.parts_left.iter().copied().filter(is_mine).collect()
}

/// Why an extent cannot be converted now; `None` if it can. The shard checks the room again.
pub fn conversion_obstacle(map: &ClusterMap, outdated: &OutdatedExtent) -> Option<String> {
    let (layout, plan) = (outdated.layout(), outdated.plan);
    let (form, class) = (plan.form(), plan.class());
    let (scheme, needed) = (form.scheme, form.disks());
    if !layout.fits_size(outdated.extent.size) {
        return Some(format!(
            "an extent is too large for {scheme}: copy the file, and rename the copy over it"
        ));
    }
    let disks = map.disks.iter().filter(|disk| {
        let headroom = match plan.placement {
            Placement::Repair(_) => PLACEMENT_SLACK_BYTES,
            Placement::Hdd | Placement::Flash | Placement::Ruled(_) => {
                PLACEMENT_SLACK_BYTES.max(disk.capacity_bytes / HEADROOM_PARTS)
            }
        };
        takes_block(disk, class, layout.block_bytes() + headroom)
    });
    let found = Occupancy::empty(form.spread).count_places(disks, needed);
    let places = match form.spread.disks_per_domain() {
        1 => "failure domains",
        _ => "disks",
    };
    (found < needed).then(|| {
        format!(
            "{scheme} needs {needed} {places} with room on {class}, and {found} have it: see \
             `eggscli disk list`"
        )
    })
}

/// The pause after so many rounds in a row that were stuck. Each round walks the whole tree.
pub fn conversion_backoff(stuck_rounds: u32) -> Duration {
    REST_MIN
        .saturating_mul(2u32.saturating_pow(stuck_rounds))
        .min(REST_MAX)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        DiskId, DiskInfo, DiskState, Extent, ExtentBody, ExtentPlan, FailureDomainId, ProcessRole,
        Scheme, StorageClass, Time,
    };

    use super::*;

    const GIB: u64 = 1 << 30;

    /// Hard disks of 100 GiB in domains of their own, with so many GiB free.
    fn obstacle(free: &[u64], size: u64) -> Option<String> {
        let disk = |(number, free): (u32, &u64)| DiskInfo {
            disk_id: DiskId(number.into()),
            node: NodeId::new(ProcessRole::Blocks, number),
            domain: FailureDomainId(number),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: 100 * GIB,
            available_bytes: free * GIB,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        };
        let map = ClusterMap {
            disks: (1..).zip(free).map(disk).collect(),
            ..ClusterMap::default()
        };
        let (scheme, class) = (Scheme { data: 1, parity: 2 }, StorageClass::Hdd);
        let (offset, body) = (0, ExtentBody::Hole);
        let outdated = OutdatedExtent {
            extent: Extent::whole(offset, size, body),
            stored: eggs_client::maintenance::StoredForm {
                form: eggs_proto::redundancy::ExtentForm::apart(scheme),
                class: StorageClass::Flash,
            },
            plan: ExtentPlan {
                scheme,
                placement: class.into(),
                interim: None,
                stripe_bytes: 1 << 20,
            },
        };
        conversion_obstacle(&map, &outdated)
    }

    #[test]
    fn conversion_needs_all_domains_and_leaves_room_for_writers() {
        assert_eq!(obstacle(&[6, 6, 6], 1 << 20), None);
        for free in [&[6, 6][..], &[6, 6, 4]] {
            let text = obstacle(free, 1 << 20).unwrap();
            assert!(text.contains("needs 3 failure domains with room on HDD, and 2"));
        }
        assert!(obstacle(&[50; 3], GIB).unwrap().contains("too large"));
    }

    #[test]
    fn a_stuck_conversion_rests_longer_up_to_a_limit() {
        let rests = [0, 1, 2, 8, u32::MAX].map(|rounds| conversion_backoff(rounds).as_secs());
        assert_eq!(rests, [3, 6, 12, 600, 600]);
    }
}
