//! Health findings: what is wrong, what it affects, and the next command to type.
//!
//! A pure function of the registry's state. Codes are stable, because scripts and alerts name them.
//! Each code appears once: the loss of a whole rack reads as a few sentences.
//!
//! A remedy is one command. Where it names a process, a log or a secret, it says `eggsrun --dir DIR
//! start NAME`, `DIR/log/NAME.log` or `FILE`. The server replaces these by what works in the
//! cluster.

mod capacity;
mod groups;
mod processes;
mod rebuilding;
mod services;
mod space;
mod words;

pub use groups::GroupCondition;

use eggs_proto::registry::{HealthFinding, HealthReport, Severity};

use crate::ClusterView;

/// The codes of all findings, those of the server included, in alphabetical order.
pub const HEALTH_CODES: [&str; 22] = [
    "BLOCK_SERVICE_FENCED",
    "BLOCK_SERVICE_SLOW",
    "BLOCK_SERVICE_STALE",
    "CLUSTER_FULL",
    "CLUSTER_NEARLY_FULL",
    "DATA_UNREADABLE",
    "DISK_NEARLY_FULL",
    "FAILURE_DOMAINS_BELOW_SCHEME",
    "FENCE_GUARD",
    "GC_DOWN",
    "GROUP_NOT_REGISTERED",
    "GROUP_QUORUM_AT_RISK",
    "GROUP_WITHOUT_LEADER",
    "GROUP_WITHOUT_QUORUM",
    "METADATA_DISK_FULL",
    "NODE_DOWN",
    "NO_BLOCK_SERVICES",
    "REGISTRY_OUT_OF_TOUCH",
    "REGISTRY_WITHOUT_LEADER",
    "REPLICA_REBUILDING",
    "SLOW_GUARD",
    "STORAGE_CLASS_MISSING",
];

/// Checks the whole cluster.
pub fn health(view: &ClusterView) -> HealthReport {
    let mut findings = Vec::new();
    groups::check(view, &mut findings);
    processes::check(view, &mut findings);
    rebuilding::check(view, &mut findings);
    services::check(view, &mut findings);
    space::check(view, &mut findings);
    capacity::check(view, &mut findings);
    HealthReport::of(findings)
}

/// Builds a finding from what is wrong, what it affects, and the remedy.
fn finding(severity: Severity, code: &str, [what, affects, remedy]: [String; 3]) -> HealthFinding {
    HealthFinding {
        code: code.to_owned(),
        severity,
        what,
        affects,
        remedy,
    }
}
