//! Pinned snapshots of groups, which backups and snapshots of trees read.
//!
//! A thread owns the snapshots of one pin and answers one request after the other. It ends when the
//! pin is released, or after [`IDLE`] without a request.
//!
//! **Invariant:** an unused snapshot is released after [`IDLE`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use eggs_machine::Fault;
use eggs_proto::meta::PinnedGroup;
use eggs_proto::{CallError, CallResult, GroupId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::storage::state::{GroupView, StateDb};

/// An unused pin is released after this time at the latest.
pub(super) const IDLE: Duration = Duration::from_secs(60);
const PINS_MAX: usize = 16;
/// Maximum number of waiting requests per pin.
const WAITING_MAX: usize = 256;

/// A read of the views of a pin. It sends its result itself, and returns how long the pin waits for
/// the next read.
type PinnedRead = Box<dyn FnOnce(&BTreeMap<GroupId, GroupView<'_>>) -> Duration + Send>;

/// The pins of a process.
#[derive(Default)]
pub(crate) struct PinnedStates {
    kept: Mutex<BTreeMap<u64, PinnedState>>,
    /// Distinguishes pins with the same name.
    made: AtomicU64,
}

struct PinnedState {
    serial: u64,
    asks: SyncSender<PinnedRead>,
    taken: Instant,
}

impl PinnedStates {
    pub(crate) async fn pin_groups(
        self: &Arc<Self>,
        state: &Arc<StateDb>,
        pin: u64,
        groups: Vec<GroupId>,
    ) -> CallResult<Vec<PinnedGroup>> {
        let (asks, asked) = sync_channel::<PinnedRead>(WAITING_MAX);
        let serial = self.made.fetch_add(1, Ordering::Relaxed);
        {
            let mut pins = self.kept.lock();
            if pins.len() >= PINS_MAX && !pins.contains_key(&pin) {
                return Err(CallError::Overloaded);
            }
            pins.insert(
                pin,
                PinnedState {
                    serial,
                    asks,
                    taken: Instant::now(),
                },
            );
        }
        let (this, state) = (Arc::clone(self), Arc::clone(state));
        let (held, holds) = oneshot::channel();
        let keep = move || {
            let views = groups
                .into_iter()
                .map(|group| (group, GroupView::capture(&state, group)));
            let views: BTreeMap<_, _> = views.collect();
            let _ = held.send(describe_views(&views)); // the client may have given up
            let mut idle = IDLE;
            while let Ok(ask) = asked.recv_timeout(idle) {
                idle = ask(&views);
            }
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

    /// Reads the pinned state of a group. The pin ends unless the next read comes within `idle`.
    pub(crate) async fn read_view<R: Send + 'static>(
        &self,
        pin: u64,
        group: GroupId,
        idle: Duration,
        read: impl FnOnce(&GroupView<'_>) -> R + Send + 'static,
    ) -> CallResult<R> {
        let asks = self.kept.lock().get(&pin).map(|pin| pin.asks.clone());
        let asks = asks.ok_or_else(released_error)?;
        let (answer, answered) = oneshot::channel();
        let ask: PinnedRead = Box::new(move |views| {
            let result = views.get(&group).map(read).ok_or(CallError::NotHosted);
            let _ = answer.send(result); // the client may have given up
            idle.min(IDLE)
        });
        match asks.try_send(ask) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(CallError::Overloaded),
            Err(TrySendError::Disconnected(_)) => return Err(released_error()),
        }
        drop(asks);
        answered.await.unwrap_or_else(|_| Err(released_error()))
    }

    /// When the oldest pin was taken.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.kept.lock().values().map(|pin| pin.taken).min()
    }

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
