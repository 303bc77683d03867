//! Renews, publishes, holds or removes a snapshot in its catalog.
//!
//! A client may still finish a snapshot whose deadline has passed. The collector releases only what
//! the catalog no longer lists.

use eggs_proto::Refusal;
use eggs_proto::shard::{SnapshotUpdate, UpdateSnapshot};
use eggs_proto::snapshot::{
    HISTORY_MAX, HOLD_MS, RECORDING_MS, SNAPSHOT_HOLDS_MAX, SnapshotCatalog, SnapshotHold,
    SnapshotLineage, SnapshotStage,
};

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
        info.holds.retain(|hold| state.steady < hold.until);
        let is_client = state.caller == PeerRole::Client;
        match (self.update, info.stage) {
            (SnapshotUpdate::Renew | SnapshotUpdate::Publish(_) | SnapshotUpdate::Delete, _)
                if is_client && info.origin.is_privileged() =>
            {
                return Err(Refusal::Forbidden.into());
            }
            (SnapshotUpdate::Renew | SnapshotUpdate::Publish(_), SnapshotStage::Published) => {
                return Ok(());
            }
            (SnapshotUpdate::Renew, SnapshotStage::Recording { .. }) => {
                let deadline = state.steady.plus_ms(RECORDING_MS);
                info.stage = SnapshotStage::Recording { deadline };
            }
            (SnapshotUpdate::Publish(sums), SnapshotStage::Recording { .. }) => {
                state
                    .read()
                    .own_copy(id, id.tree)?
                    .ok_or(Refusal::NotFound)?;
                (info.stage, info.sums) = (SnapshotStage::Published, sums);
                let lineage = info.lineage;
                remember_snapshot(&mut catalog, lineage);
            }
            (SnapshotUpdate::Hold(holder), _) => {
                info.holds.retain(|hold| hold.holder != holder);
                if info.holds.len() >= SNAPSHOT_HOLDS_MAX {
                    return Err(Refusal::SnapshotBusy.into());
                }
                let until = state.steady.plus_ms(HOLD_MS);
                info.holds.push(SnapshotHold { holder, until });
            }
            (SnapshotUpdate::Release(holder), _) => {
                for info in &mut catalog.snapshots {
                    info.holds.retain(|hold| hold.holder != holder);
                }
            }
            (SnapshotUpdate::DeleteHeld, _) if is_client => return Err(Refusal::Forbidden.into()),
            // A mirror gives up its own unfinished copies.
            (SnapshotUpdate::Delete, SnapshotStage::Published)
                if is_client && info.origin.is_protected() =>
            {
                return Err(Refusal::Forbidden.into());
            }
            (SnapshotUpdate::Delete, SnapshotStage::Published) if !info.holds.is_empty() => {
                return Err(Refusal::SnapshotBusy.into());
            }
            (SnapshotUpdate::Expire, SnapshotStage::Published) => {
                return Err(Refusal::Changed.into());
            }
            (SnapshotUpdate::Expire, SnapshotStage::Recording { deadline })
                if state.steady < deadline =>
            {
                return Err(Refusal::Changed.into());
            }
            (SnapshotUpdate::Expire | SnapshotUpdate::Delete | SnapshotUpdate::DeleteHeld, _) => {
                catalog.snapshots.retain(|info| info.id != id);
            }
        }
        Ok(state.put_catalog(id.tree, catalog)?)
    }
}

fn remember_snapshot(catalog: &mut SnapshotCatalog, lineage: SnapshotLineage) {
    if catalog.history.len() >= HISTORY_MAX {
        catalog.history.remove(0);
    }
    catalog.history.push(lineage.identity);
    if catalog.newest.is_none_or(|it| it.order <= lineage.order) {
        catalog.newest = Some(lineage);
    }
}
