//! Confirms for reads that this replica leads: by its lease, or by asking a quorum.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::NodeId;
use futures::future::BoxFuture;
use openraft::LinearizerOption;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::linearizable_read::Linearizer;

use crate::group::lease::LeaseState;
use crate::published::PublishedState as _;
use crate::storage::state::{GroupSlot, Raft};
use crate::types::TypeConfig;
use crate::{ReadError, Timing};

/// The index that this replica must have applied before a read, if it leads. `None` if no quorum
/// confirmed it in time; a later call may succeed.
async fn get_linearizer(
    raft: &Raft,
    timing: Timing,
    timeout: Duration,
) -> Result<Option<Linearizer<TypeConfig>>, ReadError> {
    let option = LinearizerOption::new(Some(timing.read_lease()), true).with_wait_timeout(timeout);
    match raft.get_read_linearizer(option).await {
        Ok(linearizer) => Ok(Some(linearizer)),
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Ok(None),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
            let leader = forward.leader_id.and_then(NodeId::from_u64);
            Err(ReadError::NotLeader { leader })
        }
        Err(RaftError::Fatal(_)) => Err(ReadError::Stopped),
    }
}

/// Confirms the leadership of one replica and returns read indexes.
pub(crate) struct LeaseReader {
    pub(crate) raft: Raft,
    pub(crate) node: NodeId,
    pub(crate) timing: Timing,
    pub(crate) lease_state: LeaseState,
    pub(crate) slot: Arc<GroupSlot>,
}

impl LeaseReader {
    /// True if the lease is valid. Then the replica has applied every answered command.
    pub(crate) fn has_lease(&self) -> bool {
        let lease = self.timing.read_lease();
        self.lease_state.is_valid(&self.raft, self.node, lease)
    }

    /// Confirms leadership by lease or quorum and waits until the read index is applied. Returns
    /// that index, or `None` if no quorum answered in time.
    pub(crate) fn confirm_leadership(
        &self,
        asking: Duration,
        applying: Duration,
    ) -> BoxFuture<'_, Result<Option<u64>, ReadError>> {
        Box::pin(async move {
            let before = self.raft.term_led_by(self.node);
            let Some(linearizer) = get_linearizer(&self.raft, self.timing, asking).await? else {
                return Ok(None);
            };
            let index = linearizer.read_log_id().index();
            match linearizer.try_await_ready(&self.raft, Some(applying)).await {
                Ok(Ok(_)) => {
                    self.lease_state.confirm_read(&self.raft, self.node, before);
                    Ok(Some(index))
                }
                Ok(Err(_)) => Err(ReadError::Deadline),
                Err(_) => Err(ReadError::Stopped),
            }
        })
    }

    /// The read index for a follower. Under a lease it is the last applied index, because the
    /// leader applies before it answers.
    pub(crate) async fn read_index(&self, timeout: Duration) -> Result<u64, ReadError> {
        if self.has_lease()
            && let Some(applied_index) = self.slot.applied_index()
        {
            return Ok(applied_index);
        }
        let confirmed = self.confirm_leadership(timeout, timeout).await?;
        confirmed.ok_or(ReadError::Deadline)
    }
}
