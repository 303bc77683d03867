//! Appends a hole: zeros that take no space.

use eggs_proto::shard::AddHole;
use eggs_proto::{Extent, ExtentBody, ExtentProblem, Time};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState};

impl Operation for AddHole {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        if self.size == 0 {
            return Err(ExtentProblem::Sizes.into());
        }
        file.check_end(self.offset, self.size)?;
        let extent = Extent::whole(self.offset, self.size, ExtentBody::Hole);
        file.append_extent(state, extent, Time(0))?;
        file.close(state)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{AddHole, NewTransient, ShardReply};
    use eggs_proto::{ExtentProblem, FILE_BYTES_MAX, InvalidArgument, Refusal};

    use crate::testing::{Answer, Bench};

    #[test]
    fn holes_up_to_the_file_size_limit_do_not_overflow() {
        let mut bench = Bench::new();
        for _ in 0..20 {
            let NewTransient { file, cookie } = bench.create_transient();
            let mut add = |offset, size| -> Answer {
                bench.change(AddHole {
                    file,
                    cookie,
                    offset,
                    size,
                })
            };
            let range = Err(Refusal::Invalid(InvalidArgument::Range));
            assert_eq!(add(0, 0), Err(Refusal::BadExtent(ExtentProblem::Sizes)));
            assert_eq!(add(0, u64::MAX), range);
            assert_eq!(add(0, FILE_BYTES_MAX), Ok(ShardReply::Done));
            assert_eq!(add(FILE_BYTES_MAX, 1), range);
        }
        assert_eq!(bench.usage().bytes, u64::MAX);
    }
}
