//! The files of each directory that may have blocks on flash, in the order of their age (ADR 136).
//!
//! A shard has no queues until a collector asks for them, which it does only under a policy `hdd`.
//!
//! **Invariant:** each row of a file is one of its [`flash_rows`]. Once the queues are filled, such
//! a row is absent only if a collector has settled it, and the file has got no block since.
//!
//! **Invariant:** a queue counts as grown from each new row until a collector settles it.

use std::collections::BTreeSet;

use eggs_machine::{Fault, StoredNumber, from_bytes};
use eggs_proto::shard::{QueueSelection, QueuedFile};
use eggs_proto::{FileTime, InodeId, InodeKind, ShardId, Time};

use super::{KeyRange, QueueState, ShardState, StateReader};
use crate::keys::{self, FLASH, flash};
use crate::records::InodeRecord;

/// The places of a file in the queues of its directories.
pub(crate) type FlashRows = BTreeSet<(InodeId, QueuedFile)>;

pub(crate) fn flash_rows(id: InodeId, record: Option<&InodeRecord>) -> FlashRows {
    match record {
        Some(record @ InodeRecord::File(file)) if file.physical_bytes() > 0 => {
            let queued = QueuedFile::of_inode(&record.attributes(id));
            let place = |dir| Some((dir, queued?));
            file.naming_directories().filter_map(place).collect()
        }
        Some(InodeRecord::File(_) | InodeRecord::Directory(_)) | None => FlashRows::new(),
    }
}

impl StateReader<'_> {
    pub(crate) fn flash_queue_state(self) -> Result<QueueState, Fault> {
        Ok(QueueState::of_head(self.store.get(FLASH, flash::HEAD)?))
    }
}

impl ShardState<'_> {
    /// Follows a change of a file's date, size or directories.
    pub(super) fn replace_flash_rows(&mut self, [old, new]: [FlashRows; 2]) -> Result<(), Fault> {
        if old != new && self.read().flash_queue_state()? != QueueState::Absent {
            for &(dir, queued) in old.difference(&new) {
                self.store.delete(FLASH, &flash::queued_file(dir, queued));
            }
            self.put_flash_rows(new.difference(&old));
        }
        Ok(())
    }

    /// Queues a file again that has got a block. Only the collector knows the class of its disk.
    pub(super) fn requeue_file(&mut self, id: InodeId) -> Result<(), Fault> {
        if self.read().flash_queue_state()? != QueueState::Absent {
            self.put_flash_rows(&flash_rows(id, self.read().inode(id)?.as_ref()));
        }
        Ok(())
    }

    fn put_flash_rows<'a>(&mut self, rows: impl IntoIterator<Item = &'a (InodeId, QueuedFile)>) {
        let now = StoredNumber(self.log_time.0);
        for &(dir, queued) in rows {
            self.put(FLASH, &flash::queued_file(dir, queued), &now);
            self.put(FLASH, &flash::directory(QueueSelection::Grown, dir), &now);
        }
    }

    /// Queues up to `count` further files. Returns true if all are queued.
    pub(crate) fn fill_flash_queues(&mut self, count: usize) -> Result<bool, Fault> {
        let from = match self.read().flash_queue_state()? {
            QueueState::Absent => {
                keys::inode(InodeId::new(InodeKind::File, ShardId(0), 0)).to_vec()
            }
            QueueState::Filling(from) => from,
            QueueState::Complete => return Ok(true),
        };
        let range = KeyRange::starting_at(keys::INODES, from);
        let mut files = range.read_rows(self.read().store, count + 1, |key, value| {
            let id = keys::parse_inode(key)?;
            Ok((id, flash_rows(id, Some(&from_bytes(value)?))))
        })?;
        let next = files.split_off(files.len().min(count)).pop();
        self.put_flash_rows(files.iter().flat_map(|(_, rows)| rows));
        let head = next.map_or_else(Vec::new, |(id, _)| keys::inode(id).to_vec());
        self.store.put(FLASH, flash::HEAD, &head);
        Ok(head.is_empty())
    }

    /// Removes a row, unless the shard has written it after the change that the collector has seen.
    pub(crate) fn settle_flash_row(&mut self, row: &[u8], seen: FileTime) -> Result<(), Fault> {
        if let Some(StoredNumber(written)) = self.read().get(FLASH, row)?
            && FileTime::from(Time(written)) <= seen
        {
            self.store.delete(FLASH, row);
        }
        Ok(())
    }
}
