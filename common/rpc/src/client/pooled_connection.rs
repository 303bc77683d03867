//! One slot of the connection pool: empty, connecting or open.
//!
//! **Invariant:** each slot has at most one attempt to connect. All callers share its result, and
//! the attempt continues if they stop waiting.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::connection::ClientConnection;
use super::{ConnectionConfig, Destination};
use crate::frame_reader::ReadError;
use crate::handshake::{self, HandshakeError};
use crate::limits::ms;
use crate::{Encryption, RpcError, socket};

type SharedAttempt = Shared<BoxFuture<'static, Result<Arc<ClientConnection>, RpcError>>>;

enum ConnectionState {
    Empty,
    Connecting(SharedAttempt),
    Open(Arc<ClientConnection>),
    /// The pool was dropped.
    Closed,
}

pub(super) struct PooledConnection {
    config: Arc<ConnectionConfig>,
    address: SocketAddr,
    encryption: Encryption,
    state: Mutex<ConnectionState>,
}

impl PooledConnection {
    pub(super) const fn new(config: Arc<ConnectionConfig>, to: Destination) -> Self {
        Self {
            config,
            address: to.address,
            encryption: to.encryption,
            state: Mutex::new(ConnectionState::Empty),
        }
    }

    /// Returns the connection, if it is open.
    pub(super) fn open(&self) -> Option<Arc<ClientConnection>> {
        match &*self.state.lock() {
            ConnectionState::Open(connection) if !connection.is_closed() => {
                Some(connection.clone())
            }
            ConnectionState::Open(_)
            | ConnectionState::Empty
            | ConnectionState::Connecting(_)
            | ConnectionState::Closed => None,
        }
    }

    /// Joins the current attempt to connect, or starts one.
    pub(super) fn connect(self: &Arc<Self>) -> SharedAttempt {
        let mut state = self.state.lock();
        match &*state {
            ConnectionState::Connecting(connecting) => return connecting.clone(),
            ConnectionState::Open(connection) if !connection.is_closed() => {
                return std::future::ready(Ok(connection.clone())).boxed().shared();
            }
            ConnectionState::Open(_) | ConnectionState::Empty | ConnectionState::Closed => {}
        }
        let pooled_connection = self.clone();
        let attempt = tokio::spawn(async move {
            let result = pooled_connection.attempt().await;
            pooled_connection.settle(&result);
            result
        });
        let (pooled_connection, address) = (self.clone(), self.address);
        let connecting = async move {
            attempt.await.unwrap_or_else(|stopped| {
                // The runtime is shutting down, or the attempt panicked.
                let source = Arc::new(std::io::Error::other(stopped));
                let result = Err(RpcError::Connect { address, source });
                pooled_connection.settle(&result);
                result
            })
        };
        let connecting = connecting.boxed().shared();
        *state = ConnectionState::Connecting(connecting.clone());
        connecting
    }

    /// Replaces a silent connection for new requests. Earlier requests may still get their replies.
    pub(super) fn retire(&self, silent: &Arc<ClientConnection>) {
        let mut state = self.state.lock();
        if let ConnectionState::Open(connection) = &*state {
            if Arc::ptr_eq(connection, silent) {
                tracing::info!(address = %self.address, "connection is silent, replacing it");
                silent.close_when_unused();
                *state = ConnectionState::Empty;
            }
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

    fn settle(&self, result: &Result<Arc<ClientConnection>, RpcError>) {
        let mut state = self.state.lock();
        match (&*state, result) {
            (ConnectionState::Closed, Ok(connection)) => connection.close(),
            (ConnectionState::Closed, Err(_)) => {}
            (
                ConnectionState::Connecting(_) | ConnectionState::Empty | ConnectionState::Open(_),
                Ok(connection),
            ) => {
                *state = ConnectionState::Open(connection.clone());
            }
            (
                ConnectionState::Connecting(_) | ConnectionState::Empty | ConnectionState::Open(_),
                Err(_),
            ) => {
                *state = ConnectionState::Empty;
            }
        }
    }

    async fn attempt(&self) -> Result<Arc<ClientConnection>, RpcError> {
        let limit = ms(self.config.limits.connect_ms);
        let result = match timeout(limit, self.open_and_greet()).await {
            Ok(result) => result,
            Err(_) => Err(HandshakeError::Io(std::io::ErrorKind::TimedOut.into())),
        };
        result.map_err(|error| self.explain(error))
    }

    async fn open_and_greet(&self) -> Result<Arc<ClientConnection>, HandshakeError> {
        let stream = socket::open(self.address)?.connect(self.address).await?;
        socket::configure(&stream)?;
        let ConnectionConfig {
            program, limits, ..
        } = &*self.config;
        let credentials = self.config.credentials().encrypting(self.encryption);
        let connection = handshake::connect(stream, &credentials, program).await?;
        Ok(ClientConnection::start(self.address, connection, limits))
    }

    fn explain(&self, error: HandshakeError) -> RpcError {
        let address = self.address;
        let source = match error {
            HandshakeError::Unauthorized => return RpcError::Unauthorized { address },
            HandshakeError::NotAdmitted(verdict) => {
                return RpcError::NotAdmitted { address, verdict };
            }
            HandshakeError::Version { .. }
            | HandshakeError::NotHello
            | HandshakeError::Malformed
            | HandshakeError::Downgraded
            | HandshakeError::NotEncrypted
            | HandshakeError::Read(ReadError::Header(_)) => {
                let reason = error.to_string();
                return RpcError::Version { address, reason };
            }
            HandshakeError::Io(source) | HandshakeError::Read(ReadError::Io(source)) => source,
            closed @ (HandshakeError::Closed | HandshakeError::OtherFounding) => {
                std::io::Error::new(std::io::ErrorKind::ConnectionReset, closed.to_string())
            }
        };
        let source = Arc::new(source);
        RpcError::Connect { address, source }
    }
}
