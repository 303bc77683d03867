//! The server.

mod activity_meter;
mod admission;
mod connection;
mod inline_policy;
mod policing;
mod relay;
mod request_memory;
pub(crate) mod unread_replies;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::AdmissionVerdict;
use eggs_proto::credential::CertificateSubject;
use eggs_proto::hello::{PeerRole, WireProtection};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::handler::PeerLog;
use crate::handshake::{HandshakeConnection, HandshakeError, TlsSession};
use crate::limits::ms;
use crate::{
    BusyGuard, ConnectionOwner, ConnectionPlace, ConnectionTable, Credentials, Handler, Peer,
    ServerLimits, socket,
};
pub use activity_meter::{ActivityMeter, MetadataOperation};
use relay::RelayedConnection;
use request_memory::RequestMemory;

/// Length of the kernel's queue of new connections.
const BACKLOG: u32 = 1024;
/// Pause after a failed accept, which usually means too few file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listening server that is not running yet.
pub struct Server<H> {
    listener: TcpListener,
    local: SocketAddr,
    shared: Arc<ServerState<H>>,
}

/// State that all connections share.
struct ServerState<H> {
    handler: Arc<H>,
    credentials: Credentials,
    /// Of the connections of clients.
    protection: WireProtection,
    limits: ServerLimits,
    clients: ConnectionTable,
    /// Those of servers.
    servers: ConnectionTable,
    memory: RequestMemory,
    log: Arc<PeerLog>,
    policed: policing::PolicedIdentities,
    meter: ActivityMeter,
}

impl<H: Handler> Server<H> {
    /// Listens on `address`; port 0 chooses a free port.
    ///
    /// The kernel queues connections until [`Server::run`] serves them. Fails with `InvalidInput`
    /// unless the credentials belong to a process.
    pub fn bind(
        address: SocketAddr,
        credentials: Credentials,
        limits: ServerLimits,
        handler: Arc<H>,
    ) -> io::Result<Self> {
        if credentials.subject().process_role().is_none() {
            let kind = io::ErrorKind::InvalidInput;
            return Err(io::Error::new(
                kind,
                "a server needs the credential of a process",
            ));
        }
        let listener = listen(address)
            .map_err(|e| io::Error::new(e.kind(), format!("listen on {address}: {e}")))?;
        let local = listener.local_addr()?;
        let shared = Arc::new(ServerState {
            handler,
            credentials,
            protection: WireProtection::Encrypted,
            clients: ConnectionTable::new(limits.connections),
            servers: ConnectionTable::new(limits.connections),
            memory: RequestMemory::new(limits.payload_bytes_in_flight),
            log: Arc::default(),
            policed: Default::default(),
            meter: ActivityMeter::default(),
            limits,
        });
        Ok(Self {
            listener,
            local,
            shared,
        })
    }

    /// Chooses how the clients of a block server go on after their handshake. Servers always
    /// encrypt.
    pub fn protecting_clients(mut self, protection: WireProtection) -> Self {
        let shared = Arc::get_mut(&mut self.shared).expect("connections share it only in `run`");
        shared.protection = protection;
        self
    }

    /// Counts requests and clients with this meter.
    pub fn with_meter(mut self, meter: ActivityMeter) -> Self {
        let shared = Arc::get_mut(&mut self.shared).expect("connections share it only in `run`");
        shared.meter = meter;
        self
    }

    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Serves until `shutdown` is cancelled. Then waits for requests in flight, at most for
    /// [`ServerLimits::stop_ms`].
    pub async fn run(self, shutdown: CancellationToken) {
        let tasks = TaskTracker::new();
        tokio::select! {
            biased;
            () = shutdown.cancelled() => {}
            () = self.accept_all(&tasks, &shutdown) => {}
        }
        drop(self.listener);
        tasks.close();
        // Every connection observes `stop_ms` itself. The margin is for closing the sockets.
        let limit = ms(self.shared.limits.stop_ms) + connection::GOODBYE * 2;
        if timeout(limit, tasks.wait()).await.is_err() {
            let connections = tasks.len();
            tracing::warn!(connections, "connections did not close in time");
        }
    }

