//! The records of last use (ADR 133).

use eggs_machine::{Fault, Stored};
use eggs_proto::InodeId;
use eggs_proto::last_use::{UseRecord, whole_shard};
use serde::{Deserialize, Serialize};

use super::{ShardState, StateReader};
use crate::keys;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredUse(UseRecord);

impl Stored for StoredUse {
    const WHAT: &'static str = "uses";
}

impl StateReader<'_> {
    pub(crate) fn use_record(self, subject: InodeId) -> Result<Option<UseRecord>, Fault> {
        let stored = self.get(keys::USES, &keys::inode(subject))?;
        Ok(stored.map(|StoredUse(record)| record))
    }

    /// Returns true if the subject may have a record here.
    pub(crate) fn has_subject(self, subject: InodeId) -> Result<bool, Fault> {
        let inode = subject.catalog_owner().unwrap_or(subject);
        Ok(subject == whole_shard(self.shard) || self.inode(inode)?.is_some())
    }
}

impl ShardState<'_> {
    pub(crate) fn put_use_record(&mut self, subject: InodeId, record: UseRecord) {
        self.put(keys::USES, &keys::inode(subject), &StoredUse(record));
    }

    /// Removes the records of an inode that is being removed.
    pub(super) fn remove_use_records(&mut self, inode: InodeId) -> Result<(), Fault> {
        let tree = inode.is_directory().then(|| inode.to_catalog());
        for subject in tree.into_iter().chain([inode]) {
            if self.read().use_record(subject)?.is_some() {
                self.store.delete(keys::USES, &keys::inode(subject));
            }
        }
        Ok(())
    }
}
