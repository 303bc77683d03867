//! Inspects and changes the replicas of the metadata. All operations need the cluster secret.

mod compare;
pub(crate) mod membership;
pub(crate) mod placement;
pub(crate) mod status;
mod transfer;

pub use compare::{ComparisonReport, compare_replicas};
pub use membership::{
    HostCrowding, ProcessReplacement, balance_replicas, move_replica, replace_process,
};
pub use placement::has_replicas;
pub use status::{ReplicaReport, fetch_replicas};
pub use transfer::transfer_leadership;
