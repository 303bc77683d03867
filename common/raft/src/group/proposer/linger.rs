//! Group commit: delays the next batch while many clients are active.
//!
//! A busy client sends its next command as soon as it has a reply. Without a delay, the clients
//! split into two halves that alternate. Each log entry then carries the commands of one half only,
//! but costs the same frames, syncs and wake-ups on every replica. PostgreSQL's [`commit_delay` and
//! `commit_siblings`](https://www.postgresql.org/docs/current/runtime-config-wal.html) use the same
//! idea (ADR 34).

use std::time::Duration;

/// Maximum delay. The runtime's timers have a resolution of one millisecond.
pub(super) const LINGER_MAX: Duration = Duration::from_millis(1);
/// For entries with fewer commands the delay costs more than it saves.
const COMMANDS_MIN: usize = 8;
/// After a delay in which too few commands arrived, this many entries are written without a delay.
const PAUSE_ENTRIES: u32 = 64;

/// Decides how long to wait for more commands.
#[derive(Debug, Default)]
pub(super) struct LingerPolicy {
    /// Entries until the next delay.
    pause: u32,
}

impl LingerPolicy {
    /// Number of commands to wait for, or `None` if a delay is not worth it. It is three quarters
    /// of the active clients: those with a new reply and those in the queue. An entry that was
    /// faster than the maximum delay is followed by the next one at once.
    pub(super) fn batch_to_wait_for(
        &mut self,
        answered: usize,
        waiting: usize,
        took: Duration,
    ) -> Option<usize> {
        if self.pause > 0 {
            self.pause -= 1;
            return None;
        }
        let wanted = (answered + waiting) * 3 / 4;
        let is_crowd = answered >= COMMANDS_MIN && took >= LINGER_MAX;
        (is_crowd && waiting < wanted).then_some(wanted)
    }

    /// Records whether enough commands arrived.
    pub(super) fn record_outcome(&mut self, came: bool) {
        if !came {
            self.pause = PAUSE_ENTRIES;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_millis(2);

    /// Average number of commands per entry. Each client sends its next command half a millisecond
    /// after a reply, and an entry takes two milliseconds.
    fn per_entry(clients: usize) -> usize {
        let mut linger = LingerPolicy::default();
        let mut commands = 1;
        let (entries, mut sum) = (100, 0);
        for _ in 0..entries {
            sum += commands;
            // The clients of the entry before this one have sent their next commands.
            let mut waiting = clients - commands;
            let wanted = linger.batch_to_wait_for(commands, waiting, LONG);
            if let Some(wanted) = wanted {
                assert!(wanted <= clients, "more than there are");
                linger.record_outcome(true);
                waiting = wanted;
            }
            commands = waiting.max(1);
        }
        sum / entries
    }

    #[test]
    fn batches_include_most_busy_clients() {
        for clients in [16, 64, 256] {
            assert!(per_entry(clients) >= clients * 2 / 3, "{clients} clients");
        }
    }

    #[test]
    fn linger_is_skipped_for_few_commands_fast_entries_or_a_long_queue() {
        let mut linger = LingerPolicy::default();
        let after = |linger: &mut LingerPolicy, answered, waiting, took| {
            linger.batch_to_wait_for(answered, waiting, took).is_some()
        };
        assert!(!after(&mut linger, COMMANDS_MIN - 1, 0, LONG));
        assert!(!after(&mut linger, 32, 0, LINGER_MAX / 2));
        assert!(!after(&mut linger, 8, 24, LONG));
        assert!(after(&mut linger, 32, 32, LONG));
    }

    #[test]
    fn linger_backs_off_after_a_fruitless_wait() {
        let mut linger = LingerPolicy::default();
        let mut waits = 0;
        for _ in 0..10 * (PAUSE_ENTRIES + 1) {
            if linger.batch_to_wait_for(32, 0, LONG).is_some() {
                waits += 1;
                linger.record_outcome(false);
            }
        }
        assert_eq!(waits, 10);
    }
}
