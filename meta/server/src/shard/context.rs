//! What each stage of a request to a shard needs to know.

use std::time::Instant;

use eggs_host::read_error;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::{CallResult, ShardId, Time};
use eggs_raft::{Group, Node};
use eggs_shard::leader::ShardView;

use crate::fault::FaultBox;

/// The replica that a request has reached, the role of its sender, and its deadline.
pub(super) struct RequestContext<'a> {
    pub node: &'a Node,
    pub group: Group,
    pub shard: ShardId,
    pub fault: &'a FaultBox,
    pub origin: PeerRole,
    pub deadline: Instant,
}

impl RequestContext<'_> {
    /// Reads the applied state of the replica. A fault stops the server.
    pub fn read_state<T>(
        &self,
        read: impl FnOnce(&dyn StoreRead) -> Result<T, Fault>,
    ) -> CallResult<T> {
        let result = self.group.read_local(read);
        result.map_err(|fault| self.fault.report_fault(&fault))
    }

    /// Waits until this replica is the confirmed leader, and has applied all committed changes.
    pub async fn ready_to_read(&self) -> CallResult<()> {
        let ready = self.group.wait_readable(self.deadline);
        ready.await.map_err(read_error)
    }

    pub const fn shard_view<'s>(&self, store: &'s dyn StoreRead, steady: Time) -> ShardView<'s> {
        ShardView {
            shard: self.shard,
            store,
            steady,
        }
    }
}
