//! Accepts HTTP connections within limits, with or without TLS.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::{BoxError, Router};
use eggs_rpc::{ConnectionOwner, ConnectionTable, HttpsAcceptor};
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::idle_stream::IdleStream;

/// Pause after a failed accept, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);
/// The first byte of a TLS connection (RFC 8446, section 5.1). No HTTP method begins with it.
const HANDSHAKE_RECORD: u8 = 22;

/// What a server permits its clients.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Most connections. A further one displaces another, as [`ConnectionTable`] decides.
    pub connections_max: usize,
    /// Longest wait for the complete headers of the next request.
    pub idle_max: Duration,
    /// Age from which a connection is closed at its next pause. With it, `idle_max` also limits
    /// each pause within a request. Without it, the service must limit those.
    pub lifetime: Option<Duration>,
    /// How long a stopping server waits for requests in flight.
    pub drain_timeout: Option<Duration>,
    /// Whether a port with TLS also accepts plain HTTP. The service then checks [`UrlScheme`].
    pub allows_plain: bool,
}

impl HttpLimits {
    /// For short requests: metrics, health probes and the dashboard.
    pub const PAGES: Self = Self {
        connections_max: 1024,
        idle_max: Duration::from_secs(30),
        lifetime: Some(Duration::from_secs(300)),
        drain_timeout: None,
        allows_plain: true,
    };
}

/// Whether a connection has TLS. Every request has this extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UrlScheme {
    Https,
    /// In the clear.
    Http,
}

/// A bound HTTP server, not yet running.
#[derive(Debug)]
pub struct HttpServer {
    listener: TcpListener,
    local: SocketAddr,
    /// The certificate, if the server speaks TLS.
    pub tls: Option<Arc<HttpsAcceptor>>,
}

impl HttpServer {
    /// Binds `address`; port 0 chooses a free one.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address)
            .await
            .map_err(|e| io::Error::new(e.kind(), format!("listen on {address}: {e}")))?;
        Ok(Self {
            local: listener.local_addr()?,
            listener,
            tls: None,
        })
    }

    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Serves a router within [`HttpLimits::PAGES`] until `stop`.
    pub fn run(self, router: Router, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let service = TowerToHyperService::new(router.with_state(()));
            self.run_service(service, HttpLimits::PAGES, stop).await;
        })
    }

    /// Serves until `stop`. Each connection has a task, so a slow handshake delays no other.
    pub async fn run_service<S, B>(self, service: S, limits: HttpLimits, stop: CancellationToken)
    where
        S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
        S::Future: Send,
        S::Error: Into<BoxError>,
        B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let table = ConnectionTable::new(limits.connections_max);
        let graceful = GracefulShutdown::new();
        while let Some((socket, peer)) = stop.run_until_cancelled(self.accept_socket()).await {
            let displaced = CancellationToken::new();
            let Some(place) =
                table.admit_connection(ConnectionOwner::host(peer.ip()), displaced.clone())
            else {
                continue;
            };
            let (service, watcher, tls) = (service.clone(), graceful.watcher(), self.tls.clone());
            let connection = async move {
                let (stream, scheme) = open_stream(socket, tls, limits).await?;
                let service = service_fn(move |mut request: Request<Incoming>| {
                    request.extensions_mut().insert(scheme);
                    let (busy, answer) = (place.begin_work(), service.call(request));
                    async move {
                        let answer = answer.await.map_err(io::Error::other)?;
                        io::Result::Ok(answer.map(|body| hold_until_sent(Body::new(body), busy)))
                    }
                });
                let connection = hyper::server::conn::http1::Builder::new()
                    .timer(TokioTimer::new())
                    .header_read_timeout(limits.idle_max)
                    .serve_connection(TokioIo::new(stream), service);
                anyhow::Ok(watcher.watch(connection).await?)
            };
            tokio::spawn(async move {
                if let Some(Err(error)) = displaced.run_until_cancelled(connection).await {
                    tracing::debug!(%peer, %error, "HTTP connection failed");
                }
            });
        }
        if let Some(limit) = limits.drain_timeout
            && timeout(limit, graceful.shutdown()).await.is_err()
        {
            tracing::warn!(?limit, "shutdown aborts unfinished HTTP requests");
        }
    }

    async fn accept_socket(&self) -> (TcpStream, SocketAddr) {
        loop {
            match self.listener.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => tracing::warn!(%error, "cannot accept an HTTP connection"),
            }
            sleep(ACCEPT_PAUSE).await;
        }
    }
}

trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Applies the time limits to a socket, and runs the TLS handshake if there is one.
async fn open_stream(
    socket: TcpStream,
    mut tls: Option<Arc<HttpsAcceptor>>,
    limits: HttpLimits,
) -> io::Result<(Box<dyn ByteStream>, UrlScheme)> {
    socket.set_nodelay(true)?;
    if tls.is_some() && limits.allows_plain {
        let mut first = [0];
        timeout(limits.idle_max, socket.peek(&mut first)).await??;
        tls = tls.filter(|_| first == [HANDSHAKE_RECORD]);
    }
    let stream: Box<dyn ByteStream> = match limits.lifetime.map(|age| Instant::now() + age) {
        Some(end) => Box::new(IdleStream::new(socket, limits.idle_max, end)),
        None => Box::new(socket),
    };
    Ok(match tls {
        Some(tls) => (Box::new(tls.accept(stream).await?), UrlScheme::Https),
        None => (stream, UrlScheme::Http),
    })
}

/// Makes a body own a guard, so that its connection counts as busy until the body is sent.
fn hold_until_sent(body: Body, guard: impl Send + 'static) -> Body {
    Body::new(body.map_err(move |error| {
        let _held = &guard;
        error
    }))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn start_server(limits: HttpLimits) -> SocketAddr {
        let server = HttpServer::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = server.local_addr();
        let echo = TowerToHyperService::new(Router::new().fallback(async |body: Bytes| body));
        tokio::spawn(server.run_service(echo, limits, CancellationToken::new()));
        address
    }

    async fn assert_closed(mut socket: TcpStream) {
        let mut rest = Vec::new();
        let closed = timeout(Duration::from_secs(20), socket.read_to_end(&mut rest));
        assert!(closed.await.is_ok());
    }

    #[tokio::test]
    async fn accept_displaces_the_longest_silent_connection() {
        let limits = HttpLimits {
            connections_max: 1,
            ..HttpLimits::PAGES
        };
        let address = start_server(limits).await;
        let silent = TcpStream::connect(address).await.unwrap();
        let mut next = TcpStream::connect(address).await.unwrap();
        assert_closed(silent).await;
        next.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        assert_eq!(next.read_u8().await.unwrap(), b'H');
    }

    #[tokio::test]
    async fn stall_in_headers_or_body_closes_the_connection() {
        for (lifetime, sent) in [
            (None, "GET / HT"),
            (
                HttpLimits::PAGES.lifetime,
                "PUT / HTTP/1.1\r\ncontent-length: 9\r\n\r\na",
            ),
        ] {
            let idle_max = Duration::from_millis(200);
            let address = start_server(HttpLimits {
                idle_max,
                lifetime,
                ..HttpLimits::PAGES
            })
            .await;
            let mut socket = TcpStream::connect(address).await.unwrap();
            socket.write_all(sent.as_bytes()).await.unwrap();
            assert_closed(socket).await;
        }
    }
}
