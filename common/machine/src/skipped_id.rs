//! The next id of a group whose state went back in time.
//!
//! The lost state has given out further ids, which disks and caches still know. A fixed gap is not
//! enough, because an operator may restore one backup twice. So the counter jumps to a value that
//! grows with the date, faster than any group gives out ids.

use eggs_proto::Time;

/// The beginning of 2025.
const ORIGIN: Time = Time(1_735_689_600_000);
/// The dates of 17 years fill half of the ids.
const SPAN_MS: u64 = 1 << 39;
/// The gap if the date is of no use. No group gives out as many ids between two backups.
const GAP: u64 = 1 << 32;

/// How many ids of a kind there are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdSpace {
    /// 43 bits, as for inodes.
    Narrow,
    /// 56 bits or more, as for blocks.
    Wide,
}

/// Returns the id with which a group goes on whose counter says `next`.
pub fn skipped_id(next: u64, space: IdSpace, date: Time) -> u64 {
    let ids_per_ms = match space {
        IdSpace::Narrow => 8,
        IdSpace::Wide => 8192,
    };
    let ms = date.ms_since(ORIGIN);
    if ms < SPAN_MS && ms * ids_per_ms > next {
        return ms * ids_per_ms;
    }
    // This clock or an earlier one is wrong. Two restores still get different gaps.
    next.saturating_add(GAP + date.0.wrapping_mul(ids_per_ms) % GAP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_restores_of_one_backup_share_no_ids_whatever_the_clock_says() {
        let today = ORIGIN.plus_ms(1 << 36);
        let restored = skipped_id(5, IdSpace::Narrow, today) + 1000;
        for next in [0, 5, restored] {
            for date in [
                Time(0),
                today,
                today.plus_ms(1 << 20),
                today.plus_ms(1 << 42),
            ] {
                let [first, second] =
                    [0, 60_000].map(|ms| skipped_id(next, IdSpace::Narrow, date.plus_ms(ms)));
                assert!(first.min(second) > next + 100_000, "{next} {date}");
                assert!(first.abs_diff(second) > 100_000, "{next} {date}");
                assert!(first.max(second) < 1 << 42, "{next} {date}");
            }
        }
    }
}
