//! Removes members of a deleted snapshot, and the entries and holds that no other snapshot needs.
//! Each request does a limited amount of work. A repeat succeeds.
//!
//! A directory disappears before its entries do, so no reader sees a part of it.

use eggs_proto::shard::{JobProgress, ReleaseSnapshot};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{InodeId, Refusal};

use crate::keys::snapshot::{DirectorySeries, SnapshotSection};
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::MemberRecord;
use crate::result::OpResult;
use crate::state::{FrozenDirectory, ShardState};

/// Most members, and most entries, that one request looks at.
const ROWS_MAX: usize = if cfg!(test) { 3 } else { 1024 };

impl Operation for ReleaseSnapshot {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<JobProgress> {
        let snapshot = self.snapshot;
        // Only the shard of the catalog can tell. The others rely on the collector.
        if state.read().catalog(snapshot.tree)?.contains(snapshot) {
            return Err(Refusal::Changed.into());
        }
        let members = state.read().members(snapshot, ROWS_MAX)?;
        let (finished, mut budget) = (members.len() < ROWS_MAX, ROWS_MAX);
        for (source, member) in members {
            let left = if source.is_directory() {
                release_directory(state, snapshot, source, member, &mut budget)?
            } else {
                state.release_frozen_file(member.frozen)?;
                None
            };
            state.set_member(snapshot, source, left.as_ref());
            if left.is_some() {
                return Ok(JobProgress { finished: false });
            }
        }
        Ok(JobProgress { finished })
    }
}

/// Returns the member if a part of the directory's entries is still unchecked.
fn release_directory(
    state: &mut ShardState<'_>,
    SnapshotId { tree, root }: SnapshotId,
    source: InodeId,
    MemberRecord { frozen, unswept }: MemberRecord,
    budget: &mut usize,
) -> OpResult<Option<MemberRecord>> {
    let (series, number) = (DirectorySeries { tree, source }, root.counter());
    let from = unswept.unwrap_or_else(|| {
        state.set_frozen(frozen, None);
        state.set_copy(FrozenDirectory { series, number }, None);
        series.prefix(SnapshotSection::Entries)
    });
    let unswept = state.sweep_entries(series, from, budget)?;
    Ok(unswept
        .is_some()
        .then_some(MemberRecord { frozen, unswept }))
}
