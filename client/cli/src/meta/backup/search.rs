//! Compares all shards with all disks, for `meta relink` and `meta sweep` (ADR 70).
//!
//! [`eggs_shard::relink`] decides. This module fetches what it asks for.
//!
//! **Invariant:** the disks are listed before the shards are pinned. A shard names a block before a
//! client writes it, so the pinned state knows each listed block that a writer still needs.

use std::collections::{BTreeMap, BTreeSet};

use eggs_client::{Client, ClientError};
use eggs_proto::block::{BlockReply, BlockRequest};
use eggs_proto::image::{PieceId, StateKey, for_each_row};
use eggs_proto::{
    BlockFacts, BlockId, BlockServiceId, Checksum, DESCRIBE_BLOCKS_MAX, GroupId, LIST_BLOCKS_MAX,
    PAGE_BYTES, ServiceState, ShardId,
};
use eggs_shard::relink::{
    BlockPlace, ForwardIndex, KnownDisk, KnownDisks, RecordedChecksums, RelinkPlan, ShardSurvey,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::cut::{self, ConsistentCut};
use super::{ATTEMPTS, GROUPS_AT_ONCE, PAUSE, draw};
use crate::failure::{ExitStatus, VerbFailure};
use crate::progress::count_bar;

/// Blocks of one round. They take about 2 GB of memory.
const ROUND_BLOCKS: u64 = 25_000_000;
/// Requests to disks at the same time.
const DISKS_AT_ONCE: usize = 32;

/// The shards of one round, each with its survey.
type ShardSurveys = BTreeMap<ShardId, ShardSurvey>;

/// A search through the whole cluster, in rounds of as many shards as fit into memory.
pub(super) struct BlockSearch<'a> {
    client: &'a Client,
    disks: KnownDisks,
    rounds: Vec<Vec<ShardId>>,
    /// Disks that should answer but do not, and disks with blocks that the registry does not know.
    pub(super) absent: BTreeSet<BlockServiceId>,
}

impl<'a> BlockSearch<'a> {
    pub(super) async fn new(client: &'a Client) -> Result<Self, VerbFailure> {
        let map = client.reload_map().await;
        let map = map.map_err(|error| VerbFailure::remote("ask", "the registry", &error))?;
        let disks = map.services.iter().map(|info| {
            let disk = KnownDisk {
                domain: info.domain,
                class: info.class,
                is_listed: false,
            };
            (info.service, disk)
        });
        let blocks: u64 = map.services.iter().map(|info| info.blocks).sum();
        let shards: Vec<ShardId> = ShardId::all().collect();
        let per_round = shards.len() / (1 + blocks / ROUND_BLOCKS) as usize;
        Ok(Self {
            client,
            disks: disks.collect(),
            rounds: shards.chunks(per_round.max(1)).map(Vec::from).collect(),
            absent: BTreeSet::new(),
        })
    }

