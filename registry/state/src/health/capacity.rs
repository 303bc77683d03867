//! Checks that the schemes in use have enough failure domains, and that these have space.

use std::collections::BTreeSet;

use eggs_proto::redundancy::Occupancy;
use eggs_proto::registry::{SchemeInUse, Severity};
use eggs_proto::work::WorkKind;
use eggs_proto::{NodeId, ProcessRole, SHARED_DOMAINS, Scheme, StorageClass};

use super::data::resume_or;
use super::disks::{domains_of, silent_node};
use super::{HealthFinding, Remedy};
use crate::{ClassTotals, ClusterTotals, ClusterView, FillLevel, SchemeNeeds};

/// The remedy if the policies of the root directory fit, so that another directory is the cause.
const LIST_POLICIES: &str = "policy list";

const BELOW_SCHEME: &str = "FAILURE_DOMAINS_BELOW_SCHEME";
const FULL: &str = "CLUSTER_FULL";
const NEARLY_FULL: &str = "CLUSTER_NEARLY_FULL";
const REDUCED: &str = "have reduced redundancy until they are repaired";
const FULL_EFFECT: &str =
    "writes fail with ENOSPC; deleted files free their space when their retention ends";
const NEARLY_FULL_EFFECT: &str = "writes will fail with ENOSPC once the disks are full; add disks, \
    or delete files and wait until their retention ends";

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
                        fitting_policy(view, totals)
                    }
                    None => Remedy::Command(LIST_POLICIES.into()),
                };
                check_domains(*class, demand, of_class, remedy, findings);
            }
            None => findings.push(missing_class(*class, root)),
        }
    }
    // This one knows the real form, so it takes the place of those about the same files, and of
    // those that are no worse.
    if let Some(of_root) = check_root_form(view) {
        let plan = view.data.root_policies.plan_largest();
        let own = SchemeInUse::of_rule(plan.scheme, plan.rule()).map(|it| it.scheme);
        let has_harder = demands.values().any(|it| Some(it.hardest) != own);
        findings
            .retain(|it| it.code != BELOW_SCHEME || (has_harder && it.severity > of_root.severity));
        if !findings.iter().any(|it| it.code == BELOW_SCHEME) {
            findings.push(of_root);
        }
    }
    let remedy = || {
        resume_or(
            &view.data,
            WorkKind::Collect,
            Remedy::Command("du /".into()),
        )
    };
    let of_root = check_usable_space(view, remedy);
    let is_told = |code: &str| of_root.as_ref().is_some_and(|it| it.code == code);
    for (class, of_class) in &totals.classes {
        let least = demands
            .get(class)
            .map_or(1, |demand| demand.hardest.blocks_min());
        let finding = check_space(*class, least, of_class, remedy());
        findings.extend(finding.filter(|it| !is_told(&it.code) && !is_told(FULL)));
    }
    findings.extend(of_root);
}

/// Checks that the large files of the root directory get all their blocks. The schemes in use do
/// not tell that if EggsFS chooses them, or if blocks share failure domains.
fn check_root_form(view: &ClusterView) -> Option<HealthFinding> {
    let policies = &view.data.root_policies;
    let plan = policies
        .redundancy
        .as_ref()
        .map(|_| policies.plan_largest())?;
    let places = |class| {
        let disks = view.map.disks.iter();
        let writable = disks.filter(|it| it.class == class && it.state.takes_writes());
        Occupancy::empty(plan.form().spread).count_places(writable, plan.form().disks())
    };
    let (form, class) = (plan.form(), plan.class());
    let healthy = places(class).max(places(class.other()));
    let domains = view
        .map
        .count_domains(|it| it.state.takes_writes(), usize::MAX);
    let (severity, affects) = match plan.interim {
        _ if healthy == form.disks() => return None,
        Some(interim) if healthy < form.blocks_safe() && domains >= interim.blocks_min() => (
            Severity::Degraded,
            "survive one more host, and take more space until the collector gives them their form",
        ),
        Some(_) if healthy < form.blocks_safe() => (Severity::Down, "cannot be written"),
        None if healthy < form.scheme.blocks_min() => (Severity::Down, "cannot be written"),
        Some(_) | None => (Severity::Degraded, REDUCED),
    };
    Some(HealthFinding {
        code: BELOW_SCHEME.into(),
        severity,
        what: format!(
            "{healthy} {class} disks have a place for a block; large files ({form}) need {}",
            form.disks()
        ),
        affects: format!("new large files {affects}"),
        remedy: silent_node(view, class)
            .map_or(Remedy::Command("disk list".into()), Remedy::StartProcess),
    })
}

/// Checks how much still fits under the policies of the root directory.
fn check_usable_space(view: &ClusterView, remedy: impl Fn() -> Remedy) -> Option<HealthFinding> {
    let space = view.data.space;
    let size = space.writable_bytes.saturating_add(space.stored_bytes);
    let is_full = space.writable_bytes < view.data.root_policies.extent_bytes_max();
    // A cluster without any space for the policy lacks failure domains, or has not reported yet.
    let is_known = space.limit.is_some() || space.reserved_bytes > 0 || space.writable_bytes > 0;
    if !is_known
        || (!is_full && FillLevel::from_space(size, space.writable_bytes) == FillLevel::Roomy)
    {
        return None;
    }
    let cause = match space.limit {
        Some(domain) => format!("; {} needs another disk", view.map.name_domain(domain)),
        None if space.reserved_bytes > 0 => "; the free space is kept for repair".to_owned(),
        None => String::new(),
    };
    let (code, severity, left, affects) = match is_full {
        true => (FULL, Severity::Down, "no space", FULL_EFFECT),
        false => (
            NEARLY_FULL,
            Severity::Degraded,
            "less than 5 % of the space",
            NEARLY_FULL_EFFECT,
        ),
    };
    Some(HealthFinding {
        code: code.into(),
        severity,
        what: format!("{left} is left for files with full redundancy{cause}"),
        affects: affects.into(),
        remedy: (space.limit).map_or_else(remedy, |_| Remedy::Command("disk list".into())),
    })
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
fn fitting_policy(view: &ClusterView, totals: &ClusterTotals) -> Remedy {
    let domains = totals.classes.values().map(|class| class.domains_writable);
    let rows = match domains.min().unwrap_or(0) {
        // No policy helps: the state of the disks says more.
        0 => return Remedy::Command("disk list".into()),
        _ if view.map.level.permits(&SHARED_DOMAINS) => {
            return Remedy::Command("policy set / redundancy".into());
        }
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
            (Severity::Degraded, demand.widest, REDUCED)
        };
        let (full, least) = (scheme.blocks(), scheme.blocks_min());
        findings.push(HealthFinding {
            code: BELOW_SCHEME.into(),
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
) -> Option<HealthFinding> {
    let healthy = totals.domains_writable;
    // Disks that are silent have no space to offer, but they are not full.
    let level = FillLevel::from_space(totals.writable_capacity_bytes, totals.available_bytes);
    if healthy >= least && totals.domains_with_space < least {
        return Some(HealthFinding {
            code: FULL.into(),
            severity: Severity::Down,
            what: format!("the {class} disks are full"),
            affects: FULL_EFFECT.into(),
            remedy,
        });
    }
    (healthy > 0 && level == FillLevel::NearlyFull).then(|| HealthFinding {
        code: NEARLY_FULL.into(),
        severity: Severity::Degraded,
        what: format!("the {class} disks have less than 5 % free space"),
        affects: NEARLY_FULL_EFFECT.into(),
        remedy,
    })
}
