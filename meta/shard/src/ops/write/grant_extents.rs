//! Grants several extents on the same disks (ADR 86).

use eggs_proto::shard::{CreateWithExtent, GrantExtents, StartedFile};
use eggs_proto::{Cookie, GRANT_EXTENTS_MAX, InvalidArgument};

use super::reserve::ATTRIBUTES;
use crate::command::FirstServices;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

impl Operation for GrantExtents {
    type Decision = FirstServices;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<FirstServices> {
        one_grant(self).prepare(read, context)
    }

    fn apply(self, state: &mut ShardState<'_>, first: FirstServices) -> OpResult<Vec<StartedFile>> {
        if self.count == 0 || self.count > GRANT_EXTENTS_MAX {
            return Err(InvalidArgument::Range.into());
        }
        let grant = |index| {
            let cookie = Cookie(first.cookie.0.wrapping_add(index)); // all go to one client
            one_grant(&self).apply(
                state,
                FirstServices {
                    cookie,
                    ..first.clone()
                },
            )
        };
        (0..self.count.into()).map(grant).collect()
    }
}

fn one_grant(run: &GrantExtents) -> CreateWithExtent {
    CreateWithExtent {
        dir: run.dir,
        attributes: ATTRIBUTES,
        note: "(granted blocks)".to_owned(),
        extent: run.extent.clone(),
    }
}
