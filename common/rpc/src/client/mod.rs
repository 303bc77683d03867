//! The client: a pool of connections.

mod connection;
mod pending;
mod pooled_connection;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use eggs_proto::{
    BODY_BYTES_MAX, DEADLINE_MS_MAX, MessageKind, PAYLOAD_BYTES_MAX, TraceField, take_steps,
};
use eggs_trace::{OpenStep, fallible_step};
use parking_lot::RwLock;
use tokio::time::{Instant, timeout_at};

use crate::filled_reply::ReceivedReply;
use crate::limits::ms;
use crate::trace_prefix::TracePrefix;
use crate::{
    ClientLimits, Credentials, Delivery, Encryption, FilledReply, Payload, Reply, RpcError,
};
use connection::{CallRequest, ClientConnection};
use pooled_connection::PooledConnection;

/// An RPC client. Clones share its connections, which close when the last clone is dropped.
///
/// The client connects on first use and reconnects after a failure. Concurrent calls to one address
/// share the attempt. Use it within a tokio runtime.
///
/// The crate documentation has an example.
#[derive(Clone)]
pub struct Client {
    pool: Arc<ConnectionPool>,
}

struct ConnectionPool {
    config: Arc<ConnectionConfig>,
    /// Never shrinks. Addresses come from the cluster map, and an entry without connections is
    /// small.
    addresses: RwLock<HashMap<Destination, Arc<AddressPool>>>,
    calls: AtomicU64,
}

/// Requests that need encryption never share a connection with those that do not.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Destination {
    address: SocketAddr,
    encryption: Encryption,
}

/// Settings of all connections.
struct ConnectionConfig {
    credentials: RwLock<Credentials>,
    /// That of the first credentials.
    encryption: Encryption,
    program: String,
    limits: ClientLimits,
}

impl ConnectionConfig {
    fn credentials(&self) -> Credentials {
        self.credentials.read().clone()
    }
}

/// The connections to one address.
struct AddressPool {
    connections: Vec<Arc<PooledConnection>>,
    next: AtomicUsize,
}

impl Client {
    /// Creates a client without any connection. `program` appears in the servers' logs.
    pub fn new(credentials: Credentials, program: &str, limits: ClientLimits) -> Self {
        let config = Arc::new(ConnectionConfig {
            encryption: credentials.encryption,
            credentials: RwLock::new(credentials),
            program: program.to_owned(),
            limits,
        });
        Self {
            pool: Arc::new(ConnectionPool {
                config,
                addresses: RwLock::default(),
                calls: AtomicU64::new(0),
            }),
        }
    }

    /// Returns the credentials for new connections.
    pub fn credentials(&self) -> Credentials {
        self.pool.config.credentials()
    }

    /// Replaces the credentials for new connections. Open ones stay, and so does the encryption.
    pub fn set_credentials(&self, credentials: Credentials) {
        let config = &self.pool.config;
        *config.credentials.write() = credentials.encrypting(config.encryption);
    }

    /// Returns the number of calls by this client and its clones, including failed ones.
    pub fn calls(&self) -> u64 {
        self.pool.calls.load(Ordering::Relaxed)
    }

    /// Sends a request to `address` and waits for the reply.
    ///
    /// `timeout` includes connecting and is at most [`DEADLINE_MS_MAX`] milliseconds. Dropping the
    /// future withdraws the request if it was not sent yet. Otherwise the client ignores the reply.
    ///
    /// Fails with [`RpcError::TooLarge`] if body or payload exceed the limits of a frame.
    pub async fn call(
        &self,
        address: SocketAddr,
        kind: MessageKind,
        timeout: Duration,
        body: Bytes,
        payload: impl Into<Payload>,
    ) -> Result<Reply, RpcError> {
        let request = CallRequest {
            kind,
            deadline: deadline(timeout),
            trace: TracePrefix::Absent,
            body,
            payload: payload.into(),
            parts: None,
        };
        let ReceivedReply { body, payload, .. } = self.send(address, request).await?;
        Ok(Reply { body, payload })
    }

