//! Gives up a transient file, so that it expires at once. A repeat succeeds.

use eggs_proto::shard::AbortTransient;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState};

impl Operation for AbortTransient {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = OpenTransient::open_expired(state.read(), self.file, self.cookie)?;
        if state.steady < file.transient.deadline {
            file.transient.deadline = state.steady;
            state.free_reserved(file.id, &mut file.transient)?;
            file.close_unextended(state)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::Refusal;
    use eggs_proto::shard::{AbortTransient, NewTransient, ShardReply};

    use crate::testing::Bench;

    #[test]
    fn aborted_file_can_be_destroyed_at_once_but_not_published() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        let early = bench.destroy(file);
        assert_eq!(early, Err(Refusal::Changed));
        let abort = AbortTransient { file, cookie };
        assert_eq!(bench.change(abort.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.change(abort), Ok(ShardReply::Done));
        assert_eq!(
            bench.publish_over(NewTransient { file, cookie }, "a"),
            Err(Refusal::Expired)
        );
        assert_eq!(bench.destroy(file), Ok(1));
        assert_eq!(bench.stat(file), Err(Refusal::NotFound));
        assert_eq!(bench.usage().transients, 0);
    }
}
