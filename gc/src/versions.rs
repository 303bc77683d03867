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

use std::cell::RefCell;
use std::collections::BTreeSet;

use eggs_client::ClientError;
use eggs_proto::shard::{
    AbortForeign, BeginCollect, CollectVersion, DropReference, OldVersion, QueueVersions,
    RemoveDirectory, VersionQueue,
};
use eggs_proto::{COLLECTION_QUEUES, InodeId, Name, OPEN_NOTICE_MS, Refusal, ShardId, Time};
use futures::{StreamExt, TryStreamExt as _, stream};

use crate::cluster::Cluster;
use crate::directories::DirectoryCache;
use crate::planning::{
    CollectSteps, CrowdingCursor, DirectoryExpiry, DirectorySearch, DueVersion, ExpiryFacts,
    ExpiryRule, ShardMemory, VersionPlan, WAITING_NAMES_MAX,
};
use crate::shard_reader::InodeList;
use crate::stats::PassStats;
use crate::version_pages::VersionPages;

/// Directories per query.
const PAGE: u32 = 1024;
/// A directory with up to this many old versions needs no queues. One query reads them all.
const UNQUEUED_MAX: u64 = 128;
/// Most requests to fill the queues of one directory in a pass.
const FILLS_MAX: u32 = 256;
/// If more names of a directory have changed, the collector reads all its old versions instead.
const CHANGED_NAMES_MAX: usize = 1 << 16;
/// Directories of one shard that are processed at the same time.
const DIRECTORIES_PARALLEL: usize = 16;
/// Old versions of one directory that are collected at the same time. The shard batches their
/// changes.
const VERSIONS_PARALLEL: usize = 16;
/// Most old versions of one directory that a pass collects.
const VERSIONS_MAX: u64 = 16_384;

#[derive(Debug, Default)]
struct DirectoryResult {
    stats: PassStats,
    next_due: Option<Time>,
    unfinished: bool,
    /// The first names with a due old version that has to wait.
    waiting_names: BTreeSet<Name>,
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
        let dirs = Vec::from_iter(
            dirs.into_iter()
                .map(|dir| (dir, memory.crowding.remove(&dir))),
        );
        let mut results = stream::iter(dirs)
            .map(async |(dir, mut cursor)| {
                (
                    dir,
                    self.collect_in_directory(dir, &mut cursor).await,
                    cursor,
                )
            })
            .buffer_unordered(DIRECTORIES_PARALLEL);
        while let Some((dir, found, cursor)) = results.next().await {
            let found = found.unwrap_or_else(|error| DirectoryResult::failed(&error));
            let expiry = DirectoryExpiry {
                next_due: found.next_due,
                is_waiting: found.unfinished || found.stats.waiting > 0,
            };
            memory.expiries.record_directory(dir, expiry);
            memory.crowding.extend(cursor.map(|cursor| (dir, cursor)));
            memory.unfinished |= found.unfinished;
            *stats += found.stats;
        }
    }

    async fn collect_in_directory(
        &self,
        dir: InodeId,
        cursor: &mut Option<CrowdingCursor>,
    ) -> Result<DirectoryResult, ClientError> {
        let (cluster, directories) = (self.cluster, self.directories);
        let info = directories.fetch_directory(cluster, dir).await?;
        let versions = info.map_or(0, |info| info.versions);
        let has_queues = versions > UNQUEUED_MAX && cluster.level().permits(&COLLECTION_QUEUES);
        cursor.take_if(|_| !has_queues);
        if versions == 0 {
            return Ok(DirectoryResult::default());
        }
        let policy = directories.retention_policy(cluster, dir).await?;
        let locked_ms = directories.locked_ms(cluster, dir).await?;
        let locked_ms = locked_ms.unwrap_or(0).max(OPEN_NOTICE_MS);
        let visit = DirectoryVisit {
            search: self,
            dir,
            rule: ExpiryRule { policy, locked_ms },
            found: RefCell::default(),
        };
        match has_queues {
            true => visit.collect_by_queues(cursor).await?,
            false => visit.collect_by_name(None).await?,
        }
        Ok(visit.found.into_inner())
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

/// One look at the old versions of a directory.
struct DirectoryVisit<'a, C> {
    search: &'a ExpirySearch<'a, C>,
    dir: InodeId,
    rule: ExpiryRule,
    found: RefCell<DirectoryResult>,
}

