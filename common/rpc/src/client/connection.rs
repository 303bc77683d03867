//! One open connection of a client.

use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::{BadHeader, DEADLINE_MS_MAX, Direction, Header, MessageKind};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::pending::{CallOutcome, PendingCalls};
use super::progress::{CallProgress, CallWatch, LargeReply};
use super::route::Route;
use super::tcp_counters::TcpCounters;
use crate::filled_reply::{ReceivedReply, spare_capacity};
use crate::frame_reader::{FrameReader, ReadError};
use crate::generation_gate::GatePass;
use crate::handshake::{HandshakeConnection, PeerCertificate, TlsSession};
use crate::least_rate::at_least_rate;
use crate::limits::ms;
use crate::send_queue::{FrameHold, OutFrame, SendQueue};
use crate::trace_prefix::TracePrefix;
use crate::writer::write_frames;
use crate::{ClientLimits, Delivery, Payload, RpcError};

/// How often a replaced connection checks whether its last request is done.
const RETIRED_POLL: Duration = Duration::from_millis(500);
/// Larger requests have a connection of their own, so that small ones do not wait behind them.
const LARGE_REQUEST_BYTES: usize = 64 << 10;
/// Smaller replies are no progress for other calls, because they take no time worth mentioning.
const LARGE_REPLY_BYTES: usize = 16 << 10;
/// Time between two looks at a large request that is still travelling.
const UPLOAD_LOOK: Duration = Duration::from_millis(250);

pub(super) struct ClientConnection {
    address: SocketAddr,
    pub(super) route: Route,
    /// The shortest one of the handshake.
    pub(super) round_trip: Duration,
    pub(super) server: Arc<PeerCertificate>,
    queue: SendQueue,
    pending: PendingCalls,
    slots: Semaphore,
    closed: CancellationToken,
    silence: Duration,
    pass: Option<GatePass>,
    /// `None` once the reader may have closed the socket.
    socket: Mutex<Option<RawFd>>,
    large_reply: Mutex<Option<LargeReply>>,
}

pub(super) struct CallRequest {
    pub(super) kind: MessageKind,
    pub(super) deadline: Instant,
    pub(super) trace: TracePrefix,
    pub(super) body: Bytes,
    pub(super) payload: Payload,
    /// Memory for the payload of the reply, if the caller supplied it.
    pub(super) parts: Option<Vec<BytesMut>>,
    pub(super) progress: Option<CallProgress>,
}

impl CallRequest {
    /// A request without a payload.
    pub(super) fn new(kind: MessageKind, timeout: Duration, body: Bytes) -> Self {
        Self {
            kind,
            deadline: Instant::now() + timeout.min(ms(DEADLINE_MS_MAX.into())),
            trace: TracePrefix::Absent,
            body,
            payload: Payload::default(),
            parts: None,
            progress: None,
        }
    }

    pub(super) fn is_large(&self) -> bool {
        self.body.len() + self.payload.len() > LARGE_REQUEST_BYTES
    }
}

impl ClientConnection {
    /// Starts the reader and writer tasks after the handshake.
    pub(super) fn start(
        address: SocketAddr,
        route: Route,
        session: TlsSession,
        limits: &ClientLimits,
    ) -> std::io::Result<Arc<Self>> {
        let (server, socket) = (session.peer.clone(), session.descriptor());
        let HandshakeConnection {
            reader,
            writer,
            pass,
        } = session.split()?;
        let connection = Arc::new(Self {
            address,
            route,
            round_trip: TcpCounters::read(socket).map_or(Duration::ZERO, |it| it.round_trip),
            server,
            queue: SendQueue::default(),
            pending: PendingCalls::default(),
            slots: Semaphore::new(limits.in_flight_per_connection.max(1)),
            closed: CancellationToken::new(),
            silence: ms(limits.silence_ms),
            pass,
            socket: Mutex::new(Some(socket)),
            large_reply: Mutex::default(),
        });
        let (period, idle) = (ms(limits.least_rate_ms), ms(limits.idle_ms));
        let sending = CloseOnDrop(connection.clone());
        tokio::spawn(async move {
            if let Err(error) = write_frames(writer, &sending.0.queue, period).await {
                tracing::debug!(%address, %error, "sending failed");
            }
        });
        let mut receiving = ReadingTask {
            connection: CloseOnDrop(connection.clone()),
            reader,
        };
        tokio::spawn(async move { receiving.run(period, idle).await });
        Ok(connection)
    }

