//! Collects the due old versions in the directories of a shard.
//!
//! A user may restore a listed old version before it is collected (`Undelete`,
//! `UndeleteDirectory`). So the collector never relies on its list:
//!
//! **Invariant:** a file is marked for destruction only together with its old version. Either one
//! change does both, or a mark on the old version first refuses any undelete.
//! **Invariant:** an old version gives up its reference to a file only after the mark.
//! **Invariant:** the old version of a directory is removed only after the directory. The
//! directory's removal is refused once an undelete has begun.
//! **Invariant:** old version and inode together identify the target. A restored old version never
//! matches again.

use eggs_client::ClientError;
use eggs_proto::shard::{
    AbortForeign, BeginCollect, CollectVersion, DropReference, RemoveDirectory, ShardQuery,
    ShardReply,
};
use eggs_proto::{InodeId, OPEN_NOTICE_MS, Refusal, ShardId, Time};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
use crate::directories::DirectoryCache;
use crate::planning::{
    CollectSteps, DirectoryExpiry, DirectorySearch, DueVersion, ExpiryFacts, ShardMemory,
    VersionPlan,
};
use crate::shard_reader::{InodeList, unexpected_reply};
use crate::stats::PassStats;

/// Directories or old versions per query.
const PAGE: u32 = 1024;
/// Directories of one shard that are processed at the same time.
const DIRECTORIES_PARALLEL: usize = 16;
/// Old versions of one directory that are collected at the same time. The shard batches their
/// changes.
const VERSIONS_PARALLEL: usize = 16;
/// Most old versions of one directory that a pass collects.
const VERSIONS_MAX: usize = 16_384;

#[derive(Debug, Default)]
struct DirectoryResult {
    stats: PassStats,
    next_due: Option<Time>,
    unfinished: bool,
}

/// The search for expired old versions in one shard.
pub(crate) struct ExpirySearch<'a, C> {
    pub cluster: &'a C,
    pub directories: &'a DirectoryCache,
    pub shard: ShardId,
    /// The steady time that the shard has logged.
    pub logged: Time,
}

