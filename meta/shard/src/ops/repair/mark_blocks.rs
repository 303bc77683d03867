//! Marks blocks as damaged, or as intact after all (ADR 74). A repeat changes nothing.
//!
//! The mark is part of the extent. So it reaches all files that share the blocks, and it ends when
//! the block is replaced or the file is destroyed.
//!
//! **Invariant:** a mark erases nothing. Readers still try a damaged block, as their last resort.

use eggs_proto::shard::MarkBlocks;
use eggs_proto::{BlockState, ExtentBody, InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for MarkBlocks {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let file = state.read().file(self.file)?;
        if !file.lifecycle.is_published() && file.draft().is_none() {
            return Err(Refusal::Changed.into());
        }
        let record = state.read().extent(self.file, self.offset)?;
        let mut record = record.ok_or(Refusal::Changed)?;
        let ExtentBody::Blocks { blocks, .. } = &mut record.extent.body else {
            return Err(Refusal::Changed.into());
        };
        if self.damaged.len() + self.intact.len() > blocks.len() {
            return Err(InvalidArgument::List.into());
        }
        for block in blocks.iter_mut().filter(|block| block.state.was_stored()) {
            if self.damaged.contains(&block.block) {
                block.state = BlockState::Damaged;
            } else if self.intact.contains(&block.block) {
                block.state = BlockState::Stored;
            }
        }
        Ok(state.put_repaired_extent(self.file, &record)?)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{FilesOnDisk, InodePage, ShardQuery, ShardReply};
    use eggs_proto::{BlockId, DiskId, ExtentBlock, InodeId};

    use super::*;
    use crate::testing::Bench;

    fn blocks(bench: &Bench, file: InodeId) -> Vec<ExtentBlock> {
        match bench.extents(file).remove(0).body {
            ExtentBody::Blocks { blocks, .. } => blocks,
            other => panic!("{other:?}"),
        }
    }

    fn is_listed(bench: &Bench, file: InodeId, disk_id: DiskId) -> bool {
        let query = ShardQuery::FilesOnDisk(FilesOnDisk {
            disk_id,
            after: None,
            limit: 10,
        });
        let listed = bench.query(&query);
        matches!(listed, Ok(ShardReply::Inodes(InodePage { inodes, .. })) if inodes == [file])
    }

    #[test]
    fn a_marked_file_is_listed_for_repair_and_under_its_disk_until_the_mark_ends() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let before = blocks(&bench, file);
        let mark = |damaged: &[BlockId], intact: &[BlockId]| MarkBlocks {
            file,
            offset: 0,
            damaged: damaged.to_vec(),
            intact: intact.to_vec(),
        };
        let bad = [before[1].block, BlockId(u64::MAX)];
        assert_eq!(bench.change(mark(&bad, &[])), Err(Refusal::Forbidden));
        let too_many = bench.serve(mark(&[bad[0]; 40], &[]));
        assert_eq!(too_many, Err(Refusal::Invalid(InvalidArgument::List)));
        assert!(!is_listed(&bench, file, DiskId::NOWHERE));

        assert_eq!(bench.serve(mark(&bad, &[])), Ok(ShardReply::Done));
        let mut expected = before.clone();
        expected[1].state = BlockState::Damaged;
        assert_eq!(blocks(&bench, file), expected);
        assert!(is_listed(&bench, file, DiskId::NOWHERE));
        assert!(is_listed(&bench, file, before[1].disk_id));

        assert_eq!(bench.serve(mark(&[], &bad)), Ok(ShardReply::Done));
        assert_eq!(blocks(&bench, file), before);
        assert!(!is_listed(&bench, file, DiskId::NOWHERE));
    }
}
