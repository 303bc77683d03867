//! The rows of advisory locks. Files share [`BUCKETS`] rows.

use eggs_machine::Fault;
use eggs_proto::shard::{LockRange, LockSpace};
use eggs_proto::{InodeId, Refusal, Time};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{ClientLocks, LockBucket};
use crate::result::OpResult;

/// Part of the stored format.
const BUCKETS: u64 = 4096;

fn key_of(file: InodeId) -> [u8; 2] {
    keys::lock_bucket((file.counter() % BUCKETS) as u16)
}

impl StateReader<'_> {
    /// The locks in the row of a file. Some may be of other files, or may have expired.
    pub(crate) fn locks(self, file: InodeId) -> Result<Vec<ClientLocks>, Fault> {
        let row = self.get(keys::LOCKS, &key_of(file))?;
        Ok(row.map_or_else(Vec::new, |LockBucket(locks)| locks))
    }

    /// Refuses to collect a file that a mount has open. The collector tries again later.
    pub(crate) fn check_closed(self, file: InodeId, now: Time) -> OpResult<()> {
        let mut row = self.locks(file)?.into_iter();
        let is_open = row.any(|held| {
            let mut spaces = held.ranges.iter().map(|range| range.space);
            held.file == file && now < held.deadline && spaces.any(|it| it == LockSpace::Open)
        });
        if is_open {
            return Err(Refusal::Changed.into());
        }
        Ok(())
    }

    /// A lock of another client that conflicts with one of the wanted ones.
    pub(crate) fn lock_conflict(
        self,
        file: InodeId,
        client: u64,
        wanted: &[LockRange],
        now: Time,
    ) -> Result<Option<LockRange>, Fault> {
        let row = self.locks(file)?.into_iter();
        Ok(row
            .filter(|held| held.file == file && held.client != client && now < held.deadline)
            .flat_map(|held| held.ranges)
            .find(|held| wanted.iter().any(|range| range.conflicts_with(held))))
    }
}

impl ShardState<'_> {
    /// Replaces the locks in the row of a file.
    pub(crate) fn put_locks(&mut self, file: InodeId, locks: Vec<ClientLocks>) {
        if locks.is_empty() {
            self.store.delete(keys::LOCKS, &key_of(file));
        } else {
            self.put(keys::LOCKS, &key_of(file), &LockBucket(locks));
        }
    }
}
