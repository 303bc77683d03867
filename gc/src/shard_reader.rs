//! Reads of shards, page by page. Collection, repair and all other work share them.

use std::collections::{BTreeMap, VecDeque};

use eggs_client::{ClientError, shard_reply};
use eggs_proto::shard::{
    ExtentPage, FilesOnDisk, GetCatalog, GetOwners, GetUsage, InodePage, ListExtents, QueryRequest,
    QueueSelection, QuietShard, ShardQuery, ShardReply, Usage, VisitCatalogs, VisitDirectories,
    VisitFiles, VisitFlashQueues, VisitVersionDirectories,
};
use eggs_proto::snapshot::SnapshotCatalog;
use eggs_proto::{DiskId, DistinctBlocks, Extent, InodeId, Refusal, ShardId};
use futures::{StreamExt as _, stream};

use crate::planning::blocks_of;

use crate::quiet::QuietAnswers;

const EXTENTS_PER_QUERY: u32 = 64;
const FILES_PER_QUERY: u32 = if cfg!(test) { 7 } else { 1024 };
/// Shards that are asked for their counters at the same time.
const USAGE_PARALLEL: usize = 16;

/// Answers queries to shards. Tests and the simulation implement it in memory.
pub trait ShardReader {
    async fn send_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
    ) -> Result<ShardReply, ClientError>;

    /// Performs a linearizable read, and returns the reply to this kind of query.
    async fn query<Q: QueryRequest>(
        &self,
        shard: ShardId,
        query: Q,
    ) -> Result<Q::Reply, ClientError> {
        shard_reply(shard, self.send_query(shard, query.into()).await?)
    }

    /// The shards that are known to be quiesced.
    async fn quiet_shards(&self) -> Vec<QuietShard> {
        Vec::new()
    }
}

/// Reads the counters of all shards, in any order.
pub(crate) async fn read_usages(
    shards: &impl ShardReader,
    known: &mut QuietAnswers<Usage>,
) -> Vec<(ShardId, Result<Usage, ClientError>)> {
    known.begin_round(shards.quiet_shards().await);
    let (mut all, mut unknown) = (Vec::new(), Vec::new());
    for shard in ShardId::all() {
        match known.kept_answer(shard) {
            Some((usage, age)) => {
                let now = usage.now.plus_ms(age.as_millis() as u64);
                all.push((shard, Ok(Usage { now, ..*usage })));
            }
            None => unknown.push(shard),
        }
    }
    let read = async |shard| (shard, shards.query(shard, GetUsage).await);
    let mut reads = stream::iter(unknown)
        .map(read)
        .buffer_unordered(USAGE_PARALLEL);
    while let Some((shard, answer)) = reads.next().await {
        if let Ok(usage) = &answer {
            known.keep_answer(shard, *usage);
        }
        all.push((shard, answer));
    }
    all
}

/// Reads the snapshots and the schedule of a directory. A directory that is gone has none.
pub(crate) async fn read_catalog(
    shards: &impl ShardReader,
    tree: InodeId,
) -> Result<SnapshotCatalog, ClientError> {
    match shards.query(tree.shard(), GetCatalog { tree }).await {
        Err(ClientError::Refused(Refusal::NotFound)) => Ok(SnapshotCatalog::default()),
        answer => answer,
    }
}

/// Returns the inode that has a byte of a file, and its offset there. They differ in a snapshot.
pub(crate) async fn locate_byte(
    shards: &impl ShardReader,
    file: InodeId,
    offset: u64,
) -> Result<(InodeId, u64), ClientError> {
    if !file.is_frozen() {
        return Ok((file, offset));
    }
    let shard = file.shard();
    let owners = shards.query(shard, GetOwners { file }).await?;
    let part = owners.content.iter().rfind(|part| part.start <= offset);
    let part =
        part.ok_or_else(|| ClientError::from_shard(shard, "a frozen file without content"))?;
    Ok((part.inode, offset - part.start))
}

/// A list of inodes that each shard keeps.
#[derive(Clone, Copy)]
pub(crate) enum InodeList {
    Files,
    FilesOn(DiskId),
    Directories,
    VersionDirectories { since: Option<u64> },
    Catalogs,
    FlashQueues(QueueSelection),
}

/// A cursor in an [`InodeList`].
pub(crate) struct InodePages {
    list: InodeList,
    shard: ShardId,
    limit: u32,
    pub after: Option<InodeId>,
    pub has_more: bool,
}

impl InodeList {
    pub const fn pages(self, shard: ShardId, limit: u32) -> InodePages {
        InodePages {
            list: self,
            shard,
            limit,
            after: None,
            has_more: true,
        }
    }
}