impl<C: Cluster> DirectoryVisit<'_, C> {
    /// Reads all old versions of one name, or of all names.
    async fn collect_by_name(&self, name: Option<Name>) -> Result<(), ClientError> {
        let mut plan = VersionPlan::new(self.dir, self.rule, self.search.logged);
        let mut pages = VersionPages::of_name(self.dir, name);
        while pages.has_more() && self.may_continue() {
            let page = pages.read_next(self.search.cluster).await?;
            page.into_iter().for_each(|old| plan.push(old));
            if !pages.has_more() {
                plan.finish();
            }
            self.collect_versions(plan.take_due()).await;
        }
        self.note_due(plan.next_due());
        Ok(())
    }

    /// Reads only the old versions that are due, and those of names that have changed.
    async fn collect_by_queues(
        &self,
        cursor: &mut Option<CrowdingCursor>,
    ) -> Result<(), ClientError> {
        let now = self.search.logged;
        cursor.take_if(|it| !it.is_valid(self.rule, now));
        let aged = match self.collect_aged().await {
            Err(ClientError::Refused(Refusal::NotFound)) => self.fill_queues().await,
            aged => aged,
        };
        match (aged, &*cursor) {
            // A shard with a full disk makes no queues, and needs its space back all the more.
            (Err(ClientError::Refused(_)), _) => {
                *cursor = None;
                return self.collect_by_name(None).await;
            }
            (Err(error), _) => return Err(error),
            (Ok(()), _) if !self.rule.counts_versions() => return Ok(()),
            (Ok(()), Some(cursor)) => self.collect_crowded(cursor).await?,
            (Ok(()), None) => self.collect_by_name(None).await?,
        }
        let mut found = self.found.borrow_mut();
        if !found.unfinished {
            let cursor = cursor.get_or_insert_with(|| CrowdingCursor::new(self.rule, now));
            cursor.advance(now);
            cursor.waiting = std::mem::take(&mut found.waiting_names);
        }
        Ok(())
    }

    /// Has the shard make the queues of the directory, and collects from them once they are whole.
    async fn fill_queues(&self) -> Result<(), ClientError> {
        let (cluster, dir) = (self.search.cluster, self.dir);
        for _ in 0..FILLS_MAX {
            if cluster
                .change(dir.shard(), QueueVersions { dir })
                .await?
                .finished
            {
                return self.collect_aged().await;
            }
        }
        self.found.borrow_mut().unfinished = true;
        Ok(())
    }

    /// Collects from the front of each queue.
    async fn collect_aged(&self) -> Result<(), ClientError> {
        let due_at = |old: &OldVersion| self.rule.kept_until(old, 0);
        let is_due = |old: &OldVersion| due_at(old).is_some_and(|it| it <= self.search.logged);
        for queue in VersionQueue::ALL {
            let mut pages = VersionPages::of_queue(self.dir, queue, Time(0));
            while pages.has_more() && self.may_continue() {
                let mut due = pages.read_next(self.search.cluster).await?;
                let later = due.split_off(due.partition_point(is_due));
                let due = due.into_iter().map(|old| DueVersion::new(self.dir, old));
                self.collect_versions(due.collect()).await;
                if let Some(next) = later.first() {
                    self.note_due(due_at(next));
                    break;
                }
            }
        }
        Ok(())
    }

    /// Looks at each name that may have too many old versions since the last look.
    async fn collect_crowded(&self, cursor: &CrowdingCursor) -> Result<(), ClientError> {
        let mut names = cursor.waiting.clone();
        let windows = cursor.windows(self.search.logged).into_iter();
        for ([from, until], queue) in windows.flat_map(|it| VersionQueue::ALL.map(|q| (it, q))) {
            let mut pages = VersionPages::of_queue(self.dir, queue, from);
            while pages.has_more() {
                let mut page = pages.read_next(self.search.cluster).await?;
                let is_within = |old: &OldVersion| VersionQueue::place_of(old).1 <= until;
                let later = page.split_off(page.partition_point(is_within));
                names.extend(page.into_iter().map(|old| old.key.name));
                if names.len() > CHANGED_NAMES_MAX {
                    return self.collect_by_name(None).await;
                } else if let Some(next) = later.first() {
                    self.note_due(Some(next.removed_steady.plus_ms(self.rule.locked_ms)));
                    break;
                }
            }
        }
        let looks = stream::iter(names).map(|name| self.collect_by_name(Some(name)));
        looks
            .buffer_unordered(VERSIONS_PARALLEL)
            .try_collect()
            .await
    }

    /// Returns false if the next pass has to do the rest.
    fn may_continue(&self) -> bool {
        let mut found = self.found.borrow_mut();
        let is_enough = found.stats.versions + found.stats.failures >= VERSIONS_MAX;
        found.unfinished |= is_enough;
        !is_enough
    }

    fn note_due(&self, due: Option<Time>) {
        let next_due = &mut self.found.borrow_mut().next_due;
        *next_due = next_due.iter().copied().chain(due).min();
    }

    async fn collect_versions(&self, due: Vec<DueVersion>) {
        let collect = async |due: DueVersion| {
            (
                due.version.key.name.clone(),
                self.search.collect_one(self.dir, due).await,
            )
        };
        let mut results = stream::iter(due)
            .map(collect)
            .buffer_unordered(VERSIONS_PARALLEL);
        while let Some((name, result)) = results.next().await {
            self.found.borrow_mut().record_result(name, result);
        }
    }
}

impl DirectoryResult {
    fn record_result(&mut self, name: Name, result: Result<CollectResult, ClientError>) {
        match result {
            Ok(CollectResult::Gone) => self.stats.versions += 1,
            Ok(CollectResult::WithDirectory) => {
                self.stats.versions += 1;
                self.stats.directories += 1;
            }
            // The shard may know of a lock that is newer than this pass, or of an open file.
            Ok(CollectResult::Waiting)
            | Err(ClientError::Refused(Refusal::RetentionLocked | Refusal::Changed)) => {
                self.stats.waiting += 1;
                if self.waiting_names.len() < WAITING_NAMES_MAX {
                    self.waiting_names.insert(name);
                }
            }
            // Another collector was faster, or a user restored the old version.
            Err(ClientError::Refused(Refusal::NoVersion | Refusal::NotFound)) => {}
            Err(error) => {
                self.unfinished = true;
                self.stats.record_failure(error);
            }
        }
    }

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