    /// `None` after the connection was closed.
    pub(super) fn counters(&self) -> Option<TcpCounters> {
        self.socket.lock().and_then(TcpCounters::read)
    }

    pub(super) fn large_reply(&self) -> Option<LargeReply> {
        *self.large_reply.lock()
    }

    pub(super) fn next_request(&self) -> u64 {
        self.pending.activity()
    }

    /// Returns true if no request may use the connection. A new generation closes it here.
    pub(super) fn is_closed(&self) -> bool {
        if self.pass.as_ref().is_some_and(GatePass::has_expired) {
            self.close();
        }
        self.closed.is_cancelled()
    }

    /// Returns true if requests are waiting but the server has been silent for too long.
    pub(super) fn is_silent(&self) -> bool {
        let hears_bytes = || {
            self.counters()
                .is_some_and(|it| it.since_data < self.silence)
        };
        self.pending.is_silent_for(self.silence) && !hears_bytes()
    }

    /// Returns true if the host has acknowledged nothing of an earlier request for too long.
    pub(super) fn is_stuck(&self) -> bool {
        let waits =
            |it: TcpCounters| it.unacknowledged > 0 && it.since_acknowledgement >= self.silence;
        self.pending.is_silent_for(self.silence) && self.counters().is_some_and(waits)
    }

    /// Sends a request and waits for its reply. The time until its deadline begins anew with each
    /// progress.
    pub(super) async fn call(
        self: &Arc<Self>,
        outgoing: CallRequest,
    ) -> Result<ReceivedReply, RpcError> {
        let (address, deadline) = (self.address, outgoing.deadline);
        let late = |delivery| RpcError::Deadline { address, delivery };
        let closed = |delivery| RpcError::Closed { address, delivery };
        let _place = match self.slots.try_acquire() {
            Ok(slot) => slot,
            Err(_) => timeout_at(deadline, self.slots.acquire())
                .await
                .map_err(|_| late(Delivery::NotExecuted))?
                .map_err(|_| closed(Delivery::NotExecuted))?,
        };
        let (now, written) = (
            Instant::now(),
            outgoing.is_large().then(CancellationToken::new),
        );
        let (request, answer) = self.pending.add_call(outgoing.parts, now);
        let timeout = deadline.saturating_duration_since(now);
        let hold = written.clone().map(|token| FrameHold::LargeRequest {
            _written: token.drop_guard(),
        });
        let watch = CallWatch::new(self.clone(), written);
        if let Some(progress) = outgoing.progress {
            *progress.0.lock() = Some(watch.clone());
        }
        let mut ticket = CallGuard {
            connection: self,
            request,
            is_finished: false,
        };
        let frame = OutFrame {
            direction: Direction::Request,
            kind: outgoing.kind,
            request,
            timeout,
            trace: outgoing.trace,
            body: outgoing.body,
            payload: outgoing.payload.into(),
            hold,
        };
        if self.queue.push(frame).is_err() {
            return Err(closed(Delivery::NotExecuted));
        }
        match wait_while_moving(answer, watch, timeout).await {
            Some(outcome) => {
                ticket.is_finished = true;
                outcome.map_err(closed)
            }
            None => Err(late(ticket.withdraw_request())),
        }
    }

    /// Closes the connection and fails all waiting calls.
    pub(super) fn close(&self) {
        *self.socket.lock() = None;
        let unsent = self.queue.close();
        self.slots.close();
        self.closed.cancel();
        self.pending.fail_all(&unsent);
    }

    /// Closes the connection as soon as no call is waiting.
    pub(super) fn close_when_unused(self: &Arc<Self>) {
        let connection = self.clone();
        tokio::spawn(async move {
            // A caller may have taken the connection, and not yet sent its request.
            tokio::time::sleep(RETIRED_POLL).await;
            while !connection.pending.is_empty() && !connection.is_closed() {
                tokio::time::sleep(RETIRED_POLL).await;
            }
            connection.close();
        });
    }

