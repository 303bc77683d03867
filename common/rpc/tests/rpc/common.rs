//! A server whose requests tell it what to do.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::hello::{PeerRole, WireProtection};
use eggs_proto::{AdmissionVerdict, ClientIdentity, MessageKind};
use eggs_rpc::{
    Answer, Client, ClientLimits, Credentials, Handler, Peer, Reply, Request, RpcError, Server,
    ServerLimits, test_cluster,
};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub const LOCAL: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);
/// Time-out that is long enough for a busy machine.
pub const LONG: Duration = Duration::from_secs(30);

/// How a server runs requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestMode {
    /// Each in its own task.
    Spawned,
    /// On the reader task.
    Inline,
}

/// A scripted handler. `echo…` returns the request, `make N` returns a payload of `N` bytes,
/// `hold…` first waits for a permit of `gate`, and `panic` panics. `role` returns the role of the
/// peer, `identity` the name of its identity, `task` returns the id of the current task, and `busy`
/// occupies the thread for some milliseconds. `trace` returns the id of the trace and records a
/// step. `uid` returns the user id.
pub struct Scripted {
    pub started: AtomicUsize,
    pub finished: AtomicUsize,
    pub gate: Semaphore,
    /// Whether restricted clients are refused.
    pub revoked: AtomicBool,
    mode: RequestMode,
}

impl Scripted {
    pub fn new(mode: RequestMode) -> Self {
        Self {
            started: AtomicUsize::new(0),
            finished: AtomicUsize::new(0),
            gate: Semaphore::new(0),
            revoked: AtomicBool::new(false),
            mode,
        }
    }

    pub async fn until_started(&self, count: usize) {
        until(|| self.started.load(Ordering::SeqCst) >= count).await;
    }
}

impl Handler for Scripted {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        self.started.fetch_add(1, Ordering::SeqCst);
        assert_ne!(&request.body[..], b"panic", "as asked");
        match &request.body[..] {
            b"busy" => std::thread::sleep(Duration::from_millis(5)),
            b"trace" => {
                eggs_trace::name_request("Probe");
                eggs_trace::note_event(|| "work".to_owned());
            }
            held if held.starts_with(b"hold") => self.gate.acquire().await.unwrap().forget(),
            _ => {}
        }
        self.finished.fetch_add(1, Ordering::SeqCst);
        let body = match (&request.body[..], peer.role) {
            (b"role", PeerRole::Client) => Bytes::from_static(b"client"),
            (b"role", PeerRole::Server) => Bytes::from_static(b"server"),
            (b"identity", _) => {
                let identity = peer.identity.as_ref();
                identity
                    .map_or("", |identity| &identity.name)
                    .to_owned()
                    .into()
            }
            (b"trace", _) => format!("{:?}", eggs_trace::current_id()).into(),
            (b"uid", _) => format!("{:?}", eggs_trace::current_uid()).into(),
            (b"task", _) => tokio::task::id().to_string().into(),
            (_, PeerRole::Client | PeerRole::Server) => request.body,
        };
        let payload = match body.strip_prefix(b"make ") {
            Some(len) => made(std::str::from_utf8(len).unwrap().parse().unwrap()),
            None => request.payload,
        };
        Answer {
            body,
            payload: payload.into(),
        }
    }

    fn admit_client(&self, _identity: &ClientIdentity) -> AdmissionVerdict {
        if self.revoked.load(Ordering::SeqCst) {
            AdmissionVerdict::Revoked
        } else {
            AdmissionVerdict::Accepted
        }
    }

    fn runs_inline(&self) -> bool {
        self.mode == RequestMode::Inline
    }
}

pub fn made(len: usize) -> Bytes {
    (0..len).map(|at| (at * 13 + at / 256) as u8).collect()
}

pub struct Running {
    pub address: SocketAddr,
    pub handler: Arc<Scripted>,
    pub stop: CancellationToken,
    pub task: JoinHandle<()>,
}

pub fn serve(limits: ServerLimits) -> Running {
    serve_at(LOCAL, limits)
}

pub fn serve_at(address: SocketAddr, limits: ServerLimits) -> Running {
    start(
        address,
        limits,
        RequestMode::Spawned,
        test_cluster::named("blocks0"),
        WireProtection::Encrypted,
    )
}

/// Starts a server that runs requests in this way.
pub fn serve_with_mode(mode: RequestMode, limits: ServerLimits) -> Running {
    start(
        LOCAL,
        limits,
        mode,
        test_cluster::named("blocks0"),
        WireProtection::Encrypted,
    )
}

/// Starts a server whose clients go on in the clear, so that a test can write frames itself.
pub fn serve_clear(limits: ServerLimits) -> Running {
    start(
        LOCAL,
        limits,
        RequestMode::Spawned,
        test_cluster::named("blocks0"),
        WireProtection::Clear,
    )
}

pub fn serve_as(own: Credentials) -> Running {
    start(
        LOCAL,
        ServerLimits::default(),
        RequestMode::Spawned,
        own,
        WireProtection::Encrypted,
    )
}

pub fn client_as(own: Credentials) -> Client {
    Client::new(own, "test", ClientLimits::default())
}

fn start(
    address: SocketAddr,
    limits: ServerLimits,
    mode: RequestMode,
    own: Credentials,
    protection: WireProtection,
) -> Running {
    let handler = Arc::new(Scripted::new(mode));
    let server = Server::bind(address, own, limits, handler.clone())
        .unwrap()
        .protecting_clients(protection);
    let (address, stop) = (server.local_addr(), CancellationToken::new());
    let task = tokio::spawn(server.run(stop.clone()));
    Running {
        address,
        handler,
        stop,
        task,
    }
}

pub fn client(limits: ClientLimits) -> Client {
    Client::new(test_cluster::named("client"), "test", limits)
}

pub async fn ask(
    client: &Client,
    address: SocketAddr,
    timeout: Duration,
    body: impl Into<Vec<u8>>,
) -> Result<Reply, RpcError> {
    let body = Bytes::from(body.into());
    client
        .call(address, MessageKind::Block, timeout, body, Bytes::new())
        .await
}

pub async fn until(condition: impl Fn() -> bool) {
    let wait = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(LONG, wait)
        .await
        .expect("the condition never came true");
}
