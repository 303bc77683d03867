//! Derives the space level of a disk and of a group. Pure.

use eggs_proto::registry::SpaceLevel;

/// The reserve, and the threshold for a low disk, are at most one eighth of the disk.
const RESERVE_DIVISOR: u64 = 8;
/// A disk is low with less than one fiftieth of its space, within the limits below.
const LOW_DIVISOR: u64 = 50;
const LOW_BYTES_MIN: u64 = 64 << 20;
const LOW_BYTES_MAX: u64 = 256 << 20;
const CRITICAL_DIVISOR: u64 = 32;
const CRITICAL_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskSpace {
    pub(crate) available_bytes: u64,
    pub(crate) capacity_bytes: u64,
    /// Size of the reserve file, in bytes. It does not count as available. 0 if it was deleted.
    pub(crate) reserved_bytes: u64,
}

impl DiskSpace {
    /// Available bytes, including the reserve.
    pub(crate) fn room_bytes(&self) -> u64 {
        self.available_bytes.saturating_add(self.reserved_bytes)
    }
}

/// What to do with the reserve file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReserveAction {
    Keep,
    /// Create it with this many bytes.
    Make(u64),
    /// Delete it.
    GiveBack,
}

/// Thresholds of one disk, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpaceThresholds {
    /// Size of the reserve file.
    reserve: u64,
    /// The disk is low with less than this, not counting the reserve.
    low: u64,
    /// The disk is critical with less than this, including the reserve. The reserve is deleted when
    /// the available space falls below this value.
    critical: u64,
}

impl SpaceThresholds {
    pub(crate) fn for_capacity(capacity_bytes: u64, reserve_bytes: u64) -> Self {
        let allowance = capacity_bytes / RESERVE_DIVISOR;
        Self {
            reserve: reserve_bytes.min(allowance),
            low: (capacity_bytes / LOW_DIVISOR)
                .clamp(LOW_BYTES_MIN, LOW_BYTES_MAX)
                .min(allowance),
            critical: (capacity_bytes / CRITICAL_DIVISOR).min(CRITICAL_BYTES_MAX),
        }
    }

    /// The level of a disk whose level was `before`. To return to ample, a disk needs a little more
    /// space than when it became low (hysteresis).
    pub(crate) fn next_level(&self, before: SpaceLevel, disk: &DiskSpace) -> SpaceLevel {
        let low = self.reserve.saturating_add(self.low);
        let line = match before {
            SpaceLevel::Ample => low,
            SpaceLevel::Low | SpaceLevel::Critical => low.saturating_add(self.low / 4),
        };
        let room = disk.room_bytes();
        if room < self.critical {
            SpaceLevel::Critical
        } else if room < line {
            SpaceLevel::Low
        } else {
            SpaceLevel::Ample
        }
    }

    /// What to do with the reserve. It is created only if the disk stays ample.
    pub(crate) fn reserve_action(&self, disk: &DiskSpace) -> ReserveAction {
        let low = self.reserve.saturating_add(self.low);
        if disk.reserved_bytes > 0 {
            let needed = disk.available_bytes < self.critical;
            return if needed {
                ReserveAction::GiveBack
            } else {
                ReserveAction::Keep
            };
        }
        if self.reserve > 0 && disk.available_bytes >= low.saturating_add(self.low / 4) {
            ReserveAction::Make(self.reserve)
        } else {
            ReserveAction::Keep
        }
    }
}

/// The level of the best majority of the voters.
pub(crate) fn majority_level(voters: impl Iterator<Item = SpaceLevel>) -> SpaceLevel {
    let mut levels: Vec<_> = voters.collect();
    levels.sort_unstable();
    levels.get(levels.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use SpaceLevel::{Ample, Critical, Low};

    use super::*;

    const MIB: u64 = 1 << 20;

    fn disk(available: u64, reserved: u64) -> DiskSpace {
        DiskSpace {
            available_bytes: available * MIB,
            capacity_bytes: 10_000 * MIB,
            reserved_bytes: reserved * MIB,
        }
    }

    /// 200 MiB of 10,000 are low.
    fn thresholds() -> SpaceThresholds {
        SpaceThresholds::for_capacity(10_000 * MIB, 50 * MIB)
    }

    #[test]
    fn level_follows_a_filling_and_emptying_disk() {
        let mut level = Ample;
        let mut seen = Vec::new();
        for (available, reserved) in [
            (300, 50),
            (200, 50),
            (199, 50),
            (16, 50),
            (15, 0),
            (17, 0),
            (250, 0),
            (299, 0),
            (300, 0),
            (250, 50),
            (200, 50),
        ] {
            level = thresholds().next_level(level, &disk(available, reserved));
            seen.push(level);
        }
        assert_eq!(
            seen,
            [
                Ample, Ample, Low, Low, Critical, Low, Low, Low, Ample, Ample, Ample
            ]
        );
    }

    #[test]
    fn reserve_is_freed_last_and_recreated_only_with_ample_space() {
        let what = |available, reserved| thresholds().reserve_action(&disk(available, reserved));
        assert_eq!(what(300, 50), ReserveAction::Keep);
        assert_eq!(what(16, 50), ReserveAction::Keep);
        assert_eq!(what(15, 50), ReserveAction::GiveBack);
        assert_eq!(what(299, 0), ReserveAction::Keep);
        assert_eq!(what(300, 0), ReserveAction::Make(50 * MIB));
        // Creating or deleting the reserve does not change the level.
        for available in 0..400 {
            if what(available, 0) == ReserveAction::Make(50 * MIB) {
                let after = disk(available - 50, 50);
                assert_eq!(thresholds().next_level(Ample, &after), Ample);
                assert_eq!(thresholds().reserve_action(&after), ReserveAction::Keep);
            }
            if what(available, 50) == ReserveAction::GiveBack {
                assert_eq!(what(available + 50, 0), ReserveAction::Keep);
            }
        }
    }

    #[test]
    fn a_small_disk_is_not_all_reserve() {
        for capacity in [0, 1, 64, 256, 1024] {
            let thresholds = SpaceThresholds::for_capacity(capacity * MIB, 64 * MIB);
            let empty = DiskSpace {
                available_bytes: capacity * MIB,
                capacity_bytes: capacity * MIB,
                reserved_bytes: 0,
            };
            assert_eq!(thresholds.next_level(Low, &empty), Ample, "{capacity}");
        }
    }

    #[test]
    fn group_level_is_that_of_its_majority() {
        let of = |levels: &[SpaceLevel]| majority_level(levels.iter().copied());
        assert_eq!(of(&[]), Ample);
        assert_eq!(of(&[Low]), Low);
        assert_eq!(of(&[Low, Ample]), Low);
        assert_eq!(of(&[Critical, Ample, Ample]), Ample);
        assert_eq!(of(&[Critical, Ample, Low]), Low);
        assert_eq!(of(&[Low, Ample, Low, Ample]), Low);
        assert_eq!(of(&[Low, Ample, Low, Ample, Ample]), Ample);
    }
}
