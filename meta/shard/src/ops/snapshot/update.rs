//! Renews, publishes, holds or removes a snapshot in its catalog.
//!
//! A client may still finish a snapshot whose deadline has passed. The collector releases only what
//! the catalog no longer lists.

use eggs_proto::shard::{SnapshotUpdate, UpdateSnapshot};
use eggs_proto::snapshot::{
    HISTORY_MAX, HOLD_MS, IDENTITY_HOLDS_MAX, RECORDING_MS, SNAPSHOT_HOLDS_MAX, SnapshotCatalog,
    SnapshotHold, SnapshotId, SnapshotInfo, SnapshotLineage, SnapshotOrigin, SnapshotStage,
};
use eggs_proto::{HOLDS_OF_IDENTITIES, Refusal};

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
        let has_room = match self.update {
            SnapshotUpdate::Hold(holder) => has_room_for(state, &catalog, id, holder),
            _no_new_hold => true,
        };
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
                if !has_room {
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
            (SnapshotUpdate::Delete, SnapshotStage::Published) if is_held(state, info) => {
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

/// Identities have limits of their own, so they cannot keep other mirrors from a snapshot.
fn has_room_for(
    state: &ShardState<'_>,
    catalog: &SnapshotCatalog,
    id: SnapshotId,
    holder: u64,
) -> bool {
    let until = state.steady;
    let own = identity_of(state, &SnapshotHold { holder, until });
    let (mut on_snapshot, mut of_identity) = (0, 0);
    for info in &catalog.snapshots {
        let is_other = |it: &&SnapshotHold| (info.id, it.holder) != (id, holder);
        let others = info.holds.iter().filter(is_other);
        for other in others.filter(|it| state.steady < it.until) {
            let other = identity_of(state, other);
            on_snapshot += usize::from(info.id == id && other.is_some() == own.is_some());
            of_identity += usize::from(own.is_some() && other == own);
        }
    }
    on_snapshot < SNAPSHOT_HOLDS_MAX && of_identity < IDENTITY_HOLDS_MAX
}

/// An identity delays schedules and mirrors, but no user who deletes a snapshot that a user made.
fn is_held(state: &ShardState<'_>, info: &SnapshotInfo) -> bool {
    let is_of_user = info.origin == SnapshotOrigin::Request;
    (info.holds.iter()).any(|hold| !is_of_user || identity_of(state, hold).is_none())
}

fn identity_of(state: &ShardState<'_>, hold: &SnapshotHold) -> Option<u64> {
    (hold.identity()).filter(|_| state.level.permits(&HOLDS_OF_IDENTITIES))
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
