//! Recounts the extents and references of a file, or its blocks on one disk.

use std::ops::ControlFlow;

use eggs_machine::{Fault, from_bytes};
use eggs_proto::{DiskId, InodeId};
use serde::{Deserialize, Serialize};

use super::{CountChange, RunningRecount};
use crate::keys;
use crate::records::{ExtentRecord, FileContent, FileLifecycle, InodeRecord};
use crate::state::{KeyRange, ShardState, disks, visit_range};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecount {
    file: InodeId,
    /// The disk whose index entry is recounted; `None` for the file's own counts.
    disk_id: Option<DiskId>,
    /// The offset of the last extent counted.
    after: Option<u64>,
    physical_bytes: u64,
    pending: u32,
    blocks: u64,
}

impl FileRecount {
    pub(super) const fn file(&self) -> InodeId {
        self.file
    }

    fn count_extent(&mut self, record: &ExtentRecord, weight: CountChange) {
        let extent = &record.extent;
        let sum = |sum: u64, part: u64| match weight {
            CountChange::More => sum.wrapping_add(part),
            CountChange::Less => sum.wrapping_sub(part),
        };
        self.physical_bytes = sum(self.physical_bytes, extent.physical_bytes());
        let on_disk = disks(extent).filter(|on| Some(*on) == self.disk_id);
        self.blocks = sum(self.blocks, on_disk.count() as u64);
        if !extent.is_certified() {
            let sign = i32::from(weight == CountChange::More) * 2 - 1;
            self.pending = self.pending.wrapping_add_signed(sign);
        }
    }
}

impl ShardState<'_> {
    pub(crate) fn begin_recount_of_file(&mut self, file: InodeId, disk_id: Option<DiskId>) {
        self.recount = Some(RunningRecount::File(FileRecount {
            file,
            disk_id,
            after: None,
            physical_bytes: 0,
            pending: 0,
            blocks: 0,
        }));
    }

    /// Passes the change of an extent to the running recount.
    pub(in crate::state) fn recount_extent(
        &mut self,
        file: InodeId,
        old: Option<&ExtentRecord>,
        new: Option<&ExtentRecord>,
    ) {
        let Some(RunningRecount::File(recount)) = &mut self.recount else {
            return;
        };
        for (record, weight) in [(old, CountChange::Less), (new, CountChange::More)] {
            if let Some(record) = record
                && recount.file == file
                && recount
                    .after
                    .is_some_and(|last| record.extent.offset <= last)
            {
                recount.count_extent(record, weight);
            }
        }
    }

    pub(super) fn continue_file(
        &mut self,
        recount: &mut FileRecount,
        records: usize,
    ) -> Result<bool, Fault> {
        let prefix = keys::inode(recount.file);
        let from = match recount.after {
            None => prefix.to_vec(),
            Some(last) => keys::after(&keys::extent(recount.file, last)),
        };
        let (mut left, mut more) = (records, false);
        let range = KeyRange::with_prefix(keys::EXTENTS, &prefix, from);
        visit_range(self.store, &range, |key, value| {
            if left == 0 {
                more = true;
                return Ok::<_, Fault>(ControlFlow::Break(()));
            }
            left -= 1;
            let (_, offset) = keys::parse_extent(key)?;
            recount.count_extent(&from_bytes(value)?, CountChange::More);
            recount.after = Some(offset);
            Ok(ControlFlow::Continue(()))
        })?;
        if !more {
            self.finish_file(recount)?;
        }
        Ok(!more)
    }

    /// Counts the references of other shards. There are at most `LINKS_MAX`.
    fn count_references(&self, file: InodeId) -> Result<u32, Fault> {
        let range = KeyRange::under(keys::REFERENCES, &keys::inode(file));
        Ok(range
            .read_rows(self.store, usize::MAX, |_, _| Ok(()))?
            .len() as u32)
    }

    fn finish_file(&mut self, recount: &FileRecount) -> Result<(), Fault> {
        let file = recount.file;
        if let Some(disk_id) = recount.disk_id {
            self.set_disk_index(disk_id, file, recount.blocks);
            return Ok(());
        }
        let mut record = match self.read().inode(file)? {
            Some(InodeRecord::File(record)) => record,
            Some(InodeRecord::Directory(_)) | None => return Ok(()), // removed since the start
        };
        if let FileContent::Extents { physical_bytes, .. } = &mut record.content {
            *physical_bytes = recount.physical_bytes;
        }
        if let FileLifecycle::Transient(transient) = &mut record.lifecycle {
            transient.pending_extents = recount.pending;
        }
        if let FileLifecycle::CrossLinked { away, .. } = &mut record.lifecycle {
            *away = self.count_references(file)?;
        }
        let deadline = record.deadline();
        self.put_file(file, record)?;
        match deadline {
            Some(deadline) => self.rewrite_deadline(deadline, file),
            None => Ok(()),
        }
    }
}
