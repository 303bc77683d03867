//! Statistics of a collection pass.

use std::ops::AddAssign;
use std::time::Duration;

use eggs_proto::trouble::RepairWait;

/// Statistics of a pass or a part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PassStats {
    /// Number of destroyed transient files.
    pub files: u64,
    /// Number of drafts that were published or set aside.
    pub drafts: u64,
    /// Number of collected old versions.
    pub versions: u64,
    pub directories: u64,
    /// Number of requests that released a part of a snapshot.
    pub releases: u64,
    /// Number of unfinished snapshots that were removed after their deadline.
    pub expired_snapshots: u64,
    pub blocks: u64,
    pub bytes: u64,
    /// Blocks that could not be erased, because their disk did not answer or refused.
    pub blocks_left: u64,
    /// Removed directories that are not empty yet.
    pub waiting: u64,
    /// Number of failed requests and shards.
    pub failures: u64,
    /// Description of the first failure.
    pub failure: Option<String>,
}

impl PassStats {
    /// Returns true if the pass collected anything.
    pub const fn is_productive(&self) -> bool {
        let snapshots = self.releases + self.expired_snapshots;
        self.files + self.drafts + self.versions + self.directories + self.blocks + snapshots > 0
    }

    pub fn record_failure(&mut self, failure: impl ToString) {
        self.failures += 1;
        self.failure.get_or_insert_with(|| failure.to_string());
    }
}

impl AddAssign for PassStats {
    fn add_assign(&mut self, other: Self) {
        self.files += other.files;
        self.drafts += other.drafts;
        self.versions += other.versions;
        self.directories += other.directories;
        self.releases += other.releases;
        self.expired_snapshots += other.expired_snapshots;
        self.blocks += other.blocks;
        self.bytes += other.bytes;
        self.blocks_left += other.blocks_left;
        self.waiting += other.waiting;
        self.failures += other.failures;
        self.failure = self.failure.take().or(other.failure);
    }
}

/// Most intervals until the next attempt if all blocks wait for space or for other blocks.
const REST_INTERVALS: u32 = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairStats {
    /// Files that had missing blocks, or blocks on lost disks, before the pass.
    pub files: u64,
    pub blocks: u64,
    pub bytes: u64,
    /// Blocks that wait for space, or for unreachable blocks of their extent.
    pub waiting: u64,
    /// Why they wait, or why the pass has held back.
    pub wait: Option<RepairWait>,
    /// Extents with too few blocks left.
    pub beyond: u64,
    /// Whether the pass ended early, because other disks are lost by now.
    pub unfinished: bool,
    pub failures: u64,
    /// Description of the first failure.
    pub failure: Option<String>,
}

impl RepairStats {
    pub(crate) fn record_failure(&mut self, failure: impl ToString) {
        self.failures += 1;
        self.failure.get_or_insert_with(|| failure.to_string());
    }

    pub(crate) fn record_wait(&mut self, blocks: u64, why: RepairWait) {
        self.waiting += blocks;
        self.wait.get_or_insert(why);
    }

    /// The pause after the pass. While all lost blocks wait for space or other blocks, it is twice
    /// the `last` one. So a short fault delays repair only for a short time.
    pub fn next_pause(&self, interval: Duration, last: Duration) -> Duration {
        if self.unfinished {
            Duration::ZERO
        } else if self.blocks == 0 && self.waiting + self.failures > 0 {
            (2 * last).clamp(interval, interval * REST_INTERVALS)
        } else {
            interval
        }
    }
}

impl AddAssign for RepairStats {
    fn add_assign(&mut self, other: Self) {
        self.files += other.files;
        self.blocks += other.blocks;
        self.bytes += other.bytes;
        self.waiting += other.waiting;
        self.wait = self.wait.or(other.wait);
        self.beyond += other.beyond;
        self.unfinished |= other.unfinished;
        self.failures += other.failures;
        self.failure = self.failure.take().or(other.failure);
    }
}

/// Statistics of verifying blocks, in the scrub or after reports of damage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubStats {
    pub blocks: u64,
    pub bytes: u64,
    pub damaged: u64,
    pub repaired: RepairStats,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_of_repair_grows_with_the_fault() {
        let (mut stats, seconds) = (RepairStats::default(), Duration::from_secs);
        assert_eq!(stats.next_pause(seconds(15), seconds(60)), seconds(15));
        stats.record_failure("the disk is full");
        let pause = |last| stats.next_pause(seconds(15), seconds(last)).as_secs();
        assert_eq!([0, 15, 30, 120].map(pause), [15, 30, 60, 120]);
    }
}
