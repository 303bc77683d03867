//! One open connection of a server: a reader, a writer, and a task for each request that blocks.
//!
//! **Invariant:** a request holds its slot from before its header is read until its reply is
//! written. It holds its part of the server's memory until its handler returns.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use eggs_proto::hello::PeerRole;
use eggs_proto::{
    BODY_BYTES_MAX, BadHeader, DEADLINE_MS_MAX, Direction, Header, MessageKind, PAYLOAD_BYTES_MAX,
    ProcessRole,
};
use eggs_trace::log_request;
use futures::FutureExt as _;
use futures::future::Either;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::activity_meter::{ConnectionMeter, PayloadBytes};
use super::inline_policy::InlinePolicy;
use super::policing::IdentityBuckets;
use super::request_memory::{ClientAllowance, MemoryPermit};
use super::{AuthenticatedPeer, ServerState};
use crate::client::ECHO_BYTES;
use crate::frame_reader::{FrameReader, ReadError, payload_buffer};
use crate::generation_gate::GatePass;
use crate::handshake::HandshakeConnection;
use crate::least_rate::at_least_rate;
use crate::limits::ms;
use crate::send_queue::{FrameHold, OutFrame, SendQueue};
use crate::trace_prefix::{RequestTrace, TracePrefix};
use crate::writer::write_frames;
use crate::{Answer, Bulk, Handler, Peer, Request};

/// How long a closing connection waits for its peer.
pub(super) const GOODBYE: Duration = Duration::from_secs(1);

struct ServerConnection<H> {
    shared: Arc<ServerState<H>>,
    peer: Peer,
    pass: Option<GatePass>,
    /// Only of a restricted client.
    buckets: Option<Arc<IdentityBuckets>>,
    /// Only of a client or a block server.
    allowance: Option<Arc<ClientAllowance>>,
    meter: ConnectionMeter,
    queue: SendQueue,
    /// Slots for requests in flight.
    slots: Arc<Semaphore>,
    slots_total: u32,
    requests: AtomicU64,
    /// Stops the reader, because the server stops or the connection is broken.
    stop: CancellationToken,
}

struct ReceivedRequest {
    request: Request,
    /// Number of the request on its connection.
    id: u64,
    trace: RequestTrace,
    arrived: Instant,
}

/// Why the reader stopped.
enum EndReason {
    /// The peer disconnected or sent a malformed frame.
    Broken,
    /// The server stops, or the connection is idle.
    Stopping,
}

/// Serves a connection until it ends.
pub(super) async fn serve<H: Handler>(
    shared: Arc<ServerState<H>>,
    greeted: AuthenticatedPeer,
    stop: CancellationToken,
) {
    let AuthenticatedPeer {
        connection:
            HandshakeConnection {
                mut reader,
                writer,
                pass,
            },
        peer,
        _place,
    } = greeted;
    let slots_total = u32::try_from(shared.limits.in_flight_per_connection)
        .unwrap_or(u32::MAX)
        .max(1);
    let period = ms(shared.limits.least_rate_ms);
    // Only metadata servers, collectors and the operator may use the reserve.
    let is_trusted =
        peer.role == PeerRole::Server && peer.subject().process_role() != Some(ProcessRole::Blocks);
    let owner = (!is_trusted).then(|| super::owner_of(peer.subject(), peer.address));
    let connection = Arc::new(ServerConnection {
        allowance: owner.map(|owner| shared.memory.allowance_of(owner)),
        buckets: peer
            .identity
            .as_deref()
            .map(|identity| shared.update_buckets(identity)),
        meter: shared.meter.meter_connection(&peer),
        shared,
        peer,
        pass,
        queue: SendQueue::default(),
        slots: Arc::new(Semaphore::new(slots_total as usize)),
        slots_total,
        requests: AtomicU64::new(0),
        stop,
    });
    let sending = connection.clone();
    let mut sender = tokio::spawn(async move {
        if let Err(error) = write_frames(writer, &sending.queue, period).await {
            tracing::debug!(peer = %sending.peer.address, %error, "sending failed");
            sending.abandon();
        }
    });
    let ended = connection.read_until_stopped(&mut reader).await;
    match ended {
        EndReason::Broken => {}
        EndReason::Stopping => connection.finish_requests().await,
    }
    connection.queue.close();
    // The writer ends with its queue, unless a write blocks.
    if timeout(GOODBYE, &mut sender).await.is_err() {
        sender.abort();
    } else if matches!(ended, EndReason::Stopping) {
        // Closing a socket with unread bytes resets it. Then the peer could lose replies it has not
        // read yet.
        let _ = timeout(GOODBYE, reader.discard_rest()).await;
    }
}

