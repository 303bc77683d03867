//! Creates a transient file with its first extent. This saves most files in blocks one request.

use eggs_proto::shard::{CreateTransient, CreateWithExtent, StartedFile};

use super::add_extent::{append_extent, check_placement};
use super::create_transient::new_transient;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::{PrepareContext, choose_disks};
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};
use crate::{ChosenDisks, FirstDisks};

impl Operation for CreateWithExtent {
    type Decision = FirstDisks;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(&self, _: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<FirstDisks> {
        let (class, disks) = choose_disks(context, &self.extent, &[])?;
        Ok(FirstDisks {
            cookie: context.new_cookie(),
            class,
            disks,
        })
    }

    fn apply(self, state: &mut ShardState<'_>, first: FirstDisks) -> OpResult<StartedFile> {
        let FirstDisks {
            cookie,
            class,
            disks,
        } = first;
        let placement = ChosenDisks {
            class,
            disks,
            certified: None,
        };
        let request = CreateTransient {
            dir: self.dir,
            attributes: self.attributes,
            note: self.note,
        };
        let mut open = new_transient(state, request, cookie)?;
        check_placement(&self.extent, &placement)?;
        open.check_end(0, self.extent.size)?;
        let blocks = append_extent(state, &mut open, &self.extent, &placement)?;
        let file = open.id;
        open.close(state)?;
        Ok(StartedFile {
            file,
            cookie,
            blocks,
        })
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{CreateWithExtent, NewExtent, NewTransient, ShardChange, ShardReply};
    use eggs_proto::{ExtentProblem, Refusal, ShardId};

    use super::*;
    use crate::LeaderDecision;
    use crate::testing::{Bench, EXTENT_SIZE, NEW, ROOT, directory_id, map_of, new_extent, proofs};

    fn create(dir: eggs_proto::InodeId, extent: NewExtent) -> ShardChange {
        ShardChange::CreateWithExtent(CreateWithExtent {
            dir,
            attributes: NEW,
            note: "note".into(),
            extent,
        })
    }

    #[test]
    fn a_file_begins_with_its_first_extent() {
        let mut bench = Bench::new();
        let Ok(ShardReply::Started(StartedFile {
            file,
            cookie,
            blocks,
        })) = bench.change(create(ROOT, new_extent()))
        else {
            panic!("refused");
        };
        assert_eq!(blocks.len(), 6);
        assert_eq!(bench.stat(file).unwrap().size, EXTENT_SIZE);
        assert_eq!(bench.usage().transients, 1);
        let file = NewTransient { file, cookie };
        assert_eq!(bench.publish_over(file, "a"), Err(Refusal::NotCertified));
        let next = bench.add_extent(file, EXTENT_SIZE).unwrap();
        bench.certify(file, 0, proofs(&blocks, 6)).unwrap();
        bench.certify(file, EXTENT_SIZE, proofs(&next, 6)).unwrap();
        assert_eq!(bench.publish_over(file, "a"), Ok(file.file));
    }

    #[test]
    fn refusal_leaves_no_file() {
        let mut bench = Bench::new();
        let mut odd = new_extent();
        odd.checksums.pop();
        let sizes = Err(Refusal::BadExtent(ExtentProblem::Sizes));
        assert_eq!(bench.change(create(ROOT, odd)), sizes);
        let missing = directory_id(ShardId(0), 1);
        let wrong = bench.change(create(missing, new_extent()));
        assert_eq!(wrong, Err(Refusal::NotFound));
        bench.map = map_of(4);
        let full = bench.change(create(ROOT, new_extent()));
        assert!(matches!(full, Err(Refusal::NoSpace { .. })));
        assert_eq!(bench.usage().transients, 0);
    }

    #[test]
    fn a_retry_gets_the_same_file_even_on_a_full_cluster() {
        let mut bench = Bench::new();
        let change = create(ROOT, new_extent());
        let command = bench.prepare(PeerRole::Client, change.clone()).unwrap();
        let first = bench.apply(&command, 77);
        assert!(first.is_ok());
        bench.map = map_of(2);
        let again = bench.prepare(PeerRole::Client, change).unwrap();
        assert!(matches!(again.decision, LeaderDecision::Refused(_)));
        assert_eq!(bench.apply(&again, 77), first);
        assert_eq!(bench.usage().transients, 1);
    }
}
