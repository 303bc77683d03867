//! One open connection of a client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::{BadHeader, Direction, Header, MessageKind};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::pending::PendingCalls;
use crate::filled_reply::{ReceivedReply, spare_capacity};
use crate::frame_reader::{FrameReader, ReadError};
use crate::generation_gate::GatePass;
use crate::handshake::{HandshakeConnection, PeerCertificate};
use crate::limits::ms;
use crate::send_queue::{OutFrame, SendQueue};
use crate::trace_prefix::TracePrefix;
use crate::writer::write_frames;
use crate::{ClientLimits, Delivery, Payload, RpcError};

/// How often a replaced connection checks whether its last request is done.
const RETIRED_POLL: Duration = Duration::from_millis(500);

pub(super) struct ClientConnection {
    address: SocketAddr,
    pub(super) server: Arc<PeerCertificate>,
    queue: SendQueue,
    pending: PendingCalls,
    slots: Semaphore,
    closed: CancellationToken,
    silence: Duration,
    pass: Option<GatePass>,
}

pub(super) struct CallRequest {
    pub(super) kind: MessageKind,
    pub(super) deadline: Instant,
    pub(super) trace: TracePrefix,
    pub(super) body: Bytes,
    pub(super) payload: Payload,
    /// Memory for the payload of the reply, if the caller supplied it.
    pub(super) parts: Option<Vec<BytesMut>>,
}

impl ClientConnection {
    /// Starts the reader and writer tasks after the handshake.
    pub(super) fn start(
        address: SocketAddr,
        server: Arc<PeerCertificate>,
        HandshakeConnection {
            reader,
            writer,
            pass,
        }: HandshakeConnection,
        limits: &ClientLimits,
    ) -> Arc<Self> {
        let connection = Arc::new(Self {
            address,
            server,
            queue: SendQueue::default(),
            pending: PendingCalls::default(),
            slots: Semaphore::new(limits.in_flight_per_connection.max(1)),
            closed: CancellationToken::new(),
            silence: ms(limits.silence_ms),
            pass,
        });
        let (frame, idle) = (ms(limits.frame_ms), ms(limits.idle_ms));
        let sending = CloseOnDrop(connection.clone());
        tokio::spawn(async move {
            if let Err(error) = write_frames(writer, &sending.0.queue, frame).await {
                tracing::debug!(%address, %error, "sending failed");
            }
        });
        let receiving = CloseOnDrop(connection.clone());
        tokio::spawn(async move { receiving.0.receive_until_closed(reader, frame, idle).await });
        connection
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
        self.pending.is_silent_for(self.silence)
    }

    /// Sends a request and waits for its reply.
    pub(super) async fn call(&self, outgoing: CallRequest) -> Result<ReceivedReply, RpcError> {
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
        let (request, answer) = self.pending.add_call(outgoing.parts, Instant::now());
        let mut ticket = CallGuard {
            connection: self,
            request,
            settled: false,
        };
        let frame = OutFrame {
            direction: Direction::Request,
            kind: outgoing.kind,
            request,
            deadline,
            trace: outgoing.trace,
            body: outgoing.body,
            payload: outgoing.payload.into(),
            slot: None,
        };
        if self.queue.push(frame).is_err() {
            return Err(closed(Delivery::NotExecuted));
        }
        match timeout_at(deadline, answer).await {
            Ok(outcome) => {
                ticket.settled = true;
                outcome.unwrap_or(Err(Delivery::Unknown)).map_err(closed)
            }
            Err(_) => Err(late(ticket.withdraw_request())),
        }
    }

    /// Closes the connection and fails all waiting calls.
    pub(super) fn close(&self) {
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

    async fn receive_until_closed(&self, mut reader: FrameReader, frame: Duration, idle: Duration) {
        let address = self.address;
        tokio::select! {
            biased;
            result = self.receive_replies(&mut reader, frame) => match result {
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
        limit: Duration,
    ) -> Result<(), ReadError> {
        while let Some(header) = reader.read_header().await? {
            if header.direction != Direction::Answer || header.kind == MessageKind::Hello {
                return Err(BadHeader::Message(header.kind as u16).into());
            }
            let length = (header.body_bytes + header.payload_bytes) as usize;
            if reader.buffered() >= length {
                self.receive_reply(reader, header).await?;
            } else {
                timeout(limit, self.receive_reply(reader, header))
                    .await
                    .map_err(std::io::Error::from)??;
            }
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
    settled: bool,
}

impl CallGuard<'_> {
    fn withdraw_request(&mut self) -> Delivery {
        self.settled = true;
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
        if !self.settled {
            self.withdraw_request();
        }
    }
}
