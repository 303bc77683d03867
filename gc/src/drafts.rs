//! Ends drafts whose owners no longer renew them.
//!
//! Other hosts wait for such a file, but a pass of the collector may take minutes, and an operator
//! may pause it. So drafts have a loop of their own, which only reads the index of deadlines.

use std::time::{Duration, Instant};

use eggs_client::ClientError;
use eggs_proto::shard::{TransientPage, VisitTransients};
use eggs_proto::{DRAFT_MS, InodeId, SHARD_COUNT, ShardId, Time};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
use crate::quiet::QuietAnswers;
use crate::stats::PassStats;
use crate::transients::end_drafts;
use crate::worker::run_worker;

/// The time between two looks at a shard without drafts. The loop notices each draft at the latest
/// 5 s after its deadline.
const LOOK_EVERY: Duration = Duration::from_millis(DRAFT_MS + 5_000);
/// The shortest time between two looks at a shard.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause after a shard or the coordinator has failed.
const RETRY: Duration = Duration::from_secs(5);
/// Transient files per query.
const PAGE: u32 = 256;
/// Most queries per look.
const PAGES_MAX: u32 = 32;
/// Shards that are asked at the same time.
const SHARDS_PARALLEL: usize = 16;
/// What the loop knows about one shard.
#[derive(Clone, Copy, Debug, Default)]
struct ShardWatch {
    /// When the next look is due.
    due: Duration,
    /// All drafts up to this place in the index have ended. Expired files may pile up there. If a
    /// wrong clock puts a draft before it, the passes end that one.
    after: Option<(Time, InodeId)>,
    /// The last query has found no transient file beyond `after`.
    is_empty: bool,
}

/// Watches the deadlines of drafts on all shards.
pub(crate) struct DraftWatch {
    shards: Vec<ShardWatch>,
    without_transients: QuietAnswers<()>,
}

impl Default for DraftWatch {
    fn default() -> Self {
        Self {
            shards: vec![ShardWatch::default(); SHARD_COUNT],
            without_transients: QuietAnswers::default(),
        }
    }
}

impl DraftWatch {
    /// Looks at the shards that are due. `now` is measured from any fixed moment.
    pub(crate) async fn visit_due_shards(
        &mut self,
        cluster: &impl Cluster,
        now: Duration,
    ) -> PassStats {
        let known = &mut self.without_transients;
        let is_due = |shard, watch: &ShardWatch| watch.due <= now && cluster.is_mine(shard);
        if ShardId::all()
            .zip(&self.shards)
            .any(|(shard, watch)| is_due(shard, watch) && watch.is_empty)
        {
            known.begin_round(cluster.quiet_shards().await);
            for (shard, watch) in ShardId::all().zip(&mut self.shards) {
                if known.kept_answer(shard).is_some() {
                    watch.due = now + LOOK_EVERY;
                }
            }
        }
        let shards = ShardId::all().zip(&mut self.shards);
        let looks = shards
            .filter(|(_, watch)| watch.due <= now)
            .map(|(shard, watch)| async move {
                let mut stats = PassStats::default();
                watch.is_empty = false;
                let pause = match cluster.is_mine(shard) {
                    true => watch.end_due_drafts(cluster, shard, &mut stats).await,
                    false => Ok(RETRY), // another collector may leave it to this one
                };
                let pause = pause.unwrap_or_else(|error| {
                    stats.record_failure(error);
                    RETRY
                });
                watch.due = now + pause.clamp(PAUSE, LOOK_EVERY);
                (stats, watch.is_empty.then_some(shard))
            });
        let mut looks = stream::iter(looks).buffer_unordered(SHARDS_PARALLEL);
        let mut all = PassStats::default();
        while let Some((stats, empty)) = looks.next().await {
            all += stats;
            if let Some(shard) = empty {
                known.keep_answer(shard, ());
            }
        }
        all
    }

    /// When the next look is due.
    pub(crate) fn next_due(&self) -> Duration {
        let due = self.shards.iter().map(|watch| watch.due).min();
        due.unwrap_or_default()
    }
}

impl ShardWatch {
    /// Ends the drafts that are due. Returns the time until the next deadline of a draft.
    async fn end_due_drafts(
        &mut self,
        cluster: &impl Cluster,
        shard: ShardId,
        stats: &mut PassStats,
    ) -> Result<Duration, ClientError> {
        let mut after = self.after;
        for _ in 0..PAGES_MAX {
            let query = VisitTransients { after, limit: PAGE };
            let TransientPage {
                transients,
                more,
                now,
            } = cluster.query(shard, query).await?;
            self.is_empty = transients.is_empty() && after == self.after;
            let expired = transients.partition_point(|info| info.deadline <= now);
            let (expired, waiting) = transients.split_at(expired);
            end_drafts(cluster, expired, stats).await;
            if let Some(last) = expired.last().filter(|_| stats.failures == 0) {
                self.after = Some((last.deadline, last.file));
            }
            let left = |deadline: Time| Duration::from_millis(deadline.ms_since(now));
            let next = waiting.iter().find(|info| info.draft.is_some());
            let last = transients.last().filter(|_| more);
            after = last.map(|info| (info.deadline, info.file));
            if next.is_some() || last.is_none_or(|last| left(last.deadline) > LOOK_EVERY) {
                let pause = next.map_or(LOOK_EVERY, |next| left(next.deadline));
                let has_failed = stats.failures > 0;
                return Ok(if has_failed { pause.min(RETRY) } else { pause });
            }
        }
        Ok(PAUSE)
    }
}

/// Ends drafts until the process stops.
pub(crate) async fn draft_loop(cluster: &impl Cluster) {
    let (began, mut watch) = (Instant::now(), DraftWatch::default());
    run_worker("end drafts", async || {
        let stats = watch.visit_due_shards(cluster, began.elapsed()).await;
        if stats.drafts > 0 {
            let drafts = stats.drafts;
            tracing::info!(drafts, "ended drafts that their owners had left");
        }
        let pause = watch.next_due().saturating_sub(began.elapsed());
        (stats.failure, tokio::time::sleep(pause))
    })
    .await;
}
