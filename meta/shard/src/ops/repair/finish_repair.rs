//! Replaces blocks of a published file with those of [`begin_repair`](super::begin_repair) whose
//! writes are proved. The old blocks go to the garbage. So do new blocks without a proof.

use eggs_proto::redundancy::Spread;
use eggs_proto::shard::{FinishRepair, RepairTarget};
use eggs_proto::{BlockState, ExtentBlock, ExtentBody, InodeId, InvalidArgument, Refusal};

use super::begin_repair::{block_at, open_extent};
use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::certify_extent::{check_proofs, verify_proofs};
use crate::prepare::PrepareContext;
use crate::records::ExtentRecord;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader, block_facts};
use crate::{CheckedProof, ProofVerdict};

impl Operation for FinishRepair {
    type Decision = Vec<CheckedProof>;
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<Vec<CheckedProof>> {
        verify_proofs(read, context, self.scratch, 0, &self.proofs)
    }

    fn apply(self, state: &mut ShardState<'_>, proofs: Vec<CheckedProof>) -> OpResult<()> {
        let target = &self.target;
        let mut scratch = OpenTransient::open(state, self.scratch, self.cookie)?;
        let (mut record, (class, layout, mut blocks)) = open_extent(state, target)?;
        let made = rebuilt_extent(state, scratch.id, target)?;
        let ExtentBody::Blocks {
            layout: copies,
            blocks: new,
            ..
        } = &made.extent.body
        else {
            return Err(Refusal::NotCertified.into());
        };
        check_proofs(copies, new, &proofs)?;
        if copies.block_bytes() != layout.block_bytes() {
            return Err(InvalidArgument::Range.into());
        }
        let mut repaired = 0;
        for ((index, new), proof) in target.indexes.iter().zip(new).zip(&proofs) {
            let old = *block_at(&blocks, *index)?;
            if new.checksum != old.checksum {
                return Err(Refusal::BadProof { index: *index }.into());
            }
            match proof.verdict {
                ProofVerdict::Genuine => {}
                ProofVerdict::Absent | ProofVerdict::Forged | ProofVerdict::NoKey => {
                    state.discard_block(block_facts(copies, new), made.write_expiry)?;
                    continue;
                }
            }
            if old.state != BlockState::Missing {
                state.discard_block(block_facts(&layout, &old), record.write_expiry)?;
            }
            blocks[usize::from(*index)] = ExtentBlock {
                state: BlockState::Stored,
                ..*new
            };
            repaired += 1;
        }
        if repaired == 0 {
            return Err(Refusal::NotCertified.into());
        }
        // The comparison with `seen` already excludes this. A mistake here would lose data.
        if !Spread::permits_disks(layout.scheme, blocks.iter().map(ExtentBlock::place)) {
            return Err(Refusal::Changed.into());
        }
        record.extent.body = ExtentBody::Blocks {
            class,
            layout,
            blocks,
        };
        record.write_expiry = record.write_expiry.max(made.write_expiry);
        // Collectors reserve no names, but any client can send this.
        state.free_reserved(scratch.id, &mut scratch.transient)?;
        state.remove_extent(scratch.id, 0)?;
        state.remove_inode(scratch.id)?;
        state.put_repaired_extent(target.file, &record)?;
        Ok(())
    }
}

/// The only extent of the transient file. It has one block per repaired position, and shares none.
fn rebuilt_extent(
    state: &ShardState<'_>,
    scratch: InodeId,
    target: &RepairTarget,
) -> OpResult<ExtentRecord> {
    let mut extents = state.read().extents_until(scratch, u64::MAX, 2)?;
    match (extents.pop(), extents.pop()) {
        (Some(record), None)
            if record.group.is_none() && blocks_of(&record) == target.indexes.len() =>
        {
            Ok(record)
        }
        (_, _) => Err(InvalidArgument::List.into()),
    }
}

