//! Collects the due snapshots in the directories of a shard.
//!
//! A user may restore a listed snapshot before it is collected (`Undelete`, `UndeleteDirectory`).
//! So the collector never relies on its list:
//!
//! **Invariant:** a file is marked for destruction only together with its snapshot. Either one
//! change does both, or a mark on the snapshot first refuses any undelete.
//! **Invariant:** a snapshot gives up its reference to a file only after the mark.
//! **Invariant:** the snapshot of a directory is removed only after the directory. The directory's
//! removal is refused once an undelete has begun.
//! **Invariant:** snapshot and inode together identify the target. A restored snapshot never
//! matches again.

use eggs_client::ClientError;
use eggs_proto::shard::{
    BeginCollect, CollectSnapshot, DropReference, RemoveDirectory, ScrapForeign, ShardQuery,
    ShardReply, SnapshotKey,
};
use eggs_proto::{InodeId, Refusal, ShardId, Time};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
use crate::directories::DirectoryCache;
use crate::pass::unexpected_reply;
use crate::planning::{
    CollectSteps, DirectoryExpiry, DirectorySearch, DueSnapshot, ExpiryFacts, ShardMemory,
    SnapshotPlan,
};
use crate::stats::PassStats;

/// Directories or snapshots per query.
const PAGE: u32 = 1024;
/// Directories of one shard that are processed at the same time.
const DIRECTORIES_PARALLEL: usize = 16;
/// Snapshots of one directory that are collected at the same time. The shard batches their changes.
const SNAPSHOTS_PARALLEL: usize = 16;
/// Most snapshots of one directory that a pass collects.
const SNAPSHOTS_MAX: usize = 16_384;

/// The result for one directory.
#[derive(Debug, Default)]
struct DirectoryResult {
    stats: PassStats,
    next_due: Option<Time>,
    unfinished: bool,
}

/// The search for expired snapshots in one shard.
pub(crate) struct ExpirySearch<'a, C> {
    pub cluster: &'a C,
    pub directories: &'a DirectoryCache,
    pub shard: ShardId,
    /// The steady time that the shard has logged.
    pub logged: Time,
}

impl<C: Cluster> ExpirySearch<'_, C> {
    /// Collects snapshots in the directories that have changed or are due.
    pub(crate) async fn collect_due(
        &self,
        facts: ExpiryFacts,
        memory: &mut ShardMemory,
        stats: &mut PassStats,
    ) -> Result<(), ClientError> {
        let search = memory.expiries.begin_search(&facts, self.logged);
        let mut due = memory.expiries.select_due(&facts, self.logged);
        let (since, mut has_more) = match search {
            DirectorySearch::Nothing => (None, false),
            DirectorySearch::Changed(since) => (Some(since), true),
            // A shard that has never had a snapshot needs no question.
            DirectorySearch::All => (None, facts.snapshots > 0),
        };
        let (mut after, mut listed) = (None, 0);
        while has_more {
            let limit = PAGE;
            let query = ShardQuery::VisitSnapshotDirectories {
                after,
                limit,
                since,
            };
            let ShardReply::Inodes { inodes, more } = self.cluster.query(self.shard, query).await?
            else {
                return Err(unexpected_reply(self.shard));
            };
            after = inodes.last().copied();
            has_more = more && after.is_some();
            listed += inodes.len() as u64;
            for dir in &inodes {
                due.remove(dir);
            }
            self.collect_in(inodes, memory, stats).await;
        }
        memory.expiries.end_search(facts, listed);
        self.collect_in(due, memory, stats).await;
        Ok(())
    }

    async fn collect_in(
        &self,
        dirs: impl IntoIterator<Item = InodeId>,
        memory: &mut ShardMemory,
        stats: &mut PassStats,
    ) {
        let mut results = stream::iter(dirs)
            .map(|dir| async move {
                let found = collect_in_directory(self.cluster, self.directories, dir, self.logged);
                (dir, found.await)
            })
            .buffer_unordered(DIRECTORIES_PARALLEL);
        while let Some((dir, found)) = results.next().await {
            let found = found.unwrap_or_else(|error| DirectoryResult::failed(&error));
            let expiry = DirectoryExpiry {
                next_due: found.next_due,
                is_waiting: found.unfinished || found.stats.waiting > 0,
            };
            memory.expiries.note(dir, expiry);
            memory.unfinished |= found.unfinished;
            *stats += found.stats;
        }
    }
}

impl DirectoryResult {
    fn failed(error: &ClientError) -> Self {
        let mut found = Self {
            unfinished: true,
            ..Self::default()
        };
        found.stats.fail(error);
        found
    }
}

