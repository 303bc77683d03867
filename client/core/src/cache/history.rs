//! Decides what a full cache admits. As in [LIRS](https://doi.org/10.1145/511399.511340), a piece
//! displaces only one that was not used between its own uses. So a loop evicts nothing.
//!
//! The file `history` is a hash table of recent misses. Damage in it costs only speed.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use eggs_proto::Time;

use super::piece::{PieceRange, read_whole};

/// The table takes this part of the cache: one record for each 16 KiB.
pub(super) const HISTORY_SHARE: u64 = 512;
/// The records in one row of the table.
const WAYS: usize = 8;
/// Any piece may displace one that has not been used for a day.
const IDLE_MS_MAX: u64 = 24 * 3_600_000;
/// Misses of a piece count as one unless so many bytes, or an eighth of the cache, were missed
/// between them. Several workers may read the same file at once.
const DISTANCE_BYTES_MIN: u64 = 64 << 20;

/// The state of the cache at a miss.
pub(super) struct CacheMiss {
    pub(super) now: Time,
    pub(super) last_hit: Time,
    /// The sum of all misses so far.
    pub(super) missed_bytes: u64,
    pub(super) capacity_bytes: u64,
}

impl CacheMiss {
    /// Notes the miss. Returns the time since which a piece must be unused to make room for this
    /// one.
    pub(super) fn record_in(&self, table: &File, piece: &PieceRange) -> io::Result<Time> {
        let (tag, mut row) = (
            piece.key.page_sum(piece.bytes.start, &[]),
            [[[0; 8]; 4]; WAYS],
        );
        let row_bytes = size_of_val(&row) as u64;
        let at = tag % (self.capacity_bytes / HISTORY_SHARE / row_bytes) * row_bytes;
        read_whole(table, row.as_flattened_mut().as_flattened_mut(), at)?;
        let find = |tag: u64| row.iter().position(|record| record[0] == tag.to_le_bytes());
        let [_, missed_then, last, before_last] =
            find(tag).map_or([0; 4], |way| row[way].map(u64::from_le_bytes));
        let idle_since = self.now.0.saturating_sub(IDLE_MS_MAX);
        if last != 0
            && self.missed_bytes.wrapping_sub(missed_then)
                < DISTANCE_BYTES_MIN.min(self.capacity_bytes / 8)
        {
            return Ok(Time(idle_since));
        }
        // A random victim lets some records survive a loop that is longer than the table.
        let way = find(tag)
            .or(find(0))
            .unwrap_or_else(|| rand::random_range(0..WAYS));
        row[way] = [tag, self.missed_bytes, self.now.0, last].map(u64::to_le_bytes);
        table.write_all_at(row.as_flattened().as_flattened(), at)?;
        // In shuffled epochs, only three uses of a piece are sure to enclose a use of each other
        // one. Two are enough to displace what has served readers, and serves no one now.
        let enclosed_since = if self.last_hit.0 < last {
            before_last.max(self.last_hit.0 + 1)
        } else {
            before_last
        };
        Ok(Time(enclosed_since.max(idle_since)))
    }
}
