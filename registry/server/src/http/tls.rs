//! Connections with TLS. Handshakes run side by side, so a slow browser delays no other.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::serve::Listener;
use eggs_obs::{GuardedListener, GuardedStream};
use eggs_rpc::{HttpsAcceptor, HttpsStream};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub(super) struct TlsListener {
    /// Its limit of connections also bounds the handshakes.
    plain: GuardedListener,
    acceptor: Arc<HttpsAcceptor>,
    handshakes: JoinSet<io::Result<(HttpsStream<GuardedStream>, SocketAddr)>>,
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
    type Io = HttpsStream<GuardedStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            tokio::select! {
                (stream, address) = self.plain.accept() => {
                    let acceptor = self.acceptor.clone();
                    self.handshakes.spawn(async move { Ok((acceptor.accept(stream).await?, address)) });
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
