//! Marks an owned snapshot as being collected. After that, undelete refuses it. A repeat succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::BeginCollect;

use super::collect_snapshot::find_version;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::SnapshotRecord;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for BeginCollect {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let snapshot = find_version(state, dir.id, &self.key, self.inode)?;
        if !snapshot.owned {
            return Err(Refusal::NoSnapshot.into());
        }
        let marked = SnapshotRecord {
            collecting: true,
            ..snapshot
        };
        dir.set_snapshot(state, &self.key, Some(marked))?;
        dir.close_untouched(state)?;
        Ok(())
    }
}
