//! The old versions of a directory in the order of their removal (ADR 132).
//!
//! Most directories have few old versions, and no queues. The collector asks for them when one has
//! many. They end with its last old version.
//!
//! **Invariant:** each row of a queue matches an old version. Each old version before the key in
//! the head of its directory has a row.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::shard::{OldVersion, VersionKey, VersionQueue};

use super::{KeyRange, ShardState, StateReader};
use crate::keys;
use crate::records::{InodeRecord, VersionRecord};

/// How far queues are filled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueueState {
    Absent,
    /// The records from this key on may lack their rows.
    Filling(Vec<u8>),
    Complete,
}

impl QueueState {
    /// Reads the row that has the key of the next record to be queued.
    pub(super) fn of_head(head: Option<Vec<u8>>) -> Self {
        match head {
            None => Self::Absent,
            Some(from) if from.is_empty() => Self::Complete,
            Some(from) => Self::Filling(from),
        }
    }
}

/// The key of an old version in its queue.
pub(crate) fn queue_row_of(dir: InodeId, version: &OldVersion) -> Vec<u8> {
    keys::queue_row(dir, VersionQueue::place_of(version), Some(&version.key))
}

impl StateReader<'_> {
    pub(crate) fn queue_state(self, dir: InodeId) -> Result<QueueState, Fault> {
        let head = self.store.get(keys::NAMES, &keys::queue_head(dir))?;
        Ok(QueueState::of_head(head))
    }

    /// The old version that has exactly this row in a queue.
    pub(crate) fn queued_version(self, row: &[u8]) -> Result<Option<OldVersion>, Fault> {
        let Some((dir, Some(key))) = keys::parse_queue_row(row) else {
            return Ok(None);
        };
        let version = self.version(dir, &key)?.map(|it| it.describe(key));
        Ok(version.filter(|version| queue_row_of(dir, version) == row))
    }

    /// Returns true if the queues of a directory need this row or head.
    pub(super) fn needs_queue_row(self, row: &[u8]) -> Result<bool, Fault> {
        Ok(match keys::parse_queue_row(row) {
            None => false,
            Some((dir, _)) if self.queue_state(dir)? == QueueState::Absent => false,
            Some((_, Some(_))) => self.queued_version(row)?.is_some(),
            Some((dir, None)) => matches!(self.inode(dir)?, Some(InodeRecord::Directory(_))),
        })
    }

    /// Returns true if an old version must have its row by now.
    pub(crate) fn is_queued(self, dir: InodeId, key: &VersionKey) -> Result<bool, Fault> {
        Ok(match self.queue_state(dir)? {
            QueueState::Absent => false,
            QueueState::Filling(from) => keys::version(dir, key) < from,
            QueueState::Complete => true,
        })
    }
}

impl ShardState<'_> {
    /// Follows the change of an old version, after which its directory has `left` of them.
    pub(super) fn requeue_version(
        &mut self,
        dir: InodeId,
        key: &VersionKey,
        sides: [Option<VersionRecord>; 2],
        left: u64,
    ) -> Result<(), Fault> {
        if self.read().queue_state(dir)? == QueueState::Absent {
            return Ok(());
        }
        let [old, new] = sides.map(|side| Some(queue_row_of(dir, &side?.describe(key.clone()))));
        if let Some(old) = old.filter(|old| Some(old) != new.as_ref()) {
            self.store.delete(keys::NAMES, &old);
        }
        match new {
            Some(new) => self.store.put(keys::NAMES, &new, &[]),
            None if left == 0 => self.store.delete(keys::NAMES, &keys::queue_head(dir)),
            None => {}
        }
        Ok(())
    }

    /// Queues up to `count` further old versions. Returns true if all are queued.
    pub(crate) fn fill_queues(&mut self, dir: InodeId, count: usize) -> Result<bool, Fault> {
        let from = match self.read().queue_state(dir)? {
            QueueState::Absent => keys::inode(dir).to_vec(),
            QueueState::Filling(from) => from,
            QueueState::Complete => return Ok(true),
        };
        let range = KeyRange::with_prefix(keys::VERSIONS, &keys::inode(dir), from);
        let mut versions = range.read_rows(self.read().store, count + 1, |key, value| {
            Ok(from_bytes::<VersionRecord>(value)?.describe(keys::parse_version(key)?.1))
        })?;
        let next = versions.split_off(versions.len().min(count)).pop();
        for version in &versions {
            self.store
                .put(keys::NAMES, &queue_row_of(dir, version), &[]);
        }
        let head = next.map_or_else(Vec::new, |next| keys::version(dir, &next.key));
        self.store.put(keys::NAMES, &keys::queue_head(dir), &head);
        Ok(head.is_empty())
    }
}
