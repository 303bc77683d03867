//! The wire protocol of one replica: registering, heartbeats, the map, permissions.

use eggs_cluster::GroupError;
use eggs_proto::registry::{
    GetHealth, GetMap, HealthReport, ProcessReport, RegisterNode, ReportProgram, SetDiskState,
    Severity,
};
use eggs_proto::{DiskState, NodeId, ProcessRole, Refusal, StorageClass};
use eggs_rpc::test_cluster;

use crate::support::cluster::{blocks, disk};
use crate::support::{self, CALL, Replicas};

fn refusal(result: Result<impl std::fmt::Debug, GroupError>) -> Refusal {
    match result {
        Err(GroupError::Refused(refusal)) => refusal,
        Err(GroupError::Forbidden) => Refusal::Forbidden,
        other => panic!("not refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_registers_reports_falls_silent_and_comes_back() {
    let replicas = Replicas::with_stale_ms(1, 1500).await;
    let client = replicas.client();
    let (member, condition) = blocks(3);
    let hdd = disk(3, StorageClass::Hdd);
    let heartbeat = || {
        client.send_heartbeat(
            ProcessReport {
                node: member.node,
                leads: vec![],
                disks: condition.disks.clone(),
            },
            CALL,
        )
    };
    let state = async || {
        let map = client.fetch_map(CALL).await.unwrap();
        map.disk(hdd)
            .map(|info| (info.state, info.capacity_bytes, map.epoch))
    };
    let wait_for = async |wanted: DiskState| {
        let start = std::time::Instant::now();
        while state().await.unwrap().0 != wanted {
            assert!(start.elapsed() < support::TIMEOUT, "never {wanted:?}");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };

    let unknown = refusal(heartbeat().await);
    assert_eq!(unknown, (Refusal::NotFound), "register first");
    let disks = member.disks.clone();
    client
        .call_registry(
            ReportProgram {
                node: member.node,
                program: eggs_cluster::program_version(),
            },
            CALL,
        )
        .await
        .unwrap();
    client
        .call_registry(
            RegisterNode {
                node: member.node,
                address: member.address.clone(),
                groups: vec![],
                disks,
            },
            CALL,
        )
        .await
        .unwrap();
    assert_eq!(state().await.unwrap().1, 0);
    heartbeat().await.unwrap();
    replicas
        .status_when(0, "capacity is reported", |status| {
            status["totals"]["capacity_bytes"].as_u64().unwrap() > 0
        })
        .await;
    let (now, capacity, epoch) = state().await.unwrap();
    assert_eq!((now, capacity), (DiskState::Active, 8_000_000_000_000));
    assert_eq!(
        client
            .call_registry(
                GetMap {
                    known: Some(epoch),
                    known_fills: None,
                    is_poll: false
                },
                CALL
            )
            .await
            .unwrap(),
        eggs_proto::registry::RegistryReply::Unchanged,
        "unchanged"
    );

    wait_for(DiskState::Stale).await;
    let HealthReport { severity, findings } = client.call_registry(GetHealth, CALL).await.unwrap();
    assert_eq!(severity, Severity::Down);
    assert!(findings.iter().any(|finding| finding.code == "DISK_STALE"));
    heartbeat().await.unwrap();
    wait_for(DiskState::Active).await;
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_see_the_map_and_never_a_key() {
    let replicas = Replicas::start(1).await;
    let server = replicas.client();
    let (member, condition) = blocks(1);
    let register = RegisterNode {
        node: member.node,
        address: member.address.clone(),
        groups: vec![],
        disks: member.disks.clone(),
    };
    let client = replicas.client_as(test_cluster::named("client"));
    assert_eq!(
        refusal(client.call_registry(register.clone(), CALL).await),
        Refusal::Forbidden
    );
    server
        .call_registry(
            ReportProgram {
                node: member.node,
                program: eggs_cluster::program_version(),
            },
            CALL,
        )
        .await
        .unwrap();
    server.call_registry(register.clone(), CALL).await.unwrap();
    server.call_registry(register, CALL).await.unwrap();
    let heartbeat = client.send_heartbeat(
        ProcessReport {
            node: member.node,
            leads: vec![],
            disks: condition.disks,
        },
        CALL,
    );
    assert_eq!(refusal(heartbeat.await), Refusal::Forbidden);
    let map = client.fetch_map(CALL).await.unwrap();
    let disks: Vec<_> = map.disks.iter().map(|info| info.disk_id).collect();
    assert_eq!(
        refusal(client.fetch_keys(&disks, CALL).await),
        Refusal::Forbidden
    );
    assert_eq!(server.fetch_keys(&disks, CALL).await.unwrap().len(), 2);

    let hdd = disk(1, StorageClass::Hdd);
    let by_client = client.call_registry(
        SetDiskState {
            disk_id: hdd,
            state: DiskState::NoWrite,
        },
        CALL,
    );
    assert_eq!(refusal(by_client.await), Refusal::Forbidden);
    server
        .call_registry(
            SetDiskState {
                disk_id: hdd,
                state: DiskState::NoWrite,
            },
            CALL,
        )
        .await
        .unwrap();
    let map = client.fetch_map(CALL).await.unwrap();
    assert_eq!(map.disk(hdd).unwrap().state, DiskState::NoWrite);
    let nonsense = server.call_registry(
        SetDiskState {
            disk_id: hdd,
            state: DiskState::Stale,
        },
        CALL,
    );
    assert!(matches!(refusal(nonsense.await), Refusal::Invalid(_)));
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_registry_registers_itself_and_remembers() {
    let mut replicas = Replicas::start(1).await;
    let own = NodeId::new(ProcessRole::Registry, 0);
    let has_registry = |status: &serde_json::Value| {
        status["groups"][257]["leader"] == "shuckle0" && status["nodes"][0]["node"] == "shuckle0"
    };
    replicas
        .status_when(0, "it registers itself", has_registry)
        .await;
    let client = replicas.client();
    let (member, _) = blocks(1);
    client
        .call_registry(
            ReportProgram {
                node: member.node,
                program: eggs_cluster::program_version(),
            },
            CALL,
        )
        .await
        .unwrap();
    client
        .call_registry(
            RegisterNode {
                node: member.node,
                address: member.address,
                groups: vec![],
                disks: member.disks,
            },
            CALL,
        )
        .await
        .unwrap();
    let before = client.fetch_map(CALL).await.unwrap();
    assert!(before.node(own).is_some());
    replicas.stop_one(0).await;
    replicas.start_one(0).await;
    let after = client.fetch_map(support::TIMEOUT).await.unwrap();
    assert_eq!(after.disks, before.disks);
    assert!(after.epoch >= before.epoch);
    replicas.stop().await;
}
