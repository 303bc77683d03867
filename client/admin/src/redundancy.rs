//! Checks an extent policy against the disks of the cluster, before it is set.

use eggs_client::{Client, RunMode};
use eggs_proto::redundancy::{RedundancyPolicy, Topology};
use eggs_proto::{ClusterMap, ExtentPlan, Policy, PolicyKind, PolicySet, SHARED_DOMAINS};

use crate::error::{AdminResult, reject};
use crate::requests::fetch_map;

/// Returns the policy to set. Listed schemes with more blocks than the cluster has failure domains
/// spread over those that it has. Policies of other kinds stay as they are.
///
/// # Errors
/// `Rejected` if files could not be written while a host is down, unless the mode is
/// [`RunMode::Do`]; or if the cluster is too old for the policy.
pub async fn fit_policy(client: &Client, policy: Policy, mode: RunMode) -> AdminResult<Policy> {
    if policy.kind() != PolicyKind::Extent {
        return Ok(policy);
    }
    let map = fetch_map(client).await?;
    if matches!(policy, Policy::Redundancy(_)) && !map.level.permits(&SHARED_DOMAINS) {
        reject!("this policy needs a finished upgrade; see `eggscli meta upgrade status`");
    }
    let advice = match policy {
        Policy::Extent(_) => {
            "`eggscli policy set DIR redundancy` lets EggsFS choose schemes that fit"
        }
        _ => "ask for fewer losses",
    };
    let (policy, objection) = judge_policy(&map, policy);
    match objection.filter(|_| mode == RunMode::Plan) {
        None => Ok(policy),
        Some(objection) => {
            reject!("{objection}; {advice}, or `eggscli policy set --yes` sets this policy anyway")
        }
    }
}

fn judge_policy(map: &ClusterMap, mut policy: Policy) -> (Policy, Option<String>) {
    let topology = Topology::from_map(map);
    let resolve = |policy: &Policy| PolicySet::resolve([policy.clone()], map.level, &topology);
    let present = |plan: ExtentPlan| {
        let class = plan.on_present_class(&topology).class();
        (topology.of_class(class), plan.form(), plan.interim)
    };
    let domains = topology.domains();
    if let Policy::Extent(schemes) = &policy
        && map.level.permits(&SHARED_DOMAINS)
        && (schemes.rows.iter()).any(|row| row.scheme.blocks() > domains)
    {
        let (schemes, domains) = (schemes.clone(), domains as u8);
        let shared = Policy::Redundancy(RedundancyPolicy::Listed { schemes, domains });
        let fits = |plan| {
            let (disks, form, _) = present(plan);
            // Otherwise an extent is safer with one block on each host, and without its last ones.
            let apart = domains.saturating_sub(form.scheme.data);
            let is_as_safe = form.promise().domains >= apart.min(form.scheme.parity);
            disks.can_hold(form) && is_as_safe
        };
        if resolve(&shared).all_plans().all(fits) {
            policy = shared;
        }
    }
    let set = resolve(&policy);
    let is_default = matches!(
        set.redundancy,
        Some(RedundancyPolicy::Survive { losses: None, .. })
    );
    let objection = set.all_plans().filter(|_| !is_default).find_map(|plan| {
        let (disks, form, interim) = present(plan);
        let has = disks.domains();
        if !disks.can_hold(form) {
            let (needed, places) = (form.disks(), disks.places(form.spread.disks_per_domain()));
            return Some(format!(
                "{} needs {needed} disks, and only {places} on the {has} hosts may take its blocks",
                form.scheme
            ));
        }
        // The operator has not asked for hosts, or no policy could help a cluster of one host.
        let may_stop = match set.redundancy {
            Some(RedundancyPolicy::Survive { losses, .. }) => {
                losses.is_none_or(|it| it.domains == 0)
            }
            Some(RedundancyPolicy::Listed { .. }) | None => domains == 1,
        };
        let goes_on = may_stop || interim.is_some() || disks.can_do_without_domain(form);
        (!goes_on).then(|| {
            let words = set.describe_redundancy();
            format!("{form} cannot be written while one of {has} hosts is down ({words})")
        })
    });
    (policy, objection)
}

#[cfg(test)]
mod tests {
    use eggs_proto::redundancy::{Losses, SmallFiles};
    use eggs_proto::{
        DiskId, DiskInfo, DiskState, ExtentPolicy, ExtentRow, FailureDomainId, NodeId, ProcessRole,
        Scheme, StorageClass, Time,
    };

    use super::*;

    fn judge(hosts: u32, policy: Policy) -> (Policy, Option<String>) {
        let disks = (0..hosts * 4).map(|number| DiskInfo {
            disk_id: DiskId(u64::from(number) + 1),
            node: NodeId::new(ProcessRole::Blocks, number / 4),
            domain: FailureDomainId(number / 4),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: 1 << 40,
            available_bytes: 1 << 40,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        });
        let map = ClusterMap {
            disks: disks.collect(),
            level: SHARED_DOMAINS.since,
            ..ClusterMap::default()
        };
        judge_policy(&map, policy)
    }

    fn listed(data: u8, parity: u8) -> Policy {
        let rows = vec![ExtentRow {
            extent_bytes_max: 20 << 20,
            scheme: Scheme { data, parity },
        }];
        Policy::Extent(ExtentPolicy { rows })
    }

    #[test]
    fn a_scheme_that_stops_writes_with_a_host_down_needs_confirmation() {
        for (hosts, data, parity) in [
            (3, 1, 2),
            (3, 1, 0),
            (1, 1, 0),
            (6, 4, 2),
            (3, 7, 5),
            (1, 1, 2),
        ] {
            assert_eq!(judge(hosts, listed(data, parity)).1, None);
        }
        for (hosts, data, parity) in [(3, 2, 1), (2, 1, 1), (0, 1, 0), (3, 10, 4)] {
            assert!(judge(hosts, listed(data, parity)).1.is_some());
        }
    }

    #[test]
    fn a_wide_scheme_shares_the_hosts_unless_that_makes_it_less_safe() {
        let is_shared = |hosts, policy| matches!(judge(hosts, policy).0, Policy::Redundancy(_));
        assert!(is_shared(3, listed(7, 5)) && is_shared(3, listed(2, 2)));
        assert!(!is_shared(3, listed(10, 4)) && !is_shared(13, listed(10, 4)));
    }

    #[test]
    fn losses_that_the_cluster_cannot_survive_need_confirmation() {
        let objection = |domains| {
            let (losses, small_files) = (Some(Losses { domains, disks: 0 }), SmallFiles::Fast);
            judge(
                3,
                Policy::Redundancy(RedundancyPolicy::Survive {
                    losses,
                    small_files,
                }),
            )
            .1
        };
        assert_eq!([objection(1), objection(2)], [None, None]);
        assert!(objection(3).unwrap().contains("needs 4 disks"));
    }
}
