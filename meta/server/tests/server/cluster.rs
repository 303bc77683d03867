//! Metadata servers and a registry that only knows them, in one process.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_meta_server::{InitialMembership, RunningServer, ServerConfig, start_cdc, start_shard};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest, EntryName};
use eggs_proto::registry::{
    ConfirmName, GetMap, GetSettings, ListIdentities, RegistryCall, RegistryReply, RegistryRequest,
};
use eggs_proto::settings::ClusterSettings;
use eggs_proto::shard::{
    LookupName, QueryRoute, ShardCall, ShardChange, ShardQuery, ShardReply, ShardRequest,
};
use eggs_proto::upgrade::Admission;
use eggs_proto::{
    CallError, CallResult, ClientIdentity, ClusterMap, Epoch, FeatureLevel, GroupInfo, InodeId,
    IssuedIdentity, MessageKind, Name, NewAttributes, NodeId, NodeInfo, ProcessRole, Quota,
    Refusal, RequestId, ShardId, Time, decode, encode,
};
use eggs_raft::Timing;
use eggs_rpc::{
    Answer, Bulk, Client, ClientLimits, Handler, Peer, Request, Server, ServerLimits, test_cluster,
};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

pub const ATTRIBUTES: NewAttributes = NewAttributes::new(0o644, 1, 1);
/// The client in the ids of all changes.
pub const CLIENT: u64 = 4711;
/// Enough for a busy machine; reached only by failures.
pub const LONG: Duration = Duration::from_secs(60);

struct ServedMap {
    map: ClusterMap,
    identities: Vec<IssuedIdentity>,
    /// Processes that have this map.
    known_to: BTreeSet<SocketAddr>,
}

type SharedMap = Arc<Mutex<ServedMap>>;

/// Knows where everybody is, and whose name is whose.
struct FakeRegistry {
    map: SharedMap,
    claims: Mutex<BTreeMap<NodeId, u64>>,
}

impl FakeRegistry {
    fn claim(&self, node: NodeId, incarnation: u64) -> CallResult<RegistryReply> {
        let mut claims = self.claims.lock();
        if *claims.entry(node).or_insert(incarnation) == incarnation {
            Ok(RegistryReply::Done)
        } else {
            Err(Refusal::Exists.into())
        }
    }
}

impl Handler for FakeRegistry {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        let asked = decode(&request.body).map(|call: RegistryCall| call.request);
        let answer: CallResult<RegistryReply> = match asked {
            _ if request.kind == MessageKind::Authority => Err(CallError::NotHosted),
            Ok(RegistryRequest::GetMap(GetMap { known, .. })) => {
                let mut served = self.map.lock();
                if known == Some(served.map.epoch) {
                    served.known_to.insert(peer.address);
                    Ok(RegistryReply::Unchanged)
                } else {
                    Ok(RegistryReply::Map(served.map.clone()))
                }
            }
            Ok(RegistryRequest::GetKeys(_)) => Ok(RegistryReply::Keys(Vec::new())),
            Ok(RegistryRequest::GetSettings(GetSettings)) => {
                Ok(RegistryReply::Settings(ClusterSettings::default()))
            }
            Ok(RegistryRequest::ListTrackedTrees(_)) => Ok(RegistryReply::TrackedTrees(Vec::new())),
            Ok(RegistryRequest::ListIdentities(ListIdentities)) => {
                let served = self.map.lock();
                Ok(RegistryReply::Identities(served.identities.clone()))
            }
            Ok(
                RegistryRequest::ClaimName(claim)
                | RegistryRequest::ConfirmName(ConfirmName(claim)),
            ) => self.claim(claim.node, claim.incarnation),
            Ok(RegistryRequest::ReportProgram(_)) => Ok(Admission::Admitted.into()),
            Ok(RegistryRequest::Heartbeat(_)) => Ok(RegistryReply::Heard(None)),
            Ok(RegistryRequest::ReportMembers(_)) => Ok(RegistryReply::Members(Vec::new())),
            Ok(_) => Ok(RegistryReply::Done),
            Err(_) => Err(CallError::Malformed),
        };
        Answer {
            body: Bytes::from(encode(&answer)),
            payload: Bulk::default(),
        }
    }
}

pub struct Cluster {
    pub dir: TempDir,
    pub shards: BTreeMap<u32, SocketAddr>,
    pub cdcs: BTreeMap<u32, SocketAddr>,
    registry: SocketAddr,
    map: SharedMap,
    pub running: BTreeMap<NodeId, RunningServer>,
    pub client: Client,
    sequence: u64,
}

