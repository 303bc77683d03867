//! A cluster in this process, and helpers for tests.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::{Client, ClientConfig, ClientError, Published};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{GarbagePage, Replace, ShardReply, VisitGarbage};
use eggs_proto::{
    AttributeChange, ClusterMap, Epoch, FailureDomainId, GroupInfo, InodeId, Name, NewAttributes,
    NodeId, NodeInfo, ProcessRole, ShardId, Time,
};
use eggs_rpc::test_cluster;

use tempfile::TempDir;

use crate::blocks::Blocks;
use crate::node::{Node, Running, World};

pub const NEW: NewAttributes = NewAttributes::new(0o644, 1, 2);

pub struct Cluster {
    pub world: Arc<World>,
    running: HashMap<NodeId, Running>,
    _dir: TempDir,
}

pub fn name(text: &str) -> Name {
    Name::new(text.as_bytes()).unwrap()
}

/// Returns pseudo-random bytes.
pub fn noise(len: usize, seed: u64) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut bytes = Vec::with_capacity(len + 8);
    while bytes.len() < len {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(len);
    bytes
}

impl Cluster {
    /// Starts 1 registry, 3 shard processes, 1 CDC and 16 failure domains.
    pub fn start() -> Self {
        Self::with_domains(16)
    }

    pub fn with_domains(domains: u32) -> Self {
        let memory = std::path::Path::new("/dev/shm"); // avoids the cost of syncs
        let dir = if memory.is_dir() {
            tempfile::tempdir_in(memory).unwrap()
        } else {
            tempfile::tempdir().unwrap()
        };
        let mut blocks = Blocks::default();
        let node = NodeId::new;
        let shard_nodes: Vec<NodeId> = (0..3).map(|i| node(ProcessRole::Shard, i)).collect();
        let group = |replicas: &[NodeId]| GroupInfo {
            replicas: replicas.to_vec(),
            leader: None,
        };
        let mut map = ClusterMap {
            epoch: Epoch(1),
            groups: vec![group(&shard_nodes); 256],
            ..ClusterMap::default()
        };
        let cdc = node(ProcessRole::Cdc, 0);
        map.groups.push(group(&[cdc]));
        let mut nodes = vec![node(ProcessRole::Registry, 0), cdc];
        nodes.extend(&shard_nodes);
        for domain in 0..domains {
            let process = node(ProcessRole::Blocks, domain);
            nodes.push(process);
            let disks = blocks.add(dir.path(), process, FailureDomainId(domain));
            map.disks.extend(disks);
        }
        map.disks.sort_by_key(|info| info.disk_id);
        let disks = blocks.disks.iter();
        let keys = disks
            .map(|(id, (disk, _))| (*id, disk.label().key.clone()))
            .collect();
        let world = Arc::new(World {
            blocks,
            ..World::default()
        });
        *world.map() = map;
        world.metadata.lock().keys = keys;
        let mut cluster = Self {
            world,
            running: HashMap::new(),
            _dir: dir,
        };
        for node in nodes {
            cluster.start_node(node);
        }
        cluster
    }

    /// Starts a process and registers its address.
    pub fn start_node(&mut self, node: NodeId) {
        let world = self.world.clone();
        let running = Node { node, world }.start(test_cluster::named(node));
        let mut map = self.world.map();
        map.nodes.retain(|info| info.node != node);
        map.nodes.push(NodeInfo {
            node,
            address: running.address.to_string(),
            last_seen: Time(0),
            started: Time(0),
        });
        map.nodes.sort_by_key(|info| info.node);
        map.epoch.0 += 1;
        drop(map);
        self.running.insert(node, running);
    }

    pub async fn kill(&mut self, role: ProcessRole, index: u32) {
        let running = self.running.remove(&NodeId::new(role, index)).unwrap();
        running.kill().await;
    }

    /// Returns the names of the requests to shards since the last call.
    pub fn asked(&self) -> Vec<String> {
        std::mem::take(&mut *self.world.asked.lock())
    }

    /// Makes the garbage blocks of a shard unreadable, as if collected. Returns their number.
    pub fn erase_garbage(&self, shard: ShardId) -> usize {
        let (after, limit) = (None, 1000);
        let query = VisitGarbage { after, limit };
        let answer = self.world.query(shard, PeerRole::Server, &query.into());
        let Ok(ShardReply::Garbage(GarbagePage { blocks, .. })) = answer else {
            panic!("the shard lists no garbage");
        };
        let mut erased = self.world.blocks.erased.lock();
        erased.extend(blocks.iter().map(|garbage| garbage.facts.block));
        blocks.len()
    }

    pub async fn client(&self) -> Client {
        self.client_with(|_| {}).await
    }

    /// Returns a client with server credentials, like the collector.
    pub async fn server(&self) -> Client {
        let credentials = test_cluster::operator();
        self.client_with(|config| config.credentials = credentials)
            .await
    }

    pub async fn client_with(&self, adjust: impl FnOnce(&mut ClientConfig)) -> Client {
        self.try_client_with(adjust).await.unwrap()
    }

    pub async fn try_client_with(
        &self,
        adjust: impl FnOnce(&mut ClientConfig),
    ) -> Result<Client, ClientError> {
        let registry = self.running[&NodeId::new(ProcessRole::Registry, 0)].address;
        let credentials = test_cluster::named("client");
        let mut config = ClientConfig::new(vec![registry], credentials, "test");
        adjust(&mut config);
        Client::connect(config).await
    }
}

/// Writes a whole file.
pub async fn put(client: &Client, dir: InodeId, file: &str, bytes: &[u8]) -> Published {
    let mut writer = client.create(dir, NEW, file);
    for part in bytes.chunks(1 << 20) {
        writer.write(part).await.unwrap();
    }
    let change = AttributeChange::default();
    writer
        .publish_as(&name(file), Replace::Files, change)
        .await
        .unwrap()
}

/// Reads a whole file.
pub async fn get(client: &Client, file: InodeId) -> Vec<u8> {
    let reader = client.open(file).await.unwrap();
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < reader.size() {
        let part = reader.read_at(bytes.len() as u64, 300_000).await.unwrap();
        assert!(!part.is_empty());
        bytes.extend_from_slice(&part);
    }
    bytes
}

/// Fails the test if the future takes longer.
pub fn within<T>(seconds: u64, future: impl Future<Output = T>) -> impl Future<Output = T> {
    let timed = tokio::time::timeout(Duration::from_secs(seconds), Box::pin(future));
    async { timed.await.expect("took too long") }
}