impl<H: Handler> ServerConnection<H> {
    async fn read_until_stopped(self: &Arc<Self>, reader: &mut FrameReader) -> EndReason {
        let peer = self.peer.address;
        tokio::select! {
            biased;
            () = self.stop.cancelled() => EndReason::Stopping,
            result = self.read_requests(reader) => {
                match result {
                    Ok(()) => {}
                    Err(ReadError::Io(error)) => tracing::debug!(%peer, %error, "connection lost"),
                    Err(error @ ReadError::Header(_)) => {
                        self.shared.log.log_close(peer, &error);
                    }
                }
                EndReason::Broken
            }
            () = self.until_idle() => EndReason::Stopping,
            () = self.shared.until_dismissed(&self.peer) => EndReason::Broken,
        }
    }

    async fn read_requests(self: &Arc<Self>, reader: &mut FrameReader) -> Result<(), ReadError> {
        let mut inline_policy = InlinePolicy::default();
        loop {
            // Inline requests must not starve other tasks of this thread.
            consume_budget().await;
            let slot = take_slot(&self.slots).await;
            let Some(header) = reader.read_header().await? else {
                return Ok(());
            };
            if header.direction != Direction::Request || header.kind == MessageKind::Hello {
                return Err(BadHeader::Message(header.kind as u16).into());
            }
            let wait = ms(u64::from(header.deadline_ms.min(DEADLINE_MS_MAX)));
            let deadline = Instant::now() + wait;
            self.requests.fetch_add(1, Ordering::Relaxed);
            if let Some(buckets) = &self.buckets {
                buckets.admit_request(&header).await;
            }
            if let Some(allowance) = &self.allowance {
                let limit = self.shared.limits.unread_reply_bytes;
                allowance.replies.until_within(limit).await;
            }
            let length = (header.body_bytes + header.payload_bytes) as usize;
            let (mut request, memory) = if reader.buffered() >= length {
                self.receive_request(reader, &header, deadline).await?
            } else {
                let (began, moved) = (Instant::now(), reader.received.clone());
                let receiving = self.receive_request(reader, &header, deadline);
                let period = ms(self.shared.limits.least_rate_ms);
                let (mut request, memory) = at_least_rate(period, &moved, receiving).await?;
                // The caller does not count the time in which its bytes travel.
                request.deadline += began.elapsed();
                (request, memory)
            };
            if self.pass.as_ref().is_some_and(GatePass::has_expired) {
                return Ok(());
            }
            let arrived = Instant::now();
            if request.deadline <= arrived {
                continue;
            }
            let trace = RequestTrace::strip_from(header.trace, &mut request.body);
            let runs_inline = self.shared.handler.runs_inline();
            let received = ReceivedRequest {
                request,
                id: header.request,
                trace,
                arrived,
            };
            let answering = self.clone().answer_request(received, slot, memory);
            if runs_inline && inline_policy.runs_next_inline() {
                poll_or_spawn(answering, &mut inline_policy).await
            } else {
                drop(tokio::spawn(answering))
            }
        }
    }

    /// Receives body and payload, and charges them as they arrive.
    async fn receive_request(
        &self,
        reader: &mut FrameReader,
        header: &Header,
        deadline: Instant,
    ) -> std::io::Result<(Request, MemoryPermit)> {
        let lengths = [header.body_bytes as usize, header.payload_bytes as usize];
        let total = lengths.iter().sum();
        // A peer that stalls within the buffer of its connection holds nothing.
        reader.prefetch(total).await?;
        let (mut permit, mut credit) = (MemoryPermit::new(total), 0);
        let mut parts = [BytesMut::new(), BytesMut::new()];
        for (part, length) in parts.iter_mut().zip(lengths) {
            while part.len() < length {
                if credit == 0 {
                    let allowance = self.allowance.as_deref();
                    credit = self
                        .shared
                        .memory
                        .extend_permit(allowance, &mut permit)
                        .await;
                }
                if part.is_empty() {
                    // This is only address space: the kernel supplies pages as bytes arrive.
                    *part = payload_buffer(length);
                }
                let step = credit.min(length - part.len());
                reader.read_into(part, step).await?;
                credit -= step;
            }
        }
        let [body, payload] = parts.map(BytesMut::freeze);
        Ok((
            Request {
                kind: header.kind,
                body,
                payload,
                deadline,
            },
            permit,
        ))
    }

