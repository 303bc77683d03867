//! The last use of files: its policy, what a shard keeps of it, and how long a file counts as
//! unused (ADR 133).
//!
//! **Invariant:** in each doubt, a file counts as used. Time is steady time, so neither a wrong
//! date nor an outage adds any.

use serde::{Deserialize, Serialize};

use crate::{Attributes, InodeId, InodeKind, ShardId, Time, encode};

const DAY_MS: u64 = 86_400_000;
/// The part of the fingerprint of a file that stands for its name.
const NAME_BITS: u64 = u32::MAX as u64;
/// The old version of an expired file begins to age only after this time.
pub const EXPIRED_KEPT_MS: u64 = 14 * DAY_MS;
/// Most directories with a policy on use.
pub const TRACKED_TREES_MAX: usize = 1000;
/// Most subjects in one request about uses. All directories of the deepest path fit.
pub const USE_BATCH_MAX: usize = 2 * crate::DEPTH_MAX;

/// Makes the cluster keep the last use of each file below a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsePolicy {
    /// `None` if no file expires.
    pub expiry: Option<UseExpiry>,
}

/// When unused files become old versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseExpiry {
    /// After so many milliseconds without use.
    pub after_ms: u64,
    /// Each directory so many levels below the top is a *data set*, which goes whole or not at all.
    pub depth: Option<u8>,
}

/// A directory with a policy on use. The policy ends at a subdirectory that has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedTree {
    pub dir: InodeId,
    pub policy: UsePolicy,
    /// The date since which the directory has had such a policy without a break.
    pub began: Time,
}

/// How exactly uses are kept, in milliseconds. A shard writes the record of a file once in this
/// time, and in return counts the file as used for that long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UseGrain(u64);

impl UseGrain {
    pub const FINEST: Self = Self(2000);
    pub const DAY: Self = Self(DAY_MS);

    /// A day, unless files expire within eight days.
    pub fn of_policy(policy: UsePolicy) -> Self {
        let wanted = policy.expiry.map_or(DAY_MS, |expiry| expiry.after_ms / 8);
        Self::from_ms(wanted)
    }

    /// The finest grain that any tree needs; `None` without a tree.
    pub fn of_cluster(trees: &[TrackedTree]) -> Option<Self> {
        trees.iter().map(|it| Self::of_policy(it.policy)).min()
    }

    /// The nearest valid grain.
    pub fn from_ms(ms: u64) -> Self {
        Self(ms.clamp(Self::FINEST.0, DAY_MS))
    }

    pub const fn ms(self) -> u64 {
        self.0
    }

    /// A client reports a file again after this time: an hour, if the grain is a day.
    pub const fn repeat_ms(self) -> u64 {
        self.0 / 24
    }

    /// Until when a file counts as used after a record was written at `steady`.
    pub const fn cover_from(self, steady: Time) -> Time {
        steady.plus_ms(self.0.saturating_add(self.repeat_ms()))
    }
}

/// What a shard keeps about one *subject*:
///
/// | subject | its record holds for |
/// |---|---|
/// | a file | that file |
/// | a directory | the files directly in it |
/// | [`InodeId::to_catalog`] of a directory | the whole tree of that directory |
/// | [`whole_shard`] | all records of that shard |
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseRecord {
    /// The date of the last use, for people.
    pub date: Time,
    /// The subject counts as used until this steady time.
    pub until: Time,
    /// What the collector has seen of the subject. If it sees another one, the subject is new.
    pub fingerprint: UseFingerprint,
    /// Whether the collector has begun to remove this data set.
    pub is_expiring: bool,
}

impl UseRecord {
    /// Returns true if a use at this date and steady time adds nothing to the record.
    pub const fn covers(&self, date: Time, steady: Time, grain: UseGrain) -> bool {
        date.0 / DAY_MS == self.date.0 / DAY_MS
            && date.0.abs_diff(self.date.0) < grain.0
            && steady.plus_ms(grain.repeat_ms()).0 <= self.until.0
    }
}

