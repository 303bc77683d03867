//! The rows of advisory locks.

use eggs_machine::Fault;

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{LockBucket, NameLock};

impl StateReader<'_> {
    /// The locks of a row. Some may have expired.
    pub(crate) fn locks(self, bucket: u16) -> Result<Vec<NameLock>, Fault> {
        let row = self.get(keys::LOCKS, &keys::lock_bucket(bucket))?;
        Ok(row.map_or_else(Vec::new, |LockBucket(locks)| locks))
    }
}

impl ShardState<'_> {
    /// Replaces the locks of a row.
    pub(crate) fn put_locks(&mut self, bucket: u16, locks: Vec<NameLock>) {
        let key = keys::lock_bucket(bucket);
        if locks.is_empty() {
            self.store.delete(keys::LOCKS, &key);
        } else {
            self.put(keys::LOCKS, &key, &LockBucket(locks));
        }
    }
}
