//! Appends an inline extent, whose bytes are stored in the metadata.

use eggs_proto::shard::AddInline;
use eggs_proto::{Extent, ExtentBody, ExtentProblem, INLINE_BYTES_MAX, Refusal, Time};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState};

impl Operation for AddInline {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        check_size(self.content.len())?;
        let size = self.content.len() as u64;
        file.check_end(self.offset, size)?;
        let extent = Extent::whole(self.offset, size, ExtentBody::Inline(self.content));
        file.append_extent(state, extent, Time(0))?;
        file.close(state)?;
        Ok(())
    }
}

/// Refuses an inline extent that is empty or too large.
pub(crate) fn check_size(bytes: usize) -> Result<(), Refusal> {
    match bytes {
        0 => Err(Refusal::BadExtent(ExtentProblem::Sizes)),
        1..=INLINE_BYTES_MAX => Ok(()),
        _ => Err(Refusal::BadExtent(ExtentProblem::InlineTooLarge)),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{AddInline, NewTransient, ShardReply};
    use eggs_proto::{ExtentProblem, INLINE_BYTES_MAX, Refusal};

    use crate::testing::{Answer, Bench};

    #[test]
    fn inline_content_is_appended_at_the_end_and_within_its_limit() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        let mut add = |offset, bytes: usize| -> Answer {
            bench.change(AddInline {
                file,
                cookie,
                offset,
                content: vec![1; bytes],
            })
        };
        let refused = |problem| Err(Refusal::BadExtent(problem));
        assert_eq!(add(0, 0), refused(ExtentProblem::Sizes));
        let too_large = add(0, INLINE_BYTES_MAX + 1);
        assert_eq!(too_large, refused(ExtentProblem::InlineTooLarge));
        assert_eq!(add(1, 5), refused(ExtentProblem::NotAtEnd));
        assert_eq!(add(0, INLINE_BYTES_MAX), Ok(ShardReply::Done));
        assert_eq!(add(0, 5), refused(ExtentProblem::NotAtEnd));
        assert_eq!(add(INLINE_BYTES_MAX as u64, 5), Ok(ShardReply::Done));
        assert_eq!(bench.stat(file).unwrap().size, INLINE_BYTES_MAX as u64 + 5);
    }
}
