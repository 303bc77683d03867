//! Replaces a group's state by a checkpoint. A crash only delays the installation.
//!
//! 1. The complete checkpoint is a synced file.
//! 2. Write and flush a note with the file's name.
//! 3. Delete the group's rows and write those of the checkpoint.
//! 4. Write the applied index, remove the note, and flush.
//! 5. Delete the file.
//!
//! A node that finds the note at its start continues with step 3.

use std::fs;
use std::path::PathBuf;

use crate::storage::kv::{Direction, IteratorMode, WriteBatch};
use eggs_machine::{Fault, Table};
use eggs_proto::GroupId;
use serde::{Deserialize, Serialize};

use super::checkpoint::{ChunkReader, ChunkWriter, RowChunk, StagedFile, for_each};
use super::db::{AppliedState, INSTALLING, RECLAIMED, StateDb};
use super::view::{GroupView, group_end, group_key, store_fault};
use crate::storage::codec;

#[derive(Serialize, Deserialize)]
struct InstallNote {
    file: String,
    last: Vec<u8>,
    members: Vec<u8>,
}

impl StateDb {
    /// Installs a staged checkpoint; blocks until it is durable.
    pub(crate) fn install_checkpoint(
        &self,
        group: GroupId,
        staged: &StagedFile,
        applied: &AppliedState,
    ) -> Result<(), Fault> {
        self.record_install(group, staged, applied)?;
        self.replace_rows(group, staged, applied)
    }

    /// Step 2: records durably that the rows of the group are being replaced.
    pub(crate) fn record_install(
        &self,
        group: GroupId,
        staged: &StagedFile,
        applied: &AppliedState,
    ) -> Result<(), Fault> {
        let Some(last) = &applied.last else {
            return Err(Fault::Damaged("a checkpoint has no last entry".into()));
        };
        let file = staged.path.file_name().and_then(|name| name.to_str());
        let note = InstallNote {
            file: file.unwrap_or_default().to_owned(),
            last: codec::encode_log_id(last),
            members: codec::encode_membership(&applied.members),
        };
        let note = postcard::to_vec(&note).expect("a note always encodes");
        let mut batch = WriteBatch::default();
        batch.put_cf(self.raft_family()?, group_key(group, INSTALLING), note);
        self.write_batch(batch)?;
        self.flush_blocking()
    }

    /// Completes the installations that a crash has interrupted, and removes all staged files.
    pub(crate) fn finish_installs(&self) -> Result<(), Fault> {
        for (group, note) in self.pending_installs()? {
            let note: InstallNote = postcard::from_bytes(&note)
                .map_err(|cause| Fault::Damaged(format!("install note of {group}: {cause}")))?;
            let bad = |cause: codec::Undecodable| Fault::Damaged(cause.to_string());
            let applied = AppliedState {
                last: Some(codec::decode_log_id(&note.last).map_err(bad)?),
                members: codec::decode_membership(&note.members).map_err(bad)?,
                reclaimed: false,
            };
            let staged = StagedFile {
                path: self.staging.join(&note.file),
            };
            tracing::info!(%group, "continues to install a checkpoint after a crash");
            self.replace_rows(group, &staged, &applied)?;
        }
        for entry in fs::read_dir(&self.staging).map_err(io_fault)? {
            fs::remove_file(entry.map_err(io_fault)?.path()).map_err(io_fault)?;
        }
        Ok(())
    }

    fn pending_installs(&self) -> Result<Vec<(GroupId, Vec<u8>)>, Fault> {
        let mut notes = Vec::new();
        let mode = IteratorMode::From(&[], Direction::Forward);
        for item in self.db.iterator_cf(self.raft_family()?, mode) {
            let (key, value) = item.map_err(store_fault)?;
            if let Some((group, tag)) = key.split_first_chunk::<2>()
                && tag == INSTALLING
            {
                notes.push((GroupId(u16::from_be_bytes(*group)), value.into_vec()));
            }
        }
        Ok(notes)
    }

    fn replace_rows(
        &self,
        group: GroupId,
        staged: &StagedFile,
        applied: &AppliedState,
    ) -> Result<(), Fault> {
        let mut batch = WriteBatch::default();
        self.clear_group(&mut batch, group)?;
        self.write_around(group, batch)?;
        let mut reader = ChunkReader::open(&staged.path).map_err(io_fault)?;
        while let Some(chunk) = reader.next_chunk().map_err(io_fault)? {
            let mut batch = WriteBatch::default();
            let mut unknown = false;
            let whole = for_each(&chunk, |table, key, value| {
                match self.family(Table(table)) {
                    Ok(family) => batch.put_cf(family, group_key(group, key), value),
                    Err(_) => unknown = true,
                }
            });
            if unknown {
                return Err(Fault::Newer("the checkpoint of the leader".into()));
            }
            if !whole {
                return Err(Fault::Damaged("a checkpoint is cut off".into()));
            }
            self.write_around(group, batch)?;
        }
        let mut batch = WriteBatch::default();
        if let Some(last) = &applied.last {
            self.put_applied(&mut batch, group, last)?;
        }
        self.put_members(&mut batch, group, &applied.members)?;
        for tag in [INSTALLING, RECLAIMED] {
            batch.delete_cf(self.raft_family()?, group_key(group, tag));
        }
        self.write_around(group, batch)?;
        self.flush_blocking()?;
        eggs_durable::ignore_missing(fs::remove_file(&staged.path)).map_err(io_fault)
    }

    /// Adds the deletion of all rows of a group to a batch.
    pub(super) fn clear_group(&self, batch: &mut WriteBatch, group: GroupId) -> Result<(), Fault> {
        for table in self.tables() {
            let family = self.family(table)?;
            batch.delete_range_cf(family, group.0.to_be_bytes(), group_end(group)?);
        }
        Ok(())
    }

    /// Writes the current state of a group to a file of chunks; blocks.
    pub(crate) fn stage_checkpoint(
        &self,
        group: GroupId,
        path: PathBuf,
    ) -> Result<StagedFile, Fault> {
        let mut file = ChunkWriter::create(path).map_err(io_fault)?;
        let mut written = Ok(());
        self.stream_checkpoint(&GroupView::capture(self, group), &mut |chunk| {
            written = file.write_chunk(&chunk);
            written.is_ok()
        })?;
        written.and_then(|()| file.finish()).map_err(io_fault)
    }

    /// Passes a snapshot of a group to `send`, chunk by chunk; blocks. `send` returns false to
    /// stop.
    pub(crate) fn stream_checkpoint(
        &self,
        view: &GroupView<'_>,
        send: &mut dyn FnMut(bytes::Bytes) -> bool,
    ) -> Result<(), Fault> {
        let mut chunk = RowChunk::default();
        let mut going = true;
        for table in self.tables() {
            view.for_each_row(table, &mut |key, value| {
                chunk.push_row(table.0, key, value);
                if chunk.is_full() {
                    going = send(chunk.take_bytes());
                }
                going
            })?;
            if !going {
                return Ok(());
            }
        }
        if !chunk.is_empty() {
            send(chunk.take_bytes());
        }
        Ok(())
    }
}

fn io_fault(cause: std::io::Error) -> Fault {
    Fault::Store(cause.to_string())
}
