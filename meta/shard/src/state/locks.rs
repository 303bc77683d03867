//! The rows of advisory locks. Files share [`BUCKETS`] rows.

use eggs_machine::Fault;
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use eggs_proto::{InodeId, Refusal, Time};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{ClientLocks, FileLineage, InodeRecord, LockBucket};
use crate::result::OpResult;

/// Part of the stored format.
const BUCKETS: u64 = 4096;

fn key_of(file: InodeId) -> [u8; 2] {
    keys::lock_bucket((file.counter() % BUCKETS) as u16)
}

/// Clients draw their numbers at random, so none has this one.
const NO_CLIENT: u64 = 0;

impl StateReader<'_> {
    /// The locks in the row of a file. Some may be of other files, or may have expired.
    pub(crate) fn locks(self, file: InodeId) -> Result<Vec<ClientLocks>, Fault> {
        let row = self.get(keys::LOCKS, &key_of(file))?;
        Ok(row.map_or_else(Vec::new, |LockBucket(locks)| locks))
    }

    /// Refuses to collect a file or an old version that a mount has open. The collector tries
    /// again later.
    pub(crate) fn check_closed(self, inode: InodeId, now: Time) -> OpResult<()> {
        let any_version = LockRange::whole(LockSpace::Open, LockKind::Exclusive);
        let mut wanted = vec![(inode, any_version)];
        if let Some(origin) = self.lineage_of(inode)?.origin {
            let is_first = self.lineage_of(origin)?.first == Some(inode);
            let version = LockRange::open_version(if is_first { origin } else { inode });
            wanted.push((
                origin,
                LockRange {
                    kind: LockKind::Exclusive,
                    ..version
                },
            ));
        }
        for (file, range) in wanted {
            if self
                .lock_conflict(file, NO_CLIENT, &[range], now)?
                .is_some()
            {
                return Err(Refusal::Changed.into());
            }
        }
        Ok(())
    }

    /// Returns true if a client relies on the present content of a file.
    pub(crate) fn has_shared_turn(self, file: InodeId, now: Time) -> Result<bool, Fault> {
        let any = LockRange::whole(LockSpace::Turn, LockKind::Exclusive);
        let held = self.lock_conflict(file, NO_CLIENT, &[any], now)?;
        Ok(held.is_some_and(|held| held.kind == LockKind::Shared))
    }

    fn lineage_of(self, inode: InodeId) -> Result<FileLineage, Fault> {
        Ok(match self.inode(inode)? {
            Some(InodeRecord::File(file)) => file.lineage.unwrap_or_default(),
            Some(InodeRecord::Directory(_)) | None => FileLineage::default(),
        })
    }

    /// A lock of another client that conflicts with one of the wanted ones.
    pub(crate) fn lock_conflict(
        self,
        file: InodeId,
        client: u64,
        wanted: &[LockRange],
        now: Time,
    ) -> Result<Option<LockRange>, Fault> {
        let others = self.other_locks(file, client, now)?;
        Ok(others.iter().find_map(|held| held.find_conflict(wanted)))
    }

    /// The locks that all other clients have of a file.
    pub(crate) fn other_locks(
        self,
        file: InodeId,
        client: u64,
        now: Time,
    ) -> Result<Vec<ClientLocks>, Fault> {
        let mut row = self.locks(file)?;
        row.retain(|held| held.file == file && held.client != client && now < held.deadline);
        Ok(row)
    }
}

impl ClientLocks {
    pub(crate) fn find_conflict(&self, wanted: &[LockRange]) -> Option<LockRange> {
        let is_in_the_way = |held: &&LockRange| wanted.iter().any(|it| it.conflicts_with(held));
        self.ranges.iter().find(is_in_the_way).copied()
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
