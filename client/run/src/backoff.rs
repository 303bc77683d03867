//! Decides when to restart a process that died. Pure: time is an argument, in milliseconds.

const FIRST_MS: u64 = 200;
const MAX_MS: u64 = 10_000;
/// A process that ran this long starts again with the shortest delay.
const STABLE_UPTIME_MS: u64 = 30_000;

/// Deaths and delays of one process.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestartBackoff {
    failures: u32,
    started: u64,
    next: u64,
}

impl RestartBackoff {
    pub fn record_start(&mut self, now: u64) {
        self.started = now;
    }

    /// Records a death, and sets the delay until the next start.
    pub fn record_exit(&mut self, now: u64) {
        if now.saturating_sub(self.started) >= STABLE_UPTIME_MS {
            self.failures = 0;
        }
        let delay = FIRST_MS
            .saturating_mul(1 << self.failures.min(16))
            .min(MAX_MS);
        self.failures += 1;
        self.next = now.saturating_add(delay);
    }

    pub fn may_start(&self, now: u64) -> bool {
        now >= self.next
    }

    /// Deaths in a row.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Forgets earlier deaths, because a person asked for a start.
    pub fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_to_its_limit_and_resets_after_a_good_run() {
        let mut backoff = RestartBackoff::default();
        let mut now = 0;
        let mut waits = Vec::new();
        for _ in 0..8 {
            backoff.record_start(now);
            backoff.record_exit(now);
            let begin = now;
            while !backoff.may_start(now) {
                now += 100;
            }
            waits.push(now - begin);
        }
        assert_eq!(waits, [200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
        backoff.record_start(now);
        backoff.record_exit(now + STABLE_UPTIME_MS);
        assert!(backoff.may_start(now + STABLE_UPTIME_MS + FIRST_MS));
        assert_eq!(backoff.failures(), 1);
    }
}
