//! Read index: a follower reads linearizably without writing to the log.
//!
//! The follower asks the leader for its read index, applies the log up to it, and answers from its
//! own state. The leader returns its last applied index under a valid lease, or the commit index
//! after a quorum has confirmed its leadership. See section 6.4 of [Ongaro's
//! thesis](https://web.stanford.edu/~ouster/cgi-bin/papers/OngaroPhD.pdf).
//!
//! Reads that wait at the same time share one request. A read that arrives while a request is in
//! flight waits for the next one, because the leader may have determined the index before that read
//! began.
//!
//! **Invariant:** a read index covers every command that was answered before the reads that use it
//! began.
//! **Invariant:** a replica that is installing a checkpoint serves no reads.

use std::sync::Arc;
use std::time::Duration;

use eggs_machine::StoreRead;
use eggs_proto::{GroupId, NodeId};
use openraft::metrics::WaitError;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::group::lease_read::LeaseReader;
use crate::net::{PeerChannels, PeerRequest, PeerResponse};
use crate::published::PublishedState as _;
use crate::storage::kv::{Bug, planted};
use crate::storage::state::GroupReader;
use crate::{Group, ReadError};

/// Maximum number of waiting reads per group. Further reads fail with [`ReadError::Overloaded`].
const WAITING_MAX: usize = 4096;

/// The index that a replica must have applied before a read. It is valid only for reads that began
/// before it was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPoint {
    index: u64,
}

type IndexResult = Result<u64, ReadError>;

#[derive(Default)]
struct WaitingReads {
    /// Reads that share the next request.
    waiting: Vec<oneshot::Sender<IndexResult>>,
    /// True if a task is sending requests.
    asking: bool,
}

/// Requests the read indexes of one group.
pub(crate) struct ReadIndexes {
    group: GroupId,
    local: Arc<LeaseReader>,
    peer_channels: Arc<PeerChannels>,
    round: Mutex<WaitingReads>,
}

impl ReadIndexes {
    pub(crate) fn new(
        group: GroupId,
        local: Arc<LeaseReader>,
        peer_channels: Arc<PeerChannels>,
    ) -> Arc<Self> {
        Arc::new(Self {
            group,
            local,
            peer_channels,
            round: Mutex::default(),
        })
    }

    /// Returns an index that is requested after this call.
    async fn next_index(self: &Arc<Self>, deadline: Instant) -> IndexResult {
        let (answer, answered) = oneshot::channel();
        {
            let mut round = self.round.lock();
            if round.waiting.len() >= WAITING_MAX {
                return Err(ReadError::Overloaded);
            }
            round.waiting.push(answer);
            if !round.asking {
                round.asking = true;
                tokio::spawn(Arc::clone(self).serve_waiters());
            }
        }
        match tokio::time::timeout_at(deadline, answered).await {
            Ok(Ok(index)) => index,
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::Deadline),
        }
    }

    /// Sends requests until no read waits.
    async fn serve_waiters(self: Arc<Self>) {
        loop {
            tokio::task::yield_now().await; // let other ready reads join
            let waiting = {
                let mut round = self.round.lock();
                round.waiting.retain(|answer| !answer.is_closed());
                round.asking = !round.waiting.is_empty();
                std::mem::take(&mut round.waiting)
            };
            if waiting.is_empty() {
                return;
            }
            let index = self.request_index().await;
            for answer in waiting {
                let _ = answer.send(index.clone()); // the reader may have given up
            }
        }
    }

    async fn request_index(&self) -> IndexResult {
        // A lost request delays the reads after it, so the timeout is short.
        let timeout = Duration::from_millis(self.local.timing.election_ms_min);
        let Some(leader) = self.local.raft.known_leader() else {
            return Err(ReadError::NotLeader { leader: None });
        };
        if leader == self.local.node {
            return self.local.read_index(timeout).await;
        }
        let channel = self.peer_channels.read_channel(leader);
        let request = PeerRequest::ReadIndex.encode();
        match channel.call_peer(self.group, request, timeout).await {
            Ok(PeerResponse::ReadIndex(index)) => Ok(index),
            Ok(PeerResponse::NotLeading { leader }) => Err(ReadError::NotLeader {
                leader: leader.and_then(NodeId::from_u64),
            }),
            Ok(PeerResponse::Late) => Err(ReadError::Deadline),
            Ok(_) | Err(_) => Err(ReadError::NotLeader {
                leader: Some(leader),
            }),
        }
    }
}

impl Group {
    /// Waits until a [`Group::read_at`] is linearizable on this replica. A follower asks the leader
    /// for the read index.
    pub async fn wait_readable_anywhere(
        &self,
        deadline: std::time::Instant,
    ) -> Result<ReadPoint, ReadError> {
        let deadline = Instant::from_std(deadline);
        let index = match planted(Bug::ReadIndexIgnored) {
            false if self.is_leader() => {
                self.confirm_leadership(deadline.into_std()).await?;
                0 // it has applied everything that was answered
            }
            false => {
                let index = self.replica.indexes.next_index(deadline).await?;
                self.wait_applied(index, deadline).await?;
                index
            }
            true => 0,
        };
        self.check_readable().map(|()| ReadPoint { index })
    }

    async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), ReadError> {
        if self.replica.lease_reader.slot.applied_index() >= Some(index) {
            return Ok(());
        }
        let timeout = deadline.saturating_duration_since(Instant::now());
        let applied = self.replica.raft.wait(Some(timeout));
        match applied
            .applied_index_at_least(Some(index), "a read index")
            .await
        {
            Ok(_) => Ok(()),
            Err(WaitError::Timeout(..)) => Err(ReadError::Deadline),
            Err(WaitError::ShuttingDown) => Err(ReadError::Stopped),
        }
    }

    /// Reads one consistent snapshot of this replica. `None` if the state has not reached `point`
    /// or is being replaced by a checkpoint. The caller then asks another replica.
    pub fn read_at<R, F>(&self, point: ReadPoint, read: F) -> Option<R>
    where
        F: FnOnce(&dyn StoreRead) -> R,
    {
        let (state, group) = (&self.replica.state, self.replica.group);
        let slot = &self.replica.lease_reader.slot;
        if let Some(reader) = GroupReader::at_index(state, group, slot, point.index) {
            return Some(read(&reader));
        }
        let (view, applied_index) = state.complete_view(group, slot).ok()??;
        (applied_index >= point.index).then(|| read(&view))
    }
}
