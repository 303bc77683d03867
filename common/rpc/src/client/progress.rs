//! Tells a call whose bytes still travel from one that waits in vain (ADR 125).
//!
//! A call makes progress while the server acknowledges its request, and while a large reply
//! arrives that may be its own or stand before it.
//!
//! **Invariant:** only a bounded number of bytes counts for a call. So the traffic of other calls
//! cannot keep alive one that the server never answers.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::ClientConnection;

/// The last large reply of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct LargeReply {
    pub request: u64,
    /// `None` while it arrives.
    pub ended: Option<Instant>,
}

/// Watches one call.
#[derive(Clone)]
pub(super) struct CallWatch {
    connection: Arc<ClientConnection>,
    moved: Instant,
    /// Requests from this number on began after the first look, so their replies do not count.
    horizon: Option<u64>,
    upload: Option<Upload>,
}

/// A large request that the server has not acknowledged yet.
#[derive(Clone)]
struct Upload {
    written: CancellationToken,
    /// The acknowledged bytes of the connection at the last look.
    acknowledged: u64,
    /// Their number once the server has all of the request. It is known after `written`.
    end: Option<u64>,
}

impl CallWatch {
    /// A large request passes the token that says when the socket has taken it.
    pub(super) fn new(
        connection: Arc<ClientConnection>,
        written: Option<CancellationToken>,
    ) -> Self {
        let upload = written.and_then(|written| {
            Some(Upload {
                written,
                acknowledged: connection.counters()?.acknowledged,
                end: None,
            })
        });
        Self {
            connection,
            moved: Instant::now(),
            horizon: None,
            upload,
        }
    }

    pub(super) const fn is_uploading(&self) -> bool {
        self.upload.is_some()
    }

    /// Returns the time of the last progress, or else that of the beginning.
    pub(super) fn last_moved(&mut self) -> Instant {
        let horizon = *self.horizon.get_or_insert(self.connection.next_request());
        let is_written = self
            .upload
            .as_ref()
            .is_some_and(|it| it.written.is_cancelled());
        let Some(counters) = self.connection.counters() else {
            return self.moved;
        };
        let ago = |age| Instant::now().checked_sub(age);
        let reply = self
            .connection
            .large_reply()
            .filter(|it| it.request < horizon);
        let mut moved = reply.and_then(|it| it.ended.or(ago(counters.since_data)));
        if let Some(upload) = &mut self.upload {
            if counters.acknowledged > upload.acknowledged {
                upload.acknowledged = counters.acknowledged;
                moved = moved.max(ago(counters.since_acknowledgement));
            }
            if is_written {
                upload
                    .end
                    .get_or_insert(counters.acknowledged + counters.unacknowledged);
            }
        }
        self.upload
            .take_if(|it| it.end.is_some_and(|end| it.acknowledged >= end));
        self.moved = moved.map_or(self.moved, |moved| moved.max(self.moved));
        self.moved
    }
}

/// Lets a caller see whether its call makes progress: see [`crate::Client::watched_by`].
#[derive(Clone, Default)]
pub struct CallProgress(pub(super) Arc<Mutex<Option<CallWatch>>>);

impl CallProgress {
    /// The round trip of the call's connection, without queues. Zero while it has none.
    pub fn round_trip(&self) -> std::time::Duration {
        let watch = self.0.lock();
        watch
            .as_ref()
            .map(|it| it.connection.round_trip)
            .unwrap_or_default()
    }

    /// When bytes last moved for the call, or when it was queued. `None` while it has no
    /// connection. Costs two system calls.
    pub fn last_moved(&self) -> Option<Instant> {
        self.0.lock().as_mut().map(CallWatch::last_moved)
    }
}
