//! A collector or a shard reports news about the data.

use std::collections::BTreeSet;

use eggs_proto::damage::{DataEvent, EXAMPLES_MAX, RefusedWrite, SHARD_EXAMPLES_MAX, ShardDamage};
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::{SchemeInUse, Severity};
use eggs_proto::{GroupId, InvalidArgument, PolicyKind, Refusal, SHARD_COUNT, ShardId};

use super::review_disk::{ReviewCause, begin_review};
use crate::data::{DamageRecord, DataRecord, is_news};
use crate::events::{ClusterEvent, EventKind, append_event};
use crate::record::SchemeRecord;
use crate::tables::{self, DAMAGE, DATA, SCHEMES};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{disks, schemes};

impl ApplyRequest for DataEvent {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        if !is_valid(&self) {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        let mut record = DataRecord::read(tx.store)?;
        let observed_ms = tx.cluster.observed_ms;
        match self {
            DataEvent::Counted(shards) => {
                note_counts(tx, shards);
                return Ok(());
            }
            DataEvent::SnapshotDeleted { tree, name, by } => {
                let by = match by {
                    PeerRole::Client => "a client",
                    PeerRole::Server => "an operator or a schedule",
                };
                let event = ClusterEvent {
                    kind: EventKind::Command,
                    severity: Severity::Ok,
                    node: None,
                    text: "snapshot deleted".to_owned(),
                    detail: format!("{name:?} of directory {tree}, by {by}"),
                };
                return Ok(append_event(tx, event)?);
            }
            DataEvent::OtherPolicy => return forget_unfit_schemes(tx, &record),
            DataEvent::BlockAbsent(disk_id) => {
                if is_news(tx.store, &self)? && disks::get(tx.store, disk_id)?.is_some() {
                    begin_review(tx, disk_id, ReviewCause::Behind)?;
                }
                return Ok(());
            }
            DataEvent::Unreachable(nodes) => record.unreachable = (observed_ms, nodes),
            DataEvent::Scrubbed(shards) => {
                record.scrubbed.resize(SHARD_COUNT, None);
                record.scrubbed_ms.resize(SHARD_COUNT, 0);
                for shard in shards {
                    record.scrubbed_ms[usize::from(shard.0)] = observed_ms;
                    record.scrubbed[usize::from(shard.0)] = Some(tx.now);
                }
            }
            DataEvent::Refused(RefusedWrite::NoRoom {
                scheme,
                block_bytes,
            }) => record.no_room = Some((observed_ms, scheme, block_bytes)),
            DataEvent::Refused(RefusedWrite::DisksFailed) => {
                record.disks_failed_ms = Some(observed_ms)
            }
            DataEvent::Refused(RefusedWrite::ChangesLost) => {
                record.changes_lost_ms = Some(observed_ms)
            }
            DataEvent::DegradedWrite => record.degraded_write_ms = Some(observed_ms),
            DataEvent::ScrubPeriod(period_ms) => record.scrub_period_ms = period_ms,
            DataEvent::RootPolicies(policies) => record.root = policies,
            DataEvent::DatesFixed => super::future_dates::fix_dates(tx, &mut record)?,
        }
        tables::put(tx.store, DATA, (), &record);
        Ok(())
    }
}

fn is_valid(news: &DataEvent) -> bool {
    match news {
        DataEvent::Counted(shards) => {
            let mut examples = shards.iter().map(|(_, damage)| damage.examples.len());
            shards.len() <= SHARD_COUNT && examples.all(|count| count <= SHARD_EXAMPLES_MAX)
        }
        DataEvent::Scrubbed(shards) => shards.len() <= SHARD_COUNT,
        DataEvent::Refused(RefusedWrite::NoRoom { scheme, .. }) => scheme.is_valid(),
        DataEvent::Unreachable(nodes) => nodes.len() <= EXAMPLES_MAX,
        DataEvent::Refused(RefusedWrite::DisksFailed | RefusedWrite::ChangesLost)
        | DataEvent::OtherPolicy
        | DataEvent::BlockAbsent(_)
        | DataEvent::DegradedWrite
        | DataEvent::ScrubPeriod(_)
        | DataEvent::SnapshotDeleted { .. }
        | DataEvent::DatesFixed => true,
        DataEvent::RootPolicies(policies) => {
            policies.len() <= 2
                && policies.iter().all(|policy| {
                    matches!(policy.kind(), PolicyKind::Extent | PolicyKind::Class)
                        && policy.validate().is_ok()
                })
        }
    }
}

fn note_counts(tx: &mut Transaction<'_>, shards: Vec<(ShardId, ShardDamage)>) {
    for (shard, damage) in shards {
        let key = GroupId::of_shard(shard);
        if damage == ShardDamage::default() {
            tables::remove(tx.store, DAMAGE, key);
        } else {
            tables::put(tx.store, DAMAGE, key, &DamageRecord(damage));
        }
    }
}

/// Drops the schemes for which the cluster is too small, except those of the root directory. So a
/// finding ends when the operator mends a policy. The next write of such a scheme raises it again.
fn forget_unfit_schemes(tx: &mut Transaction<'_>, record: &DataRecord) -> Result<(), CommandError> {
    let disks = disks::list(tx.store)?.into_values();
    let in_service = disks.filter(|disk| !disk.condition.is_decommissioned());
    let domains: BTreeSet<_> = in_service.map(|disk| (disk.class, disk.domain)).collect();
    let fits = |used: &SchemeInUse| {
        let of_class = domains.iter().filter(|(class, _)| *class == used.class);
        of_class.count() >= used.scheme.blocks()
    };
    let root = schemes::asked_by(&schemes::read_root_policies(tx.store, record)?.0);
    let mut was_dropped = false;
    for (used, _) in schemes::list(tx.store)? {
        if !fits(&used) && !root.contains(&used) {
            tables::remove(tx.store, SCHEMES, used);
            was_dropped = true;
        }
    }
    // Without any scheme, the registry would assume the built-in ones.
    if was_dropped && schemes::list(tx.store)?.is_empty() {
        for used in root.into_iter().filter(fits) {
            tables::put(tx.store, SCHEMES, used, &SchemeRecord { last_used: tx.now });
        }
    }
    Ok(())
}