impl Cluster {
    /// Starts `shards` and `cdcs` processes.
    pub async fn start(shards: u32, cdcs: u32) -> Self {
        let ports = free_ports((shards + cdcs) as usize);
        let (of_shards, of_cdcs) = ports.split_at(shards as usize);
        let number = |ports: &[SocketAddr]| (0..).zip(ports.iter().copied()).collect();
        let (of_shards, of_cdcs): (BTreeMap<_, _>, BTreeMap<_, _>) =
            (number(of_shards), number(of_cdcs));
        let map = Arc::new(Mutex::new(ServedMap {
            map: map(&of_shards, &of_cdcs),
            identities: Vec::new(),
            known_to: BTreeSet::new(),
        }));
        let registry = serve_registry(map.clone());
        let credentials = test_cluster::named("client");
        let mut cluster = Self {
            dir: tempfile::tempdir().unwrap(),
            shards: of_shards,
            cdcs: of_cdcs,
            registry,
            map,
            running: BTreeMap::new(),
            client: Client::new(credentials, "test", ClientLimits::default()),
            sequence: 0,
        };
        cluster.start_all().await;
        cluster
    }

    pub fn restricted(identity: ClientIdentity) -> Client {
        let credentials = test_cluster::restricted(identity);
        Client::new(credentials, "restricted", ClientLimits::default())
    }

    /// Revokes credentials of an identity, up to this one.
    pub fn revoke(&self, identity: &ClientIdentity) {
        let mut served = self.map.lock();
        served.map.epoch.0 += 1;
        served.identities.push(IssuedIdentity {
            identity: identity.clone(),
            valid_from: identity.serial + 1,
        });
    }

    /// Replaces all quotas, and waits until the servers know them.
    pub async fn set_quotas(&self, quotas: Vec<Quota>) {
        {
            let mut served = self.map.lock();
            served.map.epoch.0 += 1;
            served.map.quotas = quotas;
            served.known_to.clear();
        }
        let known = async {
            while self.map.lock().known_to.len() < self.running.len() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(LONG, known).await.expect("a new map");
    }

    pub async fn start_all(&mut self) {
        let shards: Vec<_> = self.shards.keys().copied().collect();
        for id in shards {
            self.start_one(ProcessRole::Shard, id).await;
        }
        let cdcs: Vec<_> = self.cdcs.keys().copied().collect();
        for id in cdcs {
            self.start_one(ProcessRole::Cdc, id).await;
        }
    }

    pub fn config(&self, role: ProcessRole, id: u32) -> ServerConfig {
        let node = NodeId::new(role, id);
        let peers = match role {
            ProcessRole::Shard => &self.shards,
            _ => &self.cdcs,
        };
        ServerConfig {
            connections_max: None,
            id,
            dir: self.dir.path().join(node.to_string()),
            listen: peers[&id],
            peers: peers.iter().map(|(id, at)| (*id, (*at).into())).collect(),
            beginning: InitialMembership::Founder,
            rebuild_empty_after: None,
            registry: vec![self.registry.into()],
            credentials: test_cluster::named(node),
            http: None,
            block_cache_bytes: 8 << 20,
            check_ms: 300_000,
            timing: Timing::default(),
        }
    }

    pub async fn start_one(&mut self, role: ProcessRole, id: u32) {
        let config = self.config(role, id);
        let running = match role {
            ProcessRole::Shard => start_shard(config).await,
            _ => start_cdc(config).await,
        };
        self.running.insert(NodeId::new(role, id), running.unwrap());
    }

    pub async fn stop_one(&mut self, role: ProcessRole, id: u32) {
        let running = self.running.remove(&NodeId::new(role, id)).unwrap();
        running.stop_token().cancel();
        let end = tokio::time::timeout(LONG, running.finished());
        end.await.expect("a clean stop").unwrap();
    }

    pub async fn stop_all(&mut self) {
        let all: Vec<_> = std::mem::take(&mut self.running).into_values().collect();
        for running in &all {
            running.stop_token().cancel();
        }
        for running in all {
            let end = tokio::time::timeout(LONG, running.finished());
            end.await.expect("a clean stop").unwrap();
        }
    }

    pub fn next_id(&mut self) -> RequestId {
        self.sequence += 1;
        RequestId {
            client: CLIENT,
            sequence: self.sequence,
        }
    }

    /// Asks one process once.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        address: SocketAddr,
        kind: MessageKind,
        body: Vec<u8>,
    ) -> Result<CallResult<T>, eggs_rpc::RpcError> {
        let wait = Duration::from_secs(5);
        let call = self
            .client
            .call(address, kind, wait, body.into(), Bytes::new());
        Ok(decode(&call.await?.body).expect("an answer decodes"))
    }

