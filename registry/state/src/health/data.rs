//! Checks the data: files that are unreadable or endangered, and writes that shards refuse.

use eggs_proto::damage::RefusedWrite;
use eggs_proto::registry::Severity;
use eggs_proto::work::WorkKind;
use eggs_proto::{PLACEMENT_SLACK_BYTES, SHARD_COUNT};

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::{ClusterView, DataView};

const LIST_FILES: &str = "gc damaged";

/// Runs after the checks of capacity, which explain most refused writes better.
pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let data = &view.data;
    findings.extend(unreadable_finding(data));
    findings.extend(endangered_finding(data));
    findings.extend(unreachable_finding(view));
    findings.extend(scrub_behind(data));
    let is_explained = findings.iter().any(|found| {
        let explains = ["CLUSTER_FULL", "FAILURE_DOMAINS_BELOW_SCHEME"];
        found.severity == Severity::Down && explains.contains(&found.code.as_str())
    });
    let refused = match data.refused.filter(|_| !is_explained) {
        // No other finding says that a host has kept bytes.
        None | Some(RefusedWrite::DisksFailed) if data.has_lost_changes => {
            Some(RefusedWrite::ChangesLost)
        }
        refused => refused,
    };
    findings.extend(refused.map(refused_finding));
}

/// The remedy of a finding that background work ends, unless an operator has paused that work.
pub(super) fn resume_or(data: &DataView, work: WorkKind, otherwise: Remedy) -> Remedy {
    if data.paused.contains(&work) {
        Remedy::OperatorCommand(format!("gc resume {work}"))
    } else {
        otherwise
    }
}

/// `at least 3 files have`.
fn files_have(data: &DataView, number: u64) -> String {
    let number = usize::try_from(number).unwrap_or(usize::MAX);
    let least = if data.status.is_partial {
        "at least "
    } else {
        ""
    };
    format!("{least}{}", show_count(number, "file has", "files have"))
}

fn unreadable_finding(data: &DataView) -> Option<HealthFinding> {
    let number = Some(data.status.unreadable).filter(|number| *number > 0)?;
    Some(HealthFinding {
        code: "FILES_UNREADABLE".into(),
        severity: Severity::Down,
        what: format!(
            "{} lost more blocks than parity can replace",
            files_have(data, number)
        ),
        affects: "reads of damaged files fail; unless their disks return, replace or \
                  delete the files"
            .into(),
        remedy: Remedy::Command(LIST_FILES.into()),
    })
}

fn endangered_finding(data: &DataView) -> Option<HealthFinding> {
    let what = match (data.status.endangered, data.uncounted_shards) {
        (0, 0) if data.has_degraded_write => "a file was just written with missing blocks".into(),
        (0, 0) => return None,
        (0, shards) => format!(
            "a disk with blocks is lost, and no collector has counted its files \
             in {shards} of {SHARD_COUNT} shards"
        ),
        (number, _) => format!(
            "{} less redundancy than the erasure scheme promises",
            files_have(data, number)
        ),
    };
    Some(HealthFinding {
        code: "FILES_ENDANGERED".into(),
        severity: Severity::Degraded,
        what,
        affects: "these files survive fewer further losses until the collector has \
                  repaired them"
            .into(),
        remedy: resume_or(data, WorkKind::Repair, Remedy::Command(LIST_FILES.into())),
    })
}

fn scrub_behind(data: &DataView) -> Option<HealthFinding> {
    let hours = data.scrub_overdue_ms? / 3_600_000;
    Some(HealthFinding {
        code: "SCRUB_BEHIND".into(),
        severity: Severity::Degraded,
        what: format!(
            "the scrub has not verified some files for {hours} hours, which is \
             more than two of its periods"
        ),
        affects: "damage may stay unnoticed until parity cannot repair it; raise the \
                  limit of the scrub, or add collectors"
            .into(),
        remedy: resume_or(data, WorkKind::Scrub, Remedy::Command("gc status".into())),
    })
}

/// Heartbeats do not prove that a server can be reached: its address may be wrong, or blocked.
fn unreachable_finding(view: &ClusterView) -> Option<HealthFinding> {
    let mut nodes = view.data.unreachable.clone();
    nodes.retain(|node| view.is_up(*node));
    let first = view.map.node(*nodes.first()?)?;
    Some(HealthFinding {
        code: "SERVER_UNREACHABLE".into(),
        severity: Severity::Degraded,
        what: format!(
            "{} heartbeats, but the collector gets no response: {}",
            show_count(nodes.len(), "process sends", "processes send"),
            show_list(&nodes)
        ),
        affects: format!(
            "clients may not reach its blocks; check that {} is its address, and \
             the firewall",
            first.address
        ),
        remedy: Remedy::ReadLog(first.node),
    })
}

fn refused_finding(cause: RefusedWrite) -> HealthFinding {
    let (severity, what, affects) = match cause {
        RefusedWrite::NoRoom {
            scheme,
            block_bytes,
        } => (
            Severity::Down,
            format!(
                "a file with the scheme {scheme} needs {} failure domains with a \
                 disk that has {} MiB free, and there are fewer",
                scheme.blocks_min(),
                block_bytes
                    .saturating_add(PLACEMENT_SLACK_BYTES)
                    .div_ceil(1 << 20)
            ),
            "writes of such files fail with ENOSPC; add disks, or delete files",
        ),
        RefusedWrite::ChangesLost => (
            Severity::Degraded,
            "a mount could not store changes that it had accepted".into(),
            "its log names the files and directories, and where it has kept their bytes",
        ),
        // The cause may lie with one client, so this is no proof that the cluster is down.
        RefusedWrite::DisksFailed => (
            Severity::Degraded,
            "disks that have space refused the blocks of a writer, or did not \
             answer it"
                .into(),
            "such writes get less redundancy, wait, or fail with ENOSPC; the \
             writer's log says why",
        ),
    };
    let remedy = match cause {
        RefusedWrite::ChangesLost => Remedy::Command("policy list".into()),
        RefusedWrite::NoRoom { .. } | RefusedWrite::DisksFailed => {
            Remedy::Command("disk list".into())
        }
    };
    HealthFinding {
        code: "WRITES_REFUSED".into(),
        severity,
        what,
        affects: affects.into(),
        remedy,
    }
}
