//! Compares all shards with all disks, for `meta relink` and `meta sweep` (ADR 70).
//!
//! [`eggs_shard::relink`] decides. This module fetches what it asks for.
//!
//! **Invariant:** the disks are listed before the shards are pinned. A shard names a block before a
//! client writes it, so the pinned state knows each listed block that a writer still needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError, ConsistentCut};
use eggs_proto::block::{
    BlockChecked, BlockChecksums, BlockPage, BlockRefusal, CheckBlock, DescribeBlocks, DiskRequest,
    ForwardPage, ListBlocks, ReadBlock, ReadForwards,
};
use eggs_proto::image::{PieceId, StateKey, for_each_row};
use eggs_proto::{
    BlockFacts, BlockId, Checksum, DESCRIBE_BLOCKS_MAX, DiskId, DiskInfo, DiskState, GroupId,
    LIST_BLOCKS_MAX, PAGE_BYTES, ShardId,
};
use eggs_shard::relink::{
    BlockPlace, ForwardIndex, KnownDisk, KnownDisks, RecordedChecksums, RelinkPlan, ShardSurvey,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::cut::{ATTEMPTS, GROUPS_AT_ONCE, RETRY_PAUSE, fetch_piece, read_cut};
use super::listing::{BlockListing, ShardSurveys};
use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::session::{AdminSession, StepProgress};

/// Blocks of one round. They take about 2 GB of memory.
const ROUND_BLOCKS: u64 = 25_000_000;
/// Requests to disks at the same time.
const DISKS_AT_ONCE: usize = 32;

/// How long the search waits for a disk that is too busy for it, or has just started.
const BUSY_MAX: Duration = Duration::from_secs(600);
const SPOOLING: &str = "keep the list of all blocks in $TMPDIR (24 bytes for each)";

/// A search through the whole cluster, in rounds of as many shards as fit into memory.
pub(super) struct BlockSearch<'a> {
    session: &'a AdminSession,
    disks: KnownDisks,
    listing: BlockListing,
    /// Disks that should answer but do not, and disks with blocks that the registry does not know.
    pub(super) absent: BTreeSet<DiskId>,
}

impl<'a> BlockSearch<'a> {
    /// Lists all disks.
    pub(super) async fn new(session: &'a AdminSession) -> AdminResult<Self> {
        let map = session.client.reload_map().await;
        let map = map.context("ask the registry")?;
        let blocks: u64 = map.disks.iter().map(|info| info.blocks).sum();
        let shards: Vec<ShardId> = ShardId::all().collect();
        let per_round = (shards.len() / (1 + blocks / ROUND_BLOCKS) as usize).max(1);
        let listing = Mutex::new(BlockListing::new(per_round).context(SPOOLING)?);
        let progress = session.count_items("blocks listed", blocks as usize);
        let list = async |info: &DiskInfo| {
            let is_listed = list_disk(&session.client, info.disk_id, &listing, &*progress).await?;
            let (domain, class) = (info.domain, info.class);
            Ok((
                info.disk_id,
                KnownDisk {
                    domain,
                    class,
                    is_listed,
                },
            ))
        };
        let lists = stream::iter(map.disks.iter())
            .map(list)
            .buffer_unordered(DISKS_AT_ONCE);
        let disks: AdminResult<KnownDisks> = lists.try_collect().await;
        let disks = disks?;
        let is_absent = |info: &&DiskInfo| {
            !disks[&info.disk_id].is_listed && info.state != DiskState::Decommissioned
        };
        Ok(Self {
            session,
            absent: map
                .disks
                .iter()
                .filter(is_absent)
                .map(|it| it.disk_id)
                .collect(),
            disks,
            listing: listing.into_inner(),
        })
    }

