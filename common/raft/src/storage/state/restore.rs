//! Restores an empty group from a backup. The rows go through the log, so all replicas end up
//! equal.
//!
//! A row in the state records the progress, so checkpoints contain it. During the restore, commands
//! have no effect and reads fail.
//!
//! **Invariant:** only an empty group is restored.
//! **Invariant:** each part is applied once and in order, even if it is sent repeatedly.

use eggs_machine::{
    Fault, RestoredRow, StateMachine, StoreRead as _, Stored, Table, from_bytes, to_bytes,
};
use eggs_proto::Time;
use eggs_proto::image::for_each_row;
use eggs_proto::meta::RestoreState;
use serde::{Deserialize, Serialize};

use super::GroupView;
use super::machine::GroupMachine;
use super::view::group_key;
use crate::storage::kv::WriteBatch;
use crate::storage::system_entry::SystemEntry;

/// Key of the progress record. Every group has this table.
const RECORD: (Table, &[u8]) = (Table(0), b"restore");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RestoreRecord {
    Under { restore: u64, next: u32 },
    Done { restore: u64 },
}

impl Stored for RestoreRecord {
    const WHAT: &'static str = "restore";
}

impl RestoreRecord {
    pub(crate) const fn is_under_way(self) -> bool {
        match self {
            Self::Under { .. } => true,
            Self::Done { .. } => false,
        }
    }

    const fn state(self) -> RestoreState {
        match self {
            Self::Under { restore, next } => RestoreState::Under { restore, next },
            Self::Done { restore } => RestoreState::Done { restore },
        }
    }
}

pub(crate) fn read_record(view: &GroupView<'_>) -> Result<Option<RestoreRecord>, Fault> {
    let bytes = view.get(RECORD.0, RECORD.1)?;
    bytes.map(|bytes| from_bytes(&bytes)).transpose()
}

pub(crate) fn restore_state(
    view: &GroupView<'_>,
    machine: &dyn StateMachine,
) -> Result<RestoreState, Fault> {
    match read_record(view)? {
        Some(record) => Ok(record.state()),
        None if machine.is_empty(view)? => Ok(RestoreState::Empty),
        None => Ok(RestoreState::InUse),
    }
}

impl GroupMachine {
    /// Executes a system entry and adds its changes to the batch.
    pub(super) fn apply_restore(
        &self,
        batch: &mut WriteBatch,
        system: &SystemEntry,
    ) -> Result<RestoreState, Fault> {
        let view = GroupView::newest(&self.state, self.group);
        let known = restore_state(&view, self.machine.as_ref())?;
        let expects = |restore, next| known == RestoreState::Under { restore, next };
        let may_begin = matches!(known, RestoreState::Empty | RestoreState::Under { .. });
        let record = match *system {
            SystemEntry::RestoreBegin { restore } if may_begin => {
                self.state.clear_group(batch, self.group)?;
                RestoreRecord::Under { restore, next: 0 }
            }
            SystemEntry::RestorePart {
                restore,
                sequence,
                now,
                ref chunk,
            } if expects(restore, sequence) => {
                let mut rows = WriteBatch::default();
                if !self.put_chunk(&mut rows, now, chunk)? {
                    return Ok(RestoreState::Unreadable);
                }
                *batch = rows;
                let next = sequence.saturating_add(1);
                RestoreRecord::Under { restore, next }
            }
            SystemEntry::RestoreEnd { restore, parts } if expects(restore, parts) => {
                RestoreRecord::Done { restore }
            }
            SystemEntry::RestoreBegin { .. }
            | SystemEntry::RestorePart { .. }
            | SystemEntry::RestoreEnd { .. }
            | SystemEntry::SkipIds { .. }
            | SystemEntry::Digest { .. } => return Ok(known),
        };
        self.put_row(batch, RECORD.0, RECORD.1, &to_bytes(&record))?;
        Ok(record.state())
    }

    fn put_row(
        &self,
        batch: &mut WriteBatch,
        table: Table,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let family = self.state.family(table)?;
        batch.put_cf(family, group_key(self.group, key), value);
        Ok(())
    }

    /// Adds the rows of a part. Returns false if this program does not know their format.
    fn put_chunk(&self, batch: &mut WriteBatch, now: Time, chunk: &[u8]) -> Result<bool, Fault> {
        let mut outcome = Ok(true);
        let whole = for_each_row(chunk, |table, key, value| {
            let table = Table(table);
            if self.state.family(table).is_err() {
                outcome = Ok(false);
            }
            let is_record = (table, key) == RECORD; // the record of an earlier restore
            if matches!(outcome, Ok(true)) && !is_record {
                let row = RestoredRow { table, key, value };
                let mut put = |table: Table, key: &[u8], value: &[u8]| {
                    if let Err(fault) = self.put_row(batch, table, key, value) {
                        outcome = Err(fault);
                    }
                };
                if self.machine.restore_row(now, row, &mut put).is_err() {
                    outcome = Ok(false); // another version of the program wrote this value
                }
            }
        });
        Ok(outcome? && whole)
    }
}