    /// Like [`Client::call`], but receives the payload of the reply directly into `parts`.
    ///
    /// The request has no payload. The reply fills each part up to its capacity. If its length
    /// differs, the client discards the payload and returns no parts.
    pub async fn call_into(
        &self,
        address: SocketAddr,
        kind: MessageKind,
        timeout: Duration,
        body: Bytes,
        parts: Vec<BytesMut>,
    ) -> Result<FilledReply, RpcError> {
        let request = CallRequest {
            kind,
            deadline: deadline(timeout),
            trace: TracePrefix::Absent,
            body,
            payload: Payload::default(),
            parts: Some(parts),
        };
        let ReceivedReply { body, parts, .. } = self.send(address, request).await?;
        Ok(FilledReply { body, parts })
    }

    async fn send(
        &self,
        address: SocketAddr,
        mut request: CallRequest,
    ) -> Result<ReceivedReply, RpcError> {
        let (body, payload) = (request.body.len(), request.payload.len());
        if body > BODY_BYTES_MAX as usize || payload > PAYLOAD_BYTES_MAX as usize {
            return Err(RpcError::TooLarge { body, payload });
        }
        self.pool.calls.fetch_add(1, Ordering::Relaxed);
        let pooled = self.pool.connection(Destination {
            address,
            encryption: self.pool.config.encryption.for_messages(request.kind),
        });
        let connection = match pooled.open() {
            Some(connection) => connection,
            None => {
                let connecting = connect(&pooled, address, request.deadline);
                fallible_step(|| format!("connect to {address}"), connecting).await?
            }
        };
        let step = OpenStep::begin(|| address.to_string());
        request.trace = TracePrefix::of_request(&step).within(BODY_BYTES_MAX as usize - body);
        let result = connection.call(request).await;
        if matches!(result, Err(RpcError::Deadline { .. })) && connection.is_silent() {
            pooled.retire(&connection);
        }
        let result = result.and_then(|reply| without_steps(reply, address, &step));
        step.end_with(&result);
        result
    }
}

async fn connect(
    pooled: &Arc<PooledConnection>,
    address: SocketAddr,
    deadline: Instant,
) -> Result<Arc<ClientConnection>, RpcError> {
    let connected = timeout_at(deadline, pooled.connect()).await;
    connected.unwrap_or(Err(RpcError::Deadline {
        address,
        delivery: Delivery::NotExecuted,
    }))
}

/// Moves the server's steps, if the body begins with them, from the reply to `call`.
fn without_steps(
    mut reply: ReceivedReply,
    address: SocketAddr,
    call: &OpenStep,
) -> Result<ReceivedReply, RpcError> {
    if reply.trace != TraceField::Absent {
        let (steps, length) = take_steps(&reply.body).map_err(|_| RpcError::Version {
            address,
            reason: "the steps of a trace are malformed".to_owned(),
        })?;
        reply.body.advance(length);
        call.adopt(steps);
    }
    Ok(reply)
}

/// Returns the end of a time-out, which is limited to [`DEADLINE_MS_MAX`].
fn deadline(timeout: Duration) -> Instant {
    Instant::now() + timeout.min(ms(u64::from(DEADLINE_MS_MAX)))
}

impl ConnectionPool {
    fn connection(&self, to: Destination) -> Arc<PooledConnection> {
        let known = {
            let addresses = self.addresses.read();
            addresses.get(&to).cloned()
        };
        let connections = known.unwrap_or_else(|| {
            let mut addresses = self.addresses.write();
            let connections = addresses
                .entry(to)
                .or_insert_with(|| Arc::new(AddressPool::new(&self.config, to)));
            connections.clone()
        });
        connections.pick()
    }
}

impl Drop for ConnectionPool {
    fn drop(&mut self) {
        let addresses = self.addresses.get_mut();
        for pooled in addresses
            .values()
            .flat_map(|connections| &connections.connections)
        {
            pooled.close();
        }
    }
}

impl AddressPool {
    fn new(config: &Arc<ConnectionConfig>, to: Destination) -> Self {
        let count = config.limits.connections_per_address.max(1);
        let pooled = || Arc::new(PooledConnection::new(config.clone(), to));
        Self {
            connections: std::iter::repeat_with(pooled).take(count).collect(),
            next: AtomicUsize::new(0),
        }
    }

    fn pick(&self) -> Arc<PooledConnection> {
        if self.connections.len() == 1 {
            return self.connections[0].clone();
        }
        self.connections[self.next.fetch_add(1, Ordering::Relaxed) % self.connections.len()].clone()
    }
}