/// The subject that stands for a whole shard. No file has this number.
pub const fn whole_shard(shard: ShardId) -> InodeId {
    InodeId::new(InodeKind::File, shard, 0)
}

/// A hash of those facts about a subject whose change counts as its arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseFingerprint(pub u64);

impl UseFingerprint {
    pub fn of_facts(facts: &impl Serialize) -> Self {
        Self(xxhash_rust::xxh64::xxh64(&encode(facts), 0))
    }

    /// That of a file, whose name was made at `named`. The high half changes with a write, and the
    /// low one with a rename or an undelete. All names of a file share one record, so the low half
    /// is 0 if it has several.
    pub fn of_file(file: &Attributes, named: Time) -> Self {
        let name = (file.links <= 1).then(|| Self::of_facts(&named).0 | 1);
        Self(Self::of_facts(&file.content()).0 & !NAME_BITS | name.unwrap_or(0) & NAME_BITS)
    }

    /// Returns true if a subject with this fingerprint has only lost names to become `seen`.
    pub const fn continues_as(self, seen: Self) -> bool {
        self.0 == seen.0 || self.0 == seen.0 & !NAME_BITS
    }
}

/// The last use of a file or of a whole tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastUse {
    /// The date, for people. It may be up to a grain too early.
    pub date: Time,
    /// For how many milliseconds it has certainly been unused.
    pub unused_ms: u64,
}

impl LastUse {
    /// That of nothing.
    pub const NEVER: Self = Self {
        date: Time(0),
        unused_ms: u64::MAX,
    };

    /// A use at this date, whose steady time is not known.
    pub const fn recent(date: Time) -> Self {
        Self { date, unused_ms: 0 }
    }

    /// What a record says at a steady time of its shard.
    pub const fn of_record(record: &UseRecord, steady: Time) -> Self {
        Self {
            date: record.date,
            unused_ms: steady.ms_since(record.until),
        }
    }

    /// The later of two uses.
    #[must_use]
    pub fn or_later(self, other: Self) -> Self {
        Self {
            date: self.date.max(other.date),
            unused_ms: self.unused_ms.min(other.unused_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert, proptest};

    use super::*;

    proptest! {
        /// The client reports a use once in a while, and the shard drops what its record covers.
        /// Whatever the date does meanwhile, the file never looks unused for longer than it was.
        #[test]
        fn no_use_is_lost_to_the_grain_or_to_a_wrong_date(
            grain in 0..2 * DAY_MS,
            steps in proptest::collection::vec((0..2_000u64, 0..3 * DAY_MS, 0..4u8), 1..200),
        ) {
            let grain = UseGrain::from_ms(grain);
            let written = |date, steady| UseRecord {
                date,
                until: grain.cover_from(steady),
                fingerprint: UseFingerprint(0),
                is_expiring: false,
            };
            let (mut steady, mut date, mut reported) = (Time(0), Time(DAY_MS), Time(0));
            let mut record = written(date, steady);
            for (pause, wrong_date, clock) in steps {
                let pause = pause * grain.ms() / 10_000;
                steady = steady.plus_ms(pause);
                date = match clock {
                    0 => Time(wrong_date),
                    1 => date,
                    _ => date.plus_ms(pause),
                };
                if steady.ms_since(reported) >= grain.repeat_ms() {
                    reported = steady;
                    if !record.covers(date, steady, grain) {
                        record = written(date, steady);
                    }
                }
                prop_assert!(LastUse::of_record(&record, steady).unused_ms == 0);
            }
        }
    }

    #[test]
    fn record_is_written_once_on_each_day() {
        let record = UseRecord {
            date: Time(DAY_MS),
            until: UseGrain::DAY.cover_from(Time(0)),
            fingerprint: UseFingerprint(0),
            is_expiring: false,
        };
        let covers = |later| record.covers(Time(DAY_MS + later), Time(later), UseGrain::DAY);
        assert_eq!([0, DAY_MS - 1, DAY_MS].map(covers), [true, true, false]);
    }
}
