//! Decides when the leaders of shards report totals.
//!
//! A leader reports a moment after a change. So many quick changes cost one report per directory
//! and level. It also checks each shard once when it becomes leader. An idle shard costs no work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::ShardId;

use super::RoundResult;

/// The delay between a change and its report.
pub const GATHER: Duration = Duration::from_secs(1);
/// The same delay below a directory with a quota. It decides how soon a deep tree is known to be
/// full.
pub const GATHER_QUOTA: Duration = Duration::from_millis(100);
/// The time between two checks for new leadership.
const LEADERSHIP: Duration = Duration::from_secs(5);
/// The longest pause before a report is repeated.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// When the shards of a process report their totals. All times are measured from any fixed moment.
///
/// **Invariant:** if a wake-up or a report is lost, a retry, the next change or the next leader
/// makes up for it.
#[derive(Debug, Default)]
pub struct ReportSchedule {
    /// The shards that this process leads.
    led: BTreeSet<ShardId>,
    retries: BTreeMap<ShardId, RetryTime>,
}

#[derive(Debug)]
struct RetryTime {
    at: Duration,
    /// The pause before it.
    pause: Duration,
}

impl ReportSchedule {
    /// The longest time to wait for the next change of a shard.
    pub fn max_wait(&self, now: Duration) -> Duration {
        let next = self.retries.values().map(|retry| retry.at).min();
        next.map_or(LEADERSHIP, |at| at.saturating_sub(now).min(LEADERSHIP))
    }

    /// The shards that need a round now. `changed` are those with accepted changes since the last
    /// call, and `led` those that this process leads.
    pub fn due_shards(
        &mut self,
        mut changed: BTreeSet<ShardId>,
        led: BTreeSet<ShardId>,
        now: Duration,
    ) -> BTreeSet<ShardId> {
        changed.extend(led.difference(&self.led));
        let retries = self.retries.iter().filter(|(_, retry)| retry.at <= now);
        changed.extend(retries.map(|(shard, _)| *shard));
        changed.retain(|shard| led.contains(shard));
        self.retries.retain(|shard, _| led.contains(shard));
        self.led = led;
        changed
    }

    pub fn end_round(&mut self, shard: ShardId, result: RoundResult, now: Duration) {
        let pause = match (result, self.retries.get(&shard)) {
            (RoundResult::Done, _) => {
                self.retries.remove(&shard);
                return;
            }
            (RoundResult::Progress, _) | (RoundResult::NoProgress, None) => GATHER,
            (RoundResult::NoProgress, Some(last)) => (last.pause * 2).min(RETRY_MAX),
        };
        let at = now + pause;
        self.retries.insert(shard, RetryTime { at, pause });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shards(numbers: &[u8]) -> BTreeSet<ShardId> {
        numbers.iter().copied().map(ShardId).collect()
    }

    #[test]
    fn shards_report_after_changes_and_after_elections() {
        let mut schedule = ReportSchedule::default();
        let now = Duration::ZERO;
        let due = schedule.due_shards(shards(&[2, 9]), shards(&[1, 2]), now);
        assert_eq!(due, shards(&[1, 2]), "9 is led elsewhere");
        assert_eq!(
            schedule.due_shards(shards(&[]), shards(&[1, 2]), now),
            shards(&[])
        );
        assert_eq!(
            schedule.due_shards(shards(&[]), shards(&[2]), now),
            shards(&[])
        );
        let again = schedule.due_shards(shards(&[]), shards(&[1, 2]), now);
        assert_eq!(again, shards(&[1]), "it was led elsewhere meanwhile");
    }

    #[test]
    fn rounds_without_progress_pause_longer_each_time() {
        let mut schedule = ReportSchedule::default();
        let (shard, led) = (ShardId(1), shards(&[1]));
        schedule.due_shards(shards(&[]), led.clone(), Duration::ZERO);
        let mut now = Duration::ZERO;
        for seconds in [1, 2, 4, 5, 5] {
            schedule.end_round(shard, RoundResult::NoProgress, now);
            assert_eq!(schedule.max_wait(now).as_secs(), seconds, "at most 5 s");
        }
        let early = schedule.due_shards(shards(&[]), led.clone(), now + Duration::from_secs(15));
        assert_eq!(early, shards(&[]));
        now += Duration::from_secs(16);
        assert_eq!(schedule.due_shards(shards(&[]), led.clone(), now), led);
        schedule.end_round(shard, RoundResult::Progress, now);
        assert_eq!(schedule.max_wait(now), GATHER);
        schedule.end_round(shard, RoundResult::Done, now);
        assert_eq!(schedule.max_wait(now), LEADERSHIP);
    }
}