impl<C: Cluster> ExpirySearch<'_, C> {
    /// Collects old versions in the directories that have changed or are due.
    pub(crate) async fn collect_due(
        &self,
        facts: ExpiryFacts,
        memory: &mut ShardMemory,
        stats: &mut PassStats,
    ) -> Result<(), ClientError> {
        let search = memory.expiries.begin_search(&facts, self.logged);
        let mut due = memory.expiries.select_due(&facts, self.logged);
        let (since, is_needed) = match search {
            DirectorySearch::Nothing => (None, false),
            DirectorySearch::Changed(since) => (Some(since), true),
            // A shard that has never had an old version needs no question.
            DirectorySearch::All => (None, facts.versions > 0),
        };
        let mut pages = InodeList::VersionDirectories { since }.pages(self.shard, PAGE);
        let mut listed = 0;
        while is_needed && pages.has_more {
            let inodes = pages.read_next(self.cluster).await?;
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
            .map(async |dir| (dir, self.collect_in_directory(dir).await))
            .buffer_unordered(DIRECTORIES_PARALLEL);
        while let Some((dir, found)) = results.next().await {
            let found = found.unwrap_or_else(|error| DirectoryResult::failed(&error));
            let expiry = DirectoryExpiry {
                next_due: found.next_due,
                is_waiting: found.unfinished || found.stats.waiting > 0,
            };
            memory.expiries.record_directory(dir, expiry);
            memory.unfinished |= found.unfinished;
            *stats += found.stats;
        }
    }

    async fn collect_in_directory(&self, dir: InodeId) -> Result<DirectoryResult, ClientError> {
        let (cluster, directories) = (self.cluster, self.directories);
        let mut found = DirectoryResult::default();
        let versions = directories
            .fetch_directory(cluster, dir)
            .await?
            .map(|info| info.versions);
        if versions.unwrap_or(0) == 0 {
            return Ok(found);
        }
        let policy = directories.retention_policy(cluster, dir).await?;
        let locked_ms = directories.locked_ms(cluster, dir).await?;
        let kept_ms = locked_ms.max(Some(OPEN_NOTICE_MS));
        let mut plan = VersionPlan::new(dir, policy, self.logged).locked_for(kept_ms);
        let mut after = None;
        let mut collected = 0;
        loop {
            let limit = PAGE;
            let reply = cluster.query(dir.shard(), ShardQuery::Versions { dir, after, limit });
            let ShardReply::Versions { versions, more } = reply.await? else {
                return Err(unexpected_reply(dir.shard()));
            };
            after = versions.last().filter(|_| more).map(|it| it.key.clone());
            versions.into_iter().for_each(|old| plan.push(old));
            if after.is_none() {
                plan.finish();
            }
            let due = plan.take_due();
            collected += due.len();
            self.collect_versions(dir, due, &mut found).await;
            if after.is_none() {
                break;
            }
            if collected >= VERSIONS_MAX {
                found.unfinished = true;
                break;
            }
        }
        found.next_due = plan.next_due();
        Ok(found)
    }

    async fn collect_versions(
        &self,
        dir: InodeId,
        due: Vec<DueVersion>,
        found: &mut DirectoryResult,
    ) {
        let mut results = stream::iter(due)
            .map(|due| self.collect_one(dir, due))
            .buffer_unordered(VERSIONS_PARALLEL);
        while let Some(result) = results.next().await {
            match result {
                Ok(CollectResult::Gone) => found.stats.versions += 1,
                Ok(CollectResult::WithDirectory) => {
                    found.stats.versions += 1;
                    found.stats.directories += 1;
                }
                // The shard may know of a lock that is newer than this pass, or of an open file.
                Ok(CollectResult::Waiting)
                | Err(ClientError::Refused(Refusal::RetentionLocked | Refusal::Changed)) => {
                    found.stats.waiting += 1
                }
                // Another collector was faster, or a user restored the old version.
                Err(ClientError::Refused(Refusal::NoVersion | Refusal::NotFound)) => {}
                Err(error) => {
                    found.unfinished = true;
                    found.stats.record_failure(error);
                }
            }
        }
    }

    async fn collect_one(
        &self,
        dir: InodeId,
        due: DueVersion,
    ) -> Result<CollectResult, ClientError> {
        let (cluster, directories) = (self.cluster, self.directories);
        let (key, inode) = (due.version.key, due.version.inode);
        let mut outcome = CollectResult::Gone;
        match due.steps {
            CollectSteps::Drop => {}
            CollectSteps::Foreign => {
                if !due.version.collecting {
                    let begin = BeginCollect {
                        dir,
                        key: key.clone(),
                        inode,
                    };
                    cluster.change(dir.shard(), begin).await?;
                }
                let aborted = match due.version.reference {
                    Some(reference) => {
                        let file = inode;
                        let drop = DropReference { file, reference };
                        cluster.change(inode.shard(), drop).await
                    }
                    None => cluster.change(inode.shard(), AbortForeign { inode }).await,
                };
                match aborted {
                    Ok(()) => {}
                    // The move from the file's shard has not ended there.
                    Err(ClientError::Refused(Refusal::NoVersion)) => {
                        return Ok(CollectResult::Waiting);
                    }
                    Err(error) => return Err(error),
                }
            }
            CollectSteps::Directory => {
                // Check first, so that a refused change never enters the log.
                if let Some(info) = directories.fetch_directory(cluster, inode).await? {
                    if !info.removed || info.versions > 0 || info.attributes.size > 0 {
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
        let collect = CollectVersion { dir, key, inode };
        cluster.change(dir.shard(), collect).await?;
        Ok(outcome)
    }
}

impl DirectoryResult {
    fn failed(error: &ClientError) -> Self {
        let mut found = Self {
            unfinished: true,
            ..Self::default()
        };
        found.stats.record_failure(error);
        found
    }
}

/// The result of collecting one old version.
enum CollectResult {
    Gone,
    WithDirectory,
    /// An earlier step is missing: the directory is not empty, or a move has not ended.
    Waiting,
}
