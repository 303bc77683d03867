//! Tests of the client against registries that fail in various ways.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_cluster::{ClusterClient, Condition, GroupError, Member, announce_process};
use eggs_proto::registry::{
    GetHealth, GetMap, Heartbeat, RegistryCall, RegistryReply, RegistryRequest,
};
use eggs_proto::upgrade::Admission;
use eggs_proto::{
    CallError, CallResult, ClusterMap, DiskId, DiskInfo, DiskState, Epoch, FailureDomainId,
    GroupId, MapPart, NodeId, PAGE_DISKS_MAX, ProcessRole, StorageClass, Time, decode, encode,
};
use eggs_rpc::{
    Answer, Bulk, Client, ClientLimits, Handler, Peer, Request, Server, ServerLimits, test_cluster,
};
use tokio_util::sync::CancellationToken;

const LONG: Duration = Duration::from_secs(20);

/// How a registry process of the test behaves.
enum Behaviour {
    PointTo(u32),
    Serve,
    ServePages(ClusterMap),
    Refuse(CallError),
}

struct Fake {
    behaviour: Behaviour,
    epoch: AtomicU64,
    asked: AtomicU64,
    registered: AtomicU64,
    heartbeats: AtomicU64,
}

impl Fake {
    fn new(behaviour: Behaviour) -> Arc<Self> {
        Arc::new(Self {
            behaviour,
            epoch: AtomicU64::new(1),
            asked: AtomicU64::new(0),
            registered: AtomicU64::new(0),
            heartbeats: AtomicU64::new(0),
        })
    }

    fn answer(&self, request: &RegistryRequest) -> CallResult<RegistryReply> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        match &self.behaviour {
            Behaviour::PointTo(index) => {
                let leader = Some(NodeId::new(ProcessRole::Registry, *index));
                return Err(CallError::NotLeader { leader });
            }
            Behaviour::Refuse(error) => return Err(error.clone()),
            Behaviour::Serve => {}
            Behaviour::ServePages(map) => {
                return Ok(match request {
                    RegistryRequest::GetMapPart(MapPart::After { node, disk_id }) => {
                        RegistryReply::MapChanges(map.page_after(*node, *disk_id))
                    }
                    _ => RegistryReply::Map(map.first_page()),
                });
            }
        }
        match request {
            RegistryRequest::GetMap(GetMap { known, .. }) => {
                let epoch = Epoch(self.epoch.load(Ordering::SeqCst));
                Ok(if *known == Some(epoch) {
                    RegistryReply::Unchanged
                } else {
                    RegistryReply::Map(ClusterMap {
                        epoch,
                        time: Time(self.asked.load(Ordering::SeqCst)),
                        ..ClusterMap::default()
                    })
                })
            }
            RegistryRequest::RegisterNode(_) => {
                self.registered.fetch_add(1, Ordering::SeqCst);
                Ok(RegistryReply::Done)
            }
            RegistryRequest::Heartbeat(Heartbeat { report, since, .. }) => {
                assert_eq!(report.leads == [GroupId::CDC], since.is_none());
                self.heartbeats.fetch_add(1, Ordering::SeqCst);
                Ok(RegistryReply::Heard(None))
            }
            RegistryRequest::ReportProgram(_) => Ok(Admission::Admitted.into()),
            _ => Ok(RegistryReply::Done),
        }
    }
}

impl Handler for Fake {
    async fn handle(&self, _peer: &Peer, request: Request) -> Answer {
        let answer = match decode(&request.body).map(|call: RegistryCall| call.request) {
            Ok(request) => self.answer(&request),
            Err(_) => Err(CallError::Malformed),
        };
        Answer {
            body: Bytes::from(encode(&answer)),
            payload: Bulk::default(),
        }
    }
}

fn serve(fake: &Arc<Fake>) -> SocketAddr {
    let address = "127.0.0.1:0".parse().unwrap();
    let limits = ServerLimits::default();
    let server = Server::bind(
        address,
        test_cluster::named("shuckle0"),
        limits,
        fake.clone(),
    )
    .unwrap();
    let address = server.local_addr();
    tokio::spawn(server.run(CancellationToken::new()));
    address
}

/// An address without a listener.
fn nobody() -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap()
}

fn client(addresses: Vec<SocketAddr>) -> ClusterClient {
    let rpc = Client::new(test_cluster::operator(), "test", ClientLimits::default());
    ClusterClient::new(rpc, addresses)
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let all = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(LONG, all).await.expect(what);
}

