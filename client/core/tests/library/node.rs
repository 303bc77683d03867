//! A process of the cluster, which answers according to its role.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_fixture::{MemoryCluster, ShardAnswer};
use eggs_proto::cdc::CdcRequest;
use eggs_proto::registry::{
    GetHealth, GetMap, HealthReport, RegistryCall, RegistryReply, RegistryRequest, Severity,
};
use eggs_proto::shard::{QueryRoute, ShardCall, ShardChange, ShardQuery, ShardReply, ShardRequest};
use eggs_proto::{
    CallError, CallResult, ClusterMap, MessageKind, NodeId, ProcessRole, RequestId, ShardId,
    decode, encode,
};
use eggs_rpc::{Answer, Credentials, Handler, Peer, PeerRole, Request, Server, ServerLimits};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::blocks::Blocks;

/// State that all processes share.
#[derive(Default)]
pub struct World {
    pub metadata: Mutex<MemoryCluster>,
    pub blocks: Blocks,
    /// Number of the shard process that leads every shard.
    pub leader: AtomicUsize,
    /// Drops one in this many replies to changes, after making the change; 0 drops none.
    pub lose_one_in: AtomicU64,
    pub changes: AtomicU64,
    /// Names of all queries and changes that shards received.
    pub asked: Mutex<Vec<String>>,
    /// Shard processes answer after this time.
    pub delay: Mutex<Duration>,
}

impl World {
    fn lock_now(&self) -> MutexGuard<'_, MemoryCluster> {
        let mut metadata = self.metadata.lock();
        metadata.now = eggs_rpc::clock::wall();
        metadata
    }

    pub fn map(&self) -> MappedMutexGuard<'_, ClusterMap> {
        MutexGuard::map(self.metadata.lock(), |it| &mut it.map)
    }

    pub fn query(&self, shard: ShardId, origin: PeerRole, asked: &ShardQuery) -> ShardAnswer {
        let metadata = self.lock_now();
        metadata.answer_query(shard, origin, metadata.now, asked)
    }

    pub fn change(
        &self,
        shard: ShardId,
        origin: PeerRole,
        id: Option<RequestId>,
        change: ShardChange,
    ) -> ShardAnswer {
        self.lock_now().apply_change(shard, origin, id, change)
    }
}

#[derive(Clone)]
pub struct Node {
    pub node: NodeId,
    pub world: Arc<World>,
}

pub struct Running {
    pub address: SocketAddr,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Node {
    pub fn start(self, credentials: Credentials) -> Running {
        let limits = ServerLimits {
            stop_ms: 0,
            ..ServerLimits::default()
        };
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let server = Server::bind(any, credentials, limits, Arc::new(self)).unwrap();
        let address = server.local_addr();
        let stop = CancellationToken::new();
        let task = tokio::spawn(server.run(stop.clone()));
        Running {
            address,
            stop,
            task,
        }
    }

    async fn shard(
        &self,
        role: PeerRole,
        call: ShardCall,
    ) -> CallResult<eggs_proto::shard::ShardReply> {
        let world = &self.world;
        let delay = *world.delay.lock();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        let leader = world.leader.load(Ordering::SeqCst);
        let anybody = matches!(
            call.request,
            ShardRequest::Query {
                route: QueryRoute::AnyReplica,
                ..
            }
        );
        if self.node.index() as usize != leader && !anybody {
            let leader = Some(NodeId::new(ProcessRole::Shard, leader as u32));
            return Err(CallError::NotLeader { leader });
        }
        world.asked.lock().push(call.request.kind().to_owned());
        match call.request {
            ShardRequest::Query { query, .. } => {
                Ok(world.query(call.shard, PeerRole::Client, &query)?)
            }
            ShardRequest::ReadLog(_) => Ok(ShardReply::Done),
            ShardRequest::QuietShards => Ok(ShardReply::Quiet(Vec::new())),
            ShardRequest::Leases(_) | ShardRequest::Lease(_) => Ok(ShardReply::Leased(None)),
            ShardRequest::Quotas(_) => Ok(ShardReply::Quotas(Vec::new())),
            ShardRequest::AwaitRecall(_) => Err(CallError::Unavailable(
                "no leader recalls drafts here".into(),
            )),
            ShardRequest::Change { id, change, .. } => {
                let answer = world.change(call.shard, role, Some(id), change);
                self.maybe_lose()?;
                Ok(answer?)
            }
        }
    }

    fn maybe_lose(&self) -> Result<(), CallError> {
        let count = self.world.changes.fetch_add(1, Ordering::Relaxed);
        let one_in = self.world.lose_one_in.load(Ordering::Relaxed);
        if one_in > 0 && count.is_multiple_of(one_in) {
            return Err(CallError::Unavailable("the answer was lost".into()));
        }
        Ok(())
    }

    fn cdc(&self, request: CdcRequest) -> CallResult<eggs_proto::cdc::CdcReply> {
        let mut metadata = self.world.lock_now();
        let CdcRequest::Run { id, operation } = request else {
            return Ok(eggs_proto::cdc::CdcReply::Status(
                eggs_cdc::status(&metadata.cdc).unwrap(),
            ));
        };
        let outcome = metadata.run_transaction(id, operation);
        self.maybe_lose()?;
        outcome.into_answer()
    }

    fn registry(&self, request: &RegistryRequest) -> CallResult<RegistryReply> {
        let map = self.world.map().clone();
        match request {
            RegistryRequest::GetMap(GetMap { known, .. }) if *known == Some(map.epoch) => {
                Ok(RegistryReply::Unchanged)
            }
            RegistryRequest::GetMap(_) => Ok(RegistryReply::Map(map)),
            RegistryRequest::GetHealth(GetHealth) => Ok(RegistryReply::Health(HealthReport {
                severity: Severity::Ok,
                findings: Vec::new(),
            })),
            RegistryRequest::ReportTroubles(_) => Ok(RegistryReply::Done),
            other => panic!("{other:?}"),
        }
    }
}

impl Handler for Node {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        let mut payload = Bytes::new();
        let body = match request.kind {
            MessageKind::Shard => {
                let call = decode(&request.body).unwrap();
                encode(&self.shard(peer.role, call).await)
            }
            MessageKind::Cdc => encode(&self.cdc(decode(&request.body).unwrap())),
            MessageKind::Registry => {
                encode(&self.registry(&decode::<RegistryCall>(&request.body).unwrap().request))
            }
            MessageKind::Block => {
                let message = decode(&request.body).unwrap();
                let (result, pages) = self.world.blocks.answer(message, request.payload).await;
                payload = pages;
                encode(&result)
            }
            MessageKind::Authority => encode(&CallResult::<()>::Err(CallError::NotHosted)),
            other => panic!("{other:?}"),
        };
        let body = body.into();
        Answer {
            body,
            payload: payload.into(),
        }
    }
}

impl Running {
    /// Closes all connections and accepts no new ones.
    pub async fn kill(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}
