//! A recovery has bootstrapped groups anew, without the processes that are lost.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{Fault, Store, StoreRead, Stored};
use eggs_proto::generation::ClusterGeneration;
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::{LostProcess, RecoveryPlan};
use eggs_proto::{Epoch, GroupId, InvalidArgument, NodeId, Refusal};
use serde::{Deserialize, Serialize};

use super::note_members;
use super::retire::retire_process;
use crate::record::{ClusterRecord, IncarnationRecord, IncarnationState};
use crate::tables::{self, CLUSTER, INCARNATIONS, MEMBERS, RECOVERY};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{GROUPS_MAX, REPLICAS_MAX};

/// The gap left in the epochs. No majority uses as many while one replica lags.
const EPOCHS_SKIPPED: u64 = 1 << 32;
/// Most lost processes that wait for a replacement.
const LOST_MAX: usize = GROUPS_MAX * REPLICAS_MAX;

/// The last recovery, and what all recoveries have left to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct RecoveryRecord {
    generation: ClusterGeneration,
    /// The lost processes that are not replaced yet, each with its groups.
    left_out: BTreeMap<NodeId, BTreeSet<GroupId>>,
}

impl Stored for RecoveryRecord {
    const WHAT: &'static str = "registry_recovery";
}

fn read_record(store: &dyn StoreRead) -> Result<RecoveryRecord, Fault> {
    Ok(tables::get(store, RECOVERY, ())?.unwrap_or_default())
}

/// Takes the new voters, retires the lost processes, and remembers which replicas are missing. A
/// repeat has no effect.
impl ApplyRequest for RecoveryPlan {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let mut record = read_record(tx.store)?;
        if self.generation <= record.generation {
            return Ok(());
        }
        let is_long = |lost: &LostProcess| lost.groups.len() > GROUPS_MAX;
        if record.left_out.len() + self.lost.len() > LOST_MAX || self.lost.iter().any(is_long) {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        // A lagging founder numbers its memberships lower than the lost majority may have.
        let mut groups = Vec::new();
        for new in self.groups {
            tables::remove(tx.store, MEMBERS, new.group);
            groups.push(GroupMembers {
                group: new.group,
                version: 0,
                voters: new.voters,
            });
        }
        note_members(tx, groups)?;
        for LostProcess { node, groups } in self.lost {
            // A lagging registry may not know the process, whose name must stay unused all the
            // same.
            if tables::get::<_, IncarnationRecord>(tx.store, INCARNATIONS, node)?.is_none() {
                let (incarnation, state) = (0, IncarnationState::Claimed);
                let claim = IncarnationRecord { incarnation, state };
                tables::put(tx.store, INCARNATIONS, node, &claim);
            }
            match retire_process(tx, node) {
                // It is a member of a group that has kept its quorum, until it is replaced there.
                Ok(()) | Err(CommandError::Refusal(_)) => {}
                Err(fault @ CommandError::Fault(_)) => return Err(fault),
            }
            if !groups.is_empty() {
                record.left_out.entry(node).or_default().extend(groups);
            }
        }
        record.generation = self.generation;
        tables::put(tx.store, RECOVERY, (), &record);
        Ok(())
    }
}

/// Forgets the missing replicas of a process that was replaced.
pub(super) fn forget_lost(store: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    let mut record = read_record(store)?;
    if record.left_out.remove(&node).is_some() {
        tables::put(store, RECOVERY, (), &record);
    }
    Ok(())
}

/// The processes that a recovery has left out and that are not replaced yet.
pub fn lost_processes(store: &dyn StoreRead) -> Result<Vec<LostProcess>, Fault> {
    let left_out = read_record(store)?.left_out.into_iter();
    let lost = |(node, groups): (_, BTreeSet<_>)| LostProcess {
        node,
        groups: groups.into_iter().collect(),
    };
    Ok(left_out.map(lost).collect())
}

/// Makes the next map newer than each one of a lost majority, so that clients prefer it.
pub(crate) fn skip_epochs(store: &mut dyn Store) -> Result<(), Fault> {
    let mut cluster = ClusterRecord::read(store)?;
    cluster.epoch = Epoch(cluster.epoch.0.saturating_add(EPOCHS_SKIPPED));
    cluster.fill_epoch = Epoch(cluster.fill_epoch.0.saturating_add(EPOCHS_SKIPPED));
    tables::put(store, CLUSTER, (), &cluster);
    crate::map_log::clear(store)
}
