//! Records that a directory may have long leases (ADR 49). A repeat extends the time.

use eggs_proto::shard::AllowLongLeases;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

/// A directory in use costs one commit in this time. After it, a new leader no longer waits.
const ALLOWED_MS: u64 = 10 * 60 * 1000;

impl Operation for AllowLongLeases {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        dir.record.long_leases_until = state.steady.plus_ms(ALLOWED_MS);
        dir.close_untouched(state)
    }
}
