//! Pinned snapshots of groups, which a backup reads piece by piece.
//!
//! A thread owns the snapshots of one pin and answers one request after the other. It ends when the
//! pin is released, or after [`IDLE`] without a request.
//!
//! **Invariant:** an unused snapshot is released after [`IDLE`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use eggs_machine::Fault;
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::meta::{PinnedGroup, StatePiece};
use eggs_proto::{CallError, CallResult, GroupId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::storage::state::{GroupView, StateDb};

/// An unused pin is released after this time.
const IDLE: Duration = Duration::from_secs(60);
/// Maximum number of pins.
const PINS_MAX: usize = 4;
/// Maximum number of waiting requests per pin.
const WAITING_MAX: usize = 16;

struct PieceRequest {
    group: GroupId,
    after: Option<StateKey>,
    known: Option<PieceId>,
    answer: oneshot::Sender<CallResult<StatePiece>>,
}

/// The pins of a process.
#[derive(Default)]
pub(crate) struct PinnedStates {
    kept: Mutex<BTreeMap<u64, PinnedState>>,
    /// Distinguishes pins with the same name.
    made: AtomicU64,
}

struct PinnedState {
    serial: u64,
    asks: SyncSender<PieceRequest>,
}

impl PinnedStates {
    /// Pins the current state of these groups.
    pub(crate) async fn pin_groups(
        self: &Arc<Self>,
        state: &Arc<StateDb>,
        pin: u64,
        groups: Vec<GroupId>,
    ) -> CallResult<Vec<PinnedGroup>> {
        let (asks, asked) = sync_channel(WAITING_MAX);
        let serial = self.made.fetch_add(1, Ordering::Relaxed);
        {
            let mut pins = self.kept.lock();
            if pins.len() >= PINS_MAX && !pins.contains_key(&pin) {
                return Err(CallError::Overloaded);
            }
            pins.insert(pin, PinnedState { serial, asks });
        }
        let (this, state) = (Arc::clone(self), Arc::clone(state));
        let (held, holds) = oneshot::channel();
        let keep = move || {
            let views = groups
                .into_iter()
                .map(|group| (group, GroupView::capture(&state, group)));
            let views: BTreeMap<_, _> = views.collect();
            let _ = held.send(describe_views(&views)); // the client may have given up
            serve_pieces(&views, &asked);
            // A newer pin may have the same name.
            let mut pins = this.kept.lock();
            if pins.get(&pin).is_some_and(|known| known.serial == serial) {
                pins.remove(&pin);
            }
        };
        if let Err(cause) = std::thread::Builder::new().name("pin".into()).spawn(keep) {
            self.unpin(pin);
            return Err(CallError::Unavailable(cause.to_string()));
        }
        match holds.await {
            Ok(Ok(pinned)) => Ok(pinned),
            Ok(Err(fault)) => Err(CallError::Unavailable(fault.to_string())),
            Err(_) => Err(released_error()),
        }
    }

    /// Reads a piece of a pinned state.
    pub(crate) async fn read_piece(
        &self,
        pin: u64,
        group: GroupId,
        after: Option<StateKey>,
        known: Option<PieceId>,
    ) -> CallResult<StatePiece> {
        let asks = self.kept.lock().get(&pin).map(|pin| pin.asks.clone());
        let asks = asks.ok_or_else(released_error)?;
        let (answer, answered) = oneshot::channel();
        let ask = PieceRequest {
            group,
            after,
            known,
            answer,
        };
        match asks.try_send(ask) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(CallError::Overloaded),
            Err(TrySendError::Disconnected(_)) => return Err(released_error()),
        }
        drop(asks);
        answered.await.unwrap_or_else(|_| Err(released_error()))
    }

    /// Releases a pin.
    pub(crate) fn unpin(&self, pin: u64) {
        self.kept.lock().remove(&pin); // the thread ends with its last sender
    }
}

fn released_error() -> CallError {
    CallError::Unavailable("the pinned state was released".into())
}

fn describe_views(views: &BTreeMap<GroupId, GroupView<'_>>) -> Result<Vec<PinnedGroup>, Fault> {
    let mut pinned = Vec::with_capacity(views.len());
    for (group, view) in views {
        let last = view.applied_if_complete()?.and_then(|applied| applied.last);
        let last = last.ok_or_else(|| Fault::Store(format!("{group} is being replaced")))?;
        pinned.push(PinnedGroup {
            group: *group,
            term: last.committed_leader_id().term,
            index: last.index(),
        });
    }
    Ok(pinned)
}

fn serve_pieces(views: &BTreeMap<GroupId, GroupView<'_>>, asked: &Receiver<PieceRequest>) {
    while let Ok(ask) = asked.recv_timeout(IDLE) {
        let Some(view) = views.get(&ask.group) else {
            let _ = ask.answer.send(Err(CallError::NotHosted)); // the client may have given up
            continue;
        };
        let piece = view.read_piece(ask.after.as_ref()).map(|(bytes, next)| {
            let id = PieceId::of_bytes(&bytes);
            let bytes = (Some(id) != ask.known).then_some(bytes);
            StatePiece { id, bytes, next }
        });
        let piece = piece.map_err(|fault| CallError::Unavailable(fault.to_string()));
        let _ = ask.answer.send(piece); // the client may have given up
    }
}