    /// The plans for the next shards; `None` after the last ones.
    pub(super) async fn plan_next_round(
        &mut self,
    ) -> AdminResult<Option<Vec<(ShardId, RelinkPlan)>>> {
        let Some(mut surveys) = self.listing.take_round().context(SPOOLING)? else {
            return Ok(None);
        };
        let (session, shards) = (self.session, surveys.len());
        let read_shards = async |cut: &ConsistentCut| {
            let progress = session.count_items("shards read", shards);
            let reads = stream::iter(&mut surveys)
                .map(|(shard, survey)| read_shard(&session.client, cut, *shard, survey))
                .buffer_unordered(GROUPS_AT_ONCE);
            reads.inspect(|_| progress.advance(1)).try_collect().await
        };
        read_cut::<()>(&session.client, read_shards).await?;
        let forwards = self.read_forwards(&surveys).await?;
        let progress = session.count_items("shards searched", shards);
        let mut plans = Vec::new();
        for (shard, survey) in surveys {
            let checksums = self.fetch_checksums(&survey, &forwards).await?;
            plans.push((
                shard,
                survey.plan_relink(&self.disks, &forwards, &checksums),
            ));
            progress.advance(1);
        }
        Ok(Some(plans))
    }

    /// Reads the forwards of the shards whose files lack blocks.
    async fn read_forwards(&self, surveys: &ShardSurveys) -> AdminResult<ForwardIndex> {
        let index = Mutex::new(ForwardIndex::default());
        if surveys.values().all(ShardSurvey::is_complete) {
            return Ok(index.into_inner());
        }
        let is_wanted = |shard| surveys.get(&shard).is_some_and(|one| !one.is_complete());
        let read = async |disk_id: DiskId| {
            let mut position = Some(0);
            while let Some(from) = position {
                let request = ReadForwards { disk_id, from };
                let ForwardPage { forwards, next } =
                    ask_disk(&self.session.client, disk_id, request).await?;
                for forward in &forwards {
                    if forward.files.iter().any(|file| is_wanted(file.shard())) {
                        index.lock().add(forward);
                    }
                }
                position = next;
            }
            Ok::<_, ClientError>(())
        };
        let listed = self.disks.iter().filter(|(_, disk)| disk.is_listed);
        let reads = stream::iter(listed).map(|(disk_id, _)| read(*disk_id));
        let read: Result<(), _> = reads.buffer_unordered(DISKS_AT_ONCE).try_collect().await;
        read.context("search the disks")?;
        Ok(std::mem::take(&mut *index.lock()))
    }

    /// Answers the questions of a survey.
    async fn fetch_checksums(
        &mut self,
        survey: &ShardSurvey,
        forwards: &ForwardIndex,
    ) -> AdminResult<RecordedChecksums> {
        let mut by_disk: BTreeMap<DiskId, Vec<BlockId>> = BTreeMap::new();
        for (disk_id, block) in survey.blocks_to_checksum(forwards) {
            match self.disks.get(&disk_id) {
                Some(disk) if disk.is_listed => by_disk.entry(disk_id).or_default().push(block),
                Some(_) => {}
                None => drop(self.absent.insert(disk_id)),
            }
        }
        let client = &self.session.client;
        let answers =
            stream::iter(&by_disk).map(|(disk, blocks)| describe_blocks(client, *disk, blocks));
        let answers = answers.buffer_unordered(DISKS_AT_ONCE).try_concat().await;
        let answers = answers.context("search the disks")?;
        let mut checksums: RecordedChecksums = answers.into_iter().collect();
        let is_listed = |disk_id| self.disks.get(disk_id).is_some_and(|disk| disk.is_listed);
        let marked = survey.marked_as_damaged();
        for &(disk_id, block) in marked.iter().filter(|(disk_id, _)| is_listed(disk_id)) {
            let request = CheckBlock { disk_id, block };
            if let Ok(BlockChecked { checksum, .. }) = ask_disk(client, disk_id, request).await {
                checksums.insert((disk_id, block), checksum);
            }
        }
        for rivals in survey.rival_blocks(forwards, &checksums) {
            for facts in find_untrusted(client, rivals).await {
                checksums.remove(&(facts.disk_id, facts.block));
            }
        }
        Ok(checksums)
    }
}

