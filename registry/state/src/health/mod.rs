//! Health findings: what is wrong, what it affects, and the next command to type.
//!
//! A pure function of the registry's state. Codes are stable, because scripts and alerts name them.
//! Each code appears once: the loss of a whole rack reads as a few sentences.

mod backup;
mod capacity;
mod clocks;
mod copies;
mod data;
mod disks;
mod groups;
mod jobs;
mod left_out;
mod paths;
mod processes;
mod rebuilding;
mod remedy;
mod replicas;
mod space;
mod troubles;
mod words;

pub use groups::{GroupCondition, registry_without_quorum};
pub use jobs::JobLag;
pub use paths::{FailingPaths, failing_paths};
pub use remedy::Remedy;
pub use replicas::replica_troubles;
pub use troubles::correct_remedies;

pub(crate) type HealthFinding = eggs_proto::registry::HealthFinding<Remedy>;

use eggs_proto::registry::HealthReport;

use crate::ClusterView;

/// The codes of all findings, those of the server included, in alphabetical order.
pub const HEALTH_CODES: [&str; 49] = [
    "BACKUP_OLD",
    "CLOCK_SKEW",
    "CLUSTER_FULL",
    "CLUSTER_NEARLY_FULL",
    "COPY_REFUSED",
    "DATA_UNREADABLE",
    "DATES_IN_FUTURE",
    "DISK_FENCED",
    "DISK_MISSING",
    "DISK_MOVED",
    "DISK_NEARLY_FULL",
    "DISK_ROLLED_BACK",
    "DISK_SLOW",
    "DISK_STALE",
    "DISK_STALLS",
    "FAILING_DISKS_IN_USE",
    "FAILURE_DOMAINS_BELOW_SCHEME",
    "FILES_ENDANGERED",
    "FILES_UNREADABLE",
    "GC_DOWN",
    "GROUP_FORKED",
    "GROUP_NOT_REGISTERED",
    "GROUP_QUORUM_AT_RISK",
    "GROUP_REPLICAS_LOST",
    "GROUP_STALLED",
    "GROUP_WITHOUT_LEADER",
    "GROUP_WITHOUT_QUORUM",
    "LINK_SLOW",
    "METADATA_DISK_FULL",
    "METADATA_DISK_STALLS",
    "MIRROR_BEHIND",
    "NEW_DISK_UNUSED",
    "NODE_DOWN",
    "NO_DISKS",
    "PATH_CUT",
    "PATH_LOSES_LARGE_PACKETS",
    "REGISTRY_OUT_OF_TOUCH",
    "REGISTRY_WITHOUT_LEADER",
    "REPAIR_WAITS",
    "REPLICA_DIFFERS",
    "REPLICA_LAGGING",
    "REPLICA_REBUILDING",
    "REPLICA_UNVERIFIED",
    "SCRUB_BEHIND",
    "SERVER_UNREACHABLE",
    "SLOW_DISK_IN_USE",
    "SNAPSHOT_OVERDUE",
    "STORAGE_CLASS_MISSING",
    "WRITES_REFUSED",
];

pub fn check_health(view: &ClusterView) -> HealthReport<Remedy> {
    let mut findings = Vec::new();
    // The cause of other findings comes before them.
    troubles::check(view, &mut findings);
    groups::check(view, &mut findings);
    processes::check(view, &mut findings);
    rebuilding::check(view, &mut findings);
    left_out::check(view, &mut findings);
    replicas::check(view, &mut findings);
    disks::check(view, &mut findings);
    copies::check(view, &mut findings);
    space::check(view, &mut findings);
    capacity::check(view, &mut findings);
    clocks::check(view, &mut findings);
    data::check(view, &mut findings);
    backup::check(view, &mut findings);
    jobs::check(view, &mut findings);
    correct_remedies(&mut findings, &view.troubles, &view.map);
    HealthReport::from_findings(findings)
}
