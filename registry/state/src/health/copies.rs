//! Checks for copies of processes and disks, and for disks that are missing, moved or behind.

use eggs_proto::location::DiskReview;
use eggs_proto::registry::Severity;
use eggs_proto::{ProcessRole, SHARD_COUNT};

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    findings.extend(copies_finding(view));
    findings.extend(missing_finding(view));
    findings.extend(
        describe_reviews(view, |review| review.is_moved).map(|disks| HealthFinding {
            code: "DISK_MOVED".into(),
            severity: Severity::Degraded,
            what: format!("disks have moved to another failure domain: {disks}"),
            affects: "files may survive fewer losses until the collector has spread their \
                      blocks again"
                .into(),
            remedy: Remedy::Command("gc damaged".into()),
        }),
    );
    findings.extend(
        describe_reviews(view, |review| review.is_behind).map(|disks| HealthFinding {
            code: "DISK_ROLLED_BACK".into(),
            severity: Severity::Degraded,
            what: format!("disks have lost blocks, or were rolled back or cloned: {disks}"),
            affects: "files may lack blocks until the collector has rebuilt them".into(),
            remedy: Remedy::Command("gc status".into()),
        }),
    );
}

fn copies_finding(view: &ClusterView) -> Option<HealthFinding> {
    let copies = view.contenders.iter();
    let copies = copies.filter_map(|copy| Some((copy, copy.original.as_ref()?)));
    let remedy = match copies.clone().next()?.0.claimant.node.role() {
        ProcessRole::Blocks => Remedy::Command("disk list".into()),
        ProcessRole::Gc => Remedy::Command("gc status".into()),
        ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc | ProcessRole::Client => {
            Remedy::OperatorCommand("meta status".into())
        }
    };
    let described = copies.map(|(copy, original)| {
        let name = match copy.disk {
            Some(disk) => format!("disk {disk}"),
            None => original.node.to_string(),
        };
        let (there, here) = (&copy.claimant.address, &original.address);
        format!("{name} at {there} (in use at {here})")
    });
    Some(HealthFinding {
        code: "COPY_REFUSED".into(),
        severity: Severity::Degraded,
        what: format!(
            "the registry refuses these clones: {}",
            show_list(&described.collect::<Vec<_>>())
        ),
        affects: "a clone takes over if it starts while its original is down; stop \
                  the clone and erase it"
            .into(),
        remedy,
    })
}

/// Disks that are silent although their process runs.
fn missing_finding(view: &ClusterView) -> Option<HealthFinding> {
    let disks = view.map.disks.iter().zip(&view.disks);
    let missing = disks
        .filter(|(info, state)| state.stale && !state.is_decommissioned() && view.is_up(info.node))
        .map(|(info, _)| info);
    let first = missing.clone().next()?;
    let names = missing.map(|info| format!("{} of {}", info.disk_id, info.node));
    let names: Vec<String> = names.collect();
    Some(HealthFinding {
        code: "DISK_MISSING".into(),
        severity: Severity::Degraded,
        what: format!(
            "{} unmounted, emptied, replaced or hung: {}",
            show_count(names.len(), "disk is", "disks are"),
            show_list(&names)
        ),
        affects: "files with blocks on these disks need degraded reads and have \
                  reduced redundancy"
            .into(),
        remedy: Remedy::RestoreDisk(first.node, first.disk_id),
    })
}

/// `2 disks (a, b); 40 % of the shards are reviewed`.
fn describe_reviews(view: &ClusterView, is_meant: fn(&DiskReview) -> bool) -> Option<String> {
    let reviews = view.reviews.iter().filter(|review| is_meant(review));
    let disks: Vec<_> = reviews.clone().map(|review| review.disk_id).collect();
    let left: usize = reviews.map(|review| review.shards_left.len()).sum();
    let all = disks.len() * SHARD_COUNT;
    let percent = (all.saturating_sub(left) * 100).checked_div(all)?;
    Some(format!(
        "{} ({}); {percent} % of the shards are reviewed",
        show_count(disks.len(), "disk", "disks"),
        show_list(&disks)
    ))
}
