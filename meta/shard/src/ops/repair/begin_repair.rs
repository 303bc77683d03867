//! Starts the repair of missing, lost or damaged blocks of a published file or a draft.
//!
//! The new blocks belong to a separate transient file. If the repair stops, that file expires like
//! any other. The damaged file stays unchanged until [`finish_repair`](super::finish_repair).
//!
//! **Invariant:** only a block whose write is proved replaces a block of a published file. The
//! replaced block goes to the garbage. So no data is lost and no block leaks, wherever the repair
//! stops.

use std::collections::BTreeSet;

use eggs_proto::shard::{BeginRepair, RepairTarget, StartedFile};
use eggs_proto::{
    CAPABILITY_MS, Cookie, DiskId, Extent, ExtentBlock, ExtentBody, ExtentLayout, InodeKind,
    InvalidArgument, NewAttributes, REPAIR_BLOCKS_MAX, Refusal, Scheme, StorageClass, TRANSIENT_MS,
};

use crate::RepairDisks;
use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::add_extent::{name_block, place_block};
use crate::placement::relocation::{BlockRelocation, OldBlock, blocks_at, permits_move};
use crate::placement::too_few_domains;
use crate::prepare::{PrepareContext, check_exclude, disks_of};
use crate::records::{CommonAttributes, ExtentRecord, TransientState};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

impl Operation for BeginRepair {
    type Decision = RepairDisks;
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<RepairDisks> {
        check_exclude(&self.exclude)?;
        let target = &self.target;
        let record = read.extent(target.file, target.offset)?;
        let Some(ExtentBody::Blocks {
            class,
            layout,
            blocks,
        }) = record.map(|record| record.extent.body)
        else {
            return Err(Refusal::Changed.into());
        };
        if target.indexes.len() > blocks.len() {
            return Err(InvalidArgument::List.into());
        }
        let places = BlockRelocation {
            class,
            layout,
            old: OldBlock::MayStay,
            blocks: &blocks,
            indexes: &target.indexes,
            exclude: self.exclude.clone(),
        };
        // A disk that returned a damaged block may take its successor, but is not preferred.
        let mut sticky = disks_of(read, target.file, target.offset)?;
        sticky.retain(|disk_id| {
            blocks_at(&blocks, &target.indexes).all(|block| block.disk_id != *disk_id)
        });
        Ok(RepairDisks {
            cookie: context.new_cookie(),
            disks: places.choose_disks(context, &sticky),
        })
    }

    fn apply(
        self,
        state: &mut ShardState<'_>,
        RepairDisks { cookie, disks }: RepairDisks,
    ) -> OpResult<StartedFile> {
        let target = &self.target;
        let (class, layout, blocks) = open_extent(state, target)?.1;
        if !permits_move(&layout, &blocks, &target.indexes, &disks) {
            return Err(Refusal::Locked.into()); // the extent has changed since the leader chose
        }
        let chosen: Vec<(u8, DiskId)> = (target.indexes.iter().zip(&disks))
            .filter_map(|(index, disk_id)| Some((*index, (*disk_id)?)))
            .collect();
        let further = chosen.len().checked_sub(1).ok_or(too_few_domains(0, 1))? as u8;
        // Only data blocks may share a disk.
        let scheme = match BTreeSet::from_iter(disks.iter().flatten()).len() == chosen.len() {
            true => Scheme::new(1, further),
            false => Scheme::new(1 + further, 0),
        };
        let copies = ExtentLayout {
            scheme: scheme.ok_or(InvalidArgument::List)?,
            ..layout
        };
        let expiry = state.date.plus_ms(CAPABILITY_MS);
        let (mut named, mut placed) = (Vec::new(), Vec::new());
        for (index, disk_id) in chosen {
            let checksum = block_at(&blocks, index)?.checksum;
            let block = name_block(state, Some(disk_id), checksum);
            placed.push(place_block(index, &layout, &block, expiry));
            named.push(block);
        }
        let mut scratch = create_scratch(state, target, cookie)?;
        let body = ExtentBody::Blocks {
            class,
            layout: copies,
            blocks: named,
        };
        let extent = Extent::whole(0, layout.block_bytes(), body);
        scratch.append_extent(state, extent, expiry)?;
        let file = scratch.id;
        scratch.close(state)?;
        Ok(StartedFile {
            file,
            cookie,
            blocks: placed,
        })
    }
}

