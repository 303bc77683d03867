//! In-memory summary of one group's log: its ends, its vote and its newest entries.
//!
//! **Invariant:** entries that are not written yet are in memory, so that they can be read at once.

use std::collections::VecDeque;

use eggs_proto::GroupId;
use parking_lot::{Mutex, MutexGuard};

use super::{RecoveredLog, keys};
use crate::types::{LogEntry, LogId, Vote};

/// Maximum number of entries in memory. They serve followers that are nearly up to date, and the
/// state machine.
const RECENT_ENTRIES_MAX: usize = 64;
/// Maximum size of these entries, in bytes. Unwritten entries stay regardless.
const RECENT_BYTES_MAX: usize = 128 << 10;

/// A log entry in memory.
#[derive(Clone)]
pub(crate) struct RecentEntry {
    pub(crate) entry: LogEntry,
    pub(crate) hash: u64,
    pub(crate) bytes: usize,
}

pub(crate) struct LogEnds {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    /// Hash after the last purged record.
    pub(crate) purged_hash: u64,
    pub(crate) last: Option<LogId>,
    /// Index of the first entry; in an empty log, the index that it would have.
    pub(crate) first: u64,
    /// Hash after the last record.
    pub(crate) hash: u64,
    /// The newest entries, without gaps.
    pub(crate) recent: VecDeque<RecentEntry>,
    recent_bytes: usize,
    /// Index of the first entry that is not written yet.
    unwritten: u64,
}

pub(crate) struct LogTail {
    ends: Mutex<LogEnds>,
}

impl LogTail {
    pub(crate) fn new(group: GroupId, log: &RecoveredLog) -> Self {
        let unwritten = log.last.as_ref().map_or(0, |id| id.index() + 1);
        let first = keys::first_hash(group);
        Self {
            ends: Mutex::new(LogEnds {
                vote: log.vote,
                purged: log.purged,
                purged_hash: log.purged_hash.unwrap_or(first),
                last: log.last,
                first: log.first,
                hash: log.hash.unwrap_or(first),
                recent: VecDeque::new(),
                recent_bytes: 0,
                unwritten,
            }),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, LogEnds> {
        // No code panics while it holds the lock, and each update leaves the value consistent.
        self.ends.lock()
    }

    /// The writer has written everything up to `index`.
    pub(crate) fn set_written(&self, index: u64) {
        let mut ends = self.lock();
        ends.unwritten = ends.unwritten.max(index + 1);
        ends.evict_written();
    }
}

impl LogEnds {
    pub(crate) fn push(&mut self, recent: RecentEntry) {
        if self.last.is_none() {
            self.first = recent.entry.log_id.index();
        }
        self.last = Some(recent.entry.log_id);
        self.hash = recent.hash;
        self.recent_bytes += recent.bytes;
        self.recent.push_back(recent);
    }

    /// Index of the first entry in memory.
    pub(crate) fn recent_from(&self) -> Option<u64> {
        self.recent.front().map(|r| r.entry.log_id.index())
    }

    /// Drops entries from `index` on. The caller sets the new end.
    pub(crate) fn truncate_from(&mut self, index: u64) {
        while let Some(last) = self.recent.back()
            && last.entry.log_id.index() >= index
        {
            self.recent_bytes -= last.bytes;
            self.recent.pop_back();
        }
    }

    /// Drops entries up to `index`.
    pub(crate) fn drop_upto(&mut self, index: u64) {
        while let Some(first) = self.recent.front()
            && first.entry.log_id.index() <= index
        {
            self.recent_bytes -= first.bytes;
            self.recent.pop_front();
        }
    }

    /// The writer has truncated the log: entries from `index` on are unwritten again.
    pub(crate) fn mark_unwritten_from(&mut self, index: u64) {
        self.unwritten = self.unwritten.min(index);
    }

    fn evict_written(&mut self) {
        while let Some(first) = self.recent.front()
            && first.entry.log_id.index() < self.unwritten
            && (self.recent.len() > RECENT_ENTRIES_MAX || self.recent_bytes > RECENT_BYTES_MAX)
        {
            self.recent_bytes -= first.bytes;
            self.recent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(tail: &LogTail, range: std::ops::Range<u64>) {
        for index in range {
            tail.lock().push(RecentEntry {
                entry: LogEntry {
                    log_id: LogId::new_term_index(1, index),
                    payload: openraft::EntryPayload::Blank,
                },
                hash: 0,
                bytes: 10,
            });
        }
    }

    #[test]
    fn unwritten_entries_stay_in_memory_after_truncation() {
        let tail = LogTail::new(GroupId(1), &RecoveredLog::default());
        push(&tail, 0..100);
        tail.set_written(9);
        assert_eq!(tail.lock().recent_from(), Some(10));
        tail.set_written(99);
        assert_eq!(tail.lock().recent_from(), Some(36));
        tail.lock().truncate_from(50);
        tail.lock().mark_unwritten_from(50);
        push(&tail, 50..200);
        tail.set_written(50);
        assert_eq!(tail.lock().recent_from(), Some(51));
    }
}
