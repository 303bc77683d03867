//! The advisory locks that the processes of one mount hold on one file (ADR 68).
//!
//! The mount uses this table to find conflicts between its own processes. The shard finds conflicts
//! between mounts, for which it gets [`FileLocks::ranges`]. Locks are split and converted as
//! fcntl(2) describes.
//!
//! **Invariant:** no two owners have conflicting locks, and those of one owner do not overlap.

use eggs_proto::shard::{LockKind, LockRange};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HeldLock {
    /// For a POSIX record lock, the process. For other locks, the open file description.
    pub owner: u64,
    /// The handle through which the lock was taken. The lock ends at the latest when that handle is
    /// released.
    pub handle: u64,
    /// The process, for `F_GETLK`.
    pub process: u32,
    pub range: LockRange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockRequest {
    /// Takes a lock. It replaces the locks that the same owner holds on these bytes.
    Take(HeldLock),
    /// Ends the shared and exclusive locks that an owner holds on these bytes.
    End(u64, LockRange),
    /// Ends the locks of a handle.
    Release(u64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileLocks(Vec<HeldLock>);

impl FileLocks {
    /// Restores the locks after a takeover, from what [`FileLocks::held`] returned in the earlier
    /// daemon.
    pub const fn resume(held: Vec<HeldLock>) -> Self {
        Self(held)
    }

    pub fn held(&self) -> &[HeldLock] {
        &self.0
    }

    /// A lock of another owner that conflicts with this one.
    pub fn find_conflict(&self, wanted: &HeldLock) -> Option<HeldLock> {
        let mut others = self.0.iter().filter(|held| held.owner != wanted.owner);
        others
            .find(|held| held.range.conflicts_with(&wanted.range))
            .copied()
    }

    /// The locks after a request, or the lock that is in its way.
    pub fn after_request(&self, request: LockRequest) -> Result<Self, HeldLock> {
        let mut next = self.clone();
        match request {
            LockRequest::Take(wanted) => {
                self.find_conflict(&wanted).map_or(Ok(()), Err)?;
                next.remove_range(wanted.owner, &wanted.range);
                next.0.push(wanted);
            }
            LockRequest::End(owner, range) => next.remove_range(owner, &range),
            LockRequest::Release(handle) => next.0.retain(|held| held.handle != handle),
        }
        Ok(next)
    }

    /// Returns true if there is no lock.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the change to `next` gives up an exclusive lock on any byte. The mount then
    /// has to publish its changes first, because other hosts can lock that byte afterwards.
    pub fn releases_bytes(&self, next: &Self) -> bool {
        let left = next.ranges();
        let stays = |old: &LockRange| {
            left.iter().any(|new| {
                (new.space, new.kind) == (old.space, old.kind)
                    && new.first <= old.first
                    && old.last <= new.last
            })
        };
        let before = self.ranges();
        let mut exclusive = before.iter().filter(|old| old.kind == LockKind::Exclusive);
        !exclusive.all(stays)
    }

    /// The locks of all processes, merged into as few ranges as possible. The mount holds these
    /// ranges against other hosts.
    pub fn ranges(&self) -> Vec<LockRange> {
        self.ranges_with(&[])
    }

    /// Returns true if the ranges that the shard has `granted` cover all these locks.
    pub fn is_covered_by(&self, granted: &[LockRange]) -> bool {
        self.0.iter().all(|HeldLock { range, .. }| {
            granted.iter().any(|it| {
                it.space == range.space
                    && it.kind >= range.kind
                    && it.first <= range.first
                    && range.last <= it.last
            })
        })
    }

    /// Like [`FileLocks::ranges`], but includes the ranges that the mount has `kept` after an
    /// unlock.
    pub fn ranges_with(&self, kept: &[LockRange]) -> Vec<LockRange> {
        let own = self.0.iter().map(|held| held.range);
        let mut all = Vec::from_iter(own.chain(kept.iter().copied()));
        all.sort_by_key(|range| (range.space, range.kind, range.first));
        all.dedup_by(|next, kept| {
            let joins = (next.space, next.kind) == (kept.space, kept.kind)
                && next.first <= kept.last.saturating_add(1);
            if joins {
                kept.last = kept.last.max(next.last);
            }
            joins
        });
        all
    }

    fn remove_range(&mut self, owner: u64, gone: &LockRange) {
        let meant = |held: &mut HeldLock| held.owner == owner && held.range.overlaps(gone);
        for held in self.0.extract_if(.., meant).collect::<Vec<_>>() {
            let (mut before, mut after) = (held, held);
            if held.range.first < gone.first {
                before.range.last = gone.first - 1;
                self.0.push(before);
            }
            if gone.last < held.range.last {
                after.range.first = gone.last + 1;
                self.0.push(after);
            }
        }
    }
}
