//! The client: a pool of connections.

mod connection;
mod in_memory;
mod pending;
mod pooled_connection;
mod progress;
mod route;
mod tcp_counters;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use eggs_proto::credential::CertificateSubject;
use eggs_proto::{BODY_BYTES_MAX, MessageKind, NodeId, PAYLOAD_BYTES_MAX, TraceField, take_steps};
use eggs_trace::{OpenStep, fallible_step};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::time::{Instant, timeout_at};

use crate::filled_reply::ReceivedReply;
use crate::limits::ms;
use crate::trace_prefix::TracePrefix;
use crate::{
    ClientLimits, Credentials, Delivery, DetachedConnection, FilledReply, Payload, Reply, RpcError,
};
use connection::{CallRequest, ClientConnection};
use pooled_connection::PooledConnection;

use route::ServerRoute;

pub use in_memory::MemoryNetwork;
pub use progress::CallProgress;
pub(crate) use route::ECHO_BYTES;
pub use route::{PathObserver, ProbeResult};

/// An RPC client. Clones share its connections, which close when the last clone is dropped.
///
/// The client connects on first use and reconnects after a failure. Concurrent calls to one address
/// share the attempt. Use it within a tokio runtime.
///
/// The crate documentation has an example.
#[derive(Clone)]
pub struct Client {
    pool: Arc<ConnectionPool>,
    network: Option<Arc<dyn MemoryNetwork>>,
    progress: Option<CallProgress>,
}

struct ConnectionPool {
    config: Arc<ConnectionConfig>,
    /// Never shrinks. Addresses come from the cluster map, and an entry without connections is
    /// small.
    addresses: RwLock<HashMap<SocketAddr, ServerConnections>>,
    calls: AtomicU64,
}

/// The connections to one address. Each is opened on its first use.
struct ServerConnections {
    route: Arc<ServerRoute>,
    small_requests: Arc<PooledConnection>,
    large_requests: Arc<PooledConnection>,
}

/// The server that a request is meant for. Its certificate must also have the role for the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    pub address: SocketAddr,
    /// Its name; `None` if any replica will do.
    pub process: Option<NodeId>,
}

impl From<SocketAddr> for Target {
    fn from(address: SocketAddr) -> Self {
        Self {
            address,
            process: None,
        }
    }
}

impl Target {
    /// The error can be retried, because the caller's map may be outdated.
    fn check_server(self, server: &CertificateSubject, kind: MessageKind) -> Result<(), RpcError> {
        let problem = match self.process {
            Some(process) if !server.is_process(process) => {
                format!("{server} listens there, not {process}")
            }
            _ if !server.may_answer(kind) => {
                format!("{server} listens there, which takes no {kind:?} requests")
            }
            Some(_) | None => return Ok(()),
        };
        Err(RpcError::Connect {
            address: self.address,
            source: Arc::new(std::io::Error::other(problem)),
        })
    }
}

struct ConnectionConfig {
    credentials: Credentials,
    program: String,
    limits: ClientLimits,
    observer: OnceLock<Box<dyn PathObserver>>,
    /// Whether it opens connections for another program, which may not report its reads.
    detaches: AtomicBool,
}

impl Client {
    /// Creates a client without any connection. `program` appears in the servers' logs.
    pub fn new(credentials: Credentials, program: &str, limits: ClientLimits) -> Self {
        let config = Arc::new(ConnectionConfig {
            credentials,
            program: program.to_owned(),
            limits,
            observer: OnceLock::new(),
            detaches: AtomicBool::new(false),
        });
        Self {
            pool: Arc::new(ConnectionPool {
                config,
                addresses: RwLock::default(),
                calls: AtomicU64::new(0),
            }),
            network: None,
            progress: None,
        }
    }

    /// Returns a client that sends its calls over this network; with `None`, over TCP.
    #[must_use]
    pub fn with_network(self, network: Option<Arc<dyn MemoryNetwork>>) -> Self {
        Self { network, ..self }
    }

    /// Returns a client for one call, whose progress the caller can then see.
    #[must_use]
    pub fn watched_by(&self, progress: &CallProgress) -> Self {
        Self {
            progress: Some(progress.clone()),
            ..self.clone()
        }
    }

    /// From now on, this client and its clones look for other routes to a server that does not
    /// answer, and tell the observer what they find. The first observer stays.
    pub fn observe_paths(&self, observer: impl PathObserver + 'static) {
        self.pool.config.observer.get_or_init(|| Box::new(observer));
    }

    /// Tests the server at an address with a connection of its own, and an echo of `bytes`. Each of
    /// its three steps ends after two seconds without progress.
    pub async fn probe_server(&self, address: SocketAddr, bytes: usize) -> ProbeResult {
        let route = self.pool.with_server(address, |it| it.route.current());
        self.pool.config.probe_server(address, route, bytes).await
    }

    /// Returns the credentials. After each of their updates, the client connects anew.
    pub fn credentials(&self) -> &Credentials {
        &self.pool.config.credentials
    }

