//! Limits HTTP connections in number, idle time and lifetime.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::serve::Listener;
use eggs_rpc::{ConnectionOwner, ConnectionPlace, ConnectionTable};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Most connections at a time. A further one displaces another, as [`ConnectionTable`] decides.
const CONNECTIONS_MAX: usize = 1024;
/// Idle time after which a connection is closed.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Lifetime after which a connection is closed at its next pause. It stops clients that send a
/// header byte by byte.
const CONNECTION_MAX: Duration = Duration::from_secs(300);
/// Pause after a failed accept, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

/// Accepts up to 1,024 connections. Each ends after 30 idle seconds, or at its first pause after
/// five minutes.
#[derive(Debug)]
pub struct GuardedListener {
    listener: TcpListener,
    table: ConnectionTable,
}

impl GuardedListener {
    /// Guards a listener.
    pub fn new(listener: TcpListener) -> Self {
        let table = ConnectionTable::new(CONNECTIONS_MAX);
        Self { listener, table }
    }
}

impl Listener for GuardedListener {
    type Io = GuardedStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (GuardedStream, SocketAddr) {
        loop {
            match self.listener.accept().await {
                Ok((stream, address)) => {
                    let (owner, close) = (
                        ConnectionOwner::host(address.ip()),
                        CancellationToken::new(),
                    );
                    if let Some(place) = self.table.admit(owner, close.clone()) {
                        return (GuardedStream::new(stream, place, close), address);
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "HTTP connection not accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that ends when idle, when displaced, and at the end of its lifetime.
#[derive(Debug)]
pub struct GuardedStream {
    stream: TcpStream,
    idle: Pin<Box<Sleep>>,
    end: Instant,
    place: ConnectionPlace,
    displaced: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl GuardedStream {
    fn new(stream: TcpStream, place: ConnectionPlace, close: CancellationToken) -> Self {
        Self {
            stream,
            idle: Box::pin(sleep(IDLE_MAX)),
            end: Instant::now() + CONNECTION_MAX,
            place,
            displaced: Box::pin(close.cancelled_owned()),
        }
    }

    /// Restarts the idle timer after progress. It never exceeds the connection's lifetime.
    fn moved(&mut self) {
        self.place.note_activity();
        let next = (Instant::now() + IDLE_MAX).min(self.end);
        self.idle.as_mut().reset(next);
    }

    /// Fails the pending operation when the idle timer expires.
    fn wait<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        ready!(self.idle.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    /// Polls a read or a write, unless the connection has to end.
    fn checked<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.displaced.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        match operation(Pin::new(&mut self.stream), context) {
            Poll::Ready(result) => {
                self.moved();
                Poll::Ready(result)
            }
            Poll::Pending => self.wait(context),
        }
    }
}

impl AsyncRead for GuardedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.checked(context, |stream, context| stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for GuardedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.checked(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn a_new_connection_displaces_the_one_that_was_silent_longest() {
        let mut listener = GuardedListener {
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            table: ConnectionTable::new(1),
        };
        let address = listener.local_addr().unwrap();
        let _silent = TcpStream::connect(address).await.unwrap();
        let (mut first, _) = listener.accept().await;
        let _next = TcpStream::connect(address).await.unwrap();
        let (read, _second) = tokio::join!(first.read_u8(), listener.accept());
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
