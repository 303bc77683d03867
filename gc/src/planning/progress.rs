//! Estimates the rate of background work, and the time until it ends.

use std::collections::VecDeque;
use std::time::Duration;

use eggs_proto::work::WorkProgress;

const RATE_WINDOW: Duration = Duration::from_secs(10);
/// One large file may take minutes.
const ESTIMATE_WINDOW: Duration = Duration::from_secs(600);

/// The counters of one kind of work at one time.
#[derive(Clone, Copy, Debug)]
pub struct WorkSample {
    /// Time since any fixed moment.
    pub at: Duration,
    pub bytes: u64,
    /// See [`WorkProgress::left`].
    pub left: u64,
}

/// The samples of the last ten minutes.
#[derive(Debug, Default)]
pub struct ProgressHistory(VecDeque<WorkSample>);

impl ProgressHistory {
    /// Adds the newest sample and returns the progress.
    pub fn add_sample(&mut self, now: WorkSample) -> WorkProgress {
        self.0.retain(|old| now.at - old.at <= ESTIMATE_WINDOW);
        self.0.push_back(now);
        let seconds_since = |old: &WorkSample| (now.at - old.at).as_secs_f64();
        let recent = self.0.iter().find(|old| now.at - old.at <= RATE_WINDOW);
        let rate = recent.map_or(0.0, |old| {
            (now.bytes - old.bytes) as f64 / seconds_since(old).max(1.0)
        });
        // The work began, or grew for the last time, when the most was left.
        let peak = self.0.iter().max_by_key(|old| old.left);
        let peak = peak.filter(|peak| now.left > 0 && peak.left > now.left);
        let estimate = |peak: &WorkSample| {
            seconds_since(peak) * now.left as f64 / (peak.left - now.left) as f64
        };
        let seconds_left = peak.map(|peak| estimate(peak).ceil() as u64);
        if now.left == 0 {
            self.0.iter_mut().for_each(|old| old.left = 0);
        }
        WorkProgress {
            bytes_per_second: rate as u64,
            left: now.left,
            seconds_left,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_and_finished_work_do_not_count() {
        let mut history = ProgressHistory::default();
        let mut note = |seconds, bytes, left| {
            let progress = history.add_sample(WorkSample {
                at: Duration::from_secs(seconds),
                bytes,
                left,
            });
            (progress.bytes_per_second, progress.seconds_left)
        };
        assert_eq!(note(0, 0, 5000), (0, None));
        assert_eq!(note(10, 100, 0), (10, None));
        assert_eq!(note(100, 100, 100), (0, None));
        assert_eq!(note(200, 100, 100), (0, None));
        assert_eq!(note(210, 600, 80), (50, Some(40)));
    }
}
