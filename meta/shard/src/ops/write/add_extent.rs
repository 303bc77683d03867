//! Appends an extent in blocks. The leader has chosen the disks.
//!
//! A block without a disk gets a number, disk 0 and the state `Missing`. The reply has no
//! [`PlacedBlock`] for it.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::redundancy::Spread;
use eggs_proto::shard::{AddExtent, NewExtent, PlacedBlock};
use eggs_proto::{
    BlockState, CAPABILITY_MS, Checksum, DiskId, EXCLUDE_MAX, Extent, ExtentBlock, ExtentBody,
    ExtentLayout, ExtentProblem, InvalidArgument, MacTag,
};

use super::certify_extent::{certify_extent, verify_proofs};
use crate::ChosenDisks;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::{PrepareContext, choose_disks, disks_of};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader, block_facts};

impl Operation for AddExtent {
    type Decision = ChosenDisks;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<ChosenDisks> {
        let certified = match &self.certify {
            Some((offset, proofs)) => {
                Some(verify_proofs(read, context, self.file, *offset, proofs)?)
            }
            None => None,
        };
        let sticky = disks_of(read, self.file, self.offset)?;
        let (class, disks) = choose_disks(context, &self.extent, &sticky)?;
        Ok(ChosenDisks {
            class,
            disks,
            certified,
        })
    }

    fn apply(
        self,
        state: &mut ShardState<'_>,
        placement: ChosenDisks,
    ) -> OpResult<Vec<PlacedBlock>> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        check_placement(&self.extent, &placement)?;
        file.check_end(self.offset, self.extent.size)?;
        match (&self.certify, &placement.certified) {
            (Some((offset, _)), Some(proved)) => certify_extent(state, &mut file, *offset, proved)?,
            (None, None) => {}
            (Some(_), None) | (None, Some(_)) => return Err(InvalidArgument::Encoding.into()),
        }
        let placed = append_extent(state, &mut file, &self.extent, &placement)?;
        file.close(state)?;
        Ok(placed)
    }
}

/// Appends an extent to a file. The caller has run [`check_placement`] and knows that the file has
/// room.
pub(crate) fn append_extent(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    new: &NewExtent,
    placement: &ChosenDisks,
) -> OpResult<Vec<PlacedBlock>> {
    let expiry = state.date.plus_ms(CAPABILITY_MS);
    let (body, placed) = name_blocks(state, new, placement, expiry);
    file.append_extent(state, Extent::whole(file.size, new.size, body), expiry)?;
    Ok(placed)
}

/// Makes the blocks of a new extent. Also returns the permissions to write them until `expiry`.
pub(super) fn name_blocks(
    state: &mut ShardState<'_>,
    new: &NewExtent,
    placement: &ChosenDisks,
    expiry: eggs_proto::Time,
) -> (ExtentBody, Vec<PlacedBlock>) {
    let named = placement.disks.iter().zip(&new.checksums);
    let blocks: Vec<ExtentBlock> = named
        .map(|(disk_id, checksum)| name_block(state, *disk_id, *checksum))
        .collect();
    let placed = (0u8..)
        .zip(&blocks)
        .filter(|(_, block)| block.state == BlockState::Pending)
        .map(|(index, block)| place_block(index, &new.layout, block, expiry))
        .collect();
    let body = ExtentBody::Blocks {
        class: placement.class,
        layout: new.layout,
        blocks,
    };
    (body, placed)
}

/// Checks that the request and the leader's choice match.
pub(crate) fn check_placement(extent: &NewExtent, placement: &ChosenDisks) -> OpResult<()> {
    let scheme = extent.layout.scheme;
    if !extent.layout.fits_size(extent.size) || extent.checksums.len() != scheme.blocks() {
        return Err(ExtentProblem::Sizes.into());
    }
    if extent.exclude.len() > EXCLUDE_MAX {
        return Err(InvalidArgument::List.into());
    }
    let is_permitted = Spread::permits_disks(scheme, placement.disks.iter().copied());
    if placement.disks.len() != scheme.blocks()
        || (!is_permitted && !planted(Bug::DiskTakenTwice))
        || placement.disks.iter().flatten().count() < scheme.blocks_min()
    {
        return Err(InvalidArgument::Encoding.into());
    }
    Ok(())
}

