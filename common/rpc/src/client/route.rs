//! Finds out why a server does not answer, and a way around the fault (ADR 125).
//!
//! After a failure, a task probes the server until it answers directly again. Meanwhile new
//! connections take the first route that works: small packets, or else a relay.
//!
//! A server that lacks processor time looks like a broken path, but each further handshake slows it
//! down more. So after each handshake that times out, the next one may take twice as long.
//!
//! **Invariant:** each address has at most one such task, and the task ends when no call has used
//! the address for a while. It reports a fault only after two rounds have found the same one.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::MessageKind;
use eggs_proto::trouble::PathFault;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::ConnectionConfig;
use super::connection::{CallRequest, ClientConnection};
use super::tcp_counters::TcpCounters;
use crate::RpcError;
use crate::handshake::{HandshakeError, TlsSession};
use crate::limits::ms;
use crate::socket::{self, PacketSize};

/// A probe has this many bytes in each direction. They fill the packets of links with jumbo frames.
pub(crate) const ECHO_BYTES: usize = 16 << 10;
/// How long each step of a probe may make no progress.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// If a handshake takes longer, a second one with small packets begins beside it.
const HANDSHAKE_LEAD: Duration = Duration::from_millis(600);
/// Pause between two rounds of probes.
const ROUND_PAUSE: Duration = Duration::from_secs(2);
/// The task ends after so many rounds without a call.
const UNUSED_ROUNDS_MAX: u32 = 30;
/// Time-outs of handshakes in a row double the time for the next one at most so many times.
const DOUBLINGS_MAX: u32 = 2;
/// Most relays to try in a round.
const RELAYS_MAX: usize = 2;

/// How connections reach a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Direct(PacketSize),
    /// Through the server at this address.
    Relayed(SocketAddr),
}

impl Route {
    const USUAL: Self = Self::Direct(PacketSize::Full);
    const SMALL: Self = Self::Direct(PacketSize::Small);
}

/// Knows the cluster behind the addresses of a [`Client`](super::Client). No method may block.
pub trait PathObserver: Send + Sync {
    /// The servers that may pass a connection on to this one.
    fn relays_for(&self, address: SocketAddr) -> Vec<SocketAddr>;

    /// Learns the result of a round of probes. `None` says that the path has no fault.
    fn note_path(&self, address: SocketAddr, fault: Option<PathFault>);
}

/// What a probe has found at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    /// A server runs there. Its echo took this time.
    Answers(Duration),
    /// A server runs there, but one end does not accept the other.
    Rejects,
    /// The host says that nothing listens there.
    Refused,
    /// The host accepts the connection, but no answer follows.
    Hangs,
    /// Nothing comes from the host.
    Silent,
}

/// The route to one address.
pub(super) struct ServerRoute {
    pub(super) config: Arc<ConnectionConfig>,
    pub(super) address: SocketAddr,
    current: watch::Sender<Route>,
    /// The attempts to connect on the current route that have timed out in a row.
    timeouts: AtomicU32,
    is_explored: AtomicBool,
    /// A call has used the address since the last round.
    is_used: AtomicBool,
}

impl ServerRoute {
    pub(super) fn new(config: Arc<ConnectionConfig>, address: SocketAddr) -> Self {
        Self {
            config,
            address,
            current: watch::Sender::new(Route::USUAL),
            timeouts: AtomicU32::new(0),
            is_explored: AtomicBool::new(false),
            is_used: AtomicBool::new(false),
        }
    }

    /// Returns the route for a call.
    pub(super) fn current(&self) -> Route {
        self.is_used.store(true, Ordering::Relaxed);
        *self.current.borrow()
    }

    /// The factor by which the time for a handshake has grown.
    fn backoff(&self) -> u32 {
        1 << self.timeouts.load(Ordering::Relaxed).min(DOUBLINGS_MAX)
    }

    /// The time that the next handshake may take.
    pub(super) fn handshake_limit(&self) -> Duration {
        ms(self.config.limits.connect_ms) * self.backoff()
    }

