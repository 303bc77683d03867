//! Replaces blocks that a client could not write. The old ones go to the garbage, because they may
//! have been written after all.
//!
//! A block without a failure domain becomes `Missing`, as long as the extent stays readable.

use std::collections::BTreeSet;

use eggs_proto::shard::{PlacedBlock, ReplaceBlocks};
use eggs_proto::{
    BlockState, CAPABILITY_MS, ExtentBlock, ExtentBody, ExtentLayout, ExtentProblem,
    InvalidArgument, Refusal, SHARED_DOMAINS,
};

use super::add_extent::{name_block, place_block};
use crate::ReplacementDisks;
use crate::operation::{Growth, Operation, PeerRole};
use crate::placement::relocation::{BlockRelocation, OldBlock, blocks_at, permits_move};
use crate::placement::too_few_domains;
use crate::prepare::{PrepareContext, check_exclude, disks_of};
use crate::records::ExtentRecord;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader, block_facts};

impl Operation for ReplaceBlocks {
    type Decision = ReplacementDisks;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<ReplacementDisks> {
        check_exclude(&self.exclude)?;
        let extent = read.extent(self.file, self.offset)?;
        let Some(ExtentBody::Blocks {
            class,
            layout,
            blocks,
        }) = extent.map(|record| record.extent.body)
        else {
            return Ok(ReplacementDisks::default()); // `apply` refuses
        };
        if self.indexes.len() > blocks.len() {
            return Ok(ReplacementDisks::default());
        }
        // A writer that excludes nothing needs only new capabilities. Otherwise it asks because
        // writes to these disks failed.
        let failed = blocks_at(&blocks, &self.indexes).map(|block| block.disk_id);
        let failed = failed.filter(|_| !self.exclude.is_empty());
        let places = BlockRelocation {
            class,
            layout,
            old: OldBlock::Leaves,
            blocks: &blocks,
            indexes: &self.indexes,
            exclude: self.exclude.iter().copied().chain(failed).collect(),
        };
        Ok(ReplacementDisks {
            seen: blocks.iter().map(|block| block.block).collect(),
            disks: places.choose_disks(context, &disks_of(read, self.file, self.offset)?),
        })
    }

    fn apply(
        self,
        state: &mut ShardState<'_>,
        replacement: ReplacementDisks,
    ) -> OpResult<Vec<PlacedBlock>> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        let mut record = state
            .read()
            .extent(self.file, self.offset)?
            .ok_or(Refusal::BadExtent(ExtentProblem::Missing))?;
        let write_expiry = record.write_expiry;
        let was_pending = !record.extent.is_certified();
        let ExtentBody::Blocks { layout, blocks, .. } = &mut record.extent.body else {
            return Err(ExtentProblem::State.into());
        };
        check_indexes(layout, blocks, &self.indexes, &replacement)?;
        let expiry = state.date.plus_ms(CAPABILITY_MS);
        let mut placed = Vec::new();
        for (index, disk_id) in self.indexes.iter().zip(&replacement.disks) {
            let Some(block) = blocks.get_mut(usize::from(*index)) else {
                continue; // checked above
            };
            state.discard_block(block_facts(layout, block), write_expiry)?;
            let meant = block.disk_id;
            *block = name_block(state, *disk_id, block.checksum);
            if disk_id.is_none() && state.level.permits(&SHARED_DOMAINS) {
                block.disk_id = meant; // it tells the spread of the extent
            }
            if block.state == BlockState::Pending {
                placed.push(place_block(*index, layout, block, expiry));
            }
        }
        let present = blocks.iter().filter(|b| b.state != BlockState::Missing);
        let present = ExtentBlock::count_disks(present);
        if present < layout.scheme.blocks_min() {
            return Err(too_few_domains(present, layout.scheme.blocks_min()).into());
        }
        if was_pending && record.extent.is_certified() {
            let pending = &mut file.transient.pending_extents;
            *pending = pending.saturating_sub(1);
        }
        state.put_extent(
            self.file,
            &ExtentRecord {
                write_expiry: write_expiry.max(expiry),
                ..record
            },
        )?;
        file.close(state)?;
        Ok(placed)
    }
}

