//! The JSON behind the dashboard, in a cluster of 1,000 disks.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use eggs_cluster::{ClusterClient, program_version};
use eggs_proto::activity::{ActivityReport, ClientName, DiskDevice, ProcessDescription, Traffic};
use eggs_proto::registry::{
    DescribeNode, DiskFigures, DiskRegistration, GetMap, Heartbeat, ProcessReport, RegisterNode,
    RegistryReply, ReportProgram, SetDiskState,
};
use eggs_proto::sign_in::DashboardRole;
use eggs_proto::{DiskId, DiskState, NodeId, ProcessRole, StorageClass};
use serde_json::Value;

use crate::sign_in::start_session;
use crate::support::cluster::{registration, report};
use crate::support::{Replicas, TIMEOUT, http};

const HOSTS: u32 = 50;
const DISKS_PER_HOST: u32 = 20;
/// Largest answer of a page.
const ANSWER_BYTES_MAX: usize = 32 << 10;
const CLIENT: &str = "10.30.0.7";

fn disk(host: u32, bay: u32) -> DiskId {
    DiskId(0xd15c_0000_0000_0000 + u64::from(host * 256 + bay))
}

/// Registers and describes a storage host, and sends one heartbeat.
async fn add_host(client: &ClusterClient, host: u32) {
    let node = NodeId::new(ProcessRole::Blocks, host);
    let bays = || (0..DISKS_PER_HOST).map(|bay| (bay, disk(host, bay)));
    let disks = bays().map(|(_, disk_id)| DiskRegistration {
        disk_id,
        ..registration(host, StorageClass::Hdd)
    });
    let program = client.call_registry(
        ReportProgram {
            node,
            program: program_version(),
        },
        TIMEOUT,
    );
    program.await.unwrap();
    let address = format!("10.20.0.{host}:7003");
    let registered = client.call_registry(
        RegisterNode {
            node,
            address,
            groups: vec![],
            disks: disks.collect(),
        },
        TIMEOUT,
    );
    registered.await.unwrap();
    let reports = bays().map(|(_, disk_id)| DiskFigures {
        disk_id,
        ..report(host % 10, StorageClass::Hdd)
    });
    let heartbeat = client.send_heartbeat(
        ProcessReport {
            node,
            leads: vec![],
            disks: reports.collect(),
        },
        TIMEOUT,
    );
    heartbeat.await.unwrap();
    let device = |bay: u32| DiskDevice {
        directory: format!("/srv/eggsfs/disks/{bay}"),
        device: format!("/dev/sd{}", char::from(b'a' + bay as u8)),
        model: "ST20000NM007D".into(),
        serial: format!("ZVT{host:02}X{bay:02}"),
    };
    let describe = DescribeNode {
        node,
        description: ProcessDescription {
            host: format!("store{host}"),
            run: 1,
            disks: bays().map(|(bay, id)| (id, device(bay))).collect(),
        },
    };
    client.call_registry(describe, TIMEOUT).await.unwrap();
}

/// Reports that one client reads a mebibyte a second from a host.
async fn report_load(client: &ClusterClient, host: u32) {
    let traffic = Traffic {
        read_bytes: 10 << 20,
        ..Traffic::default()
    };
    let name = ClientName {
        address: CLIENT.into(),
        program: "eggsfuse".into(),
        identity: Some("team-a".into()),
        uid: None,
    };
    let report = ActivityReport {
        elapsed_ms: 10_000,
        traffic,
        clients: vec![(name, traffic)],
        clients_total: 1,
        ..ActivityReport::default()
    };
    let node = NodeId::new(ProcessRole::Blocks, host);
    let mut request = Heartbeat::from(ProcessReport {
        node,
        leads: vec![],
        disks: vec![],
    });
    request.activity = Some(report.into());
    client.call_registry(request, TIMEOUT).await.unwrap();
}

