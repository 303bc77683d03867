//! Health names failing paths by their witnesses, and advises starting only what has ended.

use eggs_proto::trouble::{PathFault, RepairWait, Trouble, Witness};
use eggs_proto::{NodeId, ProcessRole};
use eggs_registry_state::{Remedy, check_health, failing_paths};

use crate::support::{Registry, blocks, hdd};

const LEADER: Witness = Witness::Process(NodeId::new(ProcessRole::Registry, 0));

fn client(host: u8) -> Witness {
    Witness::Client([192, 0, 2, host].into())
}

fn path(fault: PathFault) -> Trouble {
    Trouble::Path {
        to: blocks(3),
        fault,
    }
}

#[test]
fn one_client_blames_a_path_and_two_blame_a_host() {
    let mut view = Registry::healthy().0.view();
    view.troubles = vec![
        (client(1), path(PathFault::Slow)),
        (client(2), path(PathFault::Slow)),
    ];
    assert_eq!(
        check_health(&view).findings,
        [],
        "only the registry measures"
    );
    view.troubles = vec![(client(1), path(PathFault::Cut))];
    let what = &check_health(&view).findings[0].what;
    assert!(
        what.contains("blocks3") && what.ends_with("from 192.0.2.1"),
        "{what}"
    );
    view.troubles.push((client(2), path(PathFault::Cut)));
    assert!(failing_paths(&view)[0].blames_host());
    for disk in view.map.disks.iter_mut().filter(|it| it.node == blocks(3)) {
        disk.state = eggs_proto::DiskState::Decommissioned;
    }
    assert_eq!(
        failing_paths(&view),
        [],
        "the operator has given the host up"
    );
}

#[test]
fn a_silent_process_is_started_only_if_nothing_says_that_it_runs() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    heartbeats.retain(|it| it.node != blocks(3));
    registry.seconds(30, &heartbeats);
    for (witness, fault, expected) in [
        (client(1), PathFault::Cut, Remedy::StartProcess(blocks(3))),
        (
            LEADER,
            PathFault::Cut,
            Remedy::CheckPath {
                from: Some([127, 0, 0, 1].into()),
                to: blocks(3),
            },
        ),
        (LEADER, PathFault::Hangs, Remedy::LookAtHung(blocks(3))),
        (LEADER, PathFault::Unheard, Remedy::ReadLog(blocks(3))),
    ] {
        let mut view = registry.view();
        view.troubles = vec![(witness, path(fault))];
        let findings = check_health(&view).findings;
        let stale = findings.iter().find(|it| it.code == "DISK_STALE");
        assert_eq!(stale.unwrap().remedy, expected);
    }
}

#[test]
fn a_process_reports_only_its_own_disks_and_work() {
    let mut view = Registry::healthy().0.view();
    let waits = Trouble::RepairWaits(RepairWait::NoSpace);
    let collector = NodeId::new(ProcessRole::Gc, 0);
    for (node, trouble, expected) in [
        (blocks(3), Trouble::DiskStalls(hdd(3)), Some("DISK_STALLS")),
        (blocks(2), Trouble::DiskStalls(hdd(3)), None),
        (blocks(2), Trouble::NewDiskLeftOut, Some("NEW_DISK_UNUSED")),
        (collector, waits, Some("REPAIR_WAITS")),
        (blocks(2), waits, None),
    ] {
        view.troubles = vec![(Witness::Process(node), trouble)];
        let findings = check_health(&view).findings;
        assert_eq!(findings.first().map(|it| it.code.as_str()), expected);
    }
}

#[test]
fn health_names_the_host_that_all_failing_paths_share() {
    let mut view = Registry::healthy().0.view();
    for info in &mut view.map.nodes {
        info.address = format!("10.0.0.{}:7000", info.node.index());
    }
    let shard = |index| NodeId::new(ProcessRole::Shard, index);
    let cut = |to| Trouble::Path {
        to,
        fault: PathFault::Cut,
    };
    let between = |from, to| (Witness::Process(from), cut(to));
    for (troubles, expected) in [
        (
            vec![
                between(shard(0), shard(1)),
                between(shard(2), shard(1)),
                between(shard(2), blocks(1)),
                between(shard(1), shard(0)),
                between(blocks(1), shard(0)),
            ],
            "10.0.0.1 (shard1, blocks1) from 10.0.0.0, 10.0.0.2; the fault is near 10.0.0.1",
        ),
        (
            vec![(client(1), cut(shard(0))), (client(1), cut(shard(1)))],
            "10.0.0.0 (shard0) from 192.0.2.1; 10.0.0.1 (shard1) from 192.0.2.1; the fault is near 192.0.2.1",
        ),
    ] {
        view.troubles = troubles;
        assert_eq!(
            check_health(&view).findings[0].what,
            format!("no connection reaches {expected}")
        );
    }
}