    /// Opens a connection for requests of one kind, which another program will send.
    pub async fn connect_detached(
        &self,
        target: Target,
        kind: MessageKind,
    ) -> Result<DetachedConnection, RpcError> {
        let (config, address) = (&self.pool.config, target.address);
        config.detaches.store(true, Ordering::Relaxed);
        let route = self.pool.with_server(address, |it| it.route.clone());
        let (_, session) = route.open_session(ms(config.limits.connect_ms)).await?;
        target.check_server(&session.peer.claims.subject, kind)?;
        session
            .detach()
            .map_err(|error| config.explain_failure(address, error.into()))
    }

    /// Learns that a detached connection has fallen silent, and looks for another route.
    pub fn doubt_path(&self, address: SocketAddr) {
        let route = self.pool.with_server(address, |it| it.route.clone());
        route.explore_soon();
    }

    /// Returns the number of calls by this client and its clones, including failed ones. Those
    /// that keep the credential current do not count.
    pub fn calls(&self) -> u64 {
        self.pool.calls.load(Ordering::Relaxed)
    }

    /// Sends a request to `target` and waits for the reply.
    ///
    /// The call fails after `timeout` without progress. That includes connecting, and is at most
    /// [`eggs_proto::DEADLINE_MS_MAX`] milliseconds. So a large request or reply may take any time
    /// while its bytes move.
    ///
    /// Dropping the future withdraws the request if it was not sent yet. Otherwise the client
    /// ignores the reply.
    ///
    /// Fails with [`RpcError::TooLarge`] if body or payload exceed the limits of a frame.
    pub async fn call(
        &self,
        target: impl Into<Target>,
        kind: MessageKind,
        timeout: Duration,
        body: Bytes,
        payload: impl Into<Payload>,
    ) -> Result<Reply, RpcError> {
        let request = CallRequest {
            payload: payload.into(),
            ..CallRequest::new(kind, timeout, body)
        };
        let ReceivedReply { body, payload, .. } = self.send_request(target.into(), request).await?;
        Ok(Reply { body, payload })
    }

    /// Like [`Client::call`], but receives the payload of the reply directly into `parts`.
    ///
    /// The request has no payload. The reply fills each part up to its capacity. If its length
    /// differs, the client discards the payload and returns no parts.
    pub async fn call_into(
        &self,
        target: impl Into<Target>,
        kind: MessageKind,
        timeout: Duration,
        body: Bytes,
        parts: Vec<BytesMut>,
    ) -> Result<FilledReply, RpcError> {
        let request = CallRequest {
            parts: Some(parts),
            ..CallRequest::new(kind, timeout, body)
        };
        let ReceivedReply { body, parts, .. } = self.send_request(target.into(), request).await?;
        Ok(FilledReply { body, parts })
    }

    fn send_request(
        &self,
        target: Target,
        mut request: CallRequest,
    ) -> BoxFuture<'_, Result<ReceivedReply, RpcError>> {
        Box::pin(async move {
            let (body, payload) = (request.body.len(), request.payload.len());
            if body > BODY_BYTES_MAX as usize || payload > PAYLOAD_BYTES_MAX as usize {
                return Err(RpcError::TooLarge { body, payload });
            }
            if request.kind != MessageKind::Authority {
                self.pool.calls.fetch_add(1, Ordering::Relaxed);
            }
            let address = target.address;
            if let Some(network) = &self.network {
                return Box::pin(in_memory::call_in_memory(&**network, address, request)).await;
            }
            request.progress.clone_from(&self.progress);
            let pooled = self
                .pool
                .with_server(address, |it| match request.is_large() {
                    true => it.large_requests.clone(),
                    false => it.small_requests.clone(),
                });
            let connection = match pooled.get_open() {
                Some(connection) if !request.is_large() || !connection.is_stuck() => connection,
                stuck => {
                    // Writers give up a late block before its call times out.
                    stuck.inspect(|connection| pooled.retire_silent(connection));
                    let connecting = connect_before(&pooled, address, request.deadline);
                    fallible_step(|| format!("connect to {address}"), connecting).await?
                }
            };
            target.check_server(&connection.server.claims.subject, request.kind)?;
            let step = OpenStep::begin(|| address.to_string());
            request.trace =
                TracePrefix::of_request(&step).limited_to(BODY_BYTES_MAX as usize - body);
            let result = connection.call(request).await;
            if matches!(result, Err(RpcError::Deadline { .. })) && connection.is_silent() {
                pooled.retire_silent(&connection);
            }
            let result = result.and_then(|reply| without_steps(reply, address, &step));
            step.end_with(&result);
            result
        })
    }
}

async fn connect_before(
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
        call.adopt_steps(steps);
    }
    Ok(reply)
}

impl ConnectionPool {
    fn with_server<T>(&self, address: SocketAddr, take: impl Fn(&ServerConnections) -> T) -> T {
        let known = self.addresses.read().get(&address).map(&take);
        let create = || {
            let route = Arc::new(ServerRoute::new(self.config.clone(), address));
            ServerConnections {
                small_requests: Arc::new(PooledConnection::new(route.clone())),
                large_requests: Arc::new(PooledConnection::new(route.clone())),
                route,
            }
        };
        known.unwrap_or_else(|| take(self.addresses.write().entry(address).or_insert_with(create)))
    }
}

impl Drop for ConnectionPool {
    fn drop(&mut self) {
        for server in self.addresses.get_mut().values() {
            server.small_requests.close();
            server.large_requests.close();
        }
    }
}
