//! Sends the commit index together with other messages.
//!
//! A follower learns the commit index from the leader's next message. openraft sends an extra
//! message for it at once. With hundreds of groups this would be every second message. This module
//! holds such a *commit notice* back until the next entries or heartbeat carry the commit index. It
//! sends the notice on its own if neither comes, or if a follower waits for it to serve a read (ADR
//! 17).
//!
//! **Invariant:** a held notice gets no invented response, so it renews no lease.
//! **Invariant:** the follower eventually receives this commit index or a later one, unless the
//! leadership ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{BoxStream, Fuse};
use futures::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::types::TypeConfig;

type AppendRequest = AppendEntriesRequest<TypeConfig>;

/// The commit index that followers of one group wait for.
#[derive(Debug, Default)]
pub(crate) struct CommitNotices {
    /// One more than the highest index that a follower waits for.
    wanted: AtomicU64,
    want: Notify,
}

impl CommitNotices {
    /// Call this when a follower must apply the entry `index` for a read.
    pub(crate) fn want_index(&self, index: u64) {
        let end = index.saturating_add(1);
        if self.wanted.fetch_max(end, Ordering::SeqCst) < end {
            self.want.notify_waiters();
        }
    }
}

/// One more than the commit index that one follower has received, also by heartbeats.
#[derive(Debug, Default)]
pub(crate) struct AnnouncedCommit(AtomicU64);

impl AnnouncedCommit {
    /// The follower has accepted a message with this commit index.
    pub(super) fn record_commit(&self, end: u64) {
        self.0.fetch_max(end, Ordering::SeqCst);
    }

    fn end(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// One more than the commit index in the message.
pub(super) fn committed_end(request: &AppendRequest) -> u64 {
    let index = request.leader_commit.as_ref().map(|id| id.index());
    index.map_or(0, |index| index.saturating_add(1))
}

/// Delays the commit notices to one follower.
pub(super) struct CommitDelay {
    pub(super) notices: Arc<CommitNotices>,
    pub(super) announced: Arc<AnnouncedCommit>,
    /// Maximum delay of a notice. It is longer than the heartbeat interval.
    pub(super) timeout: Duration,
}

impl CommitDelay {
    /// Removes notices from the stream if another message has carried their commit index.
    pub(super) fn delay_notices<S>(self, input: S) -> BoxStream<'static, AppendRequest>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
    {
        let begun = (self, input.fuse(), StreamPosition::First);
        let held = futures::stream::unfold(begun, async |(delay, mut input, position)| {
            let request = match position {
                // The first message of a stream is a probe or a heartbeat. The leader needs its
                // response.
                StreamPosition::First => input.next().await?,
                StreamPosition::Later => delay.next_message(&mut input).await?,
            };
            Some((request, (delay, input, StreamPosition::Later)))
        });
        Box::pin(held)
    }

    async fn next_message<S>(&self, input: &mut Fuse<S>) -> Option<AppendRequest>
    where
        S: Stream<Item = AppendRequest> + Unpin,
    {
        let mut request = input.next().await?;
        let mut until = Instant::now() + self.timeout;
        while request.entries.is_empty() {
            let want = self.notices.want.notified();
            tokio::pin!(want);
            // Register before the check below, so that no wake-up is lost.
            want.as_mut().enable();
            if self.is_waited_for(&request) {
                break;
            }
            tokio::select! {
                biased;
                next = input.next() => match next {
                    Some(next) => request = next,
                    None => break, // send the last notice before the stream ends
                },
                () = want => {}
                () = tokio::time::sleep_until(until) => {
                    if self.announced.end() < committed_end(&request) {
                        break;
                    }
                    // A heartbeat has carried it.
                    request = input.next().await?;
                    until = Instant::now() + self.timeout;
                }
            }
        }
        Some(request)
    }

    /// True if a follower waits for a higher commit index than it has received.
    fn is_waited_for(&self, request: &AppendRequest) -> bool {
        let wanted = self.notices.wanted.load(Ordering::SeqCst);
        let announced = self.announced.end();
        announced < wanted && announced < committed_end(request)
    }
}

#[derive(Clone, Copy)]
enum StreamPosition {
    First,
    Later,
}
