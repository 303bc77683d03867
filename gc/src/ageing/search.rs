//! Finds the files of a shard that are old enough for HDD.

use std::collections::BTreeSet;

use eggs_client::{ClientError, shard_reply};
use eggs_proto::shard::{
    FILLED_FILES_MAX, FillFlashQueues, GetUsage, JobProgress, ListFlashQueue, QueueSelection,
    QueuedFile, SETTLED_ROWS_MAX, SettleFlashQueues,
};
use eggs_proto::{AgePolicy, COLLECTION_QUEUES, FileTime, InodeId, Refusal, ShardId};

use super::AgeingRound;
use crate::planning::{DirectoryExpiry, DirectorySearch, ExpiryFacts, ExpiryIndex};
use crate::repairer::AgeingCluster;
use crate::shard_reader::InodeList;

/// Directories per query.
const DIRECTORIES_PAGE: u32 = SETTLED_ROWS_MAX as u32;
/// Files in the first query for a queue. Usually the first one is not due, and ends the search.
const FIRST_FILES_PAGE: u32 = 8;

/// How much a shard has to index, for the report of progress.
#[derive(Clone, Copy)]
pub(super) struct ShardSize {
    pub(super) files: u64,
    /// On disks, with parity.
    pub(super) bytes: u64,
    /// The same for the shards that the round visits afterwards.
    pub(super) later_bytes: u64,
}

/// The state of the search in one shard.
struct ShardSearch<'a> {
    shard: ShardId,
    index: &'a mut ExpiryIndex,
    /// Known directories that still need their look.
    due: BTreeSet<InodeId>,
    /// `None` below feature level 2, where the shard has no queues.
    seen: Option<FileTime>,
    /// Files without a block on flash, of which the shard has not been told yet.
    settled: Vec<(InodeId, QueuedFile)>,
}

