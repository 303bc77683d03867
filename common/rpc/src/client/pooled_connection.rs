//! One slot of the connection pool: empty, connecting or open.
//!
//! **Invariant:** each slot has at most one attempt to connect. All callers share its result, and
//! the attempt continues if they stop waiting.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::AdmissionVerdict;
use eggs_proto::hello::HelloWishes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::ConnectionConfig;
use super::connection::ClientConnection;
use super::route::{Route, ServerRoute};
use crate::RpcError;
use crate::handshake::{HandshakeError, TlsSession};
use crate::limits::ms;
use crate::socket::{self, PacketSize};

type SharedAttempt = Shared<BoxFuture<'static, Result<Arc<ClientConnection>, RpcError>>>;

enum ConnectionState {
    Empty,
    Connecting(SharedAttempt),
    Open(Arc<ClientConnection>),
    /// The pool was dropped.
    Closed,
}

pub(super) struct PooledConnection {
    route: Arc<ServerRoute>,
    state: Mutex<ConnectionState>,
}

impl PooledConnection {
    pub(super) const fn new(route: Arc<ServerRoute>) -> Self {
        Self {
            route,
            state: Mutex::new(ConnectionState::Empty),
        }
    }

    /// After a renewal or a revocation, both ends have to show their certificates again.
    fn is_usable(&self, connection: &ClientConnection) -> bool {
        !connection.is_closed()
            && connection.route == self.route.current()
            && self
                .route
                .config
                .credentials
                .is_current(&connection.server.verified_by)
    }

    pub(super) fn get_open(&self) -> Option<Arc<ClientConnection>> {
        match &*self.state.lock() {
            ConnectionState::Open(connection) if self.is_usable(connection) => {
                Some(connection.clone())
            }
            ConnectionState::Open(_)
            | ConnectionState::Empty
            | ConnectionState::Connecting(_)
            | ConnectionState::Closed => None,
        }
    }

    /// Waits for a connection, at most for the time-out of connecting. An attempt that may take
    /// longer goes on, while the caller can turn to another server.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<Arc<ClientConnection>, RpcError> {
        let ServerRoute {
            config, address, ..
        } = &*self.route;
        let connected = timeout(ms(config.limits.connect_ms), self.join_attempt()).await;
        connected.unwrap_or_else(|elapsed| {
            Err(config.explain_failure(*address, HandshakeError::Io(elapsed.into())))
        })
    }

    /// Joins the current attempt to connect, or starts one.
    fn join_attempt(self: &Arc<Self>) -> SharedAttempt {
        let mut state = self.state.lock();
        match &*state {
            ConnectionState::Connecting(connecting) => return connecting.clone(),
            ConnectionState::Open(connection) if self.is_usable(connection) => {
                return std::future::ready(Ok(connection.clone())).boxed().shared();
            }
            ConnectionState::Open(outdated) => outdated.close_when_unused(),
            ConnectionState::Empty | ConnectionState::Closed => {}
        }
        let pooled_connection = self.clone();
        let attempt = tokio::spawn(async move {
            let result = pooled_connection.try_connect().await;
            pooled_connection.finish_attempt(&result);
            result
        });
        let (pooled_connection, address) = (self.clone(), self.route.address);
        let connecting = async move {
            attempt.await.unwrap_or_else(|stopped| {
                // The runtime is shutting down, or the attempt panicked.
                let source = Arc::new(std::io::Error::other(stopped));
                let result = Err(RpcError::Connect { address, source });
                pooled_connection.finish_attempt(&result);
                result
            })
        };
        let connecting = connecting.boxed().shared();
        *state = ConnectionState::Connecting(connecting.clone());
        connecting
    }

    /// Replaces a silent connection for new requests. Earlier requests may still get their replies.
    pub(super) fn retire_silent(&self, silent: &Arc<ClientConnection>) {
        let mut state = self.state.lock();
        if let ConnectionState::Open(connection) = &*state
            && Arc::ptr_eq(connection, silent)
        {
            tracing::info!(address = %self.route.address, "connection is silent, replacing it");
            silent.close_when_unused();
            *state = ConnectionState::Empty;
            self.route.explore_soon();
        }
    }

    /// Closes the slot for good.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        if let ConnectionState::Open(connection) = &*state {
            connection.close();
        }
        *state = ConnectionState::Closed;
    }

    fn finish_attempt(&self, result: &Result<Arc<ClientConnection>, RpcError>) {
        let mut state = self.state.lock();
        match (result, matches!(*state, ConnectionState::Closed)) {
            (Ok(connection), true) => connection.close(),
            (Err(_), true) => {}
            (Ok(connection), false) => *state = ConnectionState::Open(connection.clone()),
            (Err(_), false) => *state = ConnectionState::Empty,
        }
    }

    async fn try_connect(&self) -> Result<Arc<ClientConnection>, RpcError> {
        let ServerRoute {
            config, address, ..
        } = &*self.route;
        let limit = self.route.handshake_limit();
        let (route, session) = self.route.open_session(limit).await?;
        ClientConnection::start(*address, route, session, &config.limits)
            .map_err(|error| config.explain_failure(*address, error.into()))
    }
}

