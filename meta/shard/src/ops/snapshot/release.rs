//! Removes members of deleted snapshots, and the entries and holds that no other snapshot needs.
//! Each request does a limited amount of work. A repeat succeeds.
//!
//! A directory disappears before its entries do, so no reader sees a part of it.

use eggs_proto::Refusal;
use eggs_proto::shard::{JobProgress, ReleaseSnapshot};

use crate::keys::snapshot::{CopySeries, SnapshotSection};
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::MemberRecord;
use crate::result::OpResult;
use crate::state::ShardState;

/// Most members, and most entries, that one request looks at.
const ROWS_MAX: usize = if cfg!(test) { 3 } else { 1024 };

impl Operation for ReleaseSnapshot {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<JobProgress> {
        let range = self.range;
        let tree = range.first.tree;
        // Only the shard of the catalog can tell. The others rely on the collector.
        if state.read().catalog(tree)?.intersects(range) {
            return Err(Refusal::Changed.into());
        }
        let members = state.read().members(range, ROWS_MAX)?;
        let (finished, mut budget) = (members.len() < ROWS_MAX, ROWS_MAX);
        for (source, member) in members {
            let series = CopySeries { tree, source };
            if member.unswept.is_none() {
                state.set_copy(range.first, source, None);
                state.untrack_member(series)?;
            }
            let left = if source.is_directory() {
                release_directory(state, (series, range.first.number()), member, &mut budget)?
            } else {
                state.release_frozen_file(member.frozen)?;
                state.sweep_dirty(series, &mut 1)?; // a file has one row at most
                None
            };
            state.set_member(range, source, left.as_ref());
            if left.is_some() {
                return Ok(JobProgress { finished: false });
            }
        }
        state.untrack_tree(tree)?;
        Ok(JobProgress { finished })
    }
}

/// Returns the member if some entries or dirty rows of the directory are still unchecked.
fn release_directory(
    state: &mut ShardState<'_>,
    copy: (CopySeries, u64),
    MemberRecord { frozen, unswept }: MemberRecord,
    budget: &mut usize,
) -> OpResult<Option<MemberRecord>> {
    if unswept.is_none() {
        state.set_frozen(frozen, None);
    }
    let dirty = copy.0.prefix(SnapshotSection::Dirty);
    let mut unswept = match unswept {
        Some(from) if from == dirty => None,
        from => state.sweep_entries(copy, from, budget)?,
    };
    if unswept.is_none() && !state.sweep_dirty(copy.0, budget)? {
        unswept = Some(dirty);
    }
    Ok(unswept
        .is_some()
        .then_some(MemberRecord { frozen, unswept }))
}
