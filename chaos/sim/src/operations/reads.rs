//! Operations that only read.

use eggs_proto::block::{BlockChecked, BlockReply, BlockRequest, CheckBlock};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    DirectoryCursor, ExtentPage, HashRange, LeaseDetail, LeaseRequest, ListDirectory, ListExtents,
    ListingPage, LookupName, RecallRequest, ShardQuery, ShardReply, ShardRequest, StatInode,
    WalkPath,
};
use eggs_proto::{
    BlockState, ExtentBlock, ExtentBody, GroupId, InodeId, LEASE_MS, NameHash, ShardId,
};

use super::Act;
use crate::client::{Failure, Outcome};
use crate::random::Random;

impl Act {
    pub(super) async fn query(&self, inode: InodeId, query: ShardQuery) -> Outcome<ShardReply> {
        let deadline_us = self.deadline_us;
        self.client.query(inode.shard(), query, deadline_us).await
    }

    pub(super) async fn lookup(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, |_| true);
        if random.permille(300) {
            return self.walk(entry).await;
        }
        let (dir, name) = (entry.dir, entry.name);
        match self
            .query(dir, ShardQuery::Lookup(LookupName { dir, name }))
            .await?
        {
            ShardReply::Dentry(dentry) => {
                let inode = dentry.inode;
                self.query(inode, ShardQuery::Stat(StatInode { inode }))
                    .await?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Resolves a path, from the topmost directory that its shard knows.
    async fn walk(&self, entry: EntryName) -> Outcome<()> {
        let shard = entry.dir.shard();
        let (dir, names) = self.client.sim.with(|world| {
            let mut names = vec![entry.name.clone()];
            let mut dir = entry.dir;
            while let Some(above) = world.oracle.names.place(dir)
                && above.dir.shard() == shard
                && names.len() < 8
            {
                names.insert(0, above.name.clone());
                dir = above.dir;
            }
            (dir, names)
        });
        self.query(dir, ShardQuery::Walk(WalkPath { dir, names }))
            .await?;
        Ok(())
    }

    pub(super) async fn list(&self, random: &mut Random) -> Outcome<()> {
        let dir = self.directory(random);
        let limit = random.between(1, 5) as u32;
        let mut after = None;
        loop {
            let query = ShardQuery::List(ListDirectory { dir, after, limit });
            let ShardReply::Listing(ListingPage { entries, more }) = self.query(dir, query).await?
            else {
                return Ok(());
            };
            after = entries.last().map(|entry| DirectoryCursor {
                hash: entry.hash,
                name: Some(entry.name.clone()),
            });
            if !more || after.is_none() {
                return Ok(());
            }
        }
    }

    /// Holds a lease of a directory for a while, and uses its names just before each renewal.
    pub(super) async fn lease(&self, random: &mut Random) -> Outcome<()> {
        // A number of its own, so that it makes no changes itself.
        let (sim, client, dir) = (&self.client.sim, random.word(), self.directory(random));
        let snapshots = sim.with(|world| world.oracle.published_snapshots());
        let snapshot = random.pick(&snapshots).filter(|_| random.below(2) == 0);
        let dir = snapshot.map_or(dir, |id| id.tree);
        if random.below(4) == 0 {
            return self.lease_path(random, client, dir).await;
        }
        let group = GroupId::of_shard(dir.shard());
        let late_commits = || sim.with(|world| world.group(group).late_commits);
        let (mut known, mut told) = (0, Vec::new());
        let recall_owner = (random.below(3) == 0).then_some(client);
        let answers_recalls = random.below(4) > 0;
        for _ in 0..random.between(1, 8) {
            let (asked_us, late) = (sim.now_us(), late_commits());
            let mut wanted = LeaseRequest {
                client,
                dir,
                known,
                names_max: u32::MAX,
                detail: LeaseDetail::Extents,
                recall_owner,
            };
            if random.below(2) == 0 {
                let (hash, parts) = (NameHash(random.word() >> 1), random.between(1, 4) as u32);
                wanted.detail = LeaseDetail::Range {
                    hashes: HashRange::part_with(hash, parts),
                    with_extents: true,
                };
                (wanted.known, wanted.names_max) = (0, random.between(1, 5) as u32);
            }
            let request = ShardRequest::Lease(wanted);
            let reply = self.client.send(dir.shard(), request, self.deadline_us);
            let ShardReply::Leased(Some(lease)) = reply.await? else {
                return Ok(());
            };
            if std::mem::replace(&mut known, lease.id) != lease.id {
                told.clear();
            }
            told.extend(lease.names.into_range());
            let inode = dir.to_catalog();
            let catalog = self
                .query(dir, ShardQuery::Stat(StatInode { inode }))
                .await
                .ok();
            let mut last_us = asked_us + u64::from(lease.ms) * 1000 - 1;
            let is_long = u64::from(lease.ms) > LEASE_MS;
            // Few long leases would meet a new leader by chance.
            if is_long && random.below(2) == 0 {
                sim.with(|world| world.elect_anew(group, random));
            }
            if is_long && answers_recalls {
                last_us = self.answer_recall(dir.shard(), client, last_us).await;
            }
            if let Some(left_us) = last_us.checked_sub(sim.now_us()) {
                sim.sleep_us(left_us).await;
                if late_commits() == late {
                    sim.with(|world| world.watch_leased(dir, &told, catalog));
                }
            }
            if is_long {
                break;
            }
        }
        Ok(())
    }

    /// Holds path leases, and uses each just before it ends or the client answers its recall.
    async fn lease_path(&self, random: &mut Random, client: u64, dir: InodeId) -> Outcome<()> {
        let (sim, group) = (&self.client.sim, GroupId::of_shard(dir.shard()));
        let late_commits = || sim.with(|world| world.group(group).late_commits);
        let recall_owner = (random.below(4) > 0).then_some(client);
        let poll = |answered, deadline_us| {
            let (owner, shard) = (client, dir.shard());
            let request = ShardRequest::AwaitRecall(RecallRequest { owner, answered });
            self.client.send(shard, request, deadline_us)
        };
        for _ in 0..random.between(1, 8) {
            let (asked_us, late) = (sim.now_us(), late_commits());
            let request = ShardRequest::Lease(LeaseRequest {
                client,
                dir,
                known: 0,
                names_max: u32::MAX,
                detail: LeaseDetail::Path,
                recall_owner,
            });
            let reply = self.client.send(dir.shard(), request, self.deadline_us);
            let ShardReply::Leased(Some(lease)) = reply.await? else {
                continue;
            };
            let last_us = asked_us + u64::from(lease.ms) * 1000 - 1;
            let recall = match poll(None, last_us).await {
                Ok(ShardReply::Recall(recall)) => recall,
                Ok(_) | Err(_) => None,
            };
            if let Some(left_us) = last_us.checked_sub(sim.now_us()) {
                sim.sleep_us(if recall.is_some() { 0 } else { left_us })
                    .await;
                if late_commits() == late {
                    sim.with(|world| world.watch_path_lease(&lease));
                }
            }
            if let Some(recall) = recall {
                let _next = poll(Some(recall.id), sim.now_us() + LEASE_MS * 100).await;
            }
        }
        Ok(())
    }

    /// Answers the recall of a long lease that ends at `last_us`. Returns until when a kernel may
    /// use its names.
    async fn answer_recall(&self, shard: ShardId, owner: u64, last_us: u64) -> u64 {
        let sim = &self.client.sim;
        let poll = |answered, deadline_us| {
            let request = ShardRequest::AwaitRecall(RecallRequest { owner, answered });
            self.client.send(shard, request, deadline_us)
        };
        while let Ok(ShardReply::Recall(recall)) = poll(None, last_us).await {
            if let Some(recall) = recall {
                let last_us = last_us.min(sim.now_us() + LEASE_MS * 1000 - 1);
                let _next = poll(Some(recall.id), last_us).await;
                sim.with(|world| world.coverage.hit("a long lease is recalled"));
                return last_us;
            }
        }
        last_us
    }

    pub(super) async fn read(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, |inode| !inode.is_directory());
        let (dir, name) = (entry.dir, entry.name);
        let reply = self
            .query(dir, ShardQuery::Lookup(LookupName { dir, name }))
            .await?;
        let ShardReply::Dentry(dentry) = reply else {
            return Ok(());
        };
        self.read_file(dentry.inode).await
    }

    /// Reads a file: its extents, then enough blocks of each.
    pub(super) async fn read_file(&self, file: InodeId) -> Outcome<()> {
        let query = ShardQuery::from(ListExtents::current(file, 0, 100));
        let ShardReply::Extents(ExtentPage { extents, .. }) = self.query(file, query).await? else {
            return Ok(());
        };
        for extent in extents {
            if let ExtentBody::Blocks { blocks, layout, .. } = extent.body {
                self.read_blocks(&blocks, usize::from(layout.scheme.data))
                    .await?;
            }
        }
        Ok(())
    }

    async fn read_blocks(&self, blocks: &[ExtentBlock], needed: usize) -> Outcome<()> {
        let mut found = 0;
        for block in blocks
            .iter()
            .filter(|block| block.state == BlockState::Stored)
        {
            let (disk_id, id) = (block.disk_id, block.block);
            let request = BlockRequest::Check(CheckBlock { disk_id, block: id });
            match self.client.block(disk_id, request).await {
                Ok(BlockReply::Checked(BlockChecked { checksum, .. }))
                    if checksum == block.checksum =>
                {
                    found += 1;
                }
                Ok(other) => self.client.sim.with(|world| {
                    world.violate(|| format!("block {id} reads as {other:?}"));
                }),
                // The block was collected meanwhile, or its disk is out of reach.
                Err(_) => {}
            }
            if found >= needed {
                return Ok(());
            }
        }
        Err(Failure::TooLate)
    }
}
