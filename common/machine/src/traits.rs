//! The contract between a state machine and its driver.

use eggs_proto::Time;

use crate::{Store, StoreRead, Table};

/// A fault of this replica: a failing disk, a damaged value, or a bug. It stops the replica and is
/// never sent to a client as a decision.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("the store failed: {0}")]
    Store(String),
    /// The store has found a wrong checksum in its files.
    #[error("the store is corrupt: {0}")]
    Corrupt(String),
    /// A stored value has a form that this version does not write.
    #[error("stored state is damaged: {0}")]
    Damaged(String),
    /// This version cannot read a log entry or a stored value. Its checksum is right, so a newer
    /// version wrote it.
    #[error(
        "{0} was written by a newer version of EggsFS: install the version that the other processes have"
    )]
    Newer(String),
    /// A committed log entry does not fit the state.
    #[error("a committed entry is damaged: {0}")]
    Entry(String),
}

/// The input of a command besides the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyContext {
    /// The timestamp of this command, for people and for files. It is the date, made unique. It
    /// decreases when a wrong date is corrected.
    pub now: Time,
    /// The date as the leader has read it, for capabilities. Unlike `now`, it does not run ahead in
    /// a group with more than one command per millisecond.
    pub date: Time,
    /// Steady time, for all deadlines and ages. No jump of a clock moves it.
    pub steady: Time,
    /// Log time, for order. It is later than the log time and the timestamp of each earlier
    /// command. It stays in the future after the date was ahead.
    pub log_time: Time,
}

impl ApplyContext {
    /// A context in which all clocks show the same time, for tests.
    pub const fn at(now: Time) -> Self {
        Self {
            now,
            date: now,
            steady: now,
            log_time: now,
        }
    }
}

/// The decision on a command. It is replicated and remembered for retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command's changes stay.
    Accepted(Vec<u8>),
    /// A deterministic "no". The command's changes are undone.
    Refused(Vec<u8>),
}

/// A replicated state machine.
///
/// **Invariant:** `apply` depends only on the store's content, the context and the command. It uses
/// no clock, no randomness, no order of hash maps, and no memory in `self`.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies one command. Must not panic, whatever the bytes are.
    fn apply(
        &self,
        store: &mut dyn Store,
        context: ApplyContext,
        command: &[u8],
    ) -> Result<Outcome, Fault>;

    /// Returns true if the group contains no user data, so that a backup may be restored into it.
    /// By default, restores are refused.
    fn is_empty(&self, _store: &dyn StoreRead) -> Result<bool, Fault> {
        Ok(false)
    }

    /// Skips all ids that a lost state may have given out until `now`. The group goes on from a
    /// backup, or from a replica that may lag. Deterministic like `apply`.
    fn skip_ids(&self, _store: &mut dyn Store, _now: Time) -> Result<(), Fault> {
        Ok(())
    }

    /// Converts one row of a backup into rows of the group, and passes them to `put`. Deterministic
    /// like `apply`.
    fn restore_row(
        &self,
        _now: Time,
        row: RestoredRow<'_>,
        put: &mut PutRow<'_>,
    ) -> Result<(), Fault> {
        put(row.table, row.key, row.value);
        Ok(())
    }
}

/// Receives the rows that a restore creates.
pub type PutRow<'a> = dyn FnMut(Table, &[u8], &[u8]) + 'a;

#[derive(Clone, Copy, Debug)]
pub struct RestoredRow<'a> {
    pub table: Table,
    pub key: &'a [u8],
    pub value: &'a [u8],
}
