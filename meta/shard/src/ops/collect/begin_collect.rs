//! Marks an owned version as being collected. After that, undelete refuses it. A repeat succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::BeginCollect;

use super::collect_version::find_version;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::VersionRecord;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for BeginCollect {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let version = find_version(state, dir.id, &self.key, self.inode)?;
        if !version.owned {
            return Err(Refusal::NoVersion.into());
        }
        let marked = VersionRecord {
            collecting: true,
            ..version
        };
        dir.set_version(state, &self.key, Some(marked))?;
        dir.close_untouched(state)?;
        Ok(())
    }
}
