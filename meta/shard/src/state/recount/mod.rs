//! Recounts a shard, a directory or a file while it changes. One recount runs at a time.
//!
//! A recount takes many requests. Its state holds the sums so far and the position that it has
//! reached. Each change before that position updates the sums as well. So the result is exact and
//! replaces the stored counts.
//!
//! **Invariant:** the sums are those of all records up to the current position.

mod directory;
mod file;
mod shard;

use eggs_machine::{Fault, Stored};
use eggs_proto::{BlockId, InodeId};
use serde::{Deserialize, Serialize};

use super::ShardState;
use crate::records::InodeRecord;

pub(crate) use directory::{
    CountChange, CountedEntry, CountedNames, DirectoryPart, DirectoryRecount, NameChange,
};
pub(crate) use file::FileRecount;
#[cfg(test)]
pub(crate) use shard::RecountPosition;
pub(crate) use shard::ShardRecount;

/// A running recount, stored with the counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunningRecount {
    Shard(ShardRecount),
    /// One directory with its dentries, old versions and child records.
    Directory(DirectoryRecount),
    File(FileRecount),
}

impl Stored for RunningRecount {
    const WHAT: &'static str = "recount";
}

impl RunningRecount {
    /// The inode that is being recounted, or `None` for the whole shard.
    const fn inode(&self) -> Option<InodeId> {
        match self {
            Self::Shard(_) => None,
            Self::Directory(directory) => Some(directory.dir()),
            Self::File(file) => Some(file.file()),
        }
    }

    pub(super) fn inode_changed(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        new: Option<&InodeRecord>,
    ) {
        match self {
            Self::Shard(shard) => shard.inode_changed(id, old, new),
            Self::Directory(_) | Self::File(_) => {}
        }
    }

    pub(super) fn garbage_changed(&mut self, block: BlockId, weight: CountChange) {
        match self {
            Self::Shard(shard) => shard.garbage_changed(block, weight),
            Self::Directory(_) | Self::File(_) => {}
        }
    }
}

impl ShardState<'_> {
    /// Returns true if the running recount is for another inode. `None` stands for the whole shard.
    pub(crate) fn is_recounting_other(&self, inode: Option<InodeId>) -> bool {
        self.recount
            .as_ref()
            .is_some_and(|recount| recount.inode() != inode)
    }

    /// Counts up to `records` more records. Returns true at the end, when the stored counts are
    /// corrected.
    pub(crate) fn continue_recount(&mut self, records: usize) -> Result<bool, Fault> {
        let Some(mut recount) = self.recount.take() else {
            return Ok(true);
        };
        let finished = match &mut recount {
            RunningRecount::Shard(shard) => self.continue_shard(shard, records)?,
            RunningRecount::Directory(directory) => self.continue_directory(directory, records)?,
            RunningRecount::File(file) => self.continue_file(file, records)?,
        };
        self.recount = (!finished).then_some(recount);
        Ok(finished)
    }
}

#[cfg(test)]
mod tests;
