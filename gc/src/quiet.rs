//! Spares idle shards the collector's polls (`docs/design/performance.md`).
//!
//! A query to a quiesced group needs a quorum. So each round first asks the servers which of their
//! shards are quiesced, and at which entry. Such a shard would repeat its last answer.
//!
//! **Invariant:** a kept answer decides only where the collector looks, never what it deletes.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::ShardId;
use eggs_proto::shard::QuietShard;
use tokio::time::Instant;

/// A deposed leader may call a shard quiet. So each shard is asked again after this time.
const KEPT_MAX: Duration = Duration::from_secs(600);

/// The answers to one poll, of the shards that have not changed since.
pub(crate) struct QuietAnswers<T> {
    quiet: BTreeMap<ShardId, QuietShard>,
    kept: BTreeMap<ShardId, (T, Instant)>,
}

impl<T> Default for QuietAnswers<T> {
    fn default() -> Self {
        Self {
            quiet: BTreeMap::new(),
            kept: BTreeMap::new(),
        }
    }
}

impl<T> QuietAnswers<T> {
    /// Forgets the answers of shards that may have changed.
    pub(crate) fn begin_round(&mut self, quiet: Vec<QuietShard>) {
        let quiet = BTreeMap::from_iter(quiet.into_iter().map(|it| (it.shard, it)));
        self.kept.retain(|shard, (_, at)| {
            quiet.get(shard) == self.quiet.get(shard) && at.elapsed() < KEPT_MAX
        });
        self.quiet = quiet;
    }

    /// The answer that a shard would repeat, and its age.
    pub(crate) fn kept_answer(&self, shard: ShardId) -> Option<(&T, Duration)> {
        self.kept
            .get(&shard)
            .map(|(answer, at)| (answer, at.elapsed()))
    }

    /// Keeps the answer to a query that was sent after [`Self::begin_round`].
    pub(crate) fn keep_answer(&mut self, shard: ShardId, answer: T) {
        if self.quiet.contains_key(&shard) {
            self.kept.insert(shard, (answer, Instant::now()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn answer_is_kept_only_while_its_shard_rests_at_one_entry() {
        let shard = ShardId(7);
        for (before, after, pause, is_kept) in [
            (Some(5), Some(5), KEPT_MAX / 2, true),
            (Some(5), Some(5), KEPT_MAX, false),
            (Some(5), Some(6), Duration::ZERO, false),
            (Some(5), None, Duration::ZERO, false),
            (None, Some(5), Duration::ZERO, false),
            (None, None, Duration::ZERO, false),
        ] {
            let quiet =
                |at: Option<u64>| Vec::from_iter(at.map(|applied| QuietShard { shard, applied }));
            let mut answers = QuietAnswers::default();
            answers.begin_round(quiet(before));
            answers.keep_answer(shard, ());
            tokio::time::advance(pause).await;
            answers.begin_round(quiet(after));
            assert_eq!(answers.kept_answer(shard), is_kept.then_some((&(), pause)));
        }
    }
}
