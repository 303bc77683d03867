//! Converts an extent as a collector does, while other clients change, repair and share it.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, ContentChange, ConvertExtent, ExtentPage, KeepOld, LastContent, ListExtents,
    NewContent, ShardQuery, ShardReply,
};
use eggs_proto::{ExtentBody, InodeId, QuotaRule};

use super::{Act, TIMEOUT_S};
use crate::client::Outcome;
use crate::oracle::Part;
use crate::random::Random;

impl Act {
    pub(super) async fn convert(&self, random: &mut Random) -> Outcome<()> {
        let (place, file) = self.file_with_blocks(random)?;
        let query = ShardQuery::from(ListExtents::current(file, 0, 100));
        let ShardReply::Extents(ExtentPage { mut extents, .. }) = self.query(file, query).await?
        else {
            return Ok(());
        };
        extents.retain(|extent| matches!(extent.body, ExtentBody::Blocks { .. }));
        let Some(extent) = random.pick(&extents) else {
            return Ok(());
        };
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            return Ok(());
        };
        let (shard, size) = (file.shard(), extent.stored_bytes());
        let (scratch, cookie) = self.store_extent(&place, shard, size, random).await?;
        let checksums = blocks.iter().map(|block| block.checksum).collect();
        let source = Part::Blocks {
            size,
            skipped: 0,
            checksums,
        };
        (self.client.sim).with(|world| world.oracle.encodes.insert(scratch, source));
        match random.below(8) {
            0 => return Ok(()), // the collector is gone: the transient file expires
            1 | 2 => {
                // Chance alone hardly gives a file other bytes in an extent of the same size.
                let (new, cookie) = self.store_extent(&place, shard, size, random).await?;
                let change = ContentChange::Replace {
                    base: None,
                    content: NewContent {
                        file: new,
                        cookie,
                        last: LastContent::Proofs(Vec::new()),
                    },
                    place: place.clone(),
                    keep: KeepOld::Always,
                };
                let commit = CommitContent {
                    file,
                    draft: None,
                    client: self.client.number(),
                    change,
                    mtime: None,
                    quota: QuotaRule::Strict,
                };
                let deadline_us = self.client.deadline(TIMEOUT_S);
                let reply = self.client.change(shard, commit, deadline_us).await?;
                self.set_aside(reply, &place, random).await?;
            }
            3 => self.client.sim.sleep_us(random.below(20_000_000)).await,
            _ => {}
        }
        let swap = ConvertExtent {
            file,
            offset: extent.offset,
            seen: blocks.iter().map(|block| block.block).collect(),
            dir: place.dir,
            scratch,
            cookie,
        };
        let deadline_us = self.client.deadline(TIMEOUT_S);
        self.client.change(shard, swap, deadline_us).await?;
        Ok(())
    }

    /// Usually a file with an extent in blocks.
    fn file_with_blocks(&self, random: &mut Random) -> Outcome<(EntryName, InodeId)> {
        let found = self.client.sim.with(|world| {
            let has_blocks = |file: &InodeId| {
                let mut parts = world.oracle.contents.get(file).into_iter().flatten();
                parts.any(|part| matches!(part, Part::Blocks { .. }))
            };
            let files = world
                .oracle
                .names
                .all()
                .filter(|(file, _)| has_blocks(file));
            let files: Vec<_> = files.map(|(file, entry)| (entry.clone(), file)).collect();
            random.pick(&files)
        });
        found.map_or_else(|| self.known_file(random), Ok)
    }
}