    /// Connects to the server, and returns the route that the session has taken. The handshake may
    /// take `limit`, and begins again if the probes find another route meanwhile.
    pub(super) async fn open_session(
        self: &Arc<Self>,
        limit: Duration,
    ) -> Result<(Route, TlsSession), RpcError> {
        let mut routes = self.current.subscribe();
        let opened = loop {
            tokio::select! {
                biased;
                opened = self.race_handshakes(limit) => break opened,
                Ok(()) = routes.changed() => {}
            }
        };
        match &opened {
            Err(RpcError::Connect { source, .. }) if source.kind() == io::ErrorKind::TimedOut => {
                self.timeouts.fetch_add(1, Ordering::Relaxed);
            }
            Ok(_) | Err(_) => self.timeouts.store(0, Ordering::Relaxed),
        }
        opened.inspect_err(|error| self.note_failure(error))
    }

    /// A short command cannot wait for a round of probes. So small packets race against its first
    /// handshake if that stalls, as IPv4 does against IPv6 in RFC 8305.
    async fn race_handshakes(
        self: &Arc<Self>,
        limit: Duration,
    ) -> Result<(Route, TlsSession), RpcError> {
        let (route, config) = (self.current(), &self.config);
        let may_race =
            route == Route::USUAL && config.observer.get().is_some() && self.backoff() == 1;
        let racing = async {
            sleep(HANDSHAKE_LEAD).await;
            Box::pin(config.open_session(self.address, Route::SMALL, limit)).await
        };
        tokio::select! {
            biased;
            opened = config.open_session(self.address, route, limit) => Ok((route, opened?)),
            Ok(session) = racing, if may_race => {
                self.take_route(Route::SMALL, None);
                self.explore_soon();
                Ok((Route::SMALL, session))
            }
        }
    }

    /// Learns that an attempt to connect has failed.
    fn note_failure(self: &Arc<Self>, error: &RpcError) {
        // A refusal mostly means that the process has ended. But a firewall may send it, too.
        if let RpcError::Connect { source, .. } = error
            && (classify_error(source) == ProbeResult::Silent || !self.relays().is_empty())
        {
            self.explore_soon();
        }
    }

    /// Starts the task, unless it runs. A client without an observer takes no detours.
    pub(super) fn explore_soon(self: &Arc<Self>) {
        if self.config.observer.get().is_some() && !self.is_explored.swap(true, Ordering::AcqRel) {
            tokio::spawn(explore_routes(Arc::downgrade(self)));
        }
    }

    fn relays(&self) -> Vec<SocketAddr> {
        let observer = self.config.observer.get();
        observer.map_or_else(Vec::new, |it| it.relays_for(self.address))
    }

    /// Returns the route to take, and the fault of the path. `None` if the path has none.
    async fn probe_routes(&self) -> Option<(Route, Option<PathFault>)> {
        let probe = |route| self.config.probe_server(self.address, route, ECHO_BYTES);
        let works = async |route| matches!(probe(route).await, ProbeResult::Answers(_));
        let (direct, small) = (probe(Route::USUAL).await, Route::SMALL);
        let fault = match direct {
            ProbeResult::Answers(_) | ProbeResult::Rejects => return None,
            ProbeResult::Hangs => {
                let (small_works, is_lost) =
                    tokio::join!(works(small), loses_large_packets(self.address));
                if small_works {
                    return Some((small, Some(PathFault::LosesLargePackets)));
                }
                is_lost.then_some(PathFault::LosesLargePackets)
            }
            ProbeResult::Silent => Some(PathFault::Cut),
            ProbeResult::Refused => None,
        };
        for relay in self.relays().into_iter().take(RELAYS_MAX) {
            if works(Route::Relayed(relay)).await {
                return Some((Route::Relayed(relay), fault.or(Some(PathFault::Cut))));
            }
        }
        let loses_large = fault == Some(PathFault::LosesLargePackets);
        Some((if loses_large { small } else { Route::USUAL }, fault))
    }

