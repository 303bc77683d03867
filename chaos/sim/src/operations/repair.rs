//! A scrub of one file: what disks have lost is made again, and now and then a block that is fine.

use eggs_proto::shard::{ExtentPage, ListExtents, ShardQuery, ShardReply};
use eggs_proto::{BlockState, ExtentBlock, ExtentBody, REPAIR_BLOCKS_MAX};

use super::Act;
use crate::client::{Failure, Outcome};
use crate::random::Random;
use crate::repairer::repair_extent;

impl Act {
    /// Repairs what there is to repair in one file.
    pub(super) async fn repair(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, |inode| !inode.is_directory());
        let known = self.client.sim.with(|world| world.oracle.names.get(&entry));
        let Some(file) = known else {
            return Ok(());
        };
        let query = ShardQuery::from(ListExtents::current(file, 0, 100));
        let reply = self
            .client
            .query(file.shard(), query, self.deadline_us)
            .await?;
        let ShardReply::Extents(ExtentPage { extents, .. }) = reply else {
            return Err(Failure::TooLate);
        };
        for extent in &extents {
            let ExtentBody::Blocks { blocks, .. } = &extent.body else {
                continue;
            };
            let indexes = self.to_be_repaired(blocks, random);
            if !indexes.is_empty() {
                let (client, deadline_us) = (&self.client, self.deadline_us);
                repair_extent(client, file, extent, &indexes, deadline_us, random).await?;
            }
        }
        Ok(())
    }

    /// Positions of blocks that are missing or lost, or else seldom of any.
    fn to_be_repaired(&self, blocks: &[ExtentBlock], random: &mut Random) -> Vec<u8> {
        self.client.sim.with(|world| {
            let is_lost = |block: &ExtentBlock| {
                let disk = world.disks.get(&block.disk_id);
                block.state == BlockState::Missing
                    || disk.is_some_and(|disk| disk.lost.contains(&block.block))
            };
            let lost = (0u8..).zip(blocks).filter(|(_, block)| is_lost(block));
            let mut indexes: Vec<u8> = lost.map(|(index, _)| index).collect();
            if indexes.is_empty() && random.permille(200) {
                indexes.push(random.below(blocks.len() as u64) as u8);
            }
            indexes.truncate(REPAIR_BLOCKS_MAX);
            indexes
        })
    }
}