fn check_indexes(
    layout: &ExtentLayout,
    blocks: &[ExtentBlock],
    indexes: &[u8],
    ReplacementDisks { seen, disks }: &ReplacementDisks,
) -> OpResult<()> {
    let distinct: BTreeSet<u8> = indexes.iter().copied().collect();
    if indexes.is_empty() || indexes.len() > blocks.len() || distinct.len() != indexes.len() {
        return Err(InvalidArgument::List.into());
    }
    let pending = |index: &u8| {
        blocks
            .get(usize::from(*index))
            .is_some_and(|block| block.state == BlockState::Pending)
    };
    if !indexes.iter().all(pending) {
        return Err(ExtentProblem::State.into());
    }
    if !blocks.iter().map(|block| &block.block).eq(seen) {
        return Err(Refusal::Locked.into()); // the leader chose for other blocks, so ask again
    }
    if !permits_move(layout, blocks, indexes, disks) {
        return Err(InvalidArgument::Encoding.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eggs_proto::DiskId;
    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{NewTransient, PlacedBlock, ReplaceBlocks, ShardChange, ShardReply};

    use super::*;
    use crate::testing::{Answer, Bench, map_of, proof, proofs};

    fn replace_change(
        NewTransient { file, cookie }: NewTransient,
        indexes: &[u8],
        exclude: &[DiskId],
    ) -> ShardChange {
        ShardChange::ReplaceBlocks(ReplaceBlocks {
            file,
            cookie,
            offset: 0,
            indexes: indexes.to_vec(),
            exclude: exclude.to_vec(),
        })
    }

    fn placed(answer: Answer) -> Vec<PlacedBlock> {
        match answer {
            Ok(ShardReply::Placed(blocks)) => blocks,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn replaced_blocks_are_garbage_and_the_new_ones_are_elsewhere() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let old = bench.add_extent(file, 0).unwrap();
        let new = placed(bench.change(replace_change(file, &[4, 1], &[old[4].facts.disk_id])));
        assert_eq!((new[0].index, new[1].index), (4, 1));
        let old_disks: Vec<_> = old.iter().map(|block| block.facts.disk_id).collect();
        for block in &new {
            assert!(!old_disks.contains(&block.facts.disk_id));
        }
        let garbage: Vec<_> = bench.garbage().iter().map(|block| block.facts).collect();
        assert_eq!(garbage, [old[1].facts, old[4].facts]);
        let mut all = proofs(&old, 6);
        all[4] = Some(proof(&new[0]));
        let stale = bench.certify(file, 0, all.clone());
        assert_eq!(stale, Err(Refusal::BadProof { index: 1 }));
        all[1] = Some(proof(&new[1]));
        assert_eq!(bench.certify(file, 0, all), Ok(ShardReply::Done));
        let certified = bench.change(replace_change(file, &[4], &[]));
        assert_eq!(certified, Err(Refusal::BadExtent(ExtentProblem::State)));
    }

    #[test]
    fn excluded_disks_are_not_chosen() {
        let mut bench = Bench::new();
        bench.map = map_of(8);
        let file = bench.create_transient();
        let old = bench.add_extent(file, 0).unwrap();
        let held: Vec<_> = old.iter().map(|block| block.facts.disk_id).collect();
        let free = |disk_id: &DiskId| !held.contains(disk_id);
        let free: Vec<_> = (1..=8).map(DiskId).filter(free).collect();
        for (excluded, left) in [(free[0], free[1]), (free[1], free[0])] {
            let mut bench = bench.clone();
            let new = bench.change(replace_change(file, &[0], &[excluded]));
            assert_eq!(placed(new)[0].facts.disk_id, left);
        }
    }

    #[test]
    fn without_exclusions_a_block_gets_a_new_capability_for_its_disk() {
        let mut bench = Bench::new();
        bench.map = map_of(6);
        let file = bench.create_transient();
        let old = bench.add_extent(file, 0).unwrap();
        let new = placed(bench.change(replace_change(file, &[5], &[])));
        assert_eq!(new[0].facts.disk_id, old[5].facts.disk_id);
        assert!(new[0].expiry > old[5].expiry);
    }

    #[test]
    fn bad_lists_are_refused() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        bench.add_extent(file, 0).unwrap();
        let list = Err(Refusal::Invalid(InvalidArgument::List));
        assert_eq!(bench.change(replace_change(file, &[], &[])), list);
        assert_eq!(bench.change(replace_change(file, &[1, 1], &[])), list);
        assert_eq!(bench.change(replace_change(file, &[0; 300], &[])), list);
        let many = vec![DiskId(1); 257];
        assert_eq!(bench.change(replace_change(file, &[1], &many)), list);
        let state = Err(Refusal::BadExtent(ExtentProblem::State));
        assert_eq!(bench.change(replace_change(file, &[6], &[])), state);
    }

    #[test]
    fn without_another_domain_the_block_is_missing_as_long_as_enough_remain() {
        let mut bench = Bench::new();
        bench.map = map_of(6);
        let file = bench.create_transient();
        let failed = [bench.add_extent(file, 0).unwrap()[5].facts.disk_id];
        assert_eq!(
            placed(bench.change(replace_change(file, &[5], &failed))),
            []
        );
        let refused = bench.change(replace_change(file, &[4, 3, 2], &failed));
        assert!(matches!(refused, Err(Refusal::NoSpace { needed: 5, .. })));
        assert_eq!(bench.garbage().len(), 1);
    }

    #[test]
    fn outdated_placement_must_be_chosen_again() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        bench.add_extent(file, 0).unwrap();
        let late = bench.prepare(PeerRole::Client, replace_change(file, &[1], &[]));
        bench.change(replace_change(file, &[1], &[])).unwrap();
        let refused = bench.apply(&late.unwrap(), 999);
        assert_eq!(refused, Err(Refusal::Locked));
    }
}