    fn take_route(&self, route: Route, fault: Option<PathFault>) {
        let is_new = |current: &mut Route| std::mem::replace(current, route) != route;
        if self.current.send_if_modified(is_new) {
            self.timeouts.store(0, Ordering::Relaxed);
            tracing::info!(address = %self.address, ?route, "taking another route to a server");
        }
        if let Some(observer) = self.config.observer.get() {
            observer.note_path(self.address, fault);
        }
    }
}

/// Ends with the client, at the latest.
async fn explore_routes(server: Weak<ServerRoute>) {
    let (mut last_fault, mut unused_rounds) = (None, 0);
    while let Some(server) = server.upgrade() {
        let is_used = server.is_used.swap(false, Ordering::Relaxed);
        unused_rounds = if is_used { 0 } else { unused_rounds + 1 };
        let found = match unused_rounds < UNUSED_ROUNDS_MAX {
            true => server.probe_routes().await,
            false => None,
        };
        let (route, fault) = found.unwrap_or((Route::USUAL, None));
        server.take_route(route, fault.filter(|_| fault == last_fault));
        last_fault = fault;
        sleep(ROUND_PAUSE).await;
        if fault.is_none() {
            return server.is_explored.store(false, Ordering::Release);
        }
    }
}

impl ConnectionConfig {
    /// Opens a connection of its own, and lets the server send `bytes` back.
    pub(super) async fn probe_server(
        &self,
        address: SocketAddr,
        route: Route,
        bytes: usize,
    ) -> ProbeResult {
        let classify = |error| match error {
            HandshakeError::Io(error) => classify_error(&error),
            _of_a_server => ProbeResult::Rejects,
        };
        let stream = match timeout(PROBE_TIMEOUT, self.open_socket(address, route)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return classify(error),
            Err(_) => return ProbeResult::Silent,
        };
        let session = match timeout(PROBE_TIMEOUT, self.shake_hands(stream)).await {
            Ok(Ok(session)) => session,
            Ok(Err(error)) => return classify(error),
            Err(_) => return ProbeResult::Hangs,
        };
        let Ok(connection) = ClientConnection::start(address, route, session, &self.limits) else {
            return ProbeResult::Rejects;
        };
        let (began, body) = (Instant::now(), Bytes::from(vec![0; bytes]));
        let echo = connection.call(CallRequest::new(MessageKind::Echo, PROBE_TIMEOUT, body));
        let result = match echo.await {
            Ok(_) => ProbeResult::Answers(began.elapsed()),
            Err(RpcError::Deadline { .. }) => ProbeResult::Hangs,
            Err(_) => ProbeResult::Refused,
        };
        connection.close();
        result
    }
}

/// Returns true if the host acknowledges a small packet, but not the large ones behind it. Its
/// kernel acknowledges both even if the process hangs, so this tells the two faults apart.
async fn loses_large_packets(address: SocketAddr) -> bool {
    // The header of a TLS record that never ends, so the server neither answers nor complains.
    const RECORD_HEADER: [u8; 5] = [22, 3, 1, (ECHO_BYTES >> 8) as u8, 0];
    let sending = async {
        let mut stream = socket::connect(address, PacketSize::Full).await.ok()?;
        stream.write_all(&RECORD_HEADER).await.ok()?;
        stream.write_all(&[0; ECHO_BYTES - 1]).await.ok()?;
        sleep(PROBE_TIMEOUT / 2).await;
        TcpCounters::read(stream.as_raw_fd())
    };
    let counters = timeout(PROBE_TIMEOUT, sending).await.ok().flatten();
    counters.is_some_and(|it| it.unacknowledged == ECHO_BYTES as u64 - 1)
}

fn classify_error(error: &io::Error) -> ProbeResult {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, PermissionDenied, TimedOut};
    match error.kind() {
        TimedOut | HostUnreachable | NetworkUnreachable | PermissionDenied => ProbeResult::Silent,
        _from_the_host => ProbeResult::Refused,
    }
}
