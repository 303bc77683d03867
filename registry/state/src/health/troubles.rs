//! Checks what processes and clients report: failing paths and disks, and repair that waits.
//!
//! **Invariant:** the report of a client changes no remedy of another finding.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use eggs_proto::registry::Severity;
use eggs_proto::trouble::{PathFault, RepairWait, Trouble, Witness};
use eggs_proto::{ClusterMap, DiskState, ProcessRole};

use super::paths::{failing_paths, show_paths};
use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let paths = failing_paths(view);
    let of = |fault| Vec::from_iter(paths.iter().filter(|it| it.fault == fault));
    let mut add = |code: &str, what: String, affects: &str, remedy| {
        findings.push(HealthFinding {
            code: code.into(),
            severity: Severity::Degraded,
            what,
            affects: affects.into(),
            remedy,
        });
    };
    if let all @ [first, ..] = &of(PathFault::Cut)[..] {
        let what = format!("no connection reaches {}", show_paths(all));
        let affects = "the path is cut, or that host is off; requests for metadata go through other \
                       servers, and new files may get less redundancy";
        add("PATH_CUT", what, affects, first.remedy());
    }
    if let all @ [first, ..] = &of(PathFault::LosesLargePackets)[..] {
        let what = format!("only small packets reach {}", show_paths(all));
        let affects = "a link on the way has a smaller MTU than its ends; connections there use \
                       small packets, and take longer to open";
        add("PATH_LOSES_LARGE_PACKETS", what, affects, first.remedy());
    }
    if let all @ [first, ..] = &of(PathFault::Slow)[..] {
        let what = format!(
            "the link is many times slower than those of others: {}",
            show_paths(all)
        );
        let affects = "clients avoid its disks if they can; otherwise they wait, or their new \
                       files get less redundancy";
        add("LINK_SLOW", what, affects, first.remedy());
    }
    let (mut disks, mut metadata, mut waits) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut without_new_disk = Vec::new();
    for (witness, trouble) in &view.troubles {
        match (*witness, *trouble) {
            (Witness::Process(node), Trouble::DiskStalls(disk)) => {
                let info = view
                    .map
                    .disk(disk)
                    .filter(|it| it.state != DiskState::Decommissioned);
                disks.extend(
                    info.filter(|it| it.node == node)
                        .map(|_| (node, format!("{disk} of {node}"))),
                );
            }
            (Witness::Process(node), Trouble::MetadataDiskStalls) => metadata.push(node),
            (Witness::Process(node), Trouble::RepairWaits(wait))
                if node.role() == ProcessRole::Gc =>
            {
                waits.insert(wait);
            }
            (Witness::Process(node), Trouble::NewDiskLeftOut) => without_new_disk.push(node),
            (Witness::Client(_), _) | (_, Trouble::Path { .. } | Trouble::RepairWaits(_)) => {}
        }
    }
    let (owners, names): (Vec<_>, Vec<_>) = disks.into_iter().unzip();
    if let Some(&first) = owners.first() {
        let number = show_count(names.len(), "disk", "disks");
        let what = format!(
            "synced writes are slow or hang on {number}: {}",
            show_list(&names)
        );
        add(
            "DISK_STALLS",
            what,
            "clients move their blocks to other disks",
            Remedy::CheckDisks(first),
        );
    }
    if let Some(first) = metadata.first() {
        let what = format!(
            "synced writes are slow or hang on the disk of {}",
            show_list(&metadata)
        );
        let affects = "changes wait in each group whose majority needs such a replica";
        add(
            "METADATA_DISK_STALLS",
            what,
            affects,
            Remedy::CheckDisks(*first),
        );
    }
    if let Some(first) = without_new_disk.first() {
        let what = format!(
            "a new disk cannot be written, or hangs, on {}",
            show_list(&without_new_disk)
        );
        let affects = "the cluster does not use this disk; fix it, and restart its server";
        add("NEW_DISK_UNUSED", what, affects, Remedy::ReadLog(*first));
    }
    if let Some(wait) = waits.first() {
        let (why, remedy) = explain_wait(view, *wait);
        let affects = "files with lost blocks keep their reduced redundancy";
        add(
            "REPAIR_WAITS",
            format!("repair waits, because {why}"),
            affects,
            remedy,
        );
    }
}

fn explain_wait(view: &ClusterView, wait: RepairWait) -> (&'static str, Remedy) {
    let silent = view
        .map
        .disks
        .iter()
        .find(|it| it.state == DiskState::Stale);
    let list = Remedy::Command("disk list".into());
    let bring_back = silent.map(|it| match view.is_up(it.node) {
        true => Remedy::RestoreDisk(it.node, it.disk_id),
        false => Remedy::StartProcess(it.node),
    });
    match wait {
        RepairWait::TooManySilent => (
            "more than a third of the failure domains is silent, which points to the network; if \
             their disks are lost, decommission each of them",
            silent.map_or(list, |it| {
                Remedy::OperatorCommand(format!("disk set {} decommissioned", it.disk_id))
            }),
        ),
        RepairWait::NoDomain => (
            "no working disk may take a further block of the extent; bring the silent disks back, \
             replace them, or add a host",
            bring_back.unwrap_or(list),
        ),
        RepairWait::NoSpace => (
            "the disks that could take the blocks are full; add disks, or delete files",
            list,
        ),
        RepairWait::NoSources => (
            "too few of the other blocks can be read; bring the silent disks back",
            // A disk that is replaced now would take with it the blocks that repair lacks.
            (bring_back.filter(|it| matches!(it, Remedy::StartProcess(_))))
                .unwrap_or(Remedy::Command("gc damaged".into())),
        ),
    }
}

/// Replaces the advice to start a process that runs, or whose host does not answer at all.
pub fn correct_remedies(
    findings: &mut [HealthFinding],
    troubles: &[(Witness, Trouble)],
    map: &ClusterMap,
) {
    for finding in findings {
        let silent = match &finding.remedy {
            Remedy::StartProcess(node) => *node,
            Remedy::RestoreQuorum(nodes) if nodes.len() == 1 => nodes[0],
            _starts_nothing => continue,
        };
        let reports = troubles.iter().filter_map(|it| match *it {
            (Witness::Process(witness), Trouble::Path { to, fault })
                if to.place() == silent.place() && fault != PathFault::Slow =>
            {
                Some((fault, witness))
            }
            _about_others => None,
        });
        let Some((fault, witness)) = reports.max() else {
            continue;
        };
        let from = map
            .node(witness)
            .and_then(|it| Some(it.address.parse::<SocketAddr>().ok()?.ip()));
        let check_path = Remedy::CheckPath { from, to: silent };
        let (note, remedy) = match fault {
            PathFault::Cut => (
                "does not answer at all: its host is off, or a path is cut",
                check_path,
            ),
            PathFault::LosesLargePackets => ("runs, but large packets get lost", check_path),
            PathFault::Hangs => ("runs, but does not answer", Remedy::LookAtHung(silent)),
            PathFault::Unheard | PathFault::Slow => ("runs and answers", Remedy::ReadLog(silent)),
        };
        finding.what = format!("{}; {silent} {note}", finding.what);
        // A host that is lost for good looks like one that is cut off.
        if matches!(
            (&finding.remedy, &remedy),
            (Remedy::RestoreQuorum(_), Remedy::CheckPath { .. })
        ) {
            finding.affects += "; if the hosts are lost for good, see `eggscli meta recover`";
        }
        finding.remedy = remedy;
    }
}