/// Gives a block its number, on the disk chosen for it.
pub(crate) fn name_block(
    state: &mut ShardState<'_>,
    disk_id: Option<DiskId>,
    checksum: Checksum,
) -> ExtentBlock {
    ExtentBlock {
        block: state.fresh_block(),
        disk_id: disk_id.unwrap_or(DiskId(0)),
        checksum,
        state: match disk_id {
            Some(_) => BlockState::Pending,
            None => BlockState::Missing,
        },
    }
}

/// The permission to write a block, before it is signed.
pub(crate) fn place_block(
    index: u8,
    layout: &ExtentLayout,
    block: &ExtentBlock,
    expiry: eggs_proto::Time,
) -> PlacedBlock {
    PlacedBlock {
        index,
        facts: block_facts(layout, block),
        expiry,
        capability: MacTag([0; 16]),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{ShardChange, ShardReply};
    use eggs_proto::{DiskState, ExtentProblem, Refusal, Time};

    use super::*;
    use crate::LeaderDecision;
    use crate::testing::{Bench, EXTENT_SIZE, extent_request, map_of, proofs};

    #[test]
    fn every_block_is_named_once_and_goes_to_its_own_domain() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        let indexes: Vec<u8> = placed.iter().map(|block| block.index).collect();
        assert_eq!(indexes, [0, 1, 2, 3, 4, 5]);
        let domains: BTreeSet<_> = placed
            .iter()
            .map(|block| bench.map.disk(block.facts.disk_id).unwrap().domain)
            .collect();
        assert_eq!(domains.len(), 6);
        let names: BTreeSet<_> = placed.iter().map(|block| block.facts.block).collect();
        assert_eq!(names.len(), 6);
        let expiry = bench.now.plus_ms(CAPABILITY_MS);
        assert!(placed.iter().all(|block| block.expiry == expiry));
        let stat = bench.stat(file.file).unwrap();
        assert_eq!((stat.size, stat.physical_bytes), (EXTENT_SIZE, 6 * 28672));
    }

    #[test]
    fn a_retry_gets_the_same_blocks_even_on_a_full_cluster() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let change = ShardChange::AddExtent(extent_request(file, 0));
        let command = bench.prepare(PeerRole::Client, change.clone()).unwrap();
        let first = bench.apply(&command, 77);
        bench.map = map_of(2);
        let again = bench.prepare(PeerRole::Client, change).unwrap();
        assert!(matches!(
            again.decision,
            LeaderDecision::Refused(Refusal::NoSpace { .. })
        ));
        assert_eq!(bench.apply(&again, 77), first);
    }

    #[test]
    fn with_too_few_domains_the_extent_is_degraded_or_refused() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        bench.map = map_of(5);
        let placed = bench.add_extent(file, 0).unwrap();
        assert_eq!(placed.len(), 5);
        let ExtentBody::Blocks { blocks, .. } = &bench.extents(file.file)[0].body else {
            panic!("no blocks");
        };
        assert_eq!(blocks[5].state, BlockState::Missing);
        assert_eq!(blocks[5].disk_id, DiskId(0));
        assert_eq!(
            bench.certify(file, 0, proofs(&placed, 5)),
            Ok(ShardReply::Done)
        );
        bench.map = map_of(4);
        let refused = bench.add_extent(file, EXTENT_SIZE);
        assert_eq!(
            refused,
            Err(Refusal::NoSpace {
                healthy: 4,
                needed: 5
            })
        );
    }

    #[test]
    fn sizes_must_add_up() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let good = extent_request(file, 0);
        let mut bad = [good.clone(), good.clone(), good.clone(), good];
        bad[0].extent.checksums.pop();
        bad[1].extent.size = 0;
        bad[2].extent.layout.cell_bytes += 1;
        bad[3].extent.layout.scheme.data = 255;
        for request in bad {
            let refused = bench.change(ShardChange::AddExtent(request));
            assert_eq!(refused, Err(Refusal::BadExtent(ExtentProblem::Sizes)));
        }
        let late = bench.add_extent(file, 1);
        assert_eq!(late, Err(Refusal::BadExtent(ExtentProblem::NotAtEnd)));
    }

    #[test]
    fn the_extent_before_can_be_certified_at_the_same_time() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        let mut request = extent_request(file, EXTENT_SIZE);
        request.certify = Some((0, proofs(&placed, 4)));
        let refused = bench.change(ShardChange::AddExtent(request.clone()));
        assert_eq!(refused, Err(Refusal::NotCertified));
        request.certify = Some((0, proofs(&placed, 6)));
        let Ok(ShardReply::Placed(next)) = bench.change(ShardChange::AddExtent(request)) else {
            panic!("refused");
        };
        bench.certify(file, EXTENT_SIZE, proofs(&next, 6)).unwrap();
        bench.publish_over(file, "a").unwrap();
        assert_eq!(bench.stat(file.file).unwrap().size, 2 * EXTENT_SIZE);
    }

    #[test]
    fn file_keeps_its_disks_unless_excluded_or_gone() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let disks = |placed: &[PlacedBlock]| -> BTreeSet<DiskId> {
            placed.iter().map(|block| block.facts.disk_id).collect()
        };
        let first = disks(&bench.add_extent(file, 0).unwrap());
        let second = disks(&bench.add_extent(file, EXTENT_SIZE).unwrap());
        assert_eq!(first, second);
        let mut left: Vec<_> = first.iter().copied().collect();
        let gone = left.pop().unwrap();
        let at = bench.map.disks.iter().position(|s| s.disk_id == gone);
        bench.map.disks[at.unwrap()].state = DiskState::Stale;
        let mut request = extent_request(file, 2 * EXTENT_SIZE);
        request.extent.exclude = vec![left.pop().unwrap()];
        let Ok(ShardReply::Placed(third)) = bench.change(ShardChange::AddExtent(request)) else {
            panic!("refused");
        };
        assert_eq!(disks(&third).intersection(&first).count(), 4);
    }

    #[test]
    fn a_large_file_spreads_evenly_over_all_disks() {
        const SIZE: u64 = 20 << 20;
        let mut bench = Bench::new();
        bench.map = map_of(128);
        let disks = &mut bench.map.disks;
        disks.retain(|info| info.class == eggs_proto::StorageClass::Hdd);
        let (file, scheme) = (
            bench.create_transient(),
            eggs_proto::Scheme {
                data: 10,
                parity: 4,
            },
        );
        let mut read = std::collections::BTreeMap::new();
        for number in 0..1000 {
            bench.sequence += 1; // it gives the leader other random numbers
            let mut request = extent_request(file, number * SIZE);
            request.extent.size = SIZE;
            request.extent.layout = ExtentLayout::for_size(SIZE, scheme, 1 << 20);
            request.extent.checksums = vec![Checksum(1); scheme.blocks()];
            let command = bench.prepare(PeerRole::Client, request).unwrap();
            let Ok(ShardReply::Placed(placed)) = bench.apply(&command, 1000 + number) else {
                panic!("refused");
            };
            // Readers fetch only the data blocks.
            for block in &placed[..10] {
                *read.entry(block.facts.disk_id).or_insert(0_u32) += 1;
            }
        }
        let (busiest, mean) = (read.values().max().unwrap(), 1000 * 10 / 128);
        assert!(*busiest <= 2 * mean, "{busiest} blocks, {mean} on average");
    }

    #[test]
    fn an_expired_file_takes_no_extent() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        bench.now = Time(bench.now.0 + eggs_proto::TRANSIENT_MS);
        assert_eq!(bench.add_extent(file, 0), Err(Refusal::Expired));
    }
}
