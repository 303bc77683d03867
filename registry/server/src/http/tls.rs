//! Connections with TLS. Handshakes run side by side, so a slow browser delays no other.
//!
//! The same port takes plain HTTP, for health probes and to send browsers to HTTPS.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::http::uri::Authority;
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::serve::{IncomingStream, Listener};
use eggs_obs::{GuardedListener, GuardedStream};
use eggs_rpc::{HttpsAcceptor, HttpsStream};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::either::Either;

/// The first byte of a TLS connection (RFC 8446, section 5.1). No HTTP method begins with it.
const HANDSHAKE_RECORD: u8 = 22;

type PeekedStream = BufReader<GuardedStream>;
type DashboardStream = Either<HttpsStream<PeekedStream>, PeekedStream>;

pub(super) struct TlsListener {
    /// Its limit of connections also bounds the handshakes.
    plain: GuardedListener,
    acceptor: Arc<HttpsAcceptor>,
    handshakes: JoinSet<io::Result<(DashboardStream, SocketAddr)>>,
}

impl TlsListener {
    pub(super) fn new(listener: TcpListener, acceptor: Arc<HttpsAcceptor>) -> Self {
        Self {
            plain: GuardedListener::new(listener),
            acceptor,
            handshakes: JoinSet::new(),
        }
    }
}

impl Listener for TlsListener {
    type Io = DashboardStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            tokio::select! {
                (stream, address) = self.plain.accept() => {
                    let acceptor = self.acceptor.clone();
                    self.handshakes.spawn(async move { Ok((open_stream(&acceptor, stream).await?, address)) });
                }
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Ok(connection)) = ended {
                        return connection;
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.plain.local_addr()
    }
}

async fn open_stream(
    acceptor: &HttpsAcceptor,
    stream: GuardedStream,
) -> io::Result<DashboardStream> {
    let mut stream = BufReader::with_capacity(1, stream);
    if stream.fill_buf().await? == [HANDSHAKE_RECORD] {
        return acceptor.accept(stream).await.map(Either::Left);
    }
    Ok(Either::Right(stream))
}

/// Whether a connection has TLS.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UrlScheme {
    Https,
    Http,
}

impl Connected<IncomingStream<'_, TlsListener>> for UrlScheme {
    fn connect_info(stream: IncomingStream<'_, TlsListener>) -> Self {
        match stream.io() {
            Either::Left(_) => Self::Https,
            Either::Right(_) => Self::Http,
        }
    }
}

/// Refuses plain HTTP. Only the start page redirects, so a script that sends its token in the clear
/// fails.
pub(super) async fn require_tls(
    ConnectInfo(scheme): ConnectInfo<UrlScheme>,
    request: Request,
    next: Next,
) -> Response {
    if scheme == UrlScheme::Https {
        return next.run(request).await;
    }
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    match host.filter(|_| request.uri().path() == "/") {
        Some(host) => Redirect::temporary(&format!("https://{host}/")).into_response(),
        None => (StatusCode::FORBIDDEN, "use https:// with this port\n").into_response(),
    }
}