/// Returns false if the disk has not listed all its blocks.
async fn list_disk(
    client: &Client,
    disk_id: DiskId,
    listing: &Mutex<BlockListing>,
    progress: &dyn StepProgress,
) -> AdminResult<bool> {
    let (mut after, limit) = (None, LIST_BLOCKS_MAX);
    loop {
        let request = ListBlocks {
            disk_id,
            after,
            limit,
        };
        let Ok(BlockPage { blocks, more }) = ask_disk(client, disk_id, request).await else {
            return Ok(false);
        };
        after = blocks.last().map(|(block, _)| *block).or(after);
        listing
            .lock()
            .add_blocks(disk_id, &blocks)
            .context(SPOOLING)?;
        progress.advance(blocks.len() as u64);
        if !more {
            return Ok(true);
        }
    }
}

async fn read_shard(
    client: &Client,
    cut: &ConsistentCut,
    shard: ShardId,
    survey: &mut ShardSurvey,
) -> AdminResult<()> {
    let group = GroupId::of_shard(shard);
    let unreadable = || {
        AdminError::Rejected(format!(
            "cannot decode the state of {group}; use the eggscli of the servers' version"
        ))
    };
    let (table, key) = (0, Vec::new());
    let mut position = Some(StateKey { table, key });
    while let Some(mut after) = position
        && let Some(table) = ShardSurvey::next_table(after.table)
    {
        if table != after.table {
            let key = Vec::new();
            after = StateKey { table, key };
        }
        let piece = fetch_piece(client, cut, group, Some(after), None).await?;
        let mut decodes = true;
        let is_whole = for_each_row(&piece.bytes.ok_or_else(unreadable)?, |table, key, value| {
            decodes &= survey.add_row(table, key, value).is_ok();
        });
        if !is_whole || !decodes {
            return Err(unreadable());
        }
        position = piece.next;
    }
    survey.end_rows();
    Ok(())
}

async fn describe_blocks(
    client: &Client,
    disk_id: DiskId,
    all: &[BlockId],
) -> Result<Vec<(BlockPlace, Checksum)>, ClientError> {
    let mut found = Vec::new();
    for some in all.chunks(DESCRIBE_BLOCKS_MAX) {
        let blocks = some.to_vec();
        let request = DescribeBlocks { disk_id, blocks };
        let BlockChecksums { checksums } = ask_disk(client, disk_id, request).await?;
        let known = some.iter().zip(checksums);
        found.extend(known.filter_map(|(block, sum)| Some(((disk_id, *block), sum?))));
    }
    Ok(found)
}

/// Of blocks with one checksum, returns those that do not read, or all if their bytes differ.
async fn find_untrusted(client: &Client, rivals: Vec<BlockFacts>) -> Vec<BlockFacts> {
    let (mut contents, mut unreadable) = (BTreeSet::new(), Vec::new());
    for facts in &rivals {
        let request = ReadBlock {
            disk_id: facts.disk_id,
            block: facts.block,
            page: 0,
            pages: (facts.size / PAGE_BYTES as u64) as u32,
            checksum: None,
        };
        let read = client.block_request(facts.disk_id, request, Default::default());
        match read.await {
            Ok((_, bytes)) if Checksum::of_block(&bytes) == facts.checksum => {
                contents.insert(PieceId::of_bytes(&bytes));
            }
            Ok(_) | Err(_) => unreadable.push(*facts),
        }
    }
    if contents.len() > 1 {
        rivals
    } else {
        unreadable
    }
}

/// Repeats a request while the disk is busy or its process starts.
async fn ask_disk<R: DiskRequest + Clone>(
    client: &Client,
    disk_id: DiskId,
    request: R,
) -> Result<R::Reply, ClientError> {
    let (mut attempts, began) = (1, Instant::now());
    loop {
        let answer = client.block_request(disk_id, request.clone(), Default::default());
        match answer.await {
            Err(ClientError::Block {
                refusal: BlockRefusal::Overloaded,
                ..
            }) if began.elapsed() < BUSY_MAX => {}
            Err(error) if error.is_retryable() && attempts < ATTEMPTS => attempts += 1,
            answer => return answer.map(|(reply, _)| reply),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