impl ConnectionConfig {
    /// Connects to a server. A refusal is final only if the secret file has no newer credential:
    /// another program or the operator may have replaced the file since the last check-in.
    pub(super) async fn open_session(
        &self,
        address: SocketAddr,
        route: Route,
        limit: Duration,
    ) -> Result<TlsSession, RpcError> {
        let shown = self.credentials.current();
        let opened = self.try_handshake(address, route, limit).await;
        if let Err(RpcError::Unauthorized { .. } | RpcError::NotAdmitted { .. }) = opened {
            // The next check-in reports a file that cannot be read or written.
            let credentials = self.credentials.clone();
            let _ = tokio::task::spawn_blocking(move || credentials.sync_file()).await;
            if !self.credentials.is_current(&shown) {
                return self.try_handshake(address, route, limit).await;
            }
        }
        opened
    }

    async fn try_handshake(
        &self,
        address: SocketAddr,
        route: Route,
        limit: Duration,
    ) -> Result<TlsSession, RpcError> {
        let timed_out = |elapsed: Elapsed| Err(HandshakeError::Io(elapsed.into()));
        let opening = async {
            // A host that does not answer at all gets no more time, because TCP repeats its
            // request ever more rarely.
            let socket = timeout(ms(self.limits.connect_ms), self.open_socket(address, route));
            match socket.await {
                Ok(socket) => self.shake_hands(socket?).await,
                Err(elapsed) => timed_out(elapsed),
            }
        };
        let opened = timeout(limit, opening).await.unwrap_or_else(timed_out);
        opened.map_err(|error| self.explain_failure(address, error))
    }

    /// Returns a socket whose other end is the server.
    pub(super) async fn open_socket(
        &self,
        address: SocketAddr,
        route: Route,
    ) -> Result<TcpStream, HandshakeError> {
        match route {
            Route::Direct(packets) => Ok(socket::connect(address, packets).await?),
            Route::Relayed(relay) => {
                let stream = socket::connect(relay, PacketSize::Full).await?;
                let wishes = HelloWishes {
                    relay_to: Some(address),
                    reports_reads: false,
                };
                let session = TlsSession::connect(stream, &self.credentials, &self.program, wishes);
                Ok(Box::pin(session).await?.into_socket()?)
            }
        }
    }

    pub(super) async fn shake_hands(
        &self,
        stream: TcpStream,
    ) -> Result<TlsSession, HandshakeError> {
        let wishes = HelloWishes {
            relay_to: None,
            reports_reads: !self.detaches.load(std::sync::atomic::Ordering::Relaxed),
        };
        TlsSession::connect(stream, &self.credentials, &self.program, wishes).await
    }

    pub(super) fn explain_failure(&self, address: SocketAddr, error: HandshakeError) -> RpcError {
        // A process renews its expired certificate within seconds.
        let will_renew = self.credentials.subject().process_role().is_some();
        let passes = |verdict| {
            verdict == AdmissionVerdict::NotReady
                || (verdict == AdmissionVerdict::Expired && will_renew)
        };
        let source = match error {
            HandshakeError::Unauthorized => return RpcError::Unauthorized { address },
            HandshakeError::NotAdmitted(verdict) if !passes(verdict) => {
                return RpcError::NotAdmitted { address, verdict };
            }
            HandshakeError::Version { .. }
            | HandshakeError::Malformed
            | HandshakeError::Header(_) => {
                let reason = error.to_string();
                return RpcError::Version { address, reason };
            }
            HandshakeError::Io(source) => source,
            // The network may have damaged a record of TLS.
            HandshakeError::Tls(_)
            | HandshakeError::NotAdmitted(_)
            | HandshakeError::InvalidServer { .. }
            | HandshakeError::OtherGeneration => {
                std::io::Error::new(std::io::ErrorKind::ConnectionReset, error.to_string())
            }
        };
        let source = Arc::new(source);
        RpcError::Connect { address, source }
    }
}
