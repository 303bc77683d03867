//! Moves files from flash to HDD at the age that the policy of their directory gives (ADR 61).
//!
//! The shards queue their files by directory and age. A round looks at the queues that have grown,
//! and at those whose first file is due (ADR 136).
//!
//! **Invariant:** a round may stop anywhere. Blocks move with the steps of repair, so an extent
//! keeps its redundancy. A file leaves its queue only when it has no block on flash.

mod moving;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use eggs_client::ClientError;
use eggs_proto::shard::{ChangeCounts, Usage};
use eggs_proto::{Refusal, ShardId, Time};

use crate::control::WorkControl;
use crate::directories::DirectoryCache;
use crate::planning::{ExpiryFacts, ExpiryIndex, InheritanceVersion};
use crate::position_file::PositionFile;
use crate::quiet::QuietAnswers;
use crate::repairer::AgeingCluster;
use crate::shard_reader::read_usages;
use crate::stats::RepairStats;
use search::ShardSize;

/// A shorter round is simply repeated after a restart.
const SAVE_AFTER: Duration = Duration::from_secs(10);

/// For each shard, when the next file of each directory is due.
pub(crate) type AgeingMemory = BTreeMap<ShardId, ExpiryIndex>;

/// One visit of each of this collector's shards.
pub(crate) struct AgeingRound<'a, C> {
    cluster: &'a C,
    work: &'a WorkControl,
    directories: DirectoryCache,
    /// The date at which the round began.
    now: Time,
    stats: RepairStats,
    /// Bytes of extents that could not move.
    stuck: u64,
    /// Time spent on moving blocks, and on waiting.
    moving: Duration,
}

impl<'a, C: AgeingCluster> AgeingRound<'a, C> {
    pub(crate) fn new(cluster: &'a C, work: &'a WorkControl) -> Self {
        Self {
            cluster,
            work,
            directories: DirectoryCache::default(),
            now: cluster.map().time,
            stats: RepairStats::default(),
            stuck: 0,
            moving: Duration::ZERO,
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
        let (began, cluster) = (Instant::now(), self.cluster);
        if let Ok(map) = cluster.current_map().await {
            self.now = map.time;
        }
        let first = position.load();
        let (mut usages, counts) = self.read_usages(known).await;
        // Another collector settles the queues of such a shard, so this one misses what they get.
        memory.retain(|shard, _| cluster.is_mine(*shard));
        usages.retain(|shard, usage| {
            let has_work = counts.age_policies > 0 && usage.physical_bytes > 0;
            has_work && usize::from(shard.0) >= first
        });
        let mine = usages.iter().filter(|(shard, _)| cluster.is_mine(**shard));
        let all_bytes = mine.map(|(_, usage)| usage.physical_bytes);
        let mut later_bytes = all_bytes.fold(0, u64::saturating_add);
        for (shard, usage) in usages {
            // A round may take hours, and the assignment of the collectors may change meanwhile.
            if !cluster.is_mine(shard) {
                continue;
            }
            later_bytes = later_bytes.saturating_sub(usage.physical_bytes);
            let facts = ExpiryFacts {
                now: usage.now,
                versions: usage.changed.0.cast_unsigned(),
                inheritance: InheritanceVersion {
                    rules: counts.age_policies,
                    moves: counts.moves,
                },
                has_news: true,
            };
            let index = memory.entry(shard).or_default();
            let size = ShardSize {
                files: usage.files,
                bytes: usage.physical_bytes,
                later_bytes,
            };
            let result = self.visit_shard(shard, size, facts, index).await;
            (self.work.unindexed).update(|left| left.min(later_bytes));
            self.record_result(shard, result);
            if began.elapsed() > SAVE_AFTER {
                position.save(usize::from(shard.0) + 1);
            }
        }
        position.save(0);
        self.work.unindexed.set(0);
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
        for (shard, answer) in read_usages(self.cluster, known).await {
            let noted = answer.map(|usage: Usage| {
                counts = counts.plus(usage.counts);
                usages.insert(shard, usage);
            });
            self.record_result(shard, noted);
        }
        (usages, counts)
    }

    /// Returns the value of a success. One failure must not keep other files on flash.
    fn record_result<T>(
        &mut self,
        place: impl Display,
        result: Result<T, ClientError>,
    ) -> Option<T> {
        match &result {
            // The next round sees what has changed.
            Ok(_) | Err(ClientError::Refused(Refusal::NotFound | Refusal::Changed)) => {}
            Err(error) => self.stats.record_failure(format!("{place}: {error}")),
        }
        result.ok()
    }
}
