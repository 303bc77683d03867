//! The erasure schemes in use determine which failure domains the cluster needs.

use eggs_proto::registry::{
    ProcessReport, ReplaceSchemes, ReportSchemes, SCHEMES_MAX, SchemeInUse, SetDiskState, Severity,
};
use eggs_proto::{DiskState, InvalidArgument, ProcessRole, Refusal, Scheme, StorageClass};
use eggs_registry_state::{
    RegistryCommand, Remedy, SCHEME_AGAIN_MS, SCHEME_KEPT_MS, SchemeNeeds, check_health,
    schemes_need_note,
};

use crate::support::{Registry, blocks, hdd, shard_node};

fn used(class: StorageClass, data: u8, parity: u8) -> SchemeInUse {
    let scheme = Scheme { data, parity };
    SchemeInUse { class, scheme }
}

fn note(in_use: &[SchemeInUse]) -> RegistryCommand {
    RegistryCommand::from(ReportSchemes {
        node: shard_node(0),
        in_use: in_use.to_vec(),
    })
}

fn widest(registry: &Registry) -> Vec<String> {
    let demands = registry.view().demands;
    let text =
        |(class, demand): (StorageClass, SchemeNeeds)| format!("{} on {class}", demand.widest);
    demands.into_iter().map(text).collect()
}

#[test]
fn small_cluster_is_healthy_with_schemes_that_fit() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    for domain in 6..16 {
        for disk_id in [hdd(domain).0, hdd(domain).0 + 1] {
            let disk_id = eggs_proto::DiskId(disk_id);
            let state = DiskState::Decommissioned;
            let command = RegistryCommand::from(SetDiskState { disk_id, state });
            registry.command(&command).unwrap();
        }
    }
    assert_eq!(
        registry.codes(),
        [
            "FAILURE_DOMAINS_BELOW_SCHEME",
            "FAILURE_DOMAINS_BELOW_SCHEME"
        ],
        "it goes by the built-in policies before anything was stored"
    );
    let in_use = [
        used(StorageClass::Hdd, 4, 2),
        used(StorageClass::Flash, 1, 2),
    ];
    registry.command(&note(&in_use)).unwrap();
    assert_eq!(registry.codes(), Vec::<String>::new());
    // And it says so when there is no longer room for that.
    heartbeats.retain(|heartbeat: &ProcessReport| heartbeat.node != blocks(0));
    registry.seconds(9, &heartbeats);
    let codes = registry.codes();
    assert!(
        codes.contains(&"FAILURE_DOMAINS_BELOW_SCHEME".into()),
        "{codes:?}"
    );
}

/// With four domains left, 2+9 is written degraded, and 4+2 not at all.
#[test]
fn the_scheme_that_cannot_be_written_is_named_before_the_widest() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let hdd = StorageClass::Hdd;
    registry.command(&note(&[used(hdd, 2, 9)])).unwrap();
    heartbeats.retain(|heartbeat: &ProcessReport| {
        heartbeat.node.role() != ProcessRole::Blocks || heartbeat.node.index() < 4
    });
    registry.seconds(9, &heartbeats);
    let reported = |registry: &Registry| {
        let found = check_health(&registry.view()).findings.into_iter();
        let about = |code: &String| code == "FAILURE_DOMAINS_BELOW_SCHEME";
        let mut found = found.filter(|finding| about(&finding.code));
        found.next().map(|finding| (finding.severity, finding.what))
    };
    let (severity, what) = reported(&registry).unwrap();
    assert_eq!(severity, Severity::Degraded);
    assert_eq!(
        what,
        "4 failure domains accept HDD blocks; 2+9 needs 11 for full redundancy, and at least 3"
    );
    registry.command(&note(&[used(hdd, 4, 2)])).unwrap();
    let (severity, what) = reported(&registry).unwrap();
    assert_eq!(severity, Severity::Down);
    assert_eq!(
        what,
        "4 failure domains accept HDD blocks; 4+2 needs 6 for full redundancy, and at least 5"
    );
}

#[test]
fn full_disks_are_reported_even_in_an_unused_class() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    registry
        .command(&note(&[used(StorageClass::Hdd, 4, 2)]))
        .unwrap();
    for heartbeat in &mut heartbeats {
        for report in &mut heartbeat.disks {
            if !report.disk_id.0.is_multiple_of(2) {
                report.available_bytes = 0;
            }
        }
    }
    registry.seconds(2, &heartbeats);
    let codes = registry.codes();
    assert!(codes.contains(&"CLUSTER_FULL".into()), "{codes:?}");
}

/// The registry fences the failing disks of two failure domains while 4+2 is in use, and of four
/// with 10+4.
#[test]
fn reports_of_errors_are_honoured_as_far_as_the_parity_in_use_goes() {
    for (data, parity, expected) in [(10, 4, 4), (4, 2, 2), (1, 1, 1)] {
        let (mut registry, mut heartbeats) = Registry::healthy();
        registry
            .command(&note(&[used(StorageClass::Hdd, data, parity)]))
            .unwrap();
        for heartbeat in &mut heartbeats {
            for report in &mut heartbeat.disks {
                report.fenced = report.disk_id.0.is_multiple_of(2) && report.disk_id.0 < 16;
            }
        }
        registry.seconds(3, &heartbeats);
        let view = registry.view();
        let states = view.map.disks.iter().map(|info| info.state);
        let out = states.filter(|state| *state == DiskState::NoWrite);
        assert_eq!(out.count(), expected, "{data}+{parity}");
    }
}

