//! Tells the coordinator the ancestors of a directory that only this shard knows.

use eggs_proto::DEPTH_MAX;
use eggs_proto::shard::{Ancestors, TraceAncestors};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for TraceAncestors {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Ancestors> {
        let (mut at, mut ancestors) = (self.dir, Vec::new());
        loop {
            at = state.read().directory(at)?.parent;
            ancestors.push(at);
            if !at.is_subdirectory() || at.shard() != state.shard || ancestors.len() == DEPTH_MAX {
                return Ok(Ancestors(ancestors));
            }
        }
    }
}
