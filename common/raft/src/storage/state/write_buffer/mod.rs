//! Changes of applied entries that are not in the store yet.
//!
//! Most entries write the same few rows: the applied index, the log time, counters, and the
//! directory in use. RocksDB's memtable would keep every version until the flush, and each write
//! searches it. The buffer keeps only the newest version, and writes the rows of many entries
//! together (ADR 31).
//!
//! **Invariant:** the store with the buffer on top is the state after the last entry. The store
//! alone is the state after an earlier one. A crash loses the buffer, but the log still has its
//! entries: a flush writes the buffer first, and only flushed entries are purged.
//! **Invariant:** any other write to the group's rows first writes out the buffer.

use eggs_machine::Changes;

use crate::types::LogId;

/// Maximum number of buffered entries per group. A replica applies them again after a crash. Each
/// further entry saves less than the one before.
const ENTRIES_MAX: usize = 64;
/// Maximum size of the buffered changes per group, in bytes. A process has hundreds of groups.
const BYTES_MAX: usize = 64 << 10;
/// An entry with more changes than this, in bytes, is written at once. Large entries share few rows
/// with the next one.
const ENTRY_BYTES_MAX: usize = 4 << 10;

/// Buffered rows of a group, and the last entry that changed them.
#[derive(Clone, Default)]
pub(super) struct WriteBuffer {
    pub(super) changes: Changes,
    /// `None` if the buffer is empty.
    pub(super) applied: Option<LogId>,
    entries: usize,
    bytes: usize,
}

impl WriteBuffer {
    /// Adds the changes of one entry. Returns true if the buffer must be written.
    pub(super) fn add_changes(&mut self, changes: Changes, applied: LogId) -> bool {
        let sizes = changes
            .iter()
            .map(|(_, key, value)| key.len() + value.map_or(0, <[u8]>::len));
        let size: usize = sizes.sum();
        // Each read would have to check a deleted range.
        let drops = changes.dropped_spans().next().is_some();
        self.bytes += size;
        self.entries += 1;
        self.changes.merge(changes);
        self.applied = Some(applied);
        drops || size >= ENTRY_BYTES_MAX || self.entries >= ENTRIES_MAX || self.bytes >= BYTES_MAX
    }
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests;
