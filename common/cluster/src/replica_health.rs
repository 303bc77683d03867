//! Replicas that recently failed to answer. The client asks others for a few seconds.

use std::time::Duration;

use eggs_proto::NodeId;

use crate::ExpiringMap;
use crate::routing::ReplicaAddress;

/// How long the client avoids a replica after a failure.
pub(crate) const AVOIDED: Duration = Duration::from_secs(3);
/// How long it sends through a follower after the leader of the registry has failed.
pub(crate) const DETOUR: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct ReplicaHealth(ExpiringMap<NodeId, ()>);

impl ReplicaHealth {
    pub(crate) fn record_failure(&self, node: NodeId, avoided: Duration) {
        self.0.insert(node, (), avoided);
    }

    pub(crate) fn is_healthy(&self, node: NodeId) -> bool {
        self.0.get(node).is_none()
    }

    /// Returns the replicas without recent failures, or all of them if there is none.
    pub(crate) fn filter_healthy(&self, targets: Vec<ReplicaAddress>) -> Vec<ReplicaAddress> {
        let healthy =
            |target: &&ReplicaAddress| target.node.is_none_or(|node| self.is_healthy(node));
        let healthy: Vec<ReplicaAddress> = targets.iter().filter(healthy).copied().collect();
        if healthy.is_empty() { targets } else { healthy }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn silent_replicas_are_asked_only_if_no_other_is_left() {
        let target = |index: u32| ReplicaAddress {
            node: Some(NodeId::new(ProcessRole::Shard, index)),
            address: std::net::SocketAddr::from(([127, 0, 0, 1], 1000 + index as u16)),
        };
        let all = vec![target(0), target(1)];
        let health = ReplicaHealth::default();
        assert_eq!(health.filter_healthy(all.clone()), all);
        health.record_failure(NodeId::new(ProcessRole::Shard, 0), AVOIDED);
        assert_eq!(health.filter_healthy(all.clone()), [target(1)]);
        health.record_failure(NodeId::new(ProcessRole::Shard, 1), AVOIDED);
        assert_eq!(health.filter_healthy(all.clone()), all);
    }
}
