//! Peers that hold what they can: silent connections, and a guest that stalls in large requests.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use eggs_client::ClientConfig;
use eggs_proto::{MessageKind, PAYLOAD_BYTES_MAX};
use eggs_rpc::ClientLimits;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt as _, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

const SILENT_CONNECTIONS: u32 = 5000;
/// They are all open after this time.
const RAMP: Duration = Duration::from_millis(2500);
const STALLS_PER_SERVER: usize = 8;
/// Enough for a handshake and the beginning of a request.
const FORWARDED_BYTES: u64 = 100_000;

/// The listeners of a cluster, and the identity that misbehaves there.
pub struct HostilePeers {
    /// Each with a kind of request that it takes.
    pub servers: Vec<(SocketAddr, MessageKind)>,
    pub dashboard: SocketAddr,
    pub guest: ClientConfig,
}

impl HostilePeers {
    /// Adds tasks that end only with an error.
    pub fn spawn_tasks(&self, tasks: &mut JoinSet<Result<()>>) -> Result<()> {
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files).context("raise the limit of open files")?;
        let listeners = self.servers.iter().map(|(address, _)| address);
        let listeners = listeners.chain([&self.dashboard]).cycle();
        for (number, address) in (0..SILENT_CONNECTIONS).zip(listeners) {
            tasks.spawn(stay_silent(*address, RAMP * number / SILENT_CONNECTIONS));
        }
        let payload = Bytes::from(vec![0; PAYLOAD_BYTES_MAX as usize]);
        for (server, kind) in self.servers.repeat(STALLS_PER_SERVER) {
            let credentials = self.guest.credentials.clone();
            let guest = eggs_rpc::Client::new(credentials, "stalls", ClientLimits::default());
            tasks.spawn(stall_request(guest, server, kind, payload.clone()));
        }
        Ok(())
    }
}

/// Connects again whenever the server closes the connection.
async fn stay_silent(address: SocketAddr, delay: Duration) -> Result<()> {
    sleep(delay).await;
    loop {
        let stream = TcpStream::connect(address).await;
        let mut stream = stream.context("open a silent connection; see `ulimit -Hn`")?;
        let _closed = copy(&mut stream, &mut sink()).await;
    }
}

/// Sends a request through a relay that soon stops forwarding it.
async fn stall_request(
    guest: eggs_rpc::Client,
    server: SocketAddr,
    kind: MessageKind,
    payload: Bytes,
) -> Result<()> {
    let relay = TcpListener::bind("127.0.0.1:0").await?;
    let (address, timeout) = (relay.local_addr()?, Duration::from_secs(60));
    let call = guest.call(address, kind, timeout, Bytes::new(), payload);
    let mut far = TcpStream::connect(server).await?;
    let forward = async {
        let (mut near, _) = relay.accept().await?;
        let ((requests, mut back), (mut replies, mut on)) = (near.split(), far.split());
        let mut requests = requests.take(FORWARDED_BYTES);
        tokio::select! {
            bytes = copy(&mut requests, &mut on) => bytes,
            _ = copy(&mut replies, &mut back) => Ok(0),
        }
    };
    tokio::select! {
        bytes = forward => ensure!(bytes? == FORWARDED_BYTES, "{server} refused the guest"),
        ended = call => bail!("the request to {server} did not stall: {:?}", ended.err()),
    }
    drop(guest);
    std::future::pending().await
}