#[test]
fn unused_schemes_expire_unless_none_is_in_use() {
    let (mut registry, _) = Registry::healthy();
    let (wide, narrow) = (
        used(StorageClass::Hdd, 16, 4),
        used(StorageClass::Hdd, 4, 2),
    );
    registry.command(&note(&[wide, narrow])).unwrap();
    assert_eq!(widest(&registry), ["16+4 on HDD"]);
    registry.clock += SCHEME_KEPT_MS / 2;
    registry.command(&note(&[narrow])).unwrap();
    registry.clock += SCHEME_KEPT_MS / 2;
    registry.command(&note(&[])).unwrap();
    assert_eq!(widest(&registry), ["16+4 on HDD"]);
    registry.command(&note(&[narrow])).unwrap();
    assert_eq!(widest(&registry), ["4+2 on HDD"]);
    registry.clock += 10 * SCHEME_KEPT_MS;
    registry.observe(1000, Vec::new());
    assert_eq!(widest(&registry), ["4+2 on HDD"]);
}

/// An operator who mends the policy of a small cluster does not wait for the old scheme to expire.
#[test]
fn root_policy_replaces_earlier_schemes() {
    let (mut registry, _) = Registry::healthy();
    let (wide, narrow) = (
        used(StorageClass::Hdd, 16, 4),
        used(StorageClass::Hdd, 4, 2),
    );
    registry.command(&note(&[wide])).unwrap();
    assert!(!registry.codes().is_empty());
    let replace = |in_use: &[SchemeInUse]| {
        RegistryCommand::from(ReplaceSchemes(ReportSchemes {
            node: shard_node(0),
            in_use: in_use.to_vec(),
        }))
    };
    registry.command(&replace(&[narrow])).unwrap();
    assert_eq!(widest(&registry), ["4+2 on HDD"]);
    assert_eq!(registry.codes(), Vec::<String>::new());
    registry.command(&replace(&[])).unwrap();
    assert_eq!(widest(&registry), ["4+2 on HDD"]);
}

/// The remedy is a policy for which there are enough domains.
#[test]
fn a_policy_that_fits_is_proposed() {
    for (domains, rows) in [
        (1, "20M=1+0"),
        (3, "20M=1+2"),
        (6, "64K=1+2,20M=4+2"),
        (10, "64K=1+3,20M=7+3"),
    ] {
        let mut registry = Registry::new();
        let heartbeats: Vec<ProcessReport> =
            (0..domains).map(crate::support::blocks_heartbeat).collect();
        for domain in 0..domains {
            registry.register(crate::support::blocks_registration(domain));
        }
        registry.observe(0, heartbeats);
        let findings = check_health(&registry.view()).findings.into_iter();
        let mut remedies = findings
            .filter(|finding| finding.code == "FAILURE_DOMAINS_BELOW_SCHEME")
            .map(|finding| finding.remedy);
        let expected = Remedy::Command(format!("policy set / extent {rows}"));
        assert_eq!(remedies.next(), Some(expected));
    }
}

#[test]
fn recently_reported_schemes_are_no_change() {
    let (mut registry, _) = Registry::healthy();
    let (first, second) = (
        used(StorageClass::Hdd, 4, 2),
        used(StorageClass::Flash, 4, 2),
    );
    let news = |registry: &Registry, in_use: &[SchemeInUse]| {
        schemes_need_note(&registry.store, in_use).unwrap()
    };
    assert!(news(&registry, &[first]));
    registry.command(&note(&[first])).unwrap();
    assert!(!news(&registry, &[first]) && !news(&registry, &[]));
    assert!(news(&registry, &[first, second]));
    registry.observe(SCHEME_AGAIN_MS + 10, Vec::new());
    assert!(news(&registry, &[first]));
}

#[test]
fn invalid_scheme_reports_are_refused() {
    let (mut registry, _) = Registry::healthy();
    let list = Refusal::Invalid(InvalidArgument::List);
    let hdd = StorageClass::Hdd;
    assert_eq!(registry.refusal(&note(&[used(hdd, 0, 2)])), list);
    assert_eq!(registry.refusal(&note(&[used(hdd, 4, 200)])), list);
    let many = vec![used(hdd, 4, 2); SCHEMES_MAX + 1];
    assert_eq!(registry.refusal(&note(&many)), list);
    let stranger = RegistryCommand::from(ReportSchemes {
        node: shard_node(77),
        in_use: vec![used(hdd, 4, 2)],
    });
    assert_eq!(registry.refusal(&stranger), Refusal::NotFound);
    assert_eq!(widest(&registry).len(), 2, "the built-in ones");
}
