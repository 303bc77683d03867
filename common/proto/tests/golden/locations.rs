//! Samples of the values that tell copies apart.

use eggs_proto::location::{
    ClaimVerdicts, DiskClaim, DiskMark, DiskReview, LocationClaim, LocationId, LocationVerdict,
    NameHolder, ReviewProgress,
};
use eggs_proto::{BlockServiceId, Epoch, NodeId, ShardId};

pub fn claim(node: NodeId) -> LocationClaim {
    let (confirmed, next) = (3, 4);
    LocationClaim {
        node,
        location: LocationId(1),
        address: "a:1".into(),
        has_bound_address: true,
        disks: vec![DiskClaim {
            key: eggs_proto::ServiceKey::new([1; 32]),
            service: BlockServiceId(9),
            location: LocationId(2),
            mark: DiskMark { confirmed, next },
            was_refused: false,
        }],
    }
}

pub fn verdicts(node: NodeId) -> ClaimVerdicts {
    let address = "a:1".into();
    let copy = LocationVerdict::Copy(NameHolder { node, address });
    ClaimVerdicts {
        process: LocationVerdict::Granted,
        disks: vec![LocationVerdict::Waits, copy],
    }
}

pub fn review() -> DiskReview {
    DiskReview {
        service: BlockServiceId(9),
        began: Epoch(2),
        is_moved: true,
        is_behind: false,
        shards_left: vec![ShardId(3)],
    }
}

pub fn progress() -> ReviewProgress {
    ReviewProgress {
        service: BlockServiceId(9),
        began: Epoch(2),
        shards: vec![ShardId(3)],
    }
}