    async fn receive_until_closed(
        &self,
        reader: &mut FrameReader,
        period: Duration,
        idle: Duration,
    ) {
        let address = self.address;
        tokio::select! {
            biased;
            result = self.receive_replies(reader, period) => match result {
                Ok(()) => tracing::debug!(%address, "server closed the connection"),
                Err(ReadError::Io(error)) => tracing::debug!(%address, %error, "connection lost"),
                Err(ReadError::Header(error)) => {
                    tracing::warn!(%address, %error, "connection closed: malformed answer");
                }
            },
            () = self.closed.cancelled() => {}
            () = self.until_idle(idle) => tracing::debug!(%address, "closing idle connection"),
        }
    }

    async fn receive_replies(
        &self,
        reader: &mut FrameReader,
        period: Duration,
    ) -> Result<(), ReadError> {
        while let Some(header) = reader.read_header().await? {
            if header.direction != Direction::Answer || header.kind == MessageKind::Hello {
                return Err(BadHeader::Message(header.kind as u16).into());
            }
            let length = (header.body_bytes + header.payload_bytes) as usize;
            if reader.buffered() >= length {
                self.receive_reply(reader, header).await?;
                continue;
            }
            let note = |ended| {
                if length > LARGE_REPLY_BYTES {
                    let request = header.request;
                    *self.large_reply.lock() = Some(LargeReply { request, ended });
                }
            };
            note(None);
            let moved = reader.received.clone();
            at_least_rate(period, &moved, self.receive_reply(reader, header)).await?;
            note(Some(Instant::now()));
        }
        Ok(())
    }

    async fn receive_reply(&self, reader: &mut FrameReader, header: Header) -> std::io::Result<()> {
        let (body, payload) = (header.body_bytes as usize, header.payload_bytes as usize);
        match self.pending.take_answered(header.request, Instant::now()) {
            Some(waiter) => {
                let mut arrived = ReceivedReply {
                    body: reader.read_bytes(body).await?,
                    trace: header.trace,
                    ..ReceivedReply::default()
                };
                match waiter.parts {
                    None => arrived.payload = reader.read_bytes(payload).await?,
                    Some(mut parts) if spare_capacity(&parts) == payload => {
                        reader.fill_parts(&mut parts).await?;
                        arrived.parts = Some(parts);
                    }
                    Some(_) => reader.skip_bytes(payload).await?,
                }
                // Sending fails if the caller was cancelled. Then the reply does not matter.
                let _ = waiter.reply_to.send(Ok(arrived));
                Ok(())
            }
            None => reader.skip_bytes(body + payload).await,
        }
    }

    async fn until_idle(&self, idle: Duration) {
        loop {
            let before = self.pending.activity();
            tokio::time::sleep(idle).await;
            if self.pending.activity() == before && self.pending.is_empty() {
                return;
            }
        }
    }
}

/// Returns `None` after `timeout` without progress.
async fn wait_while_moving(
    mut answer: oneshot::Receiver<CallOutcome>,
    mut watch: CallWatch,
    timeout: Duration,
) -> Option<CallOutcome> {
    let mut deadline = Instant::now() + timeout;
    loop {
        let look = match watch.is_uploading() {
            true => deadline.min(Instant::now() + UPLOAD_LOOK),
            false => deadline,
        };
        if let Ok(outcome) = timeout_at(look, &mut answer).await {
            return Some(outcome.unwrap_or(Err(Delivery::Unknown)));
        }
        deadline = watch.last_moved() + timeout;
        if deadline <= Instant::now() {
            return None;
        }
    }
}

/// The order of the fields matters: the connection forgets its descriptor before the reader, which
/// keeps the socket open, is dropped.
struct ReadingTask {
    connection: CloseOnDrop,
    reader: FrameReader,
}

impl ReadingTask {
    async fn run(&mut self, period: Duration, idle: Duration) {
        let Self { connection, reader } = self;
        connection
            .0
            .receive_until_closed(reader, period, idle)
            .await;
    }
}

/// Closes the connection when one of its tasks ends, also because its runtime shuts down.
struct CloseOnDrop(Arc<ClientConnection>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// A registered request. Dropping it withdraws the request.
struct CallGuard<'a> {
    connection: &'a ClientConnection,
    request: u64,
    is_finished: bool,
}

impl CallGuard<'_> {
    fn withdraw_request(&mut self) -> Delivery {
        self.is_finished = true;
        self.connection.pending.remove_call(self.request);
        if self.connection.queue.withdraw_frame(self.request) {
            Delivery::NotExecuted
        } else {
            Delivery::Unknown
        }
    }
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.withdraw_request();
        }
    }
}
