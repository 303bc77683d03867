//! What the groups of this process have written and read, for its metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// The counters of all groups of this process.
pub static LOG_COUNTERS: LogCounters = LogCounters {
    entries: AtomicU64::new(0),
    deferred_entries: AtomicU64::new(0),
    commands: AtomicU64::new(0),
    flushes: AtomicU64::new(0),
    scanned_rows: AtomicU64::new(0),
};

/// Numbers since the start of the process.
#[derive(Debug)]
pub struct LogCounters {
    /// Entries with commands that its leaders have proposed.
    pub entries: AtomicU64,
    /// Those of them that only the end of a deferral has caused.
    pub deferred_entries: AtomicU64,
    pub commands: AtomicU64,
    /// Flushes of the log, which all groups share.
    pub flushes: AtomicU64,
    /// Rows of the states that scans and batches of lookups have read. Each scan counts one more.
    pub scanned_rows: AtomicU64,
}

/// Why a leader proposes an entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EntryCause {
    /// A deferred command has waited long enough.
    Timer,
    /// A request waits for it.
    Request,
}

impl LogCounters {
    pub(crate) fn count_entry(&self, cause: EntryCause, commands: usize) {
        let is_deferred = cause == EntryCause::Timer;
        self.entries.fetch_add(1, Ordering::Relaxed);
        self.deferred_entries
            .fetch_add(is_deferred.into(), Ordering::Relaxed);
        self.commands.fetch_add(commands as u64, Ordering::Relaxed);
    }
}
