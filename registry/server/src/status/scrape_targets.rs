//! The JSON of `/api/v1/targets`: all processes with metrics, for the [service discovery of
//! Prometheus](https://prometheus.io/docs/prometheus/latest/http_sd/).

use eggs_registry_state::ClusterView;
use serde::Serialize;
use std::collections::BTreeSet;

use super::parts::program_name;

/// One process. The names of the fields are those of Prometheus.
#[derive(Debug, Serialize)]
pub(crate) struct ScrapeTarget {
    targets: [String; 1],
    labels: TargetLabels,
}

/// Labels that Prometheus adds to all metrics of the process.
#[derive(Debug, Serialize)]
struct TargetLabels {
    cluster: String,
    /// As in `shard0`.
    node: String,
    program: &'static str,
}

impl ScrapeTarget {
    /// All processes that serve metrics, those that are down included: their silence is worth an
    /// alert.
    pub(crate) fn all(cluster: &str, view: &ClusterView) -> Vec<Self> {
        let target = |(node, address): &(eggs_proto::NodeId, String)| Self {
            targets: [address.clone()],
            labels: TargetLabels {
                cluster: cluster.to_owned(),
                node: node.to_string(),
                program: program_name(node.role()),
            },
        };
        let current = BTreeSet::from_iter(view.map.current_nodes().map(|it| it.node));
        view.metrics
            .iter()
            .filter(|(node, _)| current.contains(node))
            .map(target)
            .collect()
    }
}
