//! Preallocates several extents on the same disks (ADR 86).

use eggs_proto::shard::{CreateWithExtent, PreallocateExtents, StartedFile};
use eggs_proto::{Cookie, InvalidArgument, PREALLOCATION_EXTENTS_MAX};

use super::reserve::ATTRIBUTES;
use crate::command::FirstDisks;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

impl Operation for PreallocateExtents {
    type Decision = FirstDisks;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(&self, read: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<FirstDisks> {
        one_preallocation(self).prepare(read, context)
    }

    fn apply(self, state: &mut ShardState<'_>, first: FirstDisks) -> OpResult<Vec<StartedFile>> {
        if self.count == 0 || self.count > PREALLOCATION_EXTENTS_MAX {
            return Err(InvalidArgument::Range.into());
        }
        let preallocation = |index| {
            let cookie = Cookie(first.cookie.0.wrapping_add(index)); // all go to one client
            one_preallocation(&self).apply(
                state,
                FirstDisks {
                    cookie,
                    ..first.clone()
                },
            )
        };
        (0..self.count.into()).map(preallocation).collect()
    }
}

fn one_preallocation(run: &PreallocateExtents) -> CreateWithExtent {
    CreateWithExtent {
        dir: run.dir,
        attributes: ATTRIBUTES,
        note: "(preallocated blocks)".to_owned(),
        extent: run.extent.clone(),
    }
}
