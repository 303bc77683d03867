//! Sets or clears the schedule by which the collector takes snapshots of a directory.

use eggs_proto::shard::{ScheduleSnapshots, ScheduleThinned};
use eggs_proto::snapshot::{SnapshotOrigin, ThinnedSchedule};
use eggs_proto::{InodeId, InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ScheduleSnapshots {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        set_schedule(state, self.tree, self.schedule.map(ThinnedSchedule::from))
    }
}

impl Operation for ScheduleThinned {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        set_schedule(state, self.tree, Some(self.schedule))
    }
}

fn set_schedule(
    state: &mut ShardState<'_>,
    tree: InodeId,
    schedule: Option<ThinnedSchedule>,
) -> OpResult<()> {
    state.read().directory(tree)?.check_attached()?;
    if schedule.is_some_and(|it| !it.is_valid()) {
        return Err(InvalidArgument::Range.into());
    }
    let mut catalog = state.read().catalog(tree)?;
    // Another schedule could push the existing snapshots out.
    let has_scheduled = catalog
        .published()
        .any(|it| it.origin == SnapshotOrigin::Schedule);
    if has_scheduled && state.caller == PeerRole::Client && state.read().schedule(tree)? != schedule
    {
        return Err(Refusal::Forbidden.into());
    }
    catalog.schedule = schedule.map(|it| it.schedule);
    state.put_catalog(tree, catalog)?;
    state.set_periods(tree, schedule.map(|it| it.periods).unwrap_or_default());
    Ok(())
}
