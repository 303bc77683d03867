//! The log writer's jobs: changes of a group's log, and their completions.

use std::io;
use std::sync::Arc;

use eggs_proto::GroupId;
use openraft::storage::IOFlushed;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::tail::LogTail;
use crate::storage::kv::{Bug, planted};
use crate::types::TypeConfig;

/// An encoded log record: its index, its running hash, and the value to store.
pub(crate) struct LogRecord {
    pub(crate) index: u64,
    pub(crate) hash: u64,
    pub(crate) value: Vec<u8>,
}

pub(crate) enum LogChange {
    Append(Vec<LogRecord>),
    /// Removes all records from this index on.
    Truncate {
        from: u64,
    },
    /// Removes all records up to this index. `value` is the new purge fact, see [`super::keys`].
    Purge {
        upto: u64,
        value: Vec<u8>,
    },
    Vote(Vec<u8>),
    /// Replaces a fact that consensus does not read.
    Fact {
        key: Vec<u8>,
        value: Vec<u8>,
    },
}

/// Whether a change must be synced before it is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    Synced,
    /// Written with the next synced change. If a crash loses it, the old records are only in the
    /// way.
    Lazy,
}

impl LogChange {
    pub(crate) fn durability(&self) -> Durability {
        match self {
            Self::Append(_) | Self::Truncate { .. } => Durability::Synced,
            Self::Vote(_) => match planted(Bug::VoteNotSynced) {
                false => Durability::Synced,
                true => Durability::Lazy,
            },
            Self::Purge { .. } | Self::Fact { .. } => Durability::Lazy,
        }
    }
}

/// How the writer reports that a change is complete.
pub(crate) enum Completion {
    Appended {
        callback: IOFlushed<TypeConfig>,
        tail: Arc<LogTail>,
        last: u64,
        _bytes: OwnedSemaphorePermit,
    },
    Waiting(oneshot::Sender<io::Result<()>>),
    Ignored,
}

impl Completion {
    pub(crate) fn complete(self, result: &Result<(), String>) {
        let result = result.clone().map_err(io::Error::other);
        match self {
            Self::Appended {
                callback,
                tail,
                last,
                _bytes,
            } => {
                if result.is_ok() {
                    tail.set_written(last);
                }
                callback.io_completed(result);
            }
            Self::Waiting(sender) => {
                let _ = sender.send(result); // the group may have stopped meanwhile
            }
            Self::Ignored => {}
        }
    }
}

/// A change and its completion, queued for the writer.
pub(crate) struct WriteJob {
    pub(crate) group: GroupId,
    pub(crate) change: LogChange,
    pub(crate) done: Completion,
}
