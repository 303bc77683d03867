//! What `status` and the dashboard say about redundancy and space.

use serde::Serialize;

use super::UsableSpace;
use crate::{ClusterMap, PolicySet};

/// The redundancy of a policy, and the space that a cluster has for it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RedundancySummary {
    /// What files survive, and what that costs, in words.
    pub text: String,
    /// All files survive the loss of so many failure domains, and of `survives_disks` more disks.
    pub survives_domains: u8,
    pub survives_disks: u8,
    /// The bytes on disks for each byte of a large file.
    pub cost: f64,
    /// The content that can still be written.
    pub writable_bytes: u64,
    /// The further content that would fit without the room for repair.
    pub reserved_bytes: u64,
    /// The failure domain that limits `writable_bytes` although others have space.
    pub limited_by: Option<String>,
}

impl RedundancySummary {
    pub fn new(policies: &PolicySet, space: UsableSpace, map: &ClusterMap) -> Self {
        let promise = policies.promise();
        Self {
            text: policies.describe_redundancy(),
            survives_domains: promise.domains,
            survives_disks: promise.disks,
            cost: policies.plan_largest().form().cost(),
            writable_bytes: space.writable_bytes,
            reserved_bytes: space.reserved_bytes,
            limited_by: space.limit.map(|domain| map.name_domain(domain)),
        }
    }
}