impl InodePages {
    pub async fn read_next(
        &mut self,
        shards: &impl ShardReader,
    ) -> Result<Vec<InodeId>, ClientError> {
        let Self {
            shard,
            after,
            limit,
            ..
        } = *self;
        let query: ShardQuery = match self.list {
            InodeList::Files => VisitFiles { after, limit }.into(),
            InodeList::FilesOn(disk_id) => FilesOnDisk {
                disk_id,
                after,
                limit,
            }
            .into(),
            InodeList::Directories => VisitDirectories { after, limit }.into(),
            InodeList::FlashQueues(selection) => VisitFlashQueues {
                selection,
                after,
                limit,
            }
            .into(),
            InodeList::Catalogs => VisitCatalogs { after, limit }.into(),
            InodeList::VersionDirectories { since } => VisitVersionDirectories {
                after,
                limit,
                since,
            }
            .into(),
        };
        let InodePage { inodes, more } = shard_reply(shard, shards.query(shard, query).await?)?;
        self.after = inodes.last().copied();
        self.has_more = more && self.after.is_some();
        Ok(inodes)
    }
}

/// The files of a shard on any of several disks, each of them once and in order. A large file has
/// blocks on most disks, so work that goes disk by disk would read its extents for each of them.
pub(crate) struct FilesOnDisks(Vec<(DiskId, InodePages, VecDeque<InodeId>)>);

impl FilesOnDisks {
    /// Begins after a file, or with the first one.
    pub(crate) fn new<'a>(
        shard: ShardId,
        disks: impl IntoIterator<Item = &'a DiskId>,
        after: Option<InodeId>,
    ) -> Self {
        let list = |disk: &DiskId| {
            let pages = InodeList::FilesOn(*disk).pages(shard, FILES_PER_QUERY);
            (*disk, InodePages { after, ..pages }, VecDeque::new())
        };
        Self(disks.into_iter().map(list).collect())
    }

    pub(crate) const fn has_more(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns the next files, each with those of the disks that it is on.
    pub(crate) async fn read_next(
        &mut self,
        shards: &impl ShardReader,
    ) -> Result<BTreeMap<InodeId, Vec<DiskId>>, ClientError> {
        for (_, pages, read) in self.0.iter_mut().filter(|(_, _, read)| read.is_empty()) {
            read.extend(pages.read_next(shards).await?);
        }
        let open = self.0.iter().filter(|(_, pages, _)| pages.has_more);
        let last = open.filter_map(|(_, pages, _)| pages.after).min();
        let mut files: BTreeMap<InodeId, Vec<DiskId>> = BTreeMap::new();
        for (disk, _, read) in &mut self.0 {
            let known = read.partition_point(|file| last.is_none_or(|last| *file <= last));
            for file in read.drain(..known) {
                files.entry(file).or_default().push(*disk);
            }
        }
        self.0
            .retain(|(_, pages, read)| pages.has_more || !read.is_empty());
        Ok(files)
    }
}

/// Lists the extents of a file for maintenance: of the slices of the same blocks, only the first.
pub(crate) struct ExtentPages {
    file: InodeId,
    next: Option<u64>,
    distinct: DistinctBlocks,
}

impl ExtentPages {
    pub(crate) fn of_file(file: InodeId) -> Self {
        Self::from_offset(file, 0)
    }

    pub(crate) fn from_offset(file: InodeId, offset: u64) -> Self {
        Self {
            file,
            next: Some(offset),
            distinct: DistinctBlocks::default(),
        }
    }

    pub(crate) const fn has_more(&self) -> bool {
        self.next.is_some()
    }

    /// Fetches the next page. It may be empty.
    pub(crate) async fn read_next(
        &mut self,
        shards: &impl ShardReader,
    ) -> Result<Vec<Extent>, ClientError> {
        let Some(offset) = self.next else {
            return Ok(Vec::new());
        };
        let (mut page, next) = read_extents(shards, self.file, offset).await?;
        self.next = next;
        page.retain(|extent| self.distinct.is_first(extent));
        Ok(page)
    }
}

/// Fetches a page of a file's extents from `offset` on, and the offset of the next page. Returns no
/// extents if the file does not exist.
async fn read_extents(
    shards: &impl ShardReader,
    file: InodeId,
    offset: u64,
) -> Result<(Vec<Extent>, Option<u64>), ClientError> {
    let query = ListExtents::current(file, offset, EXTENTS_PER_QUERY);
    match shards.query(file.shard(), query).await {
        Ok(ExtentPage { extents, more, .. }) => {
            let next = extents.last().map(Extent::end).filter(|_| more);
            Ok((extents, next))
        }
        Err(ClientError::Refused(_)) => Ok((Vec::new(), None)),
        Err(error) => Err(error),
    }
}

/// Fetches the extent that begins at `offset`, if it still exists.
pub(crate) async fn extent_at(
    shards: &impl ShardReader,
    file: InodeId,
    offset: u64,
) -> Result<Option<Extent>, ClientError> {
    let (page, _) = read_extents(shards, file, offset).await?;
    Ok(page.into_iter().find(|extent| extent.offset == offset))
}

/// Returns true if the file no longer has these blocks at this offset. Its content has changed
/// then, and the blocks may be erased, so a failure to read them is no damage.
pub(crate) async fn is_outdated(shards: &impl ShardReader, file: InodeId, extent: &Extent) -> bool {
    let ids = |extent| blocks_of(extent).iter().map(|block| block.block);
    match &extent_at(shards, file, extent.offset).await {
        Ok(Some(current)) => !ids(current).eq(ids(extent)),
        Ok(None) => true,
        Err(_) => false,
    }
}
