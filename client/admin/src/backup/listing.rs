//! The blocks of all disks, in one temporary file for each round of a search. So each disk lists
//! its blocks once, however many rounds the search needs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};

use eggs_proto::{BlockId, DiskId, SHARD_COUNT, ShardId};
use eggs_shard::relink::ShardSurvey;

/// The shards of one round, each with its survey.
pub(super) type ShardSurveys = BTreeMap<ShardId, ShardSurvey>;

/// A file has the disk, the id and the size of each block, in eight bytes each.
pub(super) struct BlockListing {
    shards_per_round: usize,
    rounds: Vec<BufWriter<File>>,
}

impl BlockListing {
    pub(super) fn new(shards_per_round: usize) -> io::Result<Self> {
        let files = (0..SHARD_COUNT.div_ceil(shards_per_round)).map(|_| tempfile::tempfile());
        Ok(Self {
            shards_per_round,
            rounds: files
                .map(|file| file.map(BufWriter::new))
                .collect::<io::Result<_>>()?,
        })
    }

    pub(super) fn add_blocks(&mut self, disk: DiskId, blocks: &[(BlockId, u64)]) -> io::Result<()> {
        blocks.iter().try_for_each(|(block, size)| {
            let file = &mut self.rounds[usize::from(block.shard().0) / self.shards_per_round];
            file.write_all(
                [disk.0, block.0, *size]
                    .map(u64::to_le_bytes)
                    .as_flattened(),
            )
        })
    }

    /// Returns the next shards with their blocks; `None` after the last ones.
    pub(super) fn take_round(&mut self) -> io::Result<Option<ShardSurveys>> {
        let Some(file) = self.rounds.pop() else {
            return Ok(None);
        };
        let shards = ShardId::all().skip(self.rounds.len() * self.shards_per_round);
        let shards = shards.take(self.shards_per_round);
        let mut surveys = ShardSurveys::from_iter(shards.map(|it| (it, ShardSurvey::default())));
        let mut file = BufReader::new(file.into_inner()?);
        file.rewind()?;
        while !file.fill_buf()?.is_empty() {
            let mut record = [[0; 8]; 3];
            file.read_exact(record.as_flattened_mut())?;
            let [disk, block, size] = record.map(u64::from_le_bytes);
            let survey = surveys.entry(BlockId(block).shard()).or_default();
            survey.add_block((DiskId(disk), BlockId(block)), size);
        }
        Ok(Some(surveys))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_shard_gets_its_blocks_in_one_round() {
        let mut listing = BlockListing::new(100).unwrap();
        let blocks = Vec::from_iter(ShardId::all().map(|shard| (BlockId::new(shard, 7), 4096)));
        listing.add_blocks(DiskId(9), &blocks).unwrap();
        let mut lengths = Vec::new();
        while let Some(surveys) = listing.take_round().unwrap() {
            lengths.push(surveys.len());
            for (shard, survey) in surveys {
                let mut expected = ShardSurvey::default();
                expected.add_block((DiskId(9), BlockId::new(shard, 7)), 4096);
                assert_eq!(format!("{survey:?}"), format!("{expected:?}"));
            }
        }
        assert_eq!(lengths, [56, 100, 100]);
    }
}