    async fn accept_all(&self, tasks: &TaskTracker, shutdown: &CancellationToken) {
        let handshakes = ConnectionTable::new(self.shared.limits.handshakes.max(1));
        loop {
            let (stream, address) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    self.shared.log.log_close(self.local, &error);
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let (shared, stop) = (self.shared.clone(), shutdown.child_token());
            let displaced = stop.child_token();
            let Some(place) =
                handshakes.admit_connection(ConnectionOwner::host(address.ip()), displaced.clone())
            else {
                continue;
            };
            tasks.spawn(async move {
                let greeted = tokio::select! {
                    biased;
                    () = displaced.cancelled() => return,
                    greeted = shared.greet_peer(stream, address, &stop) => greeted,
                };
                drop(place);
                match greeted {
                    Some(GreetedPeer::Caller(peer)) => connection::serve(shared, peer, stop).await,
                    Some(GreetedPeer::Relayed(relayed, _place)) => {
                        stop.run_until_cancelled(Box::pin(relayed.copy_bytes()))
                            .await;
                    }
                    None => {}
                }
            });
        }
    }
}

/// What a peer wants after its handshake.
#[allow(clippy::large_enum_variant)] // taken apart at once
enum GreetedPeer {
    Caller(AuthenticatedPeer),
    Relayed(RelayedConnection, (BusyGuard, ConnectionPlace)),
}

/// A connection after its handshake.
struct AuthenticatedPeer {
    connection: HandshakeConnection,
    peer: Peer,
    /// The connection counts as busy throughout. It ends by itself when it is idle.
    _place: (BusyGuard, ConnectionPlace),
}

impl<H: Handler> ServerState<H> {
    /// Runs the handshake and logs failures. `stop` is cancelled when another connection takes the
    /// place of this one.
    async fn greet_peer(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        stop: &CancellationToken,
    ) -> Option<GreetedPeer> {
        let limit = ms(self.limits.handshake_ms);
        match timeout(limit, self.try_greet(stream, address, stop)).await {
            Ok(Ok(greeted)) => greeted,
            // Port checks connect and leave without a message. They are not worth a log line.
            Ok(Err(HandshakeError::Io(_))) => None,
            Ok(Err(error)) => {
                self.log.log_close(address, &error);
                None
            }
            Err(_) => {
                let reason = "handshake took too long";
                self.log.log_close(address, &reason);
                None
            }
        }
    }

    async fn try_greet(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        stop: &CancellationToken,
    ) -> Result<Option<GreetedPeer>, HandshakeError> {
        socket::configure(&stream)?;
        // A busy server finds many callers that have given up. Their handshakes would take so long
        // that the next callers give up, too.
        if socket::has_peer_left(&stream) {
            return Ok(None);
        }
        let (mut session, hello, wishes) = TlsSession::accept(stream, &self.credentials).await?;
        let certificate = session.peer.clone();
        let subject = &certificate.claims.subject;
        // A peer that is refused must neither displace another one nor tell a generation.
        let verdict = self.check_admission(&certificate.claims);
        if verdict != AdmissionVerdict::Accepted {
            session.send_welcome(verdict, None).await?;
            self.log
                .log_close(address, &format!("{subject} is not admitted: {verdict}"));
            return Ok(None);
        }
        let generation = session.pass_gate(&self.credentials, &hello).await?;
        let (table, protection) = match subject.peer_role() {
            PeerRole::Client => (&self.clients, self.protection),
            PeerRole::Server => (&self.servers, WireProtection::Encrypted),
        };
        let Some(place) = table.admit_connection(owner_of(subject, address), stop.clone()) else {
            self.log.log_close(address, &"too many connections");
            return Ok(None);
        };
        let busy = place.begin_work();
        if let Some(to) = wishes.relay_to.filter(|to| self.handler.relays_to(*to)) {
            let relayed = Box::pin(RelayedConnection::open(session, to)).await?;
            tracing::info!(peer = %address, %subject, %to, "relaying a connection");
            return Ok(Some(GreetedPeer::Relayed(relayed, (busy, place))));
        }
        session.protection = protection;
        session.send_welcome(verdict, generation).await?;
        Ok(Some(GreetedPeer::Caller(AuthenticatedPeer {
            connection: session.split()?,
            peer: Peer {
                role: subject.peer_role(),
                identity: subject
                    .identity()
                    .map(|grant| Arc::new(grant.identity.clone())),
                address,
                is_client: subject.process_role().is_none(),
                reports_reads: wishes.reports_reads,
                program: hello.program,
                certificate,
                log: self.log.clone(),
            },
            _place: (busy, place),
        })))
    }
}

/// Connections of one owner share their limits. Many hosts may have the same client secret.
fn owner_of(subject: &CertificateSubject, address: SocketAddr) -> ConnectionOwner {
    match subject {
        CertificateSubject::Client(_) => ConnectionOwner::host(address.ip()),
        named => ConnectionOwner::Identity(named.to_string()),
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket::open(address)?;
    // Without this, a restarted server would wait until the kernel forgets its old connections.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}