type BlocksBody = (StorageClass, ExtentLayout, Vec<ExtentBlock>);

/// The extent to repair. Refuses files that are neither published nor drafts, and extents that have
/// changed.
pub(super) fn open_extent(
    state: &ShardState<'_>,
    target: &RepairTarget,
) -> OpResult<(ExtentRecord, BlocksBody)> {
    let RepairTarget { indexes, seen, .. } = target;
    let distinct: BTreeSet<u8> = indexes.iter().copied().collect();
    if distinct.len() != indexes.len() || !(1..=REPAIR_BLOCKS_MAX).contains(&indexes.len()) {
        return Err(InvalidArgument::List.into());
    }
    let file = state.read().file(target.file)?;
    if !file.lifecycle.is_published() && file.draft().is_none() {
        return Err(Refusal::Changed.into());
    }
    let record = state.read().extent(target.file, target.offset)?;
    let record = record.ok_or(Refusal::Changed)?;
    let ExtentBody::Blocks {
        class,
        layout,
        blocks,
    } = record.extent.body.clone()
    else {
        return Err(Refusal::Changed.into());
    };
    if !blocks.iter().map(|block| &block.block).eq(seen) {
        return Err(Refusal::Changed.into());
    }
    Ok((record, (class, layout, blocks)))
}

pub(super) fn block_at(blocks: &[ExtentBlock], index: u8) -> Result<&ExtentBlock, Refusal> {
    let block = blocks.get(usize::from(index));
    block.ok_or(Refusal::Invalid(InvalidArgument::List))
}