    /// Handles a request. Never cancelled.
    async fn answer_request(
        self: Arc<Self>,
        received: ReceivedRequest,
        slot: OwnedSemaphorePermit,
        memory: MemoryPermit,
    ) {
        let ReceivedRequest {
            request,
            id,
            trace: RequestTrace { context, recorder },
            arrived,
        } = received;
        let (kind, deadline) = (request.kind, request.deadline);
        let received = request.payload.len();
        let unanswered = AbandonOnDrop(&self);
        let handling = match kind {
            MessageKind::Echo => Either::Left(std::future::ready(echo(&self.peer, request))),
            _of_the_handler => Either::Right(self.shared.handler.handle(&self.peer, request)),
        };
        let handling = handling.inspect(|reply| {
            self.log_request(kind, arrived);
            let sent = reply.payload.len();
            self.meter
                .count_request(kind, PayloadBytes { received, sent });
        });
        let reply = context.scope(handling).await;
        std::mem::forget(unanswered);
        drop(memory);
        if deadline < Instant::now() {
            return; // no caller waits for the reply
        }
        self.send_reply(
            reply,
            slot,
            OutFrame {
                direction: Direction::Answer,
                kind,
                request: id,
                timeout: Duration::ZERO,
                trace: TracePrefix::of_answer(recorder.as_ref()),
                body: bytes::Bytes::new(),
                payload: Bulk::default(),
                hold: None,
            },
        );
    }

    /// Logs a slow or traced request. Messages between replicas belong to no request of a client.
    fn log_request(&self, kind: MessageKind, arrived: Instant) {
        if kind != MessageKind::Raft {
            let Peer {
                program, address, ..
            } = &self.peer;
            log_request(
                &kind,
                &format_args!("{program} at {address}"),
                arrived.elapsed(),
            );
        }
    }

    fn send_reply(&self, reply: Answer, slot: OwnedSemaphorePermit, frame: OutFrame) {
        let (body, payload) = (reply.body.len(), reply.payload.len());
        if body > BODY_BYTES_MAX as usize || payload > PAYLOAD_BYTES_MAX as usize {
            tracing::error!(kind = ?frame.kind, body, payload, "reply exceeds the limit of a frame");
            return self.abandon();
        }
        if let Some(buckets) = &self.buckets {
            buckets.bytes.charge(payload as u64);
        }
        let trace = frame.trace.limited_to(BODY_BYTES_MAX as usize - body);
        let (bytes, limit) = (
            trace.len() + body + payload,
            self.shared.limits.unread_reply_bytes,
        );
        let charge = |allowance: &ClientAllowance| allowance.replies.charge_reply(bytes, limit);
        let hold = match self.allowance.as_deref().map(charge).transpose() {
            Ok(unread) => Some(FrameHold::Reply {
                _in_flight: slot,
                _unread: unread,
            }),
            Err(overrun) => {
                self.shared.log.log_close(self.peer.address, &overrun);
                return self.abandon();
            }
        };
        let Answer { body, payload } = reply;
        // Sending fails if the connection is closed. Then the reply does not matter.
        let _ = self.queue.push(OutFrame {
            trace,
            body,
            payload,
            hold,
            ..frame
        });
    }

    /// Closes the connection, so that the peer does not wait in vain.
    fn abandon(&self) {
        self.queue.close();
        self.stop.cancel();
    }

    async fn finish_requests(&self) {
        let limit = ms(self.shared.limits.stop_ms);
        let all = self.slots.acquire_many(self.slots_total);
        if timeout(limit, all).await.is_err() {
            let in_flight = self.slots_total as usize - self.slots.available_permits();
            tracing::warn!(peer = %self.peer.address, in_flight, "stopped with requests in flight");
        }
    }

    async fn until_idle(&self) {
        loop {
            let before = self.requests.load(Ordering::Relaxed);
            tokio::time::sleep(ms(self.shared.limits.idle_ms)).await;
            // The reader holds a slot for the request that it is waiting for.
            let in_flight = self.slots_total as usize - self.slots.available_permits();
            if self.requests.load(Ordering::Relaxed) == before && in_flight <= 1 {
                return;
            }
        }
    }
}

/// Sends the bytes of a request back. Only the registry measures rates, so others get few.
fn echo(peer: &Peer, request: Request) -> Answer {
    let mut body = request.body;
    if !peer.subject().is_authority() {
        body.truncate(ECHO_BYTES);
    }
    Answer {
        body,
        payload: Bulk::default(),
    }
}

/// Polls a request once on this task, and spawns a task for the rest if it blocks.
async fn poll_or_spawn(
    answering: impl Future<Output = ()> + Send + 'static,
    inline_policy: &mut InlinePolicy,
) {
    let mut answering = Box::pin(answering);
    let began = Instant::now();
    let done = futures::poll!(&mut answering);
    inline_policy.record_duration(began.elapsed());
    if done.is_pending() {
        tokio::spawn(answering);
    }
}

async fn take_slot(slots: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    match slots.clone().try_acquire_owned() {
        Ok(permit) => permit,
        Err(_) => slots
            .clone()
            .acquire_owned()
            .await
            .expect("the slots are never closed"),
    }
}

/// Closes the connection if a handler panics, because its reply will never come.
struct AbandonOnDrop<'a, H: Handler>(&'a ServerConnection<H>);

impl<H: Handler> Drop for AbandonOnDrop<'_, H> {
    fn drop(&mut self) {
        self.0.abandon();
    }
}
