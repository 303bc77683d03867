//! Checks the disks: silent, failing, slow, nearly full.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::registry::Severity;
use eggs_proto::{DiskInfo, DiskState, FailureDomainId, NodeId, StorageClass};

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::schemes::parity_min;
use crate::{ClusterView, DiskStanding, FillLevel};

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    check_stale(view, findings);
    check_unreadable(view, findings);
    check_fenced(view, findings);
    check_failing_disks_in_use(view, findings);
    check_slow(view, findings);
    check_slow_in_use(view, findings);
    check_nearly_full(view, findings);
}

/// The disks whose condition matches.
fn disks_where(
    view: &ClusterView,
    is: impl Fn(&DiskInfo, &DiskStanding) -> bool,
) -> Vec<&DiskInfo> {
    view.map
        .disks
        .iter()
        .zip(&view.disks)
        .filter(|(info, condition)| !condition.is_decommissioned() && is(info, condition))
        .map(|(info, _)| info)
        .collect()
}

/// `4 disks in 2 failure domains: fd1, fd2`.
fn describe_disks(disks: &[&DiskInfo]) -> String {
    let domains: BTreeSet<FailureDomainId> = disks.iter().map(|info| info.domain).collect();
    let domains: Vec<FailureDomainId> = domains.into_iter().collect();
    format!(
        "{} in {}: {}",
        show_count(disks.len(), "disk", "disks"),
        show_count(domains.len(), "failure domain", "failure domains"),
        show_list(&domains)
    )
}

fn first_node(disks: &[&DiskInfo]) -> Option<NodeId> {
    disks.iter().map(|info| info.node).min()
}

/// The first process that is down and has a disk of a class.
pub(super) fn silent_node(view: &ClusterView, class: StorageClass) -> Option<NodeId> {
    first_node(&disks_where(view, |info, condition| {
        info.class == class && condition.stale && !view.is_up(info.node)
    }))
}

/// Number of failure domains with a disk of a class, in whatever state.
pub(super) fn domains_of(view: &ClusterView, class: StorageClass) -> usize {
    let disks = disks_where(view, |info, _| info.class == class);
    let domains: BTreeSet<FailureDomainId> = disks.iter().map(|info| info.domain).collect();
    domains.len()
}

fn check_stale(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    // The silent disks of a running process are `DISK_MISSING`.
    let disks = disks_where(view, |info, condition| {
        condition.stale && !view.is_up(info.node)
    });
    let Some(node) = first_node(&disks) else {
        return;
    };
    findings.push(HealthFinding {
        code: "DISK_STALE".into(),
        severity: Severity::Degraded,
        what: format!("no heartbeats arrive for {}", describe_disks(&disks)),
        affects: "files with blocks on these disks need degraded reads and have \
                  reduced redundancy"
            .into(),
        remedy: Remedy::StartProcess(node),
    });
}

/// Files lose more blocks than they have parity when too many failure domains are silent.
fn check_unreadable(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let silent = disks_where(view, |info, condition| condition.stale && info.blocks > 0);
    let mut domains: BTreeMap<StorageClass, BTreeSet<FailureDomainId>> = BTreeMap::new();
    for info in &silent {
        domains.entry(info.class).or_default().insert(info.domain);
    }
    // The schemes in use count only whole domains, but files may also survive single disks.
    let promise = view.data.root_policies.promise();
    domains.retain(|class, domains| {
        let spared = parity_min(&view.demands, *class);
        let of_class = silent.iter().copied().filter(|info| info.class == *class);
        domains.len() > spared && !(spared == promise.domains.into() && promise.covers(of_class))
    });
    let lost: Vec<&DiskInfo> = silent
        .into_iter()
        .filter(|info| domains.contains_key(&info.class))
        .collect();
    let (Some(node), Some(class)) = (first_node(&lost), domains.keys().next()) else {
        return;
    };
    let spared = parity_min(&view.demands, *class);
    findings.push(HealthFinding {
        code: "DATA_UNREADABLE".into(),
        severity: Severity::Down,
        what: format!(
            "files survive the loss of {}, but no heartbeats arrive for {}",
            show_count(spared, "failure domain", "failure domains"),
            describe_disks(&lost)
        ),
        affects: "parts of files cannot be read until enough of these disks are back".into(),
        remedy: match lost.iter().find(|info| !view.is_up(info.node)) {
            Some(info) => Remedy::StartProcess(info.node),
            None => Remedy::ReadLog(node),
        },
    });
}

fn check_fenced(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let disks = disks_where(view, |_, condition| condition.fenced);
    let Some(node) = first_node(&disks) else {
        return;
    };
    findings.push(HealthFinding {
        code: "DISK_FENCED".into(),
        severity: Severity::Degraded,
        what: format!(
            "I/O errors have stopped new writes to {}",
            describe_disks(&disks)
        ),
        affects: "clients still read these disks; the collector rebuilds unreadable \
                  blocks on other disks"
            .into(),
        remedy: Remedy::ReadLog(node),
    });
}

fn check_failing_disks_in_use(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let disks = disks_where(view, |_, condition| {
        condition.fence_reported && !condition.fenced
    });
    let Some(node) = first_node(&disks) else {
        return;
    };
    findings.push(HealthFinding {
        code: "FAILING_DISKS_IN_USE".into(),
        severity: Severity::Down,
        what: format!(
            "too many failure domains report I/O errors to fence them all, so \
             writes continue to {}",
            describe_disks(&disks)
        ),
        affects: "writes to these disks fail and are retried elsewhere; look for a \
                  common cause"
            .into(),
        remedy: Remedy::ReadLog(node),
    });
}

fn check_slow(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let disks = disks_where(view, |_, condition| condition.latency.set_aside);
    if disks.is_empty() {
        return;
    }
    findings.push(HealthFinding {
        code: "DISK_SLOW".into(),
        severity: Severity::Degraded,
        what: format!(
            "high latency has stopped new writes to {}",
            describe_disks(&disks)
        ),
        affects: "clients still read these disks; writes resume once their latency \
                  stays normal"
            .into(),
        remedy: Remedy::Command("disk list".into()),
    });
}

fn check_slow_in_use(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let disks = disks_where(view, |_, condition| {
        condition.latency.found_slow && !condition.latency.set_aside && condition.manual.is_none()
    });
    if disks.is_empty() {
        return;
    }
    findings.push(HealthFinding {
        code: "SLOW_DISK_IN_USE".into(),
        severity: Severity::Degraded,
        what: format!(
            "too few failure domains are left to avoid slow disks, so writes \
             continue to {}",
            describe_disks(&disks)
        ),
        affects: "writes to these disks are slow; the registry excludes them when \
                  other disks return"
            .into(),
        remedy: Remedy::Command("disk list".into()),
    });
}

fn check_nearly_full(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let disks = disks_where(view, |info, _| {
        info.state != DiskState::Stale
            && info.capacity_bytes > 0
            && FillLevel::from_space(info.capacity_bytes, info.available_bytes) != FillLevel::Roomy
    });
    if disks.is_empty() {
        return;
    }
    findings.push(HealthFinding {
        code: "DISK_NEARLY_FULL".into(),
        severity: Severity::Degraded,
        what: format!(
            "less than 5 % of the space is free on {}",
            describe_disks(&disks)
        ),
        affects:
            "these disks get few new blocks, and none when they are full; reading and deleting work"
                .into(),
        remedy: Remedy::Command("disk list".into()),
    });
}
