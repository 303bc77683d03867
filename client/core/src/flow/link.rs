//! Lets transfers wait for the window, and shows it their progress.

use std::pin::pin;
use std::time::Duration;

use eggs_rpc::CallProgress;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::idle_deadline::IdleDeadline;
use super::window::{FlowWindow, Lateness, SMALL_BYTES, WindowTransfer};
use crate::client::Client;
use crate::error::ClientError;

/// Time between two looks at a transfer that has not ended.
pub(crate) const LOOK_PERIOD: Duration = Duration::from_millis(100);

/// One direction of the link of a client.
#[derive(Debug, Default)]
pub(crate) struct LinkFlow {
    window: Mutex<FlowWindow>,
    /// Held by the first of the transfers that wait. So they begin in order.
    turn: tokio::sync::Mutex<()>,
    changed: Notify,
    /// When bytes last moved while a transfer had to wait, or was long under way.
    busy_at: Mutex<Option<Instant>>,
}

/// The bytes of one request or reply. Dropping it frees its room in the window.
pub(crate) struct LinkTransfer<'a> {
    flow: &'a LinkFlow,
    bytes: u64,
    progress: Mutex<CallProgress>,
    /// `None` before it begins, and after it has ended.
    begun: Mutex<Option<WindowTransfer>>,
}

impl LinkFlow {
    pub(crate) fn prepare_transfer(&self, bytes: u64) -> LinkTransfer<'_> {
        LinkTransfer {
            flow: self,
            bytes,
            progress: Mutex::default(),
            begun: Mutex::new(None),
        }
    }

    /// See [`FlowWindow::stream_bytes`].
    pub(crate) fn stream_bytes(&self, least: u64) -> u64 {
        self.window.lock().stream_bytes(least)
    }

    /// See [`FlowWindow::is_bottleneck`].
    pub(crate) fn is_bottleneck(&self) -> bool {
        self.window.lock().is_bottleneck()
    }

    /// Notes progress that others have waited for.
    pub(crate) fn note_busy(&self, at: Instant) {
        let mut busy_at = self.busy_at.lock();
        *busy_at = Some(at).max(*busy_at);
    }

    /// Waits for a future. Returns `None` at the deadline, which moves while this link is busy.
    pub(crate) async fn wait_while_busy<T>(
        &self,
        deadline: &IdleDeadline,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let mut future = pin!(future);
        loop {
            let ended = timeout(deadline.get().remaining().unwrap_or_default(), &mut future).await;
            if let Some(at) = *self.busy_at.lock() {
                deadline.note_progress(at);
            }
            if ended.is_ok() || deadline.get().remaining().is_none() {
                return ended.ok();
            }
        }
    }
}

impl LinkTransfer<'_> {
    /// Waits for room in the window. Fails if no transfer moves until the deadline.
    pub(crate) async fn begin(&self, deadline: &IdleDeadline) -> Result<(), ClientError> {
        let flow = self.flow;
        let try_begin = || {
            let mut window = flow.window.lock();
            let has_room = self.bytes <= SMALL_BYTES || window.has_room();
            let begun = has_room.then(|| window.begin(self.bytes, Instant::now()));
            drop(window);
            *self.begun.lock() = begun;
            has_room
        };
        if (self.bytes <= SMALL_BYTES || flow.turn.try_lock().is_ok()) && try_begin() {
            return Ok(());
        }
        let waiting = async {
            let _first = flow.turn.lock().await;
            while !try_begin() {
                flow.changed.notified().await;
            }
        };
        let begun = Box::pin(flow.wait_while_busy(deadline, waiting)).await;
        begun.ok_or_else(|| ClientError::Deadline {
            what: "the disks of earlier blocks".to_owned(),
        })
    }

    /// The handle to pass to the call that moves the bytes.
    pub(crate) fn progress(&self) -> CallProgress {
        self.progress.lock().clone()
    }

    /// The bytes travel in a call that others share.
    pub(crate) fn follow(&self, progress: CallProgress) {
        *self.progress.lock() = progress;
    }

    /// Waits for the call that moves the bytes, and lets the deadline follow its progress.
    pub(crate) async fn carry<T, E>(
        &self,
        deadline: &IdleDeadline,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let (mut call, began) = (pin!(call), Instant::now());
        let result = loop {
            if let Ok(result) = timeout(LOOK_PERIOD, &mut call).await {
                break result;
            }
            // The time at which the call was queued is no progress.
            let moved = self.observe(LOOK_PERIOD).map(|(_, moved)| moved);
            if let Some(moved) = moved.filter(|moved| *moved > began + LOOK_PERIOD) {
                deadline.note_progress(moved);
                self.flow.note_busy(moved);
            }
        };
        let begun = self.begun.lock().take_if(|_| result.is_ok());
        if let Some(begun) = begun {
            let now = Instant::now();
            let round_trip = self.progress().round_trip();
            let mut window = self.flow.window.lock();
            window.round_trip = round_trip;
            window.finish(begun, now);
            drop(window);
            deadline.note_progress(now);
            if self.flow.turn.try_lock().is_err() {
                self.flow.note_busy(now);
            }
            self.flow.changed.notify_one();
        }
        result
    }

    /// When it got room in the window. `None` before that, and after its end.
    pub(crate) fn began(&self) -> Option<Instant> {
        self.begun.lock().as_ref().map(|it| it.began)
    }

    /// A transfer is on time while it waits for the window, and then for at least `least`.
    pub(crate) fn lateness(&self, least: Duration) -> Lateness {
        self.observe(least)
            .map_or(Lateness::OnTime, |(lateness, _)| lateness)
    }

    /// See [`FlowWindow::take_hedge`].
    pub(crate) fn take_hedge(&self) -> bool {
        self.flow.window.lock().take_hedge(self.bytes)
    }

    fn observe(&self, least: Duration) -> Option<(Lateness, Instant)> {
        let mut begun = self.begun.lock();
        let begun = begun.as_mut()?;
        let moved = self.progress().last_moved().unwrap_or(begun.began);
        let mut window = self.flow.window.lock();
        let lateness = window.observe(begun, moved, least, Instant::now());
        if window.has_room() {
            self.flow.changed.notify_one();
        }
        Some((lateness, moved))
    }
}

impl Drop for LinkTransfer<'_> {
    fn drop(&mut self) {
        if let Some(begun) = self.begun.get_mut().take() {
            self.flow.window.lock().abandon(begun);
            self.flow.changed.notify_one();
        }
    }
}

impl Client {
    /// Waits for work that stores files. Returns `None` after `timeout`, but the time does not
    /// count while the uploads of this client move and are limited by its link or its memory.
    pub async fn timeout_unless_uploading<T>(
        &self,
        timeout: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let deadline = IdleDeadline::new(eggs_cluster::Deadline::after(timeout));
        self.inner
            .disks
            .uploads
            .wait_while_busy(&deadline, work)
            .await
    }
}
