//! Snapshots of directory trees, and their digests (ADR 93).
//!
//! A snapshot consists of *frozen* inodes. They have numbers of their own, never change, and answer
//! the same queries as other inodes. The directory whose tree was recorded lists its snapshots in a
//! *catalog*, which clients see as the hidden directory `.snapshots`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::hex::{from_hex, to_hex};
use crate::tree::TreeSums;
use crate::{InodeId, Name, Time};

/// The name under which a directory with snapshots shows them. Listings leave it out.
pub const CATALOG_NAME: &str = ".snapshots";
/// Most snapshots that clients make of one directory. Operators and schedules have as many more.
pub const SNAPSHOTS_MAX: usize = 1024;
/// Most snapshots in a *chain*: consecutive ones that share their unchanged directories (ADR 113).
/// A frozen directory reserves an inode number for each position of its chain.
pub const CHAIN_LENGTH: u64 = 256;
/// An unfinished snapshot that its client does not renew may be removed after this time.
pub const RECORDING_MS: u64 = 15_000;
/// Most inodes or entries in one request or reply about snapshots.
pub const FROZEN_BATCH_MAX: usize = 1024;
/// The shortest period of a schedule, in milliseconds.
pub const SCHEDULE_MS_MIN: u64 = 1_000;
/// The number of its latest snapshots that a directory remembers, also after their deletion.
pub const HISTORY_MAX: usize = SNAPSHOTS_MAX;
/// A hold that its mirror neither renews nor releases ends after this time: a week.
pub const HOLD_MS: u64 = 7 * 24 * 3600 * 1000;
/// Most holds on one snapshot by holders of a secret. Identities have as many more.
pub const SNAPSHOT_HOLDS_MAX: usize = 16;
/// Most holds of one identity on all snapshots of a directory.
pub const IDENTITY_HOLDS_MAX: usize = 4;
/// The first 16 bits of the holder of an identity.
const IDENTITY_MARK: u64 = 0xffff;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Dates count from a Thursday.
const DAYS_SINCE_MONDAY: u64 = 3;
/// RFC 3339 has no later year.
const YEAR_9999_MS: u64 = 253_370_764_800_000;

impl Name {
    pub fn is_catalog(&self) -> bool {
        self.as_bytes() == CATALOG_NAME.as_bytes()
    }
}

/// The BLAKE3 hash of a file, or the root of the Merkle tree of a directory. People see 64
/// hexadecimal digits. `docs/design/digest.md` defines it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MerkleDigest(pub [u8; 32]);

/// The text is not a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a digest has 64 hexadecimal digits")]
pub struct NotADigest;

impl MerkleDigest {
    /// Reads a name that stands for a digest. No snapshot has such a name.
    pub fn from_name(name: &Name) -> Option<Self> {
        std::str::from_utf8(name.as_bytes()).ok()?.parse().ok()
    }
}

impl FromStr for MerkleDigest {
    type Err = NotADigest;

    fn from_str(text: &str) -> Result<Self, NotADigest> {
        from_hex(text).map(Self).ok_or(NotADigest)
    }
}

impl fmt::Display for MerkleDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&to_hex(self.0))
    }
}

impl fmt::Debug for MerkleDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// What a client has computed together with a digest, to save later work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DigestDetail {
    #[default]
    None,
    /// For a large file. A file that has grown inherits it before it has a digest.
    Prefix(HashedPrefix),
    Tree(TreeFingerprint),
}

/// The state of a file's digest after its last whole chunk. It resumes there after an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashedPrefix {
    pub bytes: u64,
    pub chain: MerkleDigest,
    /// A short hash of the first chunk with data. Files with the same one may share their prefix.
    pub head: u64,
}

/// Covers what the digest of a directory leaves out. A copy skips trees with equal fingerprints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TreeFingerprint {
    /// A hash of all names, contents, modes, owners, mtimes and extended attributes below it.
    pub entries: [u8; 32],
    /// A hash of the paths and inode numbers of the files with several names. Zero without any.
    pub links: u64,
}

/// Identifies a snapshot and its copies among all clusters and buckets, whatever their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotIdentity {
    /// The date of the original. A cluster that was restored from a backup uses numbers again.
    pub date: Time,
    /// The directory of the original.
    pub tree: InodeId,
    pub root: InodeId,
}

/// What travels with each copy of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotLineage {
    pub identity: SnapshotIdentity,
    /// The newest snapshot that its directory had had before.
    pub parent: Option<SnapshotIdentity>,
    /// Orders snapshots: the date, but later than that of the parent even if a clock went back.
    pub order: Time,
}

/// Keeps a snapshot from being deleted while a mirror sends it, like `zfs hold`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHold {
    pub holder: u64,
    /// The steady time of the catalog's shard at which the hold ends.
    pub until: Time,
}

