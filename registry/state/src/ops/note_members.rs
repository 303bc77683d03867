//! A process reports the voters of its groups.

use eggs_proto::meta::GroupMembers;
use eggs_proto::{InvalidArgument, Refusal};

use super::register_node::role_of;
use crate::map_log::MapEntry;
use crate::record::{GroupRecord, MembersRecord};
use crate::tables::{self, GROUPS, MEMBERS};
use crate::transaction::{CommandError, Transaction};
use crate::{GROUPS_MAX, REPLICAS_MAX};

/// Keeps the newest membership of each group. From then on, registrations no longer change that
/// group: a starting process may know only an old membership.
pub(crate) fn note_members(
    tx: &mut Transaction<'_>,
    groups: Vec<GroupMembers>,
) -> Result<(), CommandError> {
    if groups.len() > GROUPS_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    groups.iter().try_for_each(check_members)?;
    for reported in groups {
        let known: Option<MembersRecord> = tables::get(tx.store, MEMBERS, reported.group)?;
        if known.is_some_and(|known| known.version >= reported.version) {
            continue;
        }
        let record = MembersRecord {
            version: reported.version,
            voters: reported.voters.clone(),
        };
        tables::put(tx.store, MEMBERS, reported.group, &record);
        let group: GroupRecord = tables::get(tx.store, GROUPS, reported.group)?.unwrap_or_default();
        if group.replicas != reported.voters {
            let leader = group
                .leader
                .filter(|leader| reported.voters.contains(leader));
            let replicas = reported.voters;
            let record = GroupRecord { replicas, leader };
            tables::put(tx.store, GROUPS, reported.group, &record);
            tx.advance_epoch(MapEntry::Group(reported.group));
        }
    }
    Ok(())
}

fn check_members(reported: &GroupMembers) -> Result<(), Refusal> {
    let role = role_of(reported.group)?;
    if reported.voters.len() > REPLICAS_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    let ascending = reported.voters.is_sorted_by(|a, b| a < b);
    if reported.voters.is_empty() || !ascending || reported.voters.iter().any(|v| v.role() != role)
    {
        return Err(Refusal::Invalid(InvalidArgument::Range));
    }
    Ok(())
}
