//! Samples of the values that tell copies apart.

use eggs_proto::location::{
    ClaimVerdicts, DiskClaim, DiskMark, DiskReview, LocationClaim, LocationId, LocationVerdict,
    NameOwner, ReviewProgress,
};
use eggs_proto::{DiskId, Epoch, NodeId, ShardId};

pub fn claim(node: NodeId) -> LocationClaim {
    let (confirmed, next) = (3, 4);
    LocationClaim {
        node,
        location: LocationId(1),
        address: "a:1".into(),
        has_bound_address: true,
        disks: vec![DiskClaim {
            key: eggs_proto::DiskKey::new([1; 32]),
            disk_id: DiskId(9),
            location: LocationId(2),
            mark: DiskMark { confirmed, next },
            was_refused: false,
        }],
    }
}

pub fn verdicts(node: NodeId) -> ClaimVerdicts {
    let address = "a:1".into();
    let copy = LocationVerdict::Copy(NameOwner { node, address });
    ClaimVerdicts {
        process: LocationVerdict::Granted,
        disks: vec![LocationVerdict::Waits, copy],
    }
}

pub fn review() -> DiskReview {
    DiskReview {
        disk_id: DiskId(9),
        began: Epoch(2),
        is_moved: true,
        is_behind: false,
        shards_left: vec![ShardId(3)],
    }
}

pub fn progress() -> ReviewProgress {
    ReviewProgress {
        disk_id: DiskId(9),
        began: Epoch(2),
        shards: vec![ShardId(3)],
    }
}