fn blocks_of(record: &ExtentRecord) -> usize {
    match &record.extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks.len(),
        ExtentBody::Inline(_) | ExtentBody::Hole => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use eggs_proto::shard::{
        BeginRepair, CollectVersion, FilesOnDisk, FinishRepair, InodePage, NewTransient,
        PlacedBlock, Replace, ReserveName, ShardChange, ShardQuery, ShardReply, ShareExtents,
        StartedFile, UnlinkFile,
    };
    use eggs_proto::{DiskId, MacTag, TRANSIENT_MS};

    use super::*;
    use crate::testing::{Bench, ROOT, map_of, name, proof, proofs};

    fn blocks(bench: &Bench, file: InodeId) -> Vec<ExtentBlock> {
        match &bench.extents(file)[0].body {
            ExtentBody::Blocks { blocks, .. } => blocks.clone(),
            other => panic!("{other:?}"),
        }
    }

    fn target(bench: &Bench, file: InodeId, indexes: &[u8]) -> RepairTarget {
        RepairTarget {
            file,
            offset: 0,
            indexes: indexes.to_vec(),
            seen: blocks(bench, file).iter().map(|b| b.block).collect(),
        }
    }

    struct Begun {
        scratch: NewTransient,
        target: RepairTarget,
        placed: Vec<PlacedBlock>,
    }

    fn begin(bench: &mut Bench, file: InodeId, indexes: &[u8]) -> Begun {
        let mut target = target(bench, file, indexes);
        let change = BeginRepair {
            target: target.clone(),
            exclude: Vec::new(),
        };
        let Ok(ShardReply::Started(StartedFile {
            file,
            cookie,
            blocks,
        })) = bench.serve(change)
        else {
            panic!("refused");
        };
        target.indexes = blocks.iter().map(|block| block.index).collect();
        Begun {
            scratch: NewTransient { file, cookie },
            target,
            placed: blocks,
        }
    }

    fn finish(begun: &Begun, proofs: Vec<Option<MacTag>>) -> ShardChange {
        ShardChange::FinishRepair(FinishRepair {
            scratch: begun.scratch.file,
            cookie: begun.scratch.cookie,
            target: begun.target.clone(),
            proofs,
        })
    }

    fn all(begun: &Begun) -> Vec<Option<MacTag>> {
        begun
            .placed
            .iter()
            .map(|block| Some(proof(block)))
            .collect()
    }

    fn degraded(bench: &Bench) -> Vec<InodeId> {
        let query = ShardQuery::FilesOnDisk(FilesOnDisk {
            disk_id: DiskId::NOWHERE,
            after: None,
            limit: 100,
        });
        match bench.query(&query) {
            Ok(ShardReply::Inodes(InodePage { inodes, .. })) => inodes,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn proved_blocks_take_the_place_of_the_old_ones_which_are_garbage() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let before = blocks(&bench, file);
        let usage = bench.usage();
        let begun = begin(&mut bench, file, &[4, 1]);
        let mut proofs = all(&begun);
        proofs[0] = None;
        assert_eq!(bench.serve(finish(&begun, proofs)), Ok(ShardReply::Done));
        let after = blocks(&bench, file);
        assert_eq!(after[1].disk_id, begun.placed[1].facts.disk_id);
        assert_eq!(after[1].state, BlockState::Stored);
        let same = |at: usize| before[at] == after[at];
        assert!([0, 2, 3, 4, 5].into_iter().all(same));
        let garbage: BTreeSet<_> = bench.garbage().iter().map(|b| b.facts.block).collect();
        let expected = [before[1].block, begun.placed[0].facts.block];
        assert_eq!(garbage, BTreeSet::from(expected));
        let (now, was) = (bench.usage(), usage);
        assert_eq!(now.transients, was.transients);
        assert_eq!(now.physical_bytes, was.physical_bytes);
    }

    #[test]
    fn a_name_that_the_transient_file_reserved_is_free_again() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let begun = begin(&mut bench, file, &[4]);
        let reserve = ReserveName {
            file: begun.scratch.file,
            cookie: begun.scratch.cookie,
            dir: ROOT,
            name: name("b"),
        };
        assert_eq!(bench.change(reserve), Ok(ShardReply::Done));
        let proofs = all(&begun);
        assert_eq!(bench.serve(finish(&begun, proofs)), Ok(ShardReply::Done));
        assert!(bench.create_file_as(ROOT, "b", Replace::Never).is_ok());
    }

    #[test]
    fn all_files_that_share_an_extent_are_repaired_at_once() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let copy = bench.create_transient();
        let share = ShardChange::ShareExtents(ShareExtents {
            file: copy.file,
            cookie: copy.cookie,
            offset: 0,
            from: file,
            version: file,
            from_cookie: None,
            start: 0,
            end: u64::MAX,
        });
        bench.change(share).unwrap();
        let begun = begin(&mut bench, file, &[4]);
        let proofs = all(&begun);
        assert_eq!(bench.serve(finish(&begun, proofs)), Ok(ShardReply::Done));
        let repaired = blocks(&bench, file);
        assert_eq!(repaired[4].disk_id, begun.placed[0].facts.disk_id);
        assert_eq!(blocks(&bench, copy.file), repaired);
        assert_eq!(bench.garbage().len(), 1);
    }

    #[test]
    fn degraded_files_stay_listed_until_repaired() {
        let mut bench = Bench::new();
        bench.map = map_of(5);
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        bench.certify(file, 0, proofs(&placed, 6)).unwrap();
        let file = bench.publish_over(file, "a").unwrap();
        assert_eq!(degraded(&bench), [file]);
        bench.map = map_of(6);
        let begun = begin(&mut bench, file, &[5]);
        let proofs = all(&begun);
        bench.serve(finish(&begun, proofs)).unwrap();
        assert_eq!(degraded(&bench), []);
        let stored = |block: &ExtentBlock| block.state == BlockState::Stored;
        assert!(blocks(&bench, file).iter().all(stored));
        assert_eq!(bench.garbage(), []);
    }

    #[test]
    fn second_concurrent_repair_of_an_extent_is_refused() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let first = begin(&mut bench, file, &[3]);
        let second = begin(&mut bench, file, &[2, 3]);
        let (a, b) = (all(&first), all(&second));
        assert_eq!(bench.serve(finish(&second, b)), Ok(ShardReply::Done));
        let late = bench.serve(finish(&first, a));
        assert_eq!(late, Err(Refusal::Changed));
        bench.wait_ms(TRANSIENT_MS);
        bench.destroy(first.scratch.file).unwrap();
        assert_eq!(bench.garbage().len(), 3);
    }

    #[test]
    fn proofs_of_others_and_late_ones_are_refused() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let begun = begin(&mut bench, file, &[3, 2]);
        let mut swapped = all(&begun);
        swapped.swap(0, 1);
        let refused = bench.serve(finish(&begun, swapped));
        assert_eq!(refused, Err(Refusal::BadProof { index: 0 }));
        let none = bench.serve(finish(&begun, vec![None, None]));
        assert_eq!(none, Err(Refusal::NotCertified));
        let mut other = finish(&begun, all(&begun));
        if let ShardChange::FinishRepair(FinishRepair { target, .. }) = &mut other {
            target.indexes = vec![0, 1];
        }
        assert_eq!(bench.serve(other), Err(Refusal::BadProof { index: 0 }));
        bench.wait_ms(TRANSIENT_MS);
        let late = bench.serve(finish(&begun, all(&begun)));
        assert_eq!(late, Err(Refusal::Expired));
    }

    #[test]
    fn a_file_that_is_being_collected_is_left_alone() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let begun = begin(&mut bench, file, &[3]);
        let unlink = UnlinkFile::new(ROOT, name("a"));
        bench.change(unlink).unwrap();
        let version = bench.versions(ROOT).remove(0);
        let collect = CollectVersion {
            dir: ROOT,
            key: version.key,
            inode: file,
        };
        bench.serve(collect).unwrap();
        let late = bench.serve(finish(&begun, all(&begun)));
        assert_eq!(late, Err(Refusal::Changed));
        bench.destroy(file).unwrap();
        let gone = bench.serve(finish(&begun, all(&begun)));
        assert_eq!(gone, Err(Refusal::NotFound));
        assert_eq!(bench.garbage().len(), 6);
    }

    #[test]
    fn another_transient_file_is_no_source_of_blocks() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let mut begun = begin(&mut bench, file, &[3]);
        let proofs = all(&begun);
        begun.scratch = bench.create_transient();
        let empty = bench.serve(finish(&begun, proofs));
        assert_eq!(empty, Err(Refusal::Invalid(InvalidArgument::List)));
        bench.add_extent(begun.scratch, 0).unwrap();
        let others = bench.serve(finish(&begun, vec![None; 6]));
        assert_eq!(others, Err(Refusal::Invalid(InvalidArgument::List)));
    }
}
