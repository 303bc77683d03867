//! Fills the flash queues of a shard. A repeat continues, or succeeds without effect.

use eggs_proto::shard::{FILLED_FILES_MAX, FillFlashQueues, JobProgress};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

/// Most files that one request reads.
const FILES_MAX: usize = if cfg!(test) { 2 } else { FILLED_FILES_MAX };

impl Operation for FillFlashQueues {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<JobProgress> {
        let finished = state.fill_flash_queues(FILES_MAX)?;
        Ok(JobProgress { finished })
    }
}