/// A successor serves at the address of its predecessor, so the hint names its place.
#[tokio::test]
async fn hints_are_followed_past_dead_processes_and_the_leader_is_remembered() {
    let followers = [(); 7].map(|()| Fake::new(Behaviour::PointTo(2_000_007)));
    let leader = Fake::new(Behaviour::Serve);
    let mut addresses: Vec<SocketAddr> = followers.iter().map(serve).collect();
    addresses.extend([serve(&leader), nobody()]);
    const CLIENTS: u64 = 10;
    for _ in 0..CLIENTS {
        let cluster = client(addresses.clone());
        for _ in 0..2 {
            let done = cluster
                .call_registry(RegistryRequest::GetHealth(GetHealth), LONG)
                .await;
            assert_eq!(done, Ok(RegistryReply::Done));
        }
    }
    let asked = followers.iter().map(|one| one.asked.load(Ordering::SeqCst));
    assert!(asked.sum::<u64>() <= CLIENTS);
    assert_eq!(leader.asked.load(Ordering::SeqCst), 2 * CLIENTS);
}

#[tokio::test]
async fn a_final_answer_is_given_at_once_and_silence_ends_by_the_deadline() {
    let refusing = Fake::new(Behaviour::Refuse(CallError::Forbidden));
    let refused = client(vec![serve(&refusing)]).fetch_map(LONG).await;
    assert_eq!(refused, Err(GroupError::Forbidden));
    let silent = client(vec![nobody(), nobody()]);
    let answer = silent.fetch_map(Duration::from_millis(200)).await;
    assert!(matches!(answer, Err(GroupError::Unreachable { .. })));
}

#[tokio::test]
async fn a_map_of_several_pages_arrives_whole() {
    let disk = |number| DiskInfo {
        disk_id: DiskId(number),
        node: NodeId::new(ProcessRole::Blocks, 0),
        domain: FailureDomainId(0),
        class: StorageClass::Hdd,
        state: DiskState::Active,
        capacity_bytes: number,
        available_bytes: 0,
        used_bytes: 0,
        blocks: 0,
        last_seen: Time(0),
    };
    let whole = ClusterMap {
        epoch: Epoch(7),
        disks: (0..2 * PAGE_DISKS_MAX as u64 + 1).map(disk).collect(),
        ..ClusterMap::default()
    };
    let fake = Fake::new(Behaviour::ServePages(whole.clone()));
    let registry = client(vec![serve(&fake)]);
    registry.refresh_map(LONG).await.unwrap();
    assert!(*registry.map() == whole);
}

/// Heartbeats advance the time of the map, but not its epoch.
#[tokio::test]
async fn only_reload_updates_the_time_of_a_known_map() {
    let registry = client(vec![serve(&Fake::new(Behaviour::Serve))]);
    registry.refresh_map(LONG).await.unwrap();
    registry.refresh_map(LONG).await.unwrap();
    assert_eq!(registry.map().time, Time(1));
    registry.reload_map(LONG).await.unwrap();
    assert_eq!(registry.map().time, Time(3));
}

#[tokio::test]
async fn the_map_follows_the_epoch_and_a_member_is_heard_of() {
    let fake = Fake::new(Behaviour::Serve);
    let registry = client(vec![serve(&fake)]);
    let (view, stop) = (registry.clone(), CancellationToken::new());
    let running = tokio::spawn({
        let (view, stop) = (view.clone(), stop.clone());
        async move { view.keep_fresh(stop).await }
    });
    until("the first map", || view.map().epoch == Epoch(1)).await;
    fake.epoch.store(2, Ordering::SeqCst);
    until("the second map", || view.map().epoch == Epoch(2)).await;
    fake.epoch.store(1, Ordering::SeqCst);
    let member = Member {
        location: Default::default(),
        node: NodeId::new(ProcessRole::Cdc, 0),
        address: "127.0.0.1:1".into(),
        groups: Vec::new(),
        disks: Vec::new(),
        devices: Vec::new(),
        http: None,
    };
    let condition = |_| Condition {
        leads: vec![GroupId::CDC],
        ..Condition::default()
    };
    let announcing = tokio::spawn(announce_process(registry, member, condition, stop.clone()));
    until("two heartbeats", || {
        fake.heartbeats.load(Ordering::SeqCst) >= 2
    })
    .await;
    assert_eq!(fake.registered.load(Ordering::SeqCst), 1);
    assert_eq!(view.map().epoch, Epoch(2), "the epoch went back");
    stop.cancel();
    running.await.unwrap();
    announcing.await.unwrap();
}
