//! Renews, publishes or removes a snapshot in its catalog.
//!
//! A client may still finish a snapshot whose deadline has passed. The collector releases only what
//! the catalog no longer lists.

use eggs_proto::Refusal;
use eggs_proto::shard::{SnapshotUpdate, UpdateSnapshot};
use eggs_proto::snapshot::{RECORDING_MS, SnapshotStage};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for UpdateSnapshot {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let id = self.snapshot;
        state.read().check_shard(id.tree)?;
        let mut catalog = state.read().catalog(id.tree)?;
        let info = catalog.snapshots.iter_mut().find(|info| info.id == id);
        let info = info.ok_or(Refusal::NoSnapshot)?;
        match (self.update, info.stage) {
            (SnapshotUpdate::Renew | SnapshotUpdate::Publish(_), SnapshotStage::Published) => {
                return Ok(());
            }
            (SnapshotUpdate::Renew, SnapshotStage::Recording { .. }) => {
                let deadline = state.steady.plus_ms(RECORDING_MS);
                info.stage = SnapshotStage::Recording { deadline };
            }
            (SnapshotUpdate::Publish(sums), SnapshotStage::Recording { .. }) => {
                state.read().frozen(id.root)?;
                (info.stage, info.sums) = (SnapshotStage::Published, sums);
            }
            (SnapshotUpdate::Expire, SnapshotStage::Published) => {
                return Err(Refusal::Changed.into());
            }
            (SnapshotUpdate::Expire, SnapshotStage::Recording { deadline })
                if state.steady < deadline =>
            {
                return Err(Refusal::Changed.into());
            }
            (SnapshotUpdate::Expire | SnapshotUpdate::Delete, _) => {
                catalog.snapshots.retain(|info| info.id != id);
            }
        }
        Ok(state.put_catalog(id.tree, catalog)?)
    }
}
