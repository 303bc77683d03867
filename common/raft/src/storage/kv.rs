//! The key-value store of logs and states: RocksDB, or an in-memory store that simulates crashes
//! for `tests/crash`.

#[cfg(not(feature = "sim"))]
pub(crate) use rocksdb::{
    ColumnFamily, CompactOptions, DB, Direction, Error, FlushOptions, IteratorMode, ReadOptions,
    SnapshotWithThreadMode, WriteBatch, WriteOptions,
};

#[cfg(feature = "sim")]
pub(crate) use crate::sim::store::{
    ColumnFamily, CompactOptions, DB, Direction, Error, FlushOptions, IteratorMode, ReadOptions,
    SnapshotWithThreadMode, WriteBatch, WriteOptions,
};

/// True if the store has detected corruption.
#[cfg(not(feature = "sim"))]
pub(crate) fn is_corruption(cause: &Error) -> bool {
    cause.kind() == rocksdb::ErrorKind::Corruption
}

/// The in-memory store never detects corruption.
#[cfg(feature = "sim")]
pub(crate) fn is_corruption(_cause: &Error) -> bool {
    false
}

/// True if a scan has given up at a run of deleted rows.
#[cfg(not(feature = "sim"))]
pub(crate) fn is_incomplete(cause: &Error) -> bool {
    cause.kind() == rocksdb::ErrorKind::Incomplete
}

/// The in-memory store keeps no deleted rows.
#[cfg(feature = "sim")]
pub(crate) fn is_incomplete(_cause: &Error) -> bool {
    false
}

/// A deliberate bug. `tests/crash` and `chaos/harness` must detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The log acknowledges writes before the sync.
    AcknowledgedBeforeSync,
    /// The log acknowledges a vote before the sync.
    VoteNotSynced,
    /// The log is purged before the state is flushed.
    PurgedBeforeFlush,
    /// A flush omits applied rows that are still in the write buffer.
    FlushedWithoutPending,
    /// Recovery accepts a record with a wrong running hash.
    WrongHashAccepted,
    /// Recovery accepts a log that ends before its durable mark.
    LostTailAccepted,
    /// Recovery does not compare the hash of the last batch with the mark.
    OtherTailAccepted,
    /// A replica appends entries although its state was deleted.
    ReclaimedTakesEntries,
    /// A leader serves reads without a valid lease.
    LeaseIgnored,
    /// A follower serves reads without a read index.
    ReadIndexIgnored,
    /// The members of a quiesced group wait for a successor that never takes over.
    SuccessorAwaited,
}

/// True if the bug is planted. Always false in a server.
#[cfg(not(any(feature = "sim", feature = "bugs")))]
pub(crate) const fn planted(_bug: Bug) -> bool {
    false
}

#[cfg(feature = "sim")]
pub(crate) use crate::sim::planted;

#[cfg(all(feature = "bugs", not(feature = "sim")))]
pub(crate) use crate::bugs::planted;