async fn get(address: SocketAddr, path: &str) -> Value {
    let answer = http::get(address, &format!("/api/v1/{path}")).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    let bytes = answer.body.len();
    assert!(bytes < ANSWER_BYTES_MAX, "{path} has {bytes} bytes");
    let is_private = [CLIENT, "team-a"].map(|name| answer.body.contains(name));
    assert_eq!(is_private, [false; 2], "{path}: {}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

async fn get_when(address: SocketAddr, path: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    let began = Instant::now();
    loop {
        let answer = get(address, path).await;
        if is_so(&answer) {
            return answer;
        }
        assert!(began.elapsed() < TIMEOUT, "{path}: {answer:#}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn get_as(role: DashboardRole, replicas: &Replicas, path: &str) -> http::Answer {
    let (address, cookie) = (replicas.http(0), start_session(replicas, role).await);
    let headers = format!("Cookie: eggs-session={cookie}\r\n");
    http::ask_with(
        address,
        "GET",
        &format!("/api/v1/dashboard/{path}"),
        &headers,
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_disks_make_small_answers_that_survive_a_restart() {
    let mut replicas = Replicas::with_stale_ms(1, 600_000).await;
    let (client, address) = (replicas.client(), replicas.http(0));
    futures::future::join_all((1..=HOSTS).map(|host| add_host(&client, host))).await;
    let reporter = client.clone();
    let load = tokio::spawn(async move {
        loop {
            report_load(&reporter, 1).await;
            report_load(&reporter, 2).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    get_when(address, "events?filter=store50+disks", |page| {
        page["rows"][0].is_object()
    })
    .await;
    let by_hand = client.call_registry(
        SetDiskState {
            disk_id: disk(42, 7),
            state: DiskState::NoWrite,
        },
        TIMEOUT,
    );
    by_hand.await.unwrap();
    lists_lead_to_the_disk_in_trouble(address).await;

    let has_load = |history: &Value| {
        let mut rates = history["series"]["read_bytes"].as_array().unwrap().iter();
        rates.any(|rate| rate.as_f64() == Some(f64::from(2 << 20)))
    };
    get_when(address, "samples?range=hour", has_load).await;
    // This test is a client, too.
    get_when(address, "overview", |overview| overview["clients"] == 2).await;
    let host = get(address, "hosts/10.20.0.2").await;
    assert_eq!(host["host"]["rates"]["read_bytes"], 1 << 20);
    only_operators_see_clients_and_commands(&replicas).await;
    crate::dashboard::keep_pictures(address, "1000", "10.20.0.42").await;

    load.abort();
    replicas.stop_one(0).await;
    replicas.start_one(0).await;
    let address = replicas.http(0);
    assert!(has_load(&get(address, "samples?range=hour").await));
    for list in ["events?filter=ZVT42X07+no-write", "disks?filter=ZVT42X07"] {
        get_when(address, list, |page| page["rows"][0].is_object()).await;
    }
    replicas.stop().await;
}

async fn lists_lead_to_the_disk_in_trouble(address: SocketAddr) {
    let overview = get(address, "overview").await;
    let first = [0, 1].map(|at| &overview["hosts"][at]["state"]);
    assert_eq!(first, ["degraded", "ok"]);
    assert_eq!(overview["hosts"][0]["name"], "store42");
    let disks = get(address, "disks").await;
    assert_eq!(disks["total"], HOSTS * DISKS_PER_HOST);
    assert_eq!(disks["rows"][0]["serial"], "ZVT42X07");
    assert_eq!(disks["rows"][0]["device"], "/dev/sdh");
    assert_eq!(get(address, "disks?page=99999").await["page"], 39);
    for (list, total) in [
        ("disks?host=10.20.0.4", DISKS_PER_HOST),
        ("disks?filter=10.20.0.4+/dev/sdb", 1),
        ("disks?filter=no-write", 1),
        ("disks?filter=nothing", 0),
        ("hosts?filter=zvt17x03", 1),
        // The registry has a host, too.
        ("hosts", HOSTS + 1),
    ] {
        get_when(address, list, |page| page["total"] == total).await;
    }
    let newest = get(address, "events").await;
    let older = get(address, &format!("events?before={}", newest["next"])).await;
    let after_older = older["rows"][0]["number"].as_u64().map(|first| first + 1);
    assert_eq!(after_older, newest["next"].as_u64());
    let unknown = http::get(address, "/api/v1/hosts/10.9.9.9").await;
    assert_eq!(unknown.status, 404);
}

async fn only_operators_see_clients_and_commands(replicas: &Replicas) {
    let address = replicas.http(0);
    let public = get(address, "events?filter=command").await;
    assert_eq!(public["rows"][0]["text"], "set disk state");
    assert_eq!(public["rows"][0]["detail"], "");
    let by_detail = format!("events?filter=command+{}", disk(42, 7));
    assert!(get(address, &by_detail).await["rows"][0].is_null());
    for (path, part) in [("clients", "team-a"), (&by_detail, "test at 127.0.0.1")] {
        let visitor = http::get(address, &format!("/api/v1/dashboard/{path}")).await;
        let user = get_as(DashboardRole::User, replicas, path).await;
        assert_eq!((visitor.status, user.status), (401, 403));
        let operator = get_as(DashboardRole::Operator, replicas, path).await;
        assert!(operator.body.contains(part), "{}", operator.body);
    }
}

#[tokio::test]
async fn map_changes_are_small_and_fill_levels_are_sent_on_request() {
    let replicas = Replicas::start(3).await;
    let client = replicas.client();
    for host in 0..HOSTS + 1 {
        add_host(&client, host).await;
    }
    let changed = disk(7, 3);
    let ask = async |known, known_fills| {
        let request = GetMap {
            known,
            known_fills,
            is_poll: false,
        };
        client.call_registry(request, TIMEOUT).await.unwrap()
    };
    let state = DiskState::NoWrite;
    client.refresh_map(TIMEOUT).await.unwrap();
    let set = SetDiskState {
        disk_id: changed,
        state,
    };
    client.call_registry(set, TIMEOUT).await.unwrap();
    client.refresh_map(TIMEOUT).await.unwrap();
    assert_eq!(client.map().disk(changed).unwrap().state, state);
    assert_eq!(client.map().disks.len(), 1020);

    // Disks become stale meanwhile, because these hosts send no further heartbeats.
    let deadline = Instant::now() + TIMEOUT;
    for percent in (20..90).step_by(2).cycle() {
        let before = client.fetch_map(TIMEOUT).await.unwrap();
        let mut filled = DiskFigures {
            disk_id: changed,
            ..report(7, StorageClass::Hdd)
        };
        filled.available_bytes = filled.capacity_bytes / 100 * percent;
        let node = NodeId::new(ProcessRole::Blocks, 7);
        client
            .send_heartbeat(
                ProcessReport {
                    node,
                    leads: vec![],
                    disks: vec![filled],
                },
                TIMEOUT,
            )
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_millis(300)).await;
        if let RegistryReply::MapChanges(changes) =
            ask(Some(before.epoch), Some(before.fill_epoch)).await
            && ask(Some(before.epoch), None).await == RegistryReply::Unchanged
        {
            assert_eq!(
                Vec::from_iter(changes.disks.iter().map(|it| it.disk_id)),
                [changed]
            );
            assert!(eggs_proto::encode(&changes).len() < 100);
            return;
        }
        assert!(
            Instant::now() < deadline,
            "the fill level is never the only change"
        );
    }
}
