//! Connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use eggs_rpc::{ConnectionOwner, ConnectionPlace, ConnectionTable, HttpsAcceptor};
use futures::TryFutureExt as _;
use http_body_util::BodyExt as _;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::http_service::HttpService;

/// How long a client may take to send the headers of a request, and how long a connection may be
/// idle.
const HEADERS_MAX: Duration = Duration::from_secs(60);
/// How long requests under way may take when asked to stop.
const STOP_MAX: Duration = Duration::from_secs(30);
/// Pause after a connection could not be accepted, usually because there are too many open files.
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections and answers the requests on them.
pub struct HttpListener {
    listener: TcpListener,
    address: SocketAddr,
    table: ConnectionTable,
}

impl HttpListener {
    /// Takes an address. At most `connections` are served at the same time.
    pub async fn bind(address: SocketAddr, connections: u32) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(address).await;
        let listener = listener.with_context(|| format!("listen on {address}"))?;
        Ok(Self {
            address: listener.local_addr().context("find the address")?,
            listener,
            table: ConnectionTable::new(connections as usize),
        })
    }

    /// The address, with the port that was chosen if it was 0.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until asked to stop, and then what is under way.
    pub async fn run(
        self,
        service: HttpService,
        tls: Option<Arc<HttpsAcceptor>>,
        stop: CancellationToken,
    ) {
        let graceful = GracefulShutdown::new();
        loop {
            let accepted = tokio::select! {
                accepted = self.accept() => accepted,
                () = stop.cancelled() => break,
            };
            let Some((stream, owner)) = accepted else {
                sleep(PAUSE).await;
                continue;
            };
            let displaced = CancellationToken::new();
            let Some(place) = self.table.admit(owner, displaced.clone()) else {
                continue;
            };
            let (service, watcher, tls) = (service.clone(), graceful.watcher(), tls.clone());
            let connection = async move {
                match tls {
                    Some(tls) => serve(tls.accept(stream).await?, place, service, watcher).await,
                    None => serve(stream, place, service, watcher).await,
                }
            };
            tokio::spawn(async move {
                if let Some(Err(error)) = displaced.run_until_cancelled(connection).await {
                    tracing::debug!(%error, "a connection ended early");
                }
            });
        }
        if timeout(STOP_MAX, graceful.shutdown()).await.is_err() {
            tracing::warn!("gave up requests that took too long to end");
        }
    }

    async fn accept(&self) -> Option<(TcpStream, ConnectionOwner)> {
        match self.listener.accept().await {
            Ok((stream, address)) => {
                stream.set_nodelay(true).ok(); // slower without it, but as right
                Some((stream, ConnectionOwner::host(address.ip())))
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                None
            }
        }
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    place: ConnectionPlace,
    service: HttpService,
    watcher: Watcher,
) -> anyhow::Result<()> {
    let service = service_fn(move |request| {
        // The body of the answer keeps the connection busy until it is sent.
        let busy = place.begin_work();
        let hold = move |error| {
            let _busy = &busy;
            error
        };
        service
            .call(request)
            .map_ok(|answer| answer.map(|body| s3s::Body::http_body(body.map_err(hold))))
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(HEADERS_MAX);
    let connection = http.serve_connection(TokioIo::new(stream), service);
    Ok(watcher.watch(connection).await?)
}
