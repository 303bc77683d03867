//! The channel to one peer. Requests of all groups that wait at the same time share a frame.
//!
//! An idle channel sends a request at once. It only lets the other ready tasks add theirs first.
//! While the maximum number of frames is in flight, requests accumulate for the next frame.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{GroupId, NodeId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::reachability::PeerReachability;
use super::wire::{self, FRAME_REQUESTS_MAX, PeerResponse};
use crate::{Timing, Transport, TransportError};

/// Maximum number of waiting requests per peer.
const QUEUE_MAX: usize = 4096;
/// Maximum number of frames in flight per peer.
const FRAMES_IN_FLIGHT_MAX: usize = 16;
/// A frame takes no more requests once it has this many bytes.
const FRAME_BYTES: usize = 4 << 20;
/// The channel yields this often to other tasks before it sends a frame.
const GATHER_TURNS: usize = 2;

/// When a call gives up.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CallTimeout {
    Fixed(Duration),
    /// For log entries. If they took longer than a fixed time on a slow link, the leader would send
    /// them again and again, and the follower would never catch up.
    WithoutProgress(Duration),
}

impl CallTimeout {
    pub(crate) const fn duration(self) -> Duration {
        let (Self::Fixed(timeout) | Self::WithoutProgress(timeout)) = self;
        timeout
    }
}

struct PeerCall {
    group: GroupId,
    request: Bytes,
    deadline: Instant,
    /// Dropped when the request leaves in a frame.
    queued: Option<oneshot::Receiver<()>>,
    answer: oneshot::Sender<Result<PeerResponse, TransportError>>,
}

/// The channel to one peer. Clones share it.
#[derive(Clone)]
pub(crate) struct PeerChannel {
    peer: NodeId,
    calls: mpsc::Sender<PeerCall>,
    reachability: Arc<PeerReachability>,
}

impl PeerChannel {
    /// Starts the channel's task. It ends when all clones are dropped.
    pub(crate) fn start(peer: NodeId, transport: Arc<dyn Transport>, timing: Timing) -> Self {
        let (calls, waiting) = mpsc::channel(QUEUE_MAX);
        tokio::spawn(run_channel(peer, transport, waiting));
        let reachability = Arc::new(PeerReachability::new(timing));
        Self {
            peer,
            calls,
            reachability,
        }
    }

    /// Sends a request that keeps the peer from campaigning. Fails without sending if the peer has
    /// not responded for too long.
    pub(crate) async fn call_as_leader(
        &self,
        group: GroupId,
        request: Bytes,
        timeout: CallTimeout,
    ) -> Result<PeerResponse, TransportError> {
        if !self.reachability.may_lead(Instant::now()) {
            let cause = "it has not responded for too long, so it may follow another leader".into();
            return Err(TransportError::Unreachable(self.peer, cause));
        }
        self.call_with(group, request, timeout).await
    }

    /// Sends a request and waits for the response.
    pub(crate) async fn call_peer(
        &self,
        group: GroupId,
        request: Bytes,
        timeout: Duration,
    ) -> Result<PeerResponse, TransportError> {
        self.call_with(group, request, CallTimeout::Fixed(timeout))
            .await
    }

    async fn call_with(
        &self,
        group: GroupId,
        request: Bytes,
        timeout: CallTimeout,
    ) -> Result<PeerResponse, TransportError> {
        let (answer, answered) = oneshot::channel();
        let asked = Instant::now();
        let deadline = asked + timeout.duration();
        let watch = matches!(timeout, CallTimeout::WithoutProgress(_)).then(oneshot::channel);
        let (waits, queued) = watch.unzip();
        let call = PeerCall {
            group,
            request,
            deadline,
            queued,
            answer,
        };
        let asking = async {
            if self.calls.send(call).await.is_err() {
                return Err(self.stopped_error());
            }
            answered.await.unwrap_or_else(|_| Err(self.stopped_error()))
        };
        let mut asking = std::pin::pin!(asking);
        let answer = match tokio::time::timeout_at(deadline, &mut asking).await {
            Ok(answer) => answer,
            // The transport ends the frame when its bytes stop moving.
            Err(_) if waits.is_some_and(|it| it.is_closed()) => asking.await,
            Err(_) => Err(TransportError::Timeout(self.peer)),
        };
        match &answer {
            Ok(_) => self.reachability.record_response(),
            Err(TransportError::Timeout(_)) => self.reachability.record_miss(asked),
            Err(TransportError::Unreachable(..)) => {}
        }
        answer
    }

