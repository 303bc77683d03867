//! Moves log time up to the leader's clock. It changes nothing else, so a repeat does no harm.
//!
//! Deadlines are checked in log time, because any single clock may be wrong. But log time stands
//! still while no change is applied. A server whose clock says that a deadline has passed sends
//! this change first, and then looks again.
//!
//! A deposed leader cannot commit the change, so its clock has no effect.

use eggs_proto::shard::AdvanceTime;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for AdvanceTime {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, _: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::FileTime;
    use eggs_proto::shard::{AdvanceTime, ShardReply};

    use crate::testing::Bench;

    #[test]
    fn log_time_stands_still_until_it_is_advanced() {
        let mut bench = Bench::new();
        bench.create_file("a");
        let before = bench.usage();
        bench.wait_ms(60_000);
        let idle = bench.usage();
        assert_eq!(idle.changed, before.changed);
        assert!(idle.now > before.now);
        assert_eq!(bench.serve(AdvanceTime), Ok(ShardReply::Done));
        let after = bench.usage();
        assert_eq!(after.changed, FileTime::from(bench.now));
        assert_eq!(after.files, before.files);
    }
}