impl SnapshotHold {
    /// The holder that a shard stores for a request of an identity: a mark, 24 bits for its name,
    /// and 24 bits that the client has chosen. So it cannot end the holds of other clients.
    pub fn holder_for_identity(name: &str, chosen: u64) -> u64 {
        let name = crate::Checksum::of_block(name.as_bytes()).0;
        IDENTITY_MARK << 48 | name >> 40 << 24 | chosen >> 40
    }

    /// A number for the identity that has this hold; `None` for the holder of a secret.
    pub fn identity(&self) -> Option<u64> {
        (self.holder >> 48 == IDENTITY_MARK).then_some(self.holder >> 24)
    }
}

/// Identifies a snapshot in its cluster, for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotId {
    /// The directory whose tree was recorded. Its shard has the catalog.
    pub tree: InodeId,
    /// The frozen copy of that directory. A later snapshot of the tree has a larger number.
    pub root: InodeId,
}

impl SnapshotId {
    /// The counter of its root. The snapshots of a chain have consecutive numbers.
    pub const fn number(self) -> u64 {
        self.root.counter()
    }

    /// This snapshot, and all that may follow it in its chain.
    pub const fn rest_of_chain(self) -> SnapshotRange {
        self.until(self.number() - self.root.chain_position() + CHAIN_LENGTH)
    }

    /// The snapshots from this one up to the number `end`, without that one.
    pub const fn until(self, end: u64) -> SnapshotRange {
        SnapshotRange { first: self, end }
    }
}

/// Consecutive snapshots of one chain. Some may be deleted, and some not taken yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SnapshotRange {
    pub first: SnapshotId,
    /// The number after that of the last one.
    pub end: u64,
}

impl SnapshotRange {
    pub fn contains(self, id: SnapshotId) -> bool {
        id.tree == self.first.tree && (self.first.number()..self.end).contains(&id.number())
    }
}

/// What has made a snapshot. Schedules and mirrors delete only their own snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotOrigin {
    Request,
    Schedule,
    Mirror,
    /// An operator. The shard puts this in the place of `Request`.
    Operator,
    /// A mirror, as the copy that it has received.
    Copy,
    /// The same, but the source could not deliver all files.
    PartialCopy,
}

impl SnapshotOrigin {
    /// Returns true if only operators and servers may record such a snapshot.
    pub const fn is_privileged(self) -> bool {
        match self {
            Self::Schedule | Self::Operator => true,
            Self::Request | Self::Mirror | Self::Copy | Self::PartialCopy => false,
        }
    }

    /// Returns true if only operators and servers may delete such a snapshot.
    pub const fn is_protected(self) -> bool {
        match self {
            Self::Request | Self::Mirror => false,
            Self::Schedule | Self::Operator | Self::Copy | Self::PartialCopy => true,
        }
    }
}

/// Whether clients can see a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotStage {
    /// A client records it. `.snapshots` does not show it.
    Recording {
        /// The steady time of the catalog's shard from which the snapshot may be removed.
        deadline: Time,
    },
    Published,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotInfo {
    pub id: SnapshotId,
    pub name: Name,
    pub origin: SnapshotOrigin,
    pub stage: SnapshotStage,
    /// The date at which its recording began. It has all changes acknowledged before.
    pub created: Time,
    /// The steady time of the catalog's shard at that moment. Ages count from here.
    pub created_steady: Time,
    /// What it contains, without its root. A file counts once for each of its names.
    pub sums: TreeSums,
    /// Its digest, once a client has computed it.
    pub digest: Option<MerkleDigest>,
    /// Its identity and its date, or those of its original.
    pub lineage: SnapshotLineage,
    /// The mirrors that have begun to send it.
    pub holds: Vec<SnapshotHold>,
}

impl SnapshotInfo {
    pub fn is_published(&self) -> bool {
        self.stage == SnapshotStage::Published
    }
}

/// When the collector takes snapshots of a directory, and how many it keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotSchedule {
    /// The time between two snapshots, at least [`SCHEDULE_MS_MIN`].
    pub every_ms: u64,
    /// The number of scheduled snapshots that stay: at least 1, and less than [`SNAPSHOTS_MAX`].
    pub keep: u32,
}

/// For how many of the last hours, days, weeks and months the first snapshot stays. Periods are in
/// UTC, and count only if they have a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPeriods {
    pub hourly: u16,
    pub daily: u16,
    pub weekly: u16,
    pub monthly: u16,
}

impl KeptPeriods {
    /// Takes the dates of snapshots in the order of their arrival. Returns the positions of those
    /// that stand for a period. Weeks begin on Monday.
    pub fn select_firsts(self, dates: &[Time]) -> BTreeSet<usize> {
        let hour_of: fn(Time) -> u64 = |date| date.0 / HOUR_MS;
        let rules = [
            (self.hourly, hour_of),
            (self.daily, |date| date.0 / DAY_MS),
            (self.weekly, |date| {
                (date.0 / DAY_MS + DAYS_SINCE_MONDAY) / 7
            }),
            (self.monthly, month_of),
        ];
        let mut kept = BTreeSet::new();
        for (count, period_of) in rules {
            let mut firsts = BTreeMap::new();
            for (position, date) in dates.iter().enumerate() {
                firsts.entry(period_of(*date)).or_insert(position);
            }
            kept.extend(firsts.into_values().rev().take(count.into()));
        }
        kept
    }
}

