//! Remembers the directories in which the cluster has recently refused content that the mount had
//! already accepted from a program (ADR 122).
//!
//! Such a refusal reaches the program in `close`, whose result few programs check. So after a
//! refusal, the mount *writes through*: it asks the cluster during each `open` and `write`. A
//! program then gets the current answer of the cluster, and never a remembered one.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::{InodeId, TAIL_BYTES_MAX, errno};

/// A file of this many bytes uses the largest extents. So storing it proves that a refusal has
/// ended, however large the refused file was.
const PROOF_BYTES_MAX: u64 = 32 << 20;
/// Once a refusal is this old, a successful store of any size proves that it has ended.
const PROOF_TIME: Duration = Duration::from_secs(600);
/// The most directories that the mount remembers. Beyond that, it forgets the one with the oldest
/// refusal.
const DIRECTORIES_MAX: usize = 1024;

/// The refusals that a mount expects to meet again. The caller passes the time, from one monotonic
/// clock.
#[derive(Debug, Default)]
pub struct RecentRefusals {
    directories: BTreeMap<InodeId, RefusalMark>,
    /// A refusal that other directories are likely to meet, too.
    everywhere: Option<RefusalMark>,
}

#[derive(Clone, Copy, Debug, Default)]
struct RefusalMark {
    at: Duration,
    /// The refusal counts as ended once the cluster has accepted this many bytes for one file.
    proof_bytes: u64,
}

impl RefusalMark {
    fn renew(&mut self, at: Duration, bytes: u64) {
        (self.at, self.proof_bytes) = (at, self.proof_bytes.max(bytes.min(PROOF_BYTES_MAX)));
    }

    fn has_passed(self, stored_bytes: u64, now: Duration) -> bool {
        stored_bytes >= self.proof_bytes || now >= self.at + PROOF_TIME
    }
}

impl RecentRefusals {
    /// The mount could not store this many bytes of a file in `dir`.
    pub fn on_refusal(&mut self, dir: InodeId, error: i32, mut bytes: u64, now: Duration) {
        if error == errno::ENOSPC {
            bytes = bytes.max(2 * TAIL_BYTES_MAX as u64); // fewer may stay in the metadata
        }
        if [errno::ENOSPC, errno::EIO, errno::ETIMEDOUT].contains(&error) {
            self.everywhere.get_or_insert_default().renew(now, bytes);
        }
        self.directories.entry(dir).or_default().renew(now, bytes);
        if self.directories.len() > DIRECTORIES_MAX
            && let Some((&oldest, _)) = self.directories.iter().min_by_key(|(_, mark)| mark.at)
        {
            self.directories.remove(&oldest);
        }
    }

    /// Returns true if the mount has to write through in this directory.
    pub fn is_expected(&self, dir: InodeId) -> bool {
        self.everywhere.is_some() || self.directories.contains_key(&dir)
    }

    /// The cluster has accepted a write-through to a file in `dir`. `bytes` is how much of that
    /// file it has accepted so far.
    pub fn on_stored(&mut self, dir: InodeId, bytes: u64, now: Duration) {
        self.everywhere.take_if(|mark| mark.has_passed(bytes, now));
        if (self.directories.get(&dir)).is_some_and(|mark| mark.has_passed(bytes, now)) {
            self.directories.remove(&dir);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    const NOW: Duration = Duration::from_secs(5);
    const OTHER: InodeId = InodeId::new(InodeKind::Directory, ShardId(0), 9);

    #[test]
    fn refusal_of_rights_concerns_one_directory() {
        let mut refusals = RecentRefusals::default();
        refusals.on_refusal(InodeId::ROOT, errno::EACCES, 10, NOW);
        assert!(!refusals.is_expected(OTHER));
        refusals.on_stored(OTHER, 10, NOW);
        assert!(refusals.is_expected(InodeId::ROOT));
        refusals.on_stored(InodeId::ROOT, 10, NOW);
        assert!(!refusals.is_expected(InodeId::ROOT));
    }

    #[test]
    fn lack_of_space_lasts_until_blocks_are_stored_or_time_has_passed() {
        for (bytes, now) in [(1 << 20, NOW), (1, NOW + PROOF_TIME)] {
            let mut refusals = RecentRefusals::default();
            refusals.on_refusal(InodeId::ROOT, errno::ENOSPC, 20_000, NOW);
            refusals.on_stored(OTHER, TAIL_BYTES_MAX as u64, NOW);
            assert!(refusals.is_expected(OTHER));
            refusals.on_stored(OTHER, bytes, now);
            assert!(!refusals.is_expected(OTHER) && refusals.is_expected(InodeId::ROOT));
        }
    }
}
