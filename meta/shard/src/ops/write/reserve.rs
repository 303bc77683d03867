//! Creates several empty transient files at once.
//!
//! The kernel needs an inode number when a file is created, before its content is known. With
//! reserved files, the mount answers without a request. Unused ones expire like any transient file.

use eggs_proto::shard::{CreateTransient, ReserveFiles};
use eggs_proto::{Cookie, InodeId, InvalidArgument, NewAttributes, RESERVE_FILES_MAX};

use super::create_transient::new_transient;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

/// Attributes until the file is published.
pub(super) const ATTRIBUTES: NewAttributes = NewAttributes::new(0o600, 0, 0);
/// A description for people.
const NOTE: &str = "(reserved)";

impl Operation for ReserveFiles {
    type Decision = Cookie;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(&self, _: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<Cookie> {
        Ok(context.new_cookie())
    }

    fn apply(self, state: &mut ShardState<'_>, first: Cookie) -> OpResult<Vec<(InodeId, Cookie)>> {
        if self.count == 0 || self.count > RESERVE_FILES_MAX {
            return Err(InvalidArgument::Range.into());
        }
        let mut reserved = Vec::with_capacity(usize::from(self.count));
        for index in 0..u64::from(self.count) {
            // All cookies go to the same client, so they may follow each other. Other clients
            // cannot guess the first.
            let cookie = Cookie(first.0.wrapping_add(index));
            let request = CreateTransient {
                dir: self.dir,
                attributes: ATTRIBUTES,
                note: NOTE.to_owned(),
            };
            let open = new_transient(state, request, cookie)?;
            reserved.push((open.id, cookie));
            open.close(state)?;
        }
        Ok(reserved)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::Refusal;
    use eggs_proto::shard::{NewTransient, ReserveFiles, ShardReply};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT};

    fn reserve(bench: &mut Bench, count: u8) -> Answer {
        bench.change(ReserveFiles { dir: ROOT, count })
    }

    #[test]
    fn reserved_files_are_transient_and_empty() {
        let mut bench = Bench::new();
        let Ok(ShardReply::Reserved(files)) = reserve(&mut bench, 3) else {
            panic!("nothing was reserved");
        };
        assert_eq!((files.len(), bench.usage().transients), (3, 3));
        for (at, file) in files.iter().enumerate() {
            assert!(
                files[..at]
                    .iter()
                    .all(|other| other.0 != file.0 && other.1 != file.1)
            );
            assert_eq!(bench.stat(file.0).unwrap().size, 0);
            let (file, cookie) = *file;
            bench.add_inline(NewTransient { file, cookie }, 0).unwrap();
        }
        let (file, cookie) = files[1];
        bench
            .publish_over(NewTransient { file, cookie }, "a")
            .unwrap();
        assert_eq!(bench.usage().transients, 2);
    }

    #[test]
    fn reservation_count_is_limited() {
        let mut bench = Bench::new();
        let range = Err(Refusal::Invalid(InvalidArgument::Range));
        assert_eq!(reserve(&mut bench, 0), range);
        assert_eq!(reserve(&mut bench, RESERVE_FILES_MAX + 1), range);
        assert!(reserve(&mut bench, RESERVE_FILES_MAX).is_ok());
    }
}