impl<C: AgeingCluster> AgeingRound<'_, C> {
    pub(super) async fn visit_shard(
        &mut self,
        shard: ShardId,
        size: ShardSize,
        facts: ExpiryFacts,
        index: &mut ExpiryIndex,
    ) -> Result<(), ClientError> {
        let wanted = index.begin_search(&facts, self.now);
        let due = index.select_due(&facts, self.now);
        if wanted == DirectorySearch::Nothing && due.is_empty() {
            return Ok(());
        }
        let mut search = ShardSearch {
            shard,
            index,
            due,
            seen: None,
            settled: Vec::new(),
        };
        if self.cluster.map().level.permits(&COLLECTION_QUEUES) {
            self.fill_queues(shard, size).await?;
            search.seen = Some(self.cluster.query(shard, GetUsage).await?.changed);
            self.settle_grown_queues(&mut search, wanted).await?;
        }
        let all = match (search.seen, wanted) {
            (_, DirectorySearch::Nothing) | (Some(_), DirectorySearch::Changed(_)) => None,
            (Some(_), DirectorySearch::All) => Some(InodeList::FlashQueues(QueueSelection::All)),
            (None, DirectorySearch::All | DirectorySearch::Changed(_)) => {
                Some(InodeList::Directories)
            }
        };
        let mut listed = 0;
        if let Some(mut pages) = all.map(|list| list.pages(shard, DIRECTORIES_PAGE)) {
            while pages.has_more {
                for dir in pages.read_next(self.cluster).await? {
                    self.visit_directory(&mut search, dir).await;
                    listed += 1;
                }
            }
        }
        search.index.end_search(facts, listed);
        while let Some(dir) = search.due.pop_first() {
            self.visit_directory(&mut search, dir).await;
        }
        self.settle_rows(&mut search, Vec::new()).await
    }

    /// Has the shard make its queues, unless it has them.
    async fn fill_queues(&self, shard: ShardId, size: ShardSize) -> Result<(), ClientError> {
        let mut probe = InodeList::FlashQueues(QueueSelection::Grown).pages(shard, 1);
        match probe.read_next(self.cluster).await {
            Err(ClientError::Refused(Refusal::NotFound)) => {}
            listed => return listed.map(drop),
        }
        // The shards get their queues in order, so the later ones have none either. After a
        // restart, the estimate for this shard begins anew, although the shard continues.
        let steps = size.files.div_ceil(FILLED_FILES_MAX as u64).max(1);
        let mut left = size.bytes;
        loop {
            (self.work.unindexed).set(size.later_bytes.saturating_add(left));
            let reply = (self.cluster.change_shard(shard, FillFlashQueues.into())).await?;
            let progress: JobProgress = shard_reply(shard, reply)?;
            let done = left.min(size.bytes / steps);
            self.work.count_bytes(done);
            left -= done;
            if progress.finished {
                tracing::info!(%shard, files = size.files, "indexed the files of a shard by age");
                return Ok(());
            }
        }
    }

    /// Looks at the queues that have grown, unless a search of all queues follows.
    async fn settle_grown_queues(
        &mut self,
        search: &mut ShardSearch<'_>,
        wanted: DirectorySearch,
    ) -> Result<(), ClientError> {
        let grown = InodeList::FlashQueues(QueueSelection::Grown);
        let mut pages = grown.pages(search.shard, DIRECTORIES_PAGE);
        while pages.has_more {
            let queues = pages.read_next(self.cluster).await?;
            for dir in queues.iter().filter(|_| wanted != DirectorySearch::All) {
                self.visit_directory(search, *dir).await;
            }
            self.settle_rows(search, queues).await?;
        }
        Ok(())
    }

    async fn settle_rows(
        &self,
        search: &mut ShardSearch<'_>,
        queues: Vec<InodeId>,
    ) -> Result<(), ClientError> {
        let files = std::mem::take(&mut search.settled);
        if let Some(seen) = search.seen
            && !(queues.is_empty() && files.is_empty())
        {
            let change = SettleFlashQueues {
                seen,
                queues,
                files,
            };
            (self.cluster.change_shard(search.shard, change.into())).await?;
        }
        Ok(())
    }

    /// Moves the due files of a directory, and notes when it needs the next look.
    async fn visit_directory(&mut self, search: &mut ShardSearch<'_>, dir: InodeId) {
        search.due.remove(&dir);
        let mut found = DirectoryExpiry::default();
        let result = match search.seen {
            Some(_) => self.move_queued_files(search, dir, &mut found).await,
            None => self.move_listed_files(dir, &mut found).await,
        };
        // A directory that was removed needs no further look.
        if !result.as_ref().is_err_and(ClientError::is_not_found) {
            found.is_waiting |= self.record_result(dir, result).is_none();
        }
        search.index.record_directory(dir, found);
    }

    async fn move_queued_files(
        &mut self,
        search: &mut ShardSearch<'_>,
        dir: InodeId,
        found: &mut DirectoryExpiry,
    ) -> Result<(), ClientError> {
        let (shard, mut after, mut limit) = (search.shard, None, FIRST_FILES_PAGE);
        while let Some(policy) = self.finite_policy(dir).await? {
            let query = ListFlashQueue { dir, after, limit };
            let page = self.cluster.query(shard, query).await?;
            for queued in page.files {
                let due = policy.due_at(queued.written);
                if due.is_none_or(|due| due > self.now) {
                    found.next_due = due;
                    return Ok(());
                }
                match self.move_file(queued.file).await {
                    true => search.settled.push((dir, queued)),
                    false => found.is_waiting = true,
                }
                if search.settled.len() == SETTLED_ROWS_MAX {
                    self.settle_rows(search, Vec::new()).await?;
                }
                after = Some(queued);
            }
            if !page.more {
                break;
            }
            limit = (2 * limit).min(SETTLED_ROWS_MAX as u32);
        }
        Ok(())
    }

    /// Reads the whole directory, because the shard has no queues.
    async fn move_listed_files(
        &mut self,
        dir: InodeId,
        found: &mut DirectoryExpiry,
    ) -> Result<(), ClientError> {
        let mut after = None;
        while let Some(policy) = self.finite_policy(dir).await? {
            let (entries, rest) = self.cluster.list_attributes(dir, after).await?;
            for listed in entries.iter().filter_map(QueuedFile::of_inode) {
                match policy.due_at(listed.written) {
                    Some(due) if due <= self.now => {
                        found.is_waiting |= !self.move_file(listed.file).await
                    }
                    later => found.next_due = found.next_due.into_iter().chain(later).min(),
                }
            }
            after = rest;
            if after.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// The policy of a directory, unless it is `never`.
    async fn finite_policy(&self, dir: InodeId) -> Result<Option<AgePolicy>, ClientError> {
        let policy = self.directories.age_policy(self.cluster, dir).await?;
        Ok(policy.hdd_after_ms.map(|_| policy))
    }
}
