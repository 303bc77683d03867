//! Limits the idle time and the lifetime of a connection.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};

/// A connection that fails after a pause of `idle_max`, or at its first pause after its lifetime.
pub(super) struct IdleStream {
    stream: TcpStream,
    idle_max: Duration,
    timer: Pin<Box<Sleep>>,
    end: Instant,
}

impl IdleStream {
    pub(super) fn new(stream: TcpStream, idle_max: Duration, end: Instant) -> Self {
        Self {
            stream,
            idle_max,
            timer: Box::pin(sleep(idle_max)),
            end,
        }
    }

    /// Polls a read or a write. Progress restarts the timer.
    fn poll_timed<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let polled = operation(Pin::new(&mut self.stream), context);
        if polled.is_pending() {
            ready!(self.timer.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let next = (Instant::now() + self.idle_max).min(self.end);
        self.timer.as_mut().reset(next);
        polled
    }
}

impl AsyncRead for IdleStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_timed(context, |stream, context| stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for IdleStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_timed(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