fn create_scratch(
    state: &mut ShardState<'_>,
    target: &RepairTarget,
    cookie: Cookie,
) -> OpResult<OpenTransient> {
    let attributes = NewAttributes::new(0, 0, 0);
    Ok(OpenTransient {
        attributes: CommonAttributes::new(&attributes, state.now)?,
        id: state.fresh_inode(InodeKind::File),
        stored: None,
        size: 0,
        physical_bytes: 0,
        transient: TransientState {
            deadline: state.steady.plus_ms(TRANSIENT_MS),
            cookie: Some(cookie),
            note: format!("repair of {}", target.file),
            pending_extents: 0,
            reserves: None,
            draft: None,
        },
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{BeginRepair, PlacedBlock, ShardChange, ShardReply};
    use eggs_proto::{DiskState, InodeId};

    use super::*;
    use crate::testing::{Answer, Bench, EXTENT_SIZE};

    pub(super) fn begin_change(bench: &Bench, file: InodeId, indexes: &[u8]) -> ShardChange {
        let extent = &bench.extents(file)[0];
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            panic!("no blocks");
        };
        let target = RepairTarget {
            file,
            offset: 0,
            indexes: indexes.to_vec(),
            seen: blocks.iter().map(|block| block.block).collect(),
        };
        ShardChange::BeginRepair(BeginRepair {
            target,
            exclude: Vec::new(),
        })
    }

    fn placed(answer: Answer) -> Vec<PlacedBlock> {
        match answer {
            Ok(ShardReply::Started(StartedFile { blocks, .. })) => blocks,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn repair_targets_avoid_remaining_blocks() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let before = bench.extents(file);
        let disks: Vec<_> = crate::state::disks(&before[0]).collect();
        let change = begin_change(&bench, file, &[4, 1]);
        let new = placed(bench.serve(change));
        assert_eq!((new[0].index, new[1].index), (4, 1));
        assert_eq!(new[0].facts.checksum.0, 4);
        let kept = [0, 2, 3, 5].map(|at| disks[at]);
        for block in &new {
            assert!(!kept.contains(&block.facts.disk_id));
        }
        assert_eq!(bench.extents(file), before);
        assert_eq!(bench.usage().transients, 1);
    }

    /// Two blocks are repaired at once. If one cannot be written, the old block stays in its
    /// domain.
    #[test]
    fn repair_targets_avoid_domains_of_other_blocks_in_the_batch() {
        let class = StorageClass::Hdd;
        for spare in 1..4 {
            let mut bench = Bench::new();
            let file = bench.create_big_file("a");
            let disks: Vec<_> = crate::state::disks(&bench.extents(file)[0]).collect();
            // There are so few domains that nearly all of them hold a block.
            let mut kept = 0;
            bench.map.disks.retain(|info| {
                let holds = disks.contains(&info.disk_id);
                let is_spare = !holds && info.class == class && kept < spare;
                kept += usize::from(is_spare);
                holds || is_spare
            });
            for _ in 0..50 {
                let change = begin_change(&bench, file, &[4, 1, 2]);
                for block in placed(bench.serve(change)) {
                    let old = disks.iter().position(|old| *old == block.facts.disk_id);
                    assert!(
                        old.is_none_or(|old| old == usize::from(block.index)),
                        "{old:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn unfinished_repair_becomes_garbage_and_keeps_the_file_intact() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let before = bench.extents(file);
        let Ok(ShardReply::Started(StartedFile {
            file: scratch,
            blocks,
            ..
        })) = bench.serve(begin_change(&bench, file, &[0, 5]))
        else {
            panic!("refused");
        };
        bench.wait_ms(TRANSIENT_MS + 1);
        bench.destroy(scratch).unwrap();
        let garbage: Vec<_> = bench.garbage().iter().map(|block| block.facts).collect();
        assert_eq!(garbage, [blocks[0].facts, blocks[1].facts]);
        assert_eq!(bench.extents(file), before);
    }

    #[test]
    fn repair_accepts_fewer_targets_but_refuses_zero() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let disks: Vec<_> = crate::state::disks(&bench.extents(file)[0]).collect();
        let held = |domain: u32| disks.contains(&DiskId(u64::from(domain) + 1));
        let spare = (0..16).find(|domain| !held(*domain)).unwrap();
        let class = StorageClass::Hdd;
        for info in &mut bench.map.disks {
            // Only the disks that stay are open, and one in a spare domain.
            let open = info.class == class && (held(info.domain.0) || info.domain.0 == spare);
            let leaves = [disks[2], disks[3]].contains(&info.disk_id);
            if !open || leaves {
                info.state = DiskState::NoWrite;
            }
        }
        let new = placed(bench.serve(begin_change(&bench, file, &[2, 3])));
        assert_eq!(new.len(), 1);
        assert_eq!(new[0].facts.disk_id, DiskId(u64::from(spare) + 1));
        bench.map.disks.retain(|info| info.domain.0 != spare);
        let refused = bench.serve(begin_change(&bench, file, &[2]));
        assert_eq!(refused, Err(too_few_domains(0, 1)));
    }

    #[test]
    fn repair_falls_back_to_the_disk_of_the_damaged_block() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let disks: Vec<_> = crate::state::disks(&bench.extents(file)[0]).collect();
        bench.map.disks.retain(|info| disks.contains(&info.disk_id));
        let new = placed(bench.serve(begin_change(&bench, file, &[3])));
        assert_eq!(new[0].facts.disk_id, disks[3]);
    }

    #[test]
    fn repair_needs_a_published_file_and_a_server() {
        let mut bench = Bench::new();
        let transient = bench.create_transient();
        bench.add_extent(transient, 0).unwrap();
        let refused = bench.serve(begin_change(&bench, transient.file, &[1]));
        assert_eq!(refused, Err(Refusal::Changed));
        let file = bench.create_big_file("a");
        let change = begin_change(&bench, file, &[1]);
        let refused = bench.change_as(PeerRole::Client, change);
        assert_eq!(refused, Err(Refusal::Forbidden));
        assert_eq!(bench.stat(file).unwrap().size, EXTENT_SIZE);
    }

    #[test]
    fn bad_positions_and_other_blocks_are_refused() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let list = Err(Refusal::Invalid(InvalidArgument::List));
        for indexes in [&[][..], &[1, 1], &[6], &[0; 300]] {
            let change = begin_change(&bench, file, indexes);
            assert_eq!(bench.serve(change), list, "{indexes:?}");
        }
        let mut change = begin_change(&bench, file, &[1]);
        if let ShardChange::BeginRepair(BeginRepair { target, .. }) = &mut change {
            target.seen.swap(0, 1);
        }
        assert_eq!(bench.serve(change), Err(Refusal::Changed));
    }
}