    /// The plans for the next shards; `None` after the last ones.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<(ShardId, RelinkPlan)>>, VerbFailure> {
        let Some(shards) = self.rounds.pop() else {
            return Ok(None);
        };
        let mut surveys = self.list_disks(&shards).await;
        let pin = draw(self.client);
        let cut = ConsistentCut::take(self.client, pin).await?;
        let read = read_shards(self.client, &cut, &mut surveys).await;
        cut::unpin(self.client, pin).await;
        read?;
        let forwards = self.read_forwards(&surveys).await?;
        let (progress, mut plans) = (
            count_bar("shards searched", shards.len() as u64),
            Vec::new(),
        );
        for (shard, survey) in surveys {
            let checksums = self.checksums(&survey, &forwards).await?;
            plans.push((shard, survey.plan(&self.disks, &forwards, &checksums)));
            progress.inc(1);
        }
        Ok(Some(plans))
    }

    async fn list_disks(&mut self, shards: &[ShardId]) -> ShardSurveys {
        let surveys = shards.iter().map(|shard| (*shard, ShardSurvey::default()));
        let surveys = Mutex::new(surveys.collect());
        let (client, map) = (self.client, self.client.map());
        let progress = count_bar("disks listed", self.disks.len() as u64);
        let (absent, all) = (Mutex::new(&mut self.absent), &surveys);
        let list = async |(service, disk): (&BlockServiceId, &mut KnownDisk)| {
            let state = map.service(*service).map(|info| info.state);
            disk.is_listed = list_disk(client, *service, all).await.is_ok();
            if !disk.is_listed && state != Some(ServiceState::Decommissioned) {
                absent.lock().insert(*service);
            }
            progress.inc(1);
        };
        let lists = stream::iter(&mut self.disks).map(list);
        lists.buffer_unordered(DISKS_AT_ONCE).count().await;
        std::mem::take(&mut *surveys.lock())
    }

    /// Reads the forwards of the shards whose files lack blocks.
    async fn read_forwards(&self, surveys: &ShardSurveys) -> Result<ForwardIndex, VerbFailure> {
        let index = Mutex::new(ForwardIndex::default());
        if surveys.values().all(ShardSurvey::is_complete) {
            return Ok(index.into_inner());
        }
        let is_wanted = |shard| surveys.get(&shard).is_some_and(|one| !one.is_complete());
        let read = async |service: BlockServiceId| {
            let mut position = Some(0);
            while let Some(from) = position {
                let request = BlockRequest::ReadForwards { service, from };
                let BlockReply::Forwards { forwards, next } =
                    ask(self.client, service, request).await?
                else {
                    return Err(nonsense(service));
                };
                for forward in &forwards {
                    if forward.files.iter().any(|file| is_wanted(file.shard())) {
                        index.lock().add(forward);
                    }
                }
                position = next;
            }
            Ok(())
        };
        let listed = self.disks.iter().filter(|(_, disk)| disk.is_listed);
        let reads = stream::iter(listed).map(|(service, _)| read(*service));
        let read: Result<(), _> = reads.buffer_unordered(DISKS_AT_ONCE).try_collect().await;
        read.map_err(|error| failed(&error))?;
        Ok(std::mem::take(&mut *index.lock()))
    }

    /// Answers the questions of a survey.
    async fn checksums(
        &mut self,
        survey: &ShardSurvey,
        forwards: &ForwardIndex,
    ) -> Result<RecordedChecksums, VerbFailure> {
        let mut by_disk: BTreeMap<BlockServiceId, Vec<BlockId>> = BTreeMap::new();
        for (service, block) in survey.questions(forwards) {
            match self.disks.get(&service) {
                Some(disk) if disk.is_listed => by_disk.entry(service).or_default().push(block),
                Some(_) => {}
                None => drop(self.absent.insert(service)),
            }
        }
        let client = self.client;
        let answers = stream::iter(&by_disk).map(|(disk, blocks)| describe(client, *disk, blocks));
        let answers = answers.buffer_unordered(DISKS_AT_ONCE).try_concat().await;
        let answers = answers.map_err(|error| failed(&error))?;
        let mut checksums: RecordedChecksums = answers.into_iter().collect();
        let is_listed = |service| self.disks.get(service).is_some_and(|disk| disk.is_listed);
        let marked = survey.marked_as_damaged();
        for &(service, block) in marked.iter().filter(|(service, _)| is_listed(service)) {
            let request = BlockRequest::Check { service, block };
            if let Ok(BlockReply::Checked { checksum, .. }) = ask(client, service, request).await {
                checksums.insert((service, block), checksum);
            }
        }
        for rivals in survey.rivals(forwards, &checksums) {
            for facts in untrusted(client, rivals).await {
                checksums.remove(&(facts.service, facts.block));
            }
        }
        Ok(checksums)
    }
}

