//! Checks that the schemes in use have enough failure domains, and that these have space.

use std::collections::BTreeSet;

use eggs_proto::registry::{SchemeInUse, Severity};
use eggs_proto::work::WorkKind;
use eggs_proto::{NodeId, ProcessRole, Scheme, StorageClass};

use super::data::resume_or;
use super::disks::{domains_of, silent_node};
use super::{HealthFinding, Remedy};
use crate::{ClassTotals, ClusterTotals, ClusterView, FillLevel, SchemeNeeds};

/// The remedy if the policies of the root directory fit, so that another directory is the cause.
const LIST_POLICIES: &str = "policy list";

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let (totals, demands) = (&ClusterTotals::from_map(&view.map), &view.demands);
    if totals.classes.is_empty() {
        findings.push(HealthFinding {
            code: "NO_DISKS".into(),
            severity: Severity::Down,
            what: "no disk has registered".into(),
            affects: "no file that is larger than a few KiB can be written".into(),
            remedy: Remedy::StartProcess(NodeId::new(ProcessRole::Blocks, 0)),
        });
        return;
    }
    let root = &view.data.root_schemes;
    for (class, demand) in demands {
        match totals.classes.get(class) {
            Some(of_class) => {
                let is_too_wide = |scheme: Scheme| scheme.blocks() > of_class.domains_writable;
                let remedy = || match silent_node(view, *class) {
                    Some(node) => Remedy::StartProcess(node),
                    // There are enough, and some take no writes.
                    None if domains_of(view, *class) >= demand.widest.blocks() => {
                        Remedy::Command("disk list".into())
                    }
                    None if root.iter().any(|used| is_too_wide(used.scheme)) => {
                        fitting_policy(totals)
                    }
                    None => Remedy::Command(LIST_POLICIES.into()),
                };
                check_domains(*class, demand, of_class, remedy, findings);
            }
            None => findings.push(missing_class(*class, root)),
        }
    }
    for (class, of_class) in &totals.classes {
        let least = demands
            .get(class)
            .map_or(1, |demand| demand.hardest.blocks_min());
        let remedy = resume_or(
            &view.data,
            WorkKind::Collect,
            Remedy::Command("du /".into()),
        );
        check_space(*class, least, of_class, remedy, findings);
    }
}

fn missing_class(class: StorageClass, root: &BTreeSet<SchemeInUse>) -> HealthFinding {
    let flash_max = match class {
        StorageClass::Hdd => "1T",
        StorageClass::Flash => "0",
    };
    HealthFinding {
        code: "STORAGE_CLASS_MISSING".into(),
        severity: Severity::Degraded,
        what: format!("no {class} disk has registered"),
        affects: format!(
            "files that a policy puts on {class} use another storage class or \
             are refused; add such a disk, or change the policy"
        ),
        remedy: if root.iter().any(|used| used.class == class) {
            Remedy::Command(format!("policy set / class {flash_max}"))
        } else {
            Remedy::Command(LIST_POLICIES.into())
        },
    }
}

/// The command that sets the safest scheme for which every class has enough failure domains.
fn fitting_policy(totals: &ClusterTotals) -> Remedy {
    let domains = totals.classes.values().map(|class| class.domains_writable);
    let rows = match domains.min().unwrap_or(0) {
        // No policy helps: the state of the disks says more.
        0 => return Remedy::Command("disk list".into()),
        few @ 1..=3 => format!("20M=1+{}", few - 1),
        some @ 4..=9 => format!("64K=1+2,20M={}+2", some - 2),
        more @ 10..=13 => format!("64K=1+3,20M={}+3", more - 3),
        _ => "64K=1+4,1M=4+4,20M=10+4".into(),
    };
    Remedy::Command(format!("policy set / extent {rows}"))
}

fn check_domains(
    class: StorageClass,
    demand: &SchemeNeeds,
    totals: &ClassTotals,
    remedy: impl Fn() -> Remedy,
    findings: &mut Vec<HealthFinding>,
) {
    let (full, least) = (demand.widest.blocks(), demand.hardest.blocks_min());
    let healthy = totals.domains_writable;
    if healthy < full {
        let (severity, scheme, affects) = if healthy < least {
            (Severity::Down, demand.hardest, "cannot be written")
        } else {
            (
                Severity::Degraded,
                demand.widest,
                "have reduced redundancy until they are repaired",
            )
        };
        let (full, least) = (scheme.blocks(), scheme.blocks_min());
        findings.push(HealthFinding {
            code: "FAILURE_DOMAINS_BELOW_SCHEME".into(),
            severity,
            what: format!(
                "{healthy} failure domains accept {class} blocks; {scheme} needs \
                 {full} for full redundancy, and at least {least}"
            ),
            affects: format!("new files with the scheme {scheme} on {class} {affects}"),
            remedy: remedy(),
        });
    }
}

/// Checks classes without recent writes, too. A write needs `least` failure domains.
fn check_space(
    class: StorageClass,
    least: usize,
    totals: &ClassTotals,
    remedy: Remedy,
    findings: &mut Vec<HealthFinding>,
) {
    let healthy = totals.domains_writable;
    // Disks that are silent have no space to offer, but they are not full.
    let level = FillLevel::from_space(totals.writable_capacity_bytes, totals.available_bytes);
    if healthy >= least && totals.domains_with_space < least {
        findings.push(HealthFinding {
            code: "CLUSTER_FULL".into(),
            severity: Severity::Down,
            what: format!("the {class} disks are full"),
            affects: "writes fail with ENOSPC; deleted files free their space when their \
                      retention ends"
                .into(),
            remedy,
        });
    } else if healthy > 0 && level == FillLevel::NearlyFull {
        findings.push(HealthFinding {
            code: "CLUSTER_NEARLY_FULL".into(),
            severity: Severity::Degraded,
            what: format!("the {class} disks have less than 5 % free space"),
            affects: "writes will fail with ENOSPC once the disks are full; add disks, or \
                      delete files and wait until their retention ends"
                .into(),
            remedy,
        });
    }
}
