//! Which short requests run on the reader task.
//!
//! Spawning a task may wake another thread, which cost a sixth of a stat request
//! (`docs/design/decisions/README.md`, number 45). But an inline request delays all later ones of
//! its connection. So after a slow one, such as a disk read, the next requests run in tasks of
//! their own on several threads.

use std::time::Duration;

/// Longest run time of an inline request before the connection switches to tasks.
const INLINE_MAX: Duration = Duration::from_millis(1);
/// Number of requests to spawn after a slow one.
const SPAWNED: u32 = 64;

/// Recent behaviour of one connection.
#[derive(Debug, Default)]
pub(super) struct InlinePolicy {
    /// Number of requests to spawn before the next inline one.
    spawned_left: u32,
}

impl InlinePolicy {
    /// Returns true if the next request should run inline.
    pub(super) const fn runs_next_inline(&mut self) -> bool {
        let inline = self.spawned_left == 0;
        self.spawned_left = self.spawned_left.saturating_sub(1);
        inline
    }

    /// Records how long an inline request occupied the thread.
    pub(super) fn record_duration(&mut self, time: Duration) {
        if time > INLINE_MAX {
            self.spawned_left = SPAWNED;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_inline_request_makes_the_next_ones_spawn() {
        let mut inline_policy = InlinePolicy::default();
        for _ in 0..3 {
            assert!(inline_policy.runs_next_inline());
            inline_policy.record_duration(INLINE_MAX);
        }
        assert!(inline_policy.runs_next_inline());
        inline_policy.record_duration(INLINE_MAX * 2);
        for _ in 0..SPAWNED {
            assert!(!inline_policy.runs_next_inline());
        }
        assert!(inline_policy.runs_next_inline());
    }
}
