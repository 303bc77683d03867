//! Extends the deadline of a transient file.

use eggs_proto::shard::KeepAlive;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState};

impl Operation for KeepAlive {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        OpenTransient::open(state, self.file, self.cookie)?.close(state)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{KeepAlive, NewTransient, ShardReply};
    use eggs_proto::{Refusal, TRANSIENT_MS};

    use crate::testing::Bench;

    #[test]
    fn each_change_extends_an_unexpired_deadline() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        for _ in 0..3 {
            bench.wait_ms(TRANSIENT_MS - 2);
            let kept = bench.change(KeepAlive { file, cookie });
            assert_eq!(kept, Ok(ShardReply::Done));
        }
        bench.wait_ms(TRANSIENT_MS - 1); // each change takes a millisecond of test time
        let late = bench.change(KeepAlive { file, cookie });
        assert_eq!(late, Err(Refusal::Expired));
    }
}
