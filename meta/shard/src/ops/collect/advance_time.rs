//! Logs the steady time that the leader has counted. It changes nothing else, so a repeat does no
//! harm.
//!
//! A new leader continues from the steady time of the last command. On an idle shard, the collector
//! sends this change now and then, so that old versions keep ageing across restarts.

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
    fn logged_time_changes_only_when_advanced() {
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
        assert_eq!((idle.logged, after.logged), (before.logged, bench.now));
        assert_eq!(after.files, before.files);
    }
}
