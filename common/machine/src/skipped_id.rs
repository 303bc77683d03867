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
    /// 42 bits, as for inodes.
    Narrow,
    /// 56 bits or more, as for blocks.
    Wide,
}

impl IdSpace {
    const fn ids_per_ms(self) -> u64 {
        match self {
            Self::Narrow => 4,
            Self::Wide => 8192,
        }
    }
}

/// Returns the id that belongs to a date, if the date is plausible and the id exceeds `next`.
pub fn dated_id(next: u64, space: IdSpace, date: Time) -> Option<u64> {
    let ms = Some(date.ms_since(ORIGIN)).filter(|ms| *ms < SPAN_MS)?;
    Some(ms * space.ids_per_ms()).filter(|id| *id > next)
}

/// Returns the id with which a group goes on whose counter says `next`.
pub fn skipped_id(next: u64, space: IdSpace, date: Time) -> u64 {
    // If this clock or an earlier one is wrong, two restores still get different gaps.
    let gap = GAP + date.0.wrapping_mul(space.ids_per_ms()) % GAP;
    dated_id(next, space, date).unwrap_or(next.saturating_add(gap))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_restores_of_one_backup_share_no_ids_under_any_clock() {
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
