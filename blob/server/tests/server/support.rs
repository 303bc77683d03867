//! Disks served over a real connection.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use eggs_blob_server::{BlockMetrics, BlockServer, DiskLimits, ServedDisks};
use eggs_block_store::{Disk, DiskOptions};
use eggs_obs::Metrics;
use eggs_proto::block::{
    BlockRefusal, BlockReply, BlockRequest, BlockResult, EraseBlock, ReadBlock, WriteOrder,
};
use eggs_proto::{
    AdmissionVerdict, BlockFacts, BlockId, Checksum, DiskId, DiskKey, FailureDomainId, MessageKind,
    Statement, StorageClass, Time, decode, encode,
};
use eggs_rpc::{Client, ClientLimits, Server, ServerLimits, test_cluster};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub const LONG: Duration = Duration::from_secs(30);
pub const BLOCK: BlockId = BlockId(0x0102);

pub struct Fixture {
    dirs: Vec<tempfile::TempDir>,
    pub keys: Vec<(DiskId, DiskKey)>,
    pub disks: ServedDisks,
    pub metrics: Metrics,
    pub address: SocketAddr,
    pub server: Client,
    pub client: Client,
    pub stop: CancellationToken,
    running: JoinHandle<()>,
}

/// Each block has a file of its own, which tests can damage.
pub fn fixture() -> Fixture {
    fixture_with_packs(0)
}

pub fn fixture_with_packs(packed_blocks_max: usize) -> Fixture {
    let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
    let options = DiskOptions {
        packed_blocks_max,
        ..DiskOptions::new(StorageClass::Hdd, FailureDomainId(0))
    };
    let disks: Vec<_> = dirs
        .iter()
        .map(|dir| Disk::create(dir.path(), &options).unwrap())
        .collect();
    let keys = disks
        .iter()
        .map(|disk| (disk.id(), disk.label().key.clone()))
        .collect();
    let disks = ServedDisks::new(disks).unwrap();
    let metrics = Metrics::new("test");
    let table = BlockMetrics::register(&metrics);
    let service = BlockServer::new(disks.clone(), table, DiskLimits::default());
    service.admit_restricted(|_| (AdmissionVerdict::Accepted, Default::default()));
    let listen = SocketAddr::from(([127, 0, 0, 1], 0));
    let credentials = test_cluster::named("gc0");
    let limits = ServerLimits {
        payload_bytes_in_flight: DiskLimits::default().request_bytes_max, // as in the program
        ..ServerLimits::default()
    };
    let server = Server::bind(
        listen,
        test_cluster::named("blocks0"),
        limits,
        Arc::new(service),
    )
    .unwrap();
    let (address, stop) = (server.local_addr(), CancellationToken::new());
    let client = test_cluster::named("client");
    Fixture {
        dirs,
        keys,
        disks,
        metrics,
        address,
        server: Client::new(credentials, "server", ClientLimits::default()),
        client: Client::new(client, "client", ClientLimits::default()),
        running: tokio::spawn(server.run(stop.clone())),
        stop,
    }
}

pub fn now() -> Time {
    Time(
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_millis() as u64,
    )
}

impl Fixture {
    pub async fn ask_as(
        &self,
        client: &Client,
        request: BlockRequest,
        payload: impl Into<Bytes>,
    ) -> Result<(BlockReply, Bytes), BlockRefusal> {
        let body = encode(&request).into();
        let call = client.call(self.address, MessageKind::Block, LONG, body, payload.into());
        let reply = call.await.unwrap();
        let result: BlockResult = decode(&reply.body).unwrap();
        result.map(|answer| (answer, reply.payload))
    }

    pub async fn ask(
        &self,
        request: BlockRequest,
        payload: impl Into<Bytes>,
    ) -> Result<(BlockReply, Bytes), BlockRefusal> {
        self.ask_as(&self.client, request, payload).await
    }

    pub fn facts(&self, disk: usize, bytes: &[u8]) -> BlockFacts {
        BlockFacts {
            disk_id: self.keys[disk].0,
            block: BLOCK,
            size: bytes.len() as u64,
            checksum: Checksum::of_block(bytes),
        }
    }

    pub fn write(&self, disk: usize, bytes: &[u8]) -> BlockRequest {
        let (facts, expiry) = (self.facts(disk, bytes), now().plus_ms(60_000));
        BlockRequest::Write(WriteOrder {
            capability: self.keys[disk].1.sign(Statement::MayWrite(expiry), &facts),
            facts,
            expiry,
        })
    }

    pub fn erase(&self, disk: usize, bytes: &[u8]) -> BlockRequest {
        let (facts, write_expiry) = (self.facts(disk, bytes), now().plus_ms(60_000));
        BlockRequest::Erase(EraseBlock {
            capability: self.keys[disk]
                .1
                .sign(Statement::MayErase(write_expiry), &facts),
            facts,
            write_expiry,
        })
    }

    pub fn read(&self, disk: usize, page: u32, pages: u32) -> BlockRequest {
        BlockRequest::Read(ReadBlock {
            disk_id: self.keys[disk].0,
            block: BLOCK,
            page,
            pages,
            checksum: None,
        })
    }

    pub fn path(&self, disk: usize) -> &Path {
        self.dirs[disk].path()
    }

    pub async fn finish(self) {
        self.stop.cancel();
        tokio::time::timeout(LONG, self.running)
            .await
            .unwrap()
            .unwrap();
    }
}
