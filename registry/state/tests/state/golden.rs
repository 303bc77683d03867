//! Pins the stored form of the registry's state.

use eggs_machine::golden::{dump, load};
use eggs_proto::registry::{ReportSchemes, SchemeInUse, SetDiskState};
use eggs_proto::sign_in::{DashboardRole, TokenHash, TokenKind};
use eggs_proto::{DiskState, GroupId, ProcessRole, RequestId, Scheme, StorageClass};
use eggs_registry_state::{RegistryCommand, TokenChange};
use expect_test::expect_file;

use crate::support::{
    Registry, blocks_heartbeat, blocks_registration, hdd, replica_heartbeat, replica_registration,
    replicas,
};

const REQUEST: RequestId = RequestId {
    client: 5,
    sequence: 6,
};

/// A small cluster with a row in every table.
fn everything() -> Registry {
    let mut registry = Registry::new();
    let groups = [GroupId(0), GroupId(7)];
    let mut heartbeats = Vec::new();
    for node in replicas(ProcessRole::Shard) {
        registry.register(replica_registration(node, &groups));
        let leads = if node.index() == 1 { &groups[..] } else { &[] };
        heartbeats.push(replica_heartbeat(node, leads));
    }
    for domain in 0..2 {
        registry.register(blocks_registration(domain));
        heartbeats.push(blocks_heartbeat(domain));
    }
    registry.observe(0, heartbeats.clone());
    registry.seconds(2, &heartbeats);
    let set = RegistryCommand::from(SetDiskState {
        disk_id: hdd(1),
        state: DiskState::NoWrite,
    });
    registry
        .apply(Some(REQUEST), eggs_proto::encode(&set))
        .unwrap();
    let mut full = blocks_heartbeat(0);
    full.disks[0].available_bytes = 0;
    full.disks[1].io_errors = 12;
    registry.observe(1000, vec![full]);
    let note = RegistryCommand::from(ReportSchemes {
        node: replicas(ProcessRole::Shard)[0],
        in_use: vec![SchemeInUse {
            class: StorageClass::Flash,
            scheme: Scheme { data: 4, parity: 2 },
        }],
    });
    registry.command(&note).unwrap();
    registry.command(&crate::events::describe(0, 1)).unwrap();
    registry.command(&crate::events::describe(0, 2)).unwrap();
    let load = RegistryCommand::NoteActivity(Default::default());
    registry.command(&load).unwrap();
    let view = registry.view();
    let mut events = eggs_registry_state::detect_events(&registry.store, &view, &[]).unwrap();
    events.drain(1..events.len() - 1); // those of one process and of one disk
    let events = RegistryCommand::NoteEvents(events);
    registry.command(&events).unwrap();
    let code = RegistryCommand::ChangeTokens(TokenChange::Issue {
        enrolled: eggs_proto::Time(0),
        token: TokenHash::of_token("code"),
        kind: TokenKind::Code(DashboardRole::Operator),
        holder: "operator".into(),
    });
    registry.command(&code).unwrap();
    registry
}

#[test]
fn the_bytes_of_a_state_are_pinned() {
    let registry = everything();
    expect_file!["../../../../golden/form-1/registry.txt"].assert_eq(&dump(&registry.store));
    assert_eq!(load(&dump(&registry.store)), registry.store);
}

#[test]
fn stored_state_loads_and_accepts_commands() {
    let mut new = everything();
    let mut old = everything();
    old.store = load(include_str!("../../../../golden/form-1/registry.txt"));
    for registry in [&mut old, &mut new] {
        // The registry answers a retry from memory, and refuses another command under the same id.
        let before = registry.store.clone();
        registry.apply(Some(REQUEST), b"nonsense".to_vec()).unwrap();
        assert_eq!(registry.store, before);
        registry.register(blocks_registration(2));
        registry.observe(
            1000,
            vec![
                blocks_heartbeat(0),
                blocks_heartbeat(1),
                blocks_heartbeat(2),
            ],
        );
    }
    assert_eq!(old.view(), new.view());
}
