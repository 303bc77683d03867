//! Sets or clears the schedule by which the collector takes snapshots of a directory.

use eggs_proto::shard::ScheduleSnapshots;
use eggs_proto::snapshot::{SCHEDULE_MS_MIN, SNAPSHOTS_MAX, SnapshotOrigin};
use eggs_proto::{InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ScheduleSnapshots {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        state.read().directory(self.tree)?.check_attached()?;
        if let Some(schedule) = self.schedule
            && (schedule.every_ms < SCHEDULE_MS_MIN
                || !(1..SNAPSHOTS_MAX).contains(&(schedule.keep as usize)))
        {
            return Err(InvalidArgument::Range.into());
        }
        let mut catalog = state.read().catalog(self.tree)?;
        // Another schedule could push the existing snapshots out.
        let has_scheduled = catalog
            .published()
            .any(|it| it.origin == SnapshotOrigin::Schedule);
        if has_scheduled && state.caller == PeerRole::Client && catalog.schedule != self.schedule {
            return Err(Refusal::Forbidden.into());
        }
        catalog.schedule = self.schedule;
        Ok(state.put_catalog(self.tree, catalog)?)
    }
}