async fn collect_in_directory(
    cluster: &impl Cluster,
    directories: &DirectoryCache,
    dir: InodeId,
    now: Time,
) -> Result<DirectoryResult, ClientError> {
    let mut found = DirectoryResult::default();
    let snapshots = directories
        .fetch(cluster, dir)
        .await?
        .map(|info| info.snapshots);
    if snapshots.unwrap_or(0) == 0 {
        return Ok(found);
    }
    let policy = directories.snapshot_policy(cluster, dir).await?;
    let locked_ms = directories.locked_ms(cluster, dir).await?;
    let mut plan = SnapshotPlan::new(dir, policy, now).locked_for(locked_ms);
    let mut after = None;
    let mut collected = 0;
    loop {
        let page = page(cluster, dir, after.take()).await?;
        after = page.last;
        page.snapshots
            .into_iter()
            .for_each(|snapshot| plan.push(snapshot));
        if !page.more {
            plan.end();
        }
        let due = plan.take_due();
        collected += due.len();
        collect(cluster, directories, dir, due, &mut found).await;
        if !page.more {
            break;
        }
        if collected >= SNAPSHOTS_MAX {
            found.unfinished = true;
            break;
        }
    }
    found.next_due = plan.next_due();
    Ok(found)
}

struct SnapshotPage {
    snapshots: Vec<eggs_proto::shard::Snapshot>,
    last: Option<SnapshotKey>,
    more: bool,
}

async fn page(
    cluster: &impl Cluster,
    dir: InodeId,
    after: Option<SnapshotKey>,
) -> Result<SnapshotPage, ClientError> {
    let limit = PAGE;
    let query = ShardQuery::Snapshots { dir, after, limit };
    match cluster.query(dir.shard(), query).await {
        Ok(ShardReply::Snapshots { snapshots, more }) => Ok(SnapshotPage {
            last: snapshots.last().map(|snapshot| snapshot.key.clone()),
            more: more && !snapshots.is_empty(),
            snapshots,
        }),
        Ok(_) => Err(unexpected_reply(dir.shard())),
        Err(error) => Err(error),
    }
}

/// The result of collecting one snapshot.
enum CollectResult {
    Gone,
    WithDirectory,
    /// An earlier step is missing: the directory is not empty, or a move has not ended.
    Waiting,
}

async fn collect(
    cluster: &impl Cluster,
    directories: &DirectoryCache,
    dir: InodeId,
    due: Vec<DueSnapshot>,
    found: &mut DirectoryResult,
) {
    let mut results = stream::iter(due)
        .map(|due| collect_one(cluster, directories, dir, due))
        .buffer_unordered(SNAPSHOTS_PARALLEL);
    while let Some(result) = results.next().await {
        match result {
            Ok(CollectResult::Gone) => found.stats.snapshots += 1,
            Ok(CollectResult::WithDirectory) => {
                found.stats.snapshots += 1;
                found.stats.directories += 1;
            }
            // The shard may know of a lock that is newer than this pass.
            Ok(CollectResult::Waiting) | Err(ClientError::Refused(Refusal::RetentionLocked)) => {
                found.stats.waiting += 1
            }
            // Another collector was faster, or a user restored the snapshot.
            Err(ClientError::Refused(Refusal::NoSnapshot | Refusal::NotFound)) => {}
            Err(error) => {
                found.unfinished = true;
                found.stats.fail(error);
            }
        }
    }
}

async fn collect_one(
    cluster: &impl Cluster,
    directories: &DirectoryCache,
    dir: InodeId,
    due: DueSnapshot,
) -> Result<CollectResult, ClientError> {
    let (key, inode) = (due.snapshot.key, due.snapshot.inode);
    let mut outcome = CollectResult::Gone;
    match due.steps {
        CollectSteps::Drop => {}
        CollectSteps::Foreign => {
            if !due.snapshot.collecting {
                let begin = BeginCollect {
                    dir,
                    key: key.clone(),
                    inode,
                };
                cluster.change(dir.shard(), begin).await?;
            }
            let scrapped = match due.snapshot.reference {
                Some(reference) => {
                    let file = inode;
                    let drop = DropReference { file, reference };
                    cluster.change(inode.shard(), drop).await
                }
                None => cluster.change(inode.shard(), ScrapForeign { inode }).await,
            };
            match scrapped {
                Ok(()) => {}
                // The move from the file's shard has not ended there.
                Err(ClientError::Refused(Refusal::NoSnapshot)) => {
                    return Ok(CollectResult::Waiting);
                }
                Err(error) => return Err(error),
            }
        }
        CollectSteps::Directory => {
            // Check first, so that a refused change never enters the log.
            if let Some(info) = directories.fetch(cluster, inode).await? {
                if !info.removed || info.snapshots > 0 || info.attributes.size > 0 {
                    return Ok(CollectResult::Waiting);
                }
                let remove = RemoveDirectory { dir: inode };
                match cluster.change(inode.shard(), remove).await {
                    Ok(()) => outcome = CollectResult::WithDirectory,
                    Err(ClientError::Refused(
                        Refusal::NotEmpty | Refusal::Locked | Refusal::Changed,
                    )) => return Ok(CollectResult::Waiting),
                    Err(error) => return Err(error),
                }
            }
        }
    }
    let collect = CollectSnapshot { dir, key, inode };
    cluster.change(dir.shard(), collect).await?;
    Ok(outcome)
}