    /// Records that the peer has answered a probe, although other requests may take too long.
    pub(crate) fn note_answer(&self) {
        self.reachability.record_response();
    }

    fn stopped_error(&self) -> TransportError {
        TransportError::Unreachable(self.peer, "the channel has stopped".into())
    }
}

async fn run_channel(
    peer: NodeId,
    transport: Arc<dyn Transport>,
    mut waiting: mpsc::Receiver<PeerCall>,
) {
    let mut in_flight = FuturesUnordered::new();
    let mut calls = Vec::new();
    loop {
        let room = in_flight.len() < FRAMES_IN_FLIGHT_MAX;
        tokio::select! {
            count = waiting.recv_many(&mut calls, FRAME_REQUESTS_MAX), if room => {
                if count == 0 {
                    return;
                }
                for _ in 0..GATHER_TURNS {
                    tokio::task::yield_now().await;
                    gather_calls(&mut calls, &mut waiting);
                }
                for frame in split_frames(std::mem::take(&mut calls)) {
                    in_flight.push(exchange_frame(peer, Arc::clone(&transport), frame));
                }
            }
            Some(()) = in_flight.next() => {}
        }
    }
}

fn gather_calls(calls: &mut Vec<PeerCall>, waiting: &mut mpsc::Receiver<PeerCall>) {
    while calls.len() < FRAME_REQUESTS_MAX
        && let Ok(call) = waiting.try_recv()
    {
        calls.push(call);
    }
}

/// Splits calls into frames of limited size.
fn split_frames(calls: Vec<PeerCall>) -> Vec<Vec<PeerCall>> {
    let mut frames = vec![Vec::new()];
    let mut bytes = 0;
    for call in calls {
        if call.answer.is_closed() {
            continue; // the caller has given up
        }
        let size = call.request.len();
        if bytes > 0 && bytes + size > FRAME_BYTES {
            frames.push(Vec::new());
            bytes = 0;
        }
        bytes += size;
        if let Some(frame) = frames.last_mut() {
            frame.push(call);
        }
    }
    frames.retain(|frame| !frame.is_empty());
    frames
}

/// Sends one frame and distributes the responses.
async fn exchange_frame(peer: NodeId, transport: Arc<dyn Transport>, mut calls: Vec<PeerCall>) {
    calls.iter_mut().for_each(|call| call.queued = None);
    let now = Instant::now();
    let deadline = calls.iter().map(|call| call.deadline).max();
    let timeout = deadline.map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
    let body = wire::encode_requests(peer, calls.iter().map(|call| (call.group, &call.request)));
    let sent = transport.send(peer, body, Bytes::new(), timeout).await;
    let answers = sent.and_then(|(body, _)| read_responses(peer, &body, calls.len()));
    match answers {
        Ok(answers) => {
            for (call, answer) in calls.into_iter().zip(answers) {
                let _ = call.answer.send(Ok(answer)); // the caller may have given up
            }
        }
        Err(error) => {
            for call in calls {
                let _ = call.answer.send(Err(error.clone())); // the caller may have given up
            }
        }
    }
}

fn read_responses(
    peer: NodeId,
    body: &[u8],
    expected: usize,
) -> Result<Vec<PeerResponse>, TransportError> {
    let answers = wire::decode_answers(body)
        .map_err(|bad| TransportError::Unreachable(peer, bad.to_string()))?;
    if answers.len() == expected {
        Ok(answers)
    } else {
        let cause = format!("{} responses to {expected} requests", answers.len());
        Err(TransportError::Unreachable(peer, cause))
    }
}
