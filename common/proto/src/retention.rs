//! Retention locks, and the changes that could end old versions early (ADR 82).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cdc::CdcOperation;
use crate::shard::{ClearPolicy, Replace, SetPolicy, ShardChange};
use crate::{InodeId, InvalidArgument, Policy, PolicyKind, Refusal, RetentionPolicy, Time};

pub const RETENTION_LOCKS_MAX: usize = 1000;
/// Longest period of a retention lock, in milliseconds: 100 years.
pub const RETENTION_MS_MAX: u64 = 36_525 * 24 * 3600 * 1000;

/// The least retention of all old versions below a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionLock {
    /// Each old version stays for so many milliseconds after its removal.
    pub keep_ms: u64,
    /// Set once an operator has announced the end of the lock.
    pub notice: Option<UnlockNotice>,
}

/// When an operator announced the end of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnlockNotice {
    /// The date, for people.
    pub date: Time,
    /// The observed time of the registry, which no jump of the date moves.
    pub observed_ms: u64,
}

/// All retention locks, by their directories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionLocks(pub BTreeMap<InodeId, RetentionLock>);

impl RetentionLocks {
    /// Sets or lengthens a lock, and withdraws its notice.
    pub fn lock(&mut self, dir: InodeId, keep_ms: u64) -> Result<(), Refusal> {
        if !dir.is_directory() {
            return Err(Refusal::NotDirectory);
        }
        if !(1..=RETENTION_MS_MAX).contains(&keep_ms) {
            return Err(Refusal::Invalid(InvalidArgument::Range));
        }
        match self.0.get(&dir) {
            Some(known) if keep_ms < known.keep_ms => return Err(Refusal::RetentionLocked),
            None if self.0.len() >= RETENTION_LOCKS_MAX => {
                return Err(Refusal::Invalid(InvalidArgument::List));
            }
            Some(_) | None => {}
        }
        let notice = None;
        self.0.insert(dir, RetentionLock { keep_ms, notice });
        Ok(())
    }

    /// Announces the end of a lock, or removes a lock whose notice is as old as its period.
    pub fn unlock(&mut self, dir: InodeId, now: UnlockNotice) -> Result<(), Refusal> {
        let lock = self.0.get_mut(&dir).ok_or(Refusal::NotFound)?;
        let Some(notice) = lock.notice else {
            lock.notice = Some(now);
            return Ok(());
        };
        if now.observed_ms.saturating_sub(notice.observed_ms) < lock.keep_ms {
            return Err(Refusal::RetentionLocked);
        }
        self.0.remove(&dir);
        Ok(())
    }
}

/// A change that could end old versions early. Its verdict depends on the directories above it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetentionDemand {
    /// A client sets or clears a retention policy.
    SetsPolicy {
        dir: InodeId,
        /// `None` if the directory is to inherit its policy.
        policy: Option<RetentionPolicy>,
    },
    /// A file or a tree gets a name in another directory.
    Moves {
        /// The directory of the name that it has.
        source: InodeId,
        /// The directory of the new name.
        target: InodeId,
        /// Whether both names change places.
        replace: Replace,
    },
    /// An old version is removed for good.
    Erases {
        dir: InodeId,
        /// The steady time since it lost its name.
        age_ms: u64,
    },
    /// A file with content is changed in place.
    Rewrites {
        /// The directories that hold the file. Empty for about a second after it left its shard.
        parents: Vec<InodeId>,
    },
}

impl RetentionDemand {
    /// The demand of a client's change of a retention policy; `None` for any other change.
    pub fn of_policy(change: &ShardChange) -> Option<Self> {
        if let ShardChange::SetPolicy(SetPolicy { dir, policy }) = change
            && let Policy::Retention(policy) = policy
        {
            return Some(Self::SetsPolicy {
                dir: *dir,
                policy: Some(*policy),
            });
        }
        let ShardChange::ClearPolicy(ClearPolicy { dir, kind }) = *change else {
            return None;
        };
        (kind == PolicyKind::Retention).then_some(Self::SetsPolicy { dir, policy: None })
    }

    /// The demand of a transaction; `None` if all inodes stay in their directories.
    pub fn of_transaction(operation: &CdcOperation) -> Option<Self> {
        let (source, target, replace) = match operation {
            CdcOperation::Rename {
                source,
                target,
                replace,
            } => (source.dir, target.dir, *replace),
            // An edit through the new name would leave its old version in the new directory.
            CdcOperation::Link { source, target, .. } => (source.dir, target.dir, Replace::Never),
            CdcOperation::MakeDirectory { .. }
            | CdcOperation::RemoveDirectory { .. }
            | CdcOperation::UndeleteDirectory { .. }
            | CdcOperation::SetAside { .. } => return None,
        };
        (source != target).then_some(Self::Moves {
            source,
            target,
            replace,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_never_shrinks_and_ends_one_period_after_its_last_notice() {
        let (mut locks, dir) = (RetentionLocks::default(), InodeId::ROOT);
        let at = |observed_ms| UnlockNotice {
            date: Time(1),
            observed_ms,
        };
        locks.lock(dir, 100).unwrap();
        assert_eq!(locks.lock(dir, 99), Err(Refusal::RetentionLocked));
        locks.unlock(dir, at(0)).unwrap();
        locks.lock(dir, 100).unwrap();
        locks.unlock(dir, at(500)).unwrap();
        assert_eq!(locks.unlock(dir, at(599)), Err(Refusal::RetentionLocked));
        locks.unlock(dir, at(600)).unwrap();
        assert_eq!(locks, RetentionLocks::default());
    }
}
