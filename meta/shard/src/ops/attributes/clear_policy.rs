//! Removes an overridden policy, so that the directory inherits it again. A repeat succeeds.

use eggs_proto::FileTime;
use eggs_proto::shard::ClearPolicy;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ClearPolicy {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut record = state.read().directory(self.dir)?;
        record.policies.retain(|policy| policy.kind() != self.kind);
        record.attributes.ctime = FileTime::from(state.now);
        state.put_directory(self.dir, record)?;
        Ok(())
    }
}
