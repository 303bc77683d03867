//! Direct writes to derived data. Only fixes use them.

use eggs_machine::Fault;
use eggs_proto::{DiskId, InodeId, Time};

use super::ShardState;
use crate::keys;
use crate::records::{BlockCount, InodeRecord};

impl ShardState<'_> {
    /// Removes a placeholder without a lock. The counts do not include it.
    pub(crate) fn drop_placeholder(&mut self, key: &[u8]) {
        self.store.delete(keys::DENTRIES, key);
    }

    pub(crate) fn set_disk_index(&mut self, disk_id: DiskId, file: InodeId, blocks: u64) {
        let key = keys::disk_file(disk_id, file);
        match blocks {
            0 => self.store.delete(keys::DISK_FILES, &key),
            blocks => self.put(keys::DISK_FILES, &key, &BlockCount(blocks)),
        }
    }

    /// Corrects one entry in the index of deadlines.
    pub(crate) fn rewrite_deadline(&mut self, deadline: Time, file: InodeId) -> Result<(), Fault> {
        let known = match self.read().inode(file)? {
            Some(InodeRecord::File(record)) => record.deadline(),
            Some(InodeRecord::Directory(_)) | None => None,
        };
        let key = keys::transient(deadline, file);
        if known == Some(deadline) {
            self.store.put(keys::TRANSIENTS, &key, &[]);
        } else {
            self.store.delete(keys::TRANSIENTS, &key);
        }
        Ok(())
    }
}