async fn list_disk(
    client: &Client,
    service: BlockServiceId,
    surveys: &Mutex<ShardSurveys>,
) -> Result<(), ClientError> {
    let (mut after, limit) = (None, LIST_BLOCKS_MAX);
    loop {
        let request = BlockRequest::List {
            service,
            after,
            limit,
        };
        let BlockReply::Blocks { blocks, more } = ask(client, service, request).await? else {
            return Err(nonsense(service));
        };
        after = blocks.last().map(|(block, _)| *block).or(after);
        for (block, size) in blocks {
            if let Some(survey) = surveys.lock().get_mut(&block.shard()) {
                survey.add_block((service, block), size);
            }
        }
        if !more {
            return Ok(());
        }
    }
}

async fn read_shards(
    client: &Client,
    cut: &ConsistentCut,
    surveys: &mut ShardSurveys,
) -> Result<(), VerbFailure> {
    let progress = count_bar("shards read", surveys.len() as u64);
    let reads =
        stream::iter(surveys).map(|(shard, survey)| read_shard(client, cut, *shard, survey));
    let reads = reads.buffer_unordered(GROUPS_AT_ONCE);
    reads.inspect_ok(|()| progress.inc(1)).try_collect().await
}

async fn read_shard(
    client: &Client,
    cut: &ConsistentCut,
    shard: ShardId,
    survey: &mut ShardSurvey,
) -> Result<(), VerbFailure> {
    let group = GroupId::of_shard(shard);
    let unreadable = || {
        let sentence =
            format!("cannot decode the state of {group}; use the version of its servers");
        VerbFailure::new(ExitStatus::Failed, sentence)
    };
    let (node, _) = cut.groups.get(&group).ok_or_else(unreadable)?;
    let (table, key) = (0, Vec::new());
    let mut position = Some(StateKey { table, key });
    while let Some(mut after) = position
        && let Some(table) = ShardSurvey::next_table(after.table)
    {
        if table != after.table {
            let key = Vec::new();
            after = StateKey { table, key };
        }
        let piece = cut::piece(client, (cut.pin, *node, group), Some(after), None).await?;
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

async fn describe(
    client: &Client,
    service: BlockServiceId,
    all: &[BlockId],
) -> Result<Vec<(BlockPlace, Checksum)>, ClientError> {
    let mut found = Vec::new();
    for some in all.chunks(DESCRIBE_BLOCKS_MAX) {
        let blocks = some.to_vec();
        let request = BlockRequest::Describe { service, blocks };
        let BlockReply::Described { checksums } = ask(client, service, request).await? else {
            return Err(nonsense(service));
        };
        let known = some.iter().zip(checksums);
        found.extend(known.filter_map(|(block, sum)| Some(((service, *block), sum?))));
    }
    Ok(found)
}

/// Of blocks with one checksum, returns those that do not read, or all if their bytes differ.
async fn untrusted(client: &Client, rivals: Vec<BlockFacts>) -> Vec<BlockFacts> {
    let (mut contents, mut unreadable) = (BTreeSet::new(), Vec::new());
    for facts in &rivals {
        let request = BlockRequest::Read {
            service: facts.service,
            block: facts.block,
            page: 0,
            pages: (facts.size / PAGE_BYTES as u64) as u32,
        };
        let read = client.block_request(facts.service, request, Default::default());
        match read.await {
            Ok((_, bytes)) if Checksum::of_block(&bytes) == facts.checksum => {
                contents.insert(PieceId::of(&bytes));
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
async fn ask(
    client: &Client,
    service: BlockServiceId,
    request: BlockRequest,
) -> Result<BlockReply, ClientError> {
    let mut attempts = 1;
    loop {
        let answer = client.block_request(service, request.clone(), Default::default());
        match answer.await {
            Err(error) if error.is_retryable() && attempts < ATTEMPTS => attempts += 1,
            answer => return answer.map(|(reply, _)| reply),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn nonsense(service: BlockServiceId) -> ClientError {
    let what = format!("block service {service}");
    ClientError::Protocol { what }
}

fn failed(error: &ClientError) -> VerbFailure {
    VerbFailure::remote("search", "the disks", error)
}
