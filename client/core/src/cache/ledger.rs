//! The file `ledger` counts the space of all pieces. A process locks it while it changes any.
//!
//! It has an XXH64, and then the counts in postcard. The checksum also covers the id of this boot,
//! so that the first writer after a power cut counts anew.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

/// The bit in the mode of a pinned piece.
pub(super) const PIN_BIT: u32 = 0o100;
const BUCKETS: usize = 256;
const LEDGER_BYTES_MAX: usize = 8192;

static BOOT: LazyLock<u64> = LazyLock::new(|| {
    xxh64(
        &std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default(),
        0,
    )
});

/// The space of some pieces on the disk, in bytes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct UsedSpace {
    pub(super) all: u64,
    pub(super) pinned: u64,
}

impl UsedSpace {
    pub(super) fn of_piece(file: &Metadata) -> Self {
        // Some file systems allocate only when they write back.
        let all = if file.blocks() > 1 {
            file.blocks() * 512
        } else {
            file.len()
        };
        Self {
            all,
            pinned: if file.mode() & PIN_BIT == 0 { 0 } else { all },
        }
    }

    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            all: self.all.saturating_add(other.all),
            pinned: self.pinned.saturating_add(other.pinned),
        }
    }

    pub(super) const fn minus(self, other: Self) -> Self {
        Self {
            all: self.all.saturating_sub(other.all),
            pinned: self.pinned.saturating_sub(other.pinned),
        }
    }
}

/// Each scan of a bucket corrects its count, which a killed process may have left wrong.
#[derive(Serialize, Deserialize)]
pub(super) struct CacheLedger {
    pub(super) missed_bytes: u64,
    buckets: Vec<UsedSpace>,
}

impl CacheLedger {
    pub(super) fn empty() -> Self {
        Self {
            missed_bytes: 0,
            buckets: vec![UsedSpace::default(); BUCKETS],
        }
    }

    /// Returns `None` if the counts are missing, damaged or outdated.
    pub(super) fn read_from(file: &File) -> Option<Self> {
        let mut bytes = [0; LEDGER_BYTES_MAX];
        let _the_rest_stays_zero = file.read_at(&mut bytes, 0).ok()?;
        let (sum, counts) = bytes.split_first_chunk()?;
        let (ledger, rest) = postcard::take_from_bytes::<Self>(counts).ok()?;
        let is_intact = xxh64(&counts[..counts.len() - rest.len()], *BOOT).to_le_bytes() == *sum;
        (is_intact && ledger.buckets.len() == BUCKETS).then_some(ledger)
    }

    pub(super) fn write_to(&self, file: &File) -> io::Result<()> {
        let counts = eggs_proto::encode(self);
        file.write_all_at(
            &[&xxh64(&counts, *BOOT).to_le_bytes()[..], &counts].concat(),
            0,
        )
    }

    pub(super) fn update_bucket(
        &mut self,
        bucket: u8,
        change: impl FnOnce(UsedSpace) -> UsedSpace,
    ) {
        self.buckets[usize::from(bucket)] = change(self.buckets[usize::from(bucket)]);
    }

    pub(super) fn total(&self) -> UsedSpace {
        self.buckets
            .iter()
            .copied()
            .fold(UsedSpace::default(), UsedSpace::plus)
    }
}