    /// Asks one process after the other until there is a decision.
    async fn decide<T: DeserializeOwned>(
        &self,
        addresses: &BTreeMap<u32, SocketAddr>,
        kind: MessageKind,
        request: &impl Serialize,
    ) -> Result<T, Refusal> {
        let body = encode(request);
        let all = async {
            for address in addresses.values().cycle() {
                match self.ask::<T>(*address, kind, body.clone()).await {
                    Ok(Ok(reply)) => return Ok(reply),
                    Ok(Err(CallError::Refused(refusal))) => return Err(refusal),
                    Ok(Err(_)) | Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
            unreachable!("a cycle has no end")
        };
        tokio::time::timeout(LONG, all).await.expect("a decision")
    }

    pub async fn change(
        &mut self,
        dir: InodeId,
        change: impl Into<ShardChange>,
    ) -> Result<ShardReply, Refusal> {
        let change = change.into();
        let id = self.next_id();
        let request = ShardRequest::change(id, change);
        self.shard(dir.shard(), request).await
    }

    pub async fn shard(
        &self,
        shard: ShardId,
        request: ShardRequest,
    ) -> Result<ShardReply, Refusal> {
        let call = ShardCall { shard, request };
        self.decide(&self.shards, MessageKind::Shard, &call).await
    }

    pub async fn run(&mut self, operation: CdcOperation) -> Result<CdcReply, Refusal> {
        let id = self.next_id();
        self.run_as(id, operation).await
    }

    pub async fn run_as(
        &self,
        id: RequestId,
        operation: CdcOperation,
    ) -> Result<CdcReply, Refusal> {
        let request = CdcRequest::Run { id, operation };
        self.decide(&self.cdcs, MessageKind::Cdc, &request).await
    }

    pub async fn lookup(&self, entry: &EntryName) -> Result<InodeId, Refusal> {
        let query = ShardQuery::Lookup(LookupName {
            dir: entry.dir,
            name: entry.name.clone(),
        });
        let shard = entry.dir.shard();
        match self
            .shard(shard, ShardRequest::query(QueryRoute::Leader, query))
            .await?
        {
            ShardReply::Dentry(dentry) => Ok(dentry.inode),
            other => panic!("{other:?}"),
        }
    }

    pub async fn mkdir(&mut self, entry: EntryName) -> Result<InodeId, Refusal> {
        let attributes = ATTRIBUTES;
        let operation = CdcOperation::MakeDirectory {
            entry,
            attributes,
            shard: None,
            default_acl: Default::default(),
        };
        match self.run(operation).await? {
            CdcReply::Made(dir) => Ok(dir),
            other => panic!("{other:?}"),
        }
    }
}

pub fn at(dir: InodeId, name: &str) -> EntryName {
    EntryName::new(dir, Name::new(name).unwrap())
}

fn free_ports(count: usize) -> Vec<SocketAddr> {
    // On an address of its own, no other test can take a port before its server starts.
    let own = std::net::Ipv4Addr::from(0x7f40_0000 | std::process::id());
    let bind = |_| std::net::TcpListener::bind((own, 0)).unwrap();
    let held: Vec<_> = (0..count).map(bind).collect();
    held.iter().map(|l| l.local_addr().unwrap()).collect()
}

fn map(shards: &BTreeMap<u32, SocketAddr>, cdcs: &BTreeMap<u32, SocketAddr>) -> ClusterMap {
    let nodes = |role, all: &BTreeMap<u32, SocketAddr>| -> Vec<_> {
        all.iter()
            .map(|(id, address)| NodeInfo {
                node: NodeId::new(role, *id),
                address: address.to_string(),
                last_seen: Time(0),
                started: Time(0),
            })
            .collect()
    };
    let group = |nodes: &[NodeInfo]| GroupInfo {
        replicas: nodes.iter().map(|info| info.node).collect(),
        leader: None,
    };
    let shards = nodes(ProcessRole::Shard, shards);
    let cdcs = nodes(ProcessRole::Cdc, cdcs);
    let mut groups = vec![group(&shards); 256];
    groups.push(group(&cdcs));
    ClusterMap {
        epoch: Epoch(1),
        time: Time(0),
        nodes: [shards, cdcs].concat(),
        disks: Vec::new(),
        groups,
        quotas: Vec::new(),
        level: FeatureLevel::FIRST,
        fill_epoch: eggs_proto::Epoch(0),
    }
}

fn serve_registry(map: SharedMap) -> SocketAddr {
    let claims = Mutex::default();
    let handler = Arc::new(FakeRegistry { map, claims });
    let address = "127.0.0.1:0".parse().unwrap();
    let credentials = test_cluster::named("shuckle0");
    let server = Server::bind(address, credentials, ServerLimits::default(), handler).unwrap();
    let address = server.local_addr();
    tokio::spawn(server.run(CancellationToken::new()));
    address
}