/// The year and month of a date, such as 202701.
fn month_of(date: Time) -> u64 {
    let time = UNIX_EPOCH + Duration::from_millis(date.0.min(YEAR_9999_MS));
    let text = humantime::format_rfc3339_seconds(time).to_string();
    let digits = text.chars().filter_map(|it| it.to_digit(10)).take(6);
    digits.fold(0, |month, digit| 10 * month + u64::from(digit))
}

/// A schedule, and the older snapshots that it keeps beside its newest ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThinnedSchedule {
    pub schedule: SnapshotSchedule,
    pub periods: KeptPeriods,
}

impl ThinnedSchedule {
    /// Returns true if its period is long enough, and a catalog has room for all that it keeps.
    pub fn is_valid(&self) -> bool {
        let KeptPeriods {
            hourly,
            daily,
            weekly,
            monthly,
        } = self.periods;
        let older: u64 = [hourly, daily, weekly, monthly].map(u64::from).iter().sum();
        let SnapshotSchedule { every_ms, keep } = self.schedule;
        every_ms >= SCHEDULE_MS_MIN && keep > 0 && older + u64::from(keep) < SNAPSHOTS_MAX as u64
    }
}

impl From<SnapshotSchedule> for ThinnedSchedule {
    fn from(schedule: SnapshotSchedule) -> Self {
        let periods = KeptPeriods::default();
        Self { schedule, periods }
    }
}

/// The snapshots of one directory.
///
/// **Invariant:** the snapshots are in the order of their ids, and only the last one may be
/// unfinished.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotCatalog {
    /// The oldest one first.
    pub snapshots: Vec<SnapshotInfo>,
    /// The schedule. Subdirectories do not inherit it, because a snapshot includes them.
    pub schedule: Option<SnapshotSchedule>,
    /// The last [`HISTORY_MAX`] published snapshots, deleted or not, in the order of publication.
    pub history: Vec<SnapshotIdentity>,
    /// The published snapshot with the highest order, deleted or not: the parent of the next one.
    pub newest: Option<SnapshotLineage>,
    /// The root of the snapshot that has begun last, deleted or not.
    pub last_root: Option<InodeId>,
}

impl SnapshotCatalog {
    /// The complete snapshots, the oldest one first.
    pub fn published(&self) -> impl DoubleEndedIterator<Item = &SnapshotInfo> {
        self.snapshots.iter().filter(|info| info.is_published())
    }

    /// The complete snapshot with this name, or the oldest one with this digest.
    pub fn find(&self, name: &Name) -> Option<&SnapshotInfo> {
        match MerkleDigest::from_name(name) {
            Some(digest) => self.published().find(|info| info.digest == Some(digest)),
            None => self.published().find(|info| info.name == *name),
        }
    }

    /// Returns true if a snapshot of a range that has begun exists, complete or not. Otherwise none
    /// ever will: a chain goes on only from a snapshot that exists.
    pub fn intersects(&self, range: SnapshotRange) -> bool {
        self.snapshots.iter().any(|info| range.contains(info.id))
    }

    /// Returns true if a client may write to this snapshot: it is unfinished, and a client began
    /// it.
    pub fn is_open_to_clients(&self, id: SnapshotId) -> bool {
        self.snapshots
            .last()
            .is_some_and(|it| it.id == id && !it.is_published() && !it.origin.is_privileged())
    }

    /// Returns true if the snapshot exists, complete or not. Otherwise it never will again.
    pub fn contains(&self, id: SnapshotId) -> bool {
        self.snapshots.iter().any(|info| info.id == id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_the_calendar() {
        // Each day from 2027-12-30 to 2028-03-02, and a date beyond all calendars.
        let days = (21_182..=21_245).map(|day| Time(day * DAY_MS));
        let dates = Vec::from_iter(days.chain([Time(u64::MAX)]));
        let periods = KeptPeriods {
            monthly: 4,
            ..KeptPeriods::default()
        };
        assert_eq!(periods.select_firsts(&dates), [2, 33, 62, 64].into());
    }

    #[test]
    fn digest_round_trips_as_a_name() {
        let digest = MerkleDigest(std::array::from_fn(|at| at as u8 * 7));
        let name = Name::new(digest.to_string()).unwrap();
        assert_eq!(MerkleDigest::from_name(&name), Some(digest));
        for other in ["monday", &"a".repeat(62), &"g".repeat(64)] {
            assert_eq!(other.parse::<MerkleDigest>(), Err(NotADigest));
        }
    }
}
