//! Moves files from flash to HDD at the age that the policy of their directory gives (ADR 61).
//!
//! **Invariant:** a round may stop anywhere. Blocks move with the steps of repair, so an extent
//! keeps its redundancy. The next round finds the rest by the classes of their disks.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_proto::shard::{AssignToHdd, ChangeCounts, Usage};
use eggs_proto::{Extent, InodeId, InodeKind, Refusal, ShardId, StorageClass, Time};

use crate::control::WorkControl;
use crate::flash_files::FlashFiles;
use crate::planning::{AgeingStep, SettledShard, blocks_of};
use crate::position_file::PositionFile;
use crate::quiet::QuietAnswers;
use crate::repairer::ScrubCluster;
use crate::shard_reader::{ExtentPages, InodeList, extent_at, is_outdated, read_usages};
use crate::stats::RepairStats;

/// Directories or files per query.
const PAGE: u32 = 1024;
/// A client uses the policies that it has cached for so long.
const POLICY_DELAY: Duration = Duration::from_secs(2);
/// A shorter round is simply repeated after a restart.
const SAVE_AFTER: Duration = Duration::from_secs(10);

const NO_ROOM: &str = "too few failure domains have hard disks with room: see `eggscli disk list`";

/// The shards in which the last walk has left no old file on flash, each with the date at which its
/// next file is due.
pub(crate) type AgeingMemory = BTreeMap<ShardId, (SettledShard, Option<Time>)>;

/// One walk through the directories of this collector's shards.
pub(crate) struct AgeingRound<'a, H> {
    client: &'a Client,
    repairer: &'a H,
    work: &'a WorkControl,
    stats: RepairStats,
    /// Bytes of extents that could not move.
    stuck: u64,
    /// Time spent on moving blocks, and on waiting.
    moving: Duration,
    /// When the next file of the current shard is due.
    next_due: Option<Time>,
    /// Whether the current shard needs another walk in any case.
    is_unsettled: bool,
}

impl<'a, H: ScrubCluster> AgeingRound<'a, H> {
    pub(crate) fn new(client: &'a Client, repairer: &'a H, work: &'a WorkControl) -> Self {
        Self {
            client,
            repairer,
            work,
            stats: RepairStats::default(),
            stuck: 0,
            moving: Duration::ZERO,
            next_due: None,
            is_unsettled: false,
        }
    }

    /// Moves all files that are due, beginning with the shard at which the last round was stopped.
    /// Returns the first failure, and how long the search took.
    pub(crate) async fn move_due_files(
        mut self,
        position: &PositionFile,
        memory: &mut AgeingMemory,
        known: &mut QuietAnswers<Usage>,
    ) -> (Option<String>, Duration) {
        let (began, repairer) = (Instant::now(), self.repairer);
        let now = repairer
            .current_map()
            .await
            .unwrap_or_else(|_| repairer.map())
            .time;
        let first = position.load();
        let (usages, counts) = self.read_usages(known).await;
        if counts.age_policies > 0 {
            // A walk with older policies than these counts would settle a shard wrongly.
            self.moving += POLICY_DELAY;
            tokio::time::sleep(POLICY_DELAY).await;
        }
        let map = repairer.map();
        let flash = map
            .disks
            .iter()
            .filter(|it| it.class == StorageClass::Flash);
        let flash_disks = flash.count();
        for shard in ShardId::all()
            .skip(first)
            .filter(|shard| repairer.is_mine(*shard))
        {
            let Some(usage) = usages.get(&shard).filter(|usage| usage.directories > 0) else {
                continue;
            };
            let state = SettledShard::new(usage.changed, counts, flash_disks);
            if !state.needs_walk(memory.get(&shard).copied(), now) {
                continue;
            }
            memory.remove(&shard);
            (self.next_due, self.is_unsettled) = (None, false);
            let failures = self.stats.failures;
            let result = self.visit_shard(shard, now).await;
            self.record_result(shard, result);
            if self.stats.failures == failures && !self.is_unsettled {
                memory.insert(shard, (state, self.next_due));
            }
            if began.elapsed() > SAVE_AFTER {
                position.save(usize::from(shard.0) + 1);
            }
        }
        position.save(0);
        // A part of a round does not know of the rest.
        self.work.stuck.update(|old| {
            if first == 0 {
                self.stuck
            } else {
                old.max(self.stuck)
            }
        });
        let RepairStats { blocks, bytes, .. } = self.stats;
        if blocks > 0 {
            tracing::info!(blocks, bytes, "moved old files to HDD");
        }
        (
            self.stats.failure,
            began.elapsed().saturating_sub(self.moving),
        )
    }

    /// The counters of the shards that answer, and the sum of their counts of changes.
    async fn read_usages(
        &mut self,
        known: &mut QuietAnswers<Usage>,
    ) -> (BTreeMap<ShardId, Usage>, ChangeCounts) {
        let (mut usages, mut counts) = (BTreeMap::new(), ChangeCounts::default());
        for (shard, answer) in read_usages(self.repairer, known).await {
            let noted = answer.map(|usage: Usage| {
                counts = counts.plus(usage.counts);
                usages.insert(shard, usage);
            });
            self.record_result(shard, noted);
        }
        (usages, counts)
    }

    /// One failure must not keep other files on flash.
    fn record_result(&mut self, place: impl Display, result: Result<(), ClientError>) {
        match result {
            Ok(()) => {}
            Err(ClientError::Refused(Refusal::NotFound | Refusal::Changed)) => {
                self.is_unsettled = true
            }
            Err(error) => self.stats.record_failure(format!("{place}: {error}")),
        }
    }

    async fn visit_shard(&mut self, shard: ShardId, now: Time) -> Result<(), ClientError> {
        let mut pages = InodeList::Directories.pages(shard, PAGE);
        let mut flash = FlashFiles::new(&self.repairer.map(), shard);
        while pages.has_more {
            for dir in pages.read_next(self.repairer).await? {
                let result = self.visit_directory(dir, now, &mut flash).await;
                self.record_result(dir, result);
            }
        }
        Ok(())
    }

    async fn visit_directory(
        &mut self,
        dir: InodeId,
        now: Time,
        flash: &mut FlashFiles,
    ) -> Result<(), ClientError> {
        let age = match self.client.policies(dir).await {
            Err(error) if error.is_not_found() => return Ok(()),
            policies => policies?.age,
        };
        if age.hdd_after_ms.is_none() {
            return Ok(());
        }
        let mut after = None;
        loop {
            let page = match self.client.list_with_attributes(dir, after, PAGE).await {
                Err(error) if error.is_not_found() => return Ok(()), // it was removed
                page => page?,
            };
            for file in page
                .entries
                .iter()
                .filter_map(|entry| entry.dentry.attributes)
            {
                let has_blocks = file.inode.kind() == InodeKind::File && file.physical_bytes > 0;
                if has_blocks && age.is_due(&file, now) {
                    if flash.may_contain(self.repairer, file.inode).await? {
                        let result = self.move_file(file.inode).await;
                        self.record_result(file.inode, result);
                    }
                } else if has_blocks {
                    self.next_due = self.next_due.into_iter().chain(age.due_at(&file)).min();
                }
            }
            after = page.cursor().filter(|_| page.more);
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn move_file(&mut self, file: InodeId) -> Result<(), ClientError> {
        let mut pages = ExtentPages::of_file(file);
        while pages.has_more() {
            for extent in pages.read_next(self.repairer).await? {
                let (began, failures) = (Instant::now(), self.stats.failures);
                let size = extent.stored_bytes();
                let result = self.move_extent(file, extent).await;
                if result.is_err() {
                    self.work.limit.take(size).await; // it may have read its blocks
                }
                self.record_result(file, result);
                if self.stats.failures > failures {
                    self.stuck += size;
                }
                self.moving += began.elapsed();
            }
        }
        Ok(())
    }

    /// Takes at most one step for each block. A shard with a newer map may put one on flash again.
    async fn move_extent(&mut self, file: InodeId, mut extent: Extent) -> Result<(), ClientError> {
        let offset = extent.offset;
        for _ in 0..=blocks_of(&extent).len() {
            let step = AgeingStep::for_extent(&self.repairer.map(), &extent);
            self.is_unsettled |= step != AgeingStep::Done;
            match step {
                AgeingStep::Done => return Ok(()),
                AgeingStep::NoRoom => {
                    self.stats.record_failure(format!("{file}: {NO_ROOM}"));
                    return Ok(());
                }
                AgeingStep::Assign => {
                    self.client
                        .shard_change(file.shard(), AssignToHdd { file, offset })
                        .await?
                }
                AgeingStep::Move(indexes) => {
                    let moved = self
                        .client
                        .maintenance()
                        .move_blocks(file, &extent, &indexes, &[])
                        .await;
                    if moved.is_err() && is_outdated(self.repairer, file, &extent).await {
                        return Err(Refusal::Changed.into());
                    }
                    let moved = moved?;
                    self.stats.blocks += moved.blocks;
                    self.stats.bytes += moved.bytes;
                    self.work.throttle_transfer(2 * moved.bytes).await; // read and written
                }
            }
            extent = extent_at(self.repairer, file, offset)
                .await?
                .ok_or(Refusal::Changed)?;
        }
        Ok(())
    }
}
