//! The record of a running transaction.

use eggs_machine::Stored;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{AbandonedStep, Replace};
use eggs_proto::{InodeId, InodeKind, NameHash, RequestId, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

use crate::{DETACH_WAIT_MS, LOCK_WAIT_MS, TransactionOutcome};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transaction {
    pub request: RequestId,
    pub began: Time,
    pub operation: CdcOperation,
    /// The number of the current step. It matches replies to steps.
    pub serial: u32,
    pub step: TransactionStep,
    /// The inode of the source's name, while the transaction holds its lock.
    pub source: Option<InodeId>,
    /// Whether the transaction holds the lock of the target's name.
    pub target: TargetLock,
    /// The directory that the transaction has barred from new entries.
    pub detached: Option<InodeId>,
    /// The outcome, once it is decided.
    pub outcome: Option<TransactionOutcome>,
    /// Whether the source of a rename has other names. Then the target becomes another name before
    /// the source is removed.
    pub linked: bool,
    /// Parents that only shards store, by directory.
    pub traced: BTreeMap<InodeId, InodeId>,
}

/// The lock of the target's name, with the inode that the name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TargetLock {
    NotHeld,
    Held(Option<InodeId>),
}

/// The steps of all transactions. Stored: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransactionStep {
    Create {
        dir: InodeId,
    },
    /// Give the new directory its name. This is the commit point.
    Attach {
        dir: InodeId,
    },
    /// Undo `Create`.
    Abandon {
        dir: InodeId,
    },
    /// Lock the old name.
    LockSource,
    /// Lock the new name, guessing the kind of its inode.
    LockTarget {
        guess: InodeKind,
    },
    /// Bar a directory from new entries, before it is removed or replaced. `leaving` is true if
    /// committed transactions were about to remove names from it.
    Detach {
        dir: InodeId,
        leaving: bool,
    },
    // After the commit point:
    /// Make the target's name refer to the inode.
    SetTarget {
        inode: InodeId,
    },
    /// Tell a directory its new parent.
    SettleMoved {
        dir: InodeId,
    },
    /// Turn a directory into an old version.
    SettleRemoved {
        dir: InodeId,
    },
    /// Remove the source's name. Its inode has moved.
    ReleaseMoved,
    /// Remove the source's name. Its inode is deleted.
    ReleaseDeleted,
    // Rollback:
    /// Undo `Detach`.
    Reattach {
        dir: InodeId,
    },
    /// Undo `LockTarget`.
    KeepTarget,
    /// Undo `LockSource`.
    KeepSource,

    // Undelete of a directory:
    /// Protect it from collection.
    Revive {
        dir: InodeId,
    },
    /// Lock its new name, if its old version is there.
    LockVersion,
    /// After the commit point: set the name and remove the old version.
    RestoreName {
        dir: InodeId,
    },
    /// Undo `Revive`.
    Rebury {
        dir: InodeId,
    },

    // Exchange, after the commit point:
    /// Tell the former target directory its new parent.
    SettleBack {
        dir: InodeId,
    },
    /// Make the source's name refer to the former target.
    SetSource {
        inode: InodeId,
    },

    // Another name for a file:
    /// Keep the file until the new name refers to it. This is the commit point.
    AddReference {
        file: InodeId,
    },
    /// Make the target's name refer to the file.
    SetLink {
        file: InodeId,
    },
    /// Unlock the source's name. Its file has other names now.
    KeepLinked,

    // An old version from a draft of another shard:
    /// Lock the name of the draft.
    LockPlace,
    /// Check, adopt or give up the draft. The adoption is the commit point.
    SettleDraft(AbandonedStep),
    /// Add the old version, and unlock the name.
    EnterDraft {
        successor: Option<InodeId>,
    },
    // Before a directory moves:
    /// Ask the shard of a directory for its ancestors.
    Trace {
        dir: InodeId,
    },
}

/// What a transaction does after a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextAction {
    /// Take this step. After `Locked` it may be the same one, with a new serial.
    To(TransactionStep),
    Finish(TransactionOutcome),
}

impl Stored for Transaction {
    const WHAT: &'static str = "cdc_transactions";
}

impl Transaction {
    /// Goes on to the step with this number, if only the success of the current step lies between
    /// them, and the log need not have that. Returns true if the transaction is at that step.
    pub(crate) fn skip_to(&mut self, serial: u32) -> bool {
        let next = match (self.step, &self.operation) {
            (TransactionStep::Create { dir }, _) => Some(TransactionStep::Attach { dir }),
            (TransactionStep::SettleRemoved { .. }, CdcOperation::RemoveDirectory { .. }) => {
                Some(TransactionStep::ReleaseDeleted)
            }
            (_, _) => None,
        };
        if let Some(next) = next.filter(|_| self.serial.checked_add(1) == Some(serial)) {
            (self.step, self.serial) = (next, serial);
        }
        self.serial == serial
    }

    /// The steady time until which the current step is repeated if it meets a lock.
    pub fn retry_deadline(&self) -> Option<Time> {
        match self.step.phase() {
            TransactionPhase::Prepare { wait_ms } => wait_ms.map(|ms| self.began.plus_ms(ms)),
            TransactionPhase::Commit | TransactionPhase::Rollback => None,
        }
    }

    pub fn may_retry(&self, steady: Time) -> bool {
        self.retry_deadline().is_some_and(|end| steady < end)
    }

    /// The inode that the request itself names, if any.
    pub const fn requested_inode(&self) -> Option<InodeId> {
        match self.operation {
            CdcOperation::UndeleteDirectory { inode, .. }
            | CdcOperation::Link { file: inode, .. }
            | CdcOperation::SetAside { file: inode, .. } => Some(inode),
            CdcOperation::MakeDirectory { .. }
            | CdcOperation::RemoveDirectory { .. }
            | CdcOperation::Rename { .. } => None,
        }
    }

    /// The name that the file or directory has so far, if any.
    pub fn source_entry(&self) -> Option<&EntryName> {
        match &self.operation {
            CdcOperation::MakeDirectory { .. }
            | CdcOperation::UndeleteDirectory { .. }
            | CdcOperation::SetAside { .. } => None,
            CdcOperation::RemoveDirectory { entry, .. } => Some(entry),
            CdcOperation::Rename { source, .. } | CdcOperation::Link { source, .. } => Some(source),
        }
    }

    /// The name that the transaction sets or gives an old version, if any.
    pub fn target_entry(&self) -> Option<&EntryName> {
        match &self.operation {
            CdcOperation::MakeDirectory { entry, .. }
            | CdcOperation::UndeleteDirectory { entry, .. }
            | CdcOperation::SetAside { place: entry, .. } => Some(entry),
            CdcOperation::RemoveDirectory { .. } => None,
            CdcOperation::Rename { target, .. } | CdcOperation::Link { target, .. } => Some(target),
        }
    }
}

/// The part of a transaction that a step belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionPhase {
    /// The outcome is open. With `wait_ms`, a step that meets a lock is repeated until the
    /// transaction is that old.
    Prepare { wait_ms: Option<u64> },
    /// The step carries out a committed transaction.
    Commit,
    /// The step undoes an earlier one.
    Rollback,
}

impl TransactionStep {
    pub const fn phase(self) -> TransactionPhase {
        let wait_ms = match self {
            Self::Create { .. } | Self::Trace { .. } | Self::SettleDraft(_) => None,
            Self::Attach { .. }
            | Self::LockSource
            | Self::LockTarget { .. }
            | Self::Revive { .. }
            | Self::LockVersion
            | Self::LockPlace => Some(LOCK_WAIT_MS),
            // These wait outside the global order of locks, so the holder may be waiting for us.
            Self::Detach { .. } | Self::AddReference { .. } => Some(DETACH_WAIT_MS),
            Self::SetTarget { .. }
            | Self::SettleMoved { .. }
            | Self::SettleRemoved { .. }
            | Self::ReleaseMoved
            | Self::ReleaseDeleted
            | Self::RestoreName { .. }
            | Self::SettleBack { .. }
            | Self::SetSource { .. }
            | Self::SetLink { .. }
            | Self::KeepLinked
            | Self::EnterDraft { .. } => return TransactionPhase::Commit,
            Self::Abandon { .. }
            | Self::Reattach { .. }
            | Self::KeepTarget
            | Self::KeepSource
            | Self::Rebury { .. } => return TransactionPhase::Rollback,
        };
        TransactionPhase::Prepare { wait_ms }
    }
}

/// The position of a name in the global order of locks.
pub(crate) fn lock_order(entry: &EntryName) -> (InodeId, NameHash, &[u8]) {
    let hash = entry.name.hash_in(entry.dir);
    (entry.dir, hash, entry.name.as_bytes())
}

#[derive(Clone, Copy)]
pub(crate) struct RenameRequest<'a> {
    pub source: &'a EntryName,
    pub target: &'a EntryName,
    pub replace: Replace,
}

#[cfg(test)]
mod tests {
    use eggs_machine::{from_bytes, to_bytes};
    use eggs_proto::{Name, NewAttributes, ShardId};
    use expect_test::{Expect, expect};

    use super::*;

    fn check(operation: CdcOperation, step: TransactionStep, expected: Expect) {
        let transaction = Transaction {
            request: RequestId {
                client: 1,
                sequence: 2,
            },
            began: Time(3),
            operation,
            serial: 4,
            step,
            source: Some(InodeId::ROOT),
            target: TargetLock::Held(None),
            detached: None,
            outcome: Some(TransactionOutcome::Done),
            linked: false,
            traced: BTreeMap::new(),
        };
        let bytes = to_bytes(&transaction);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        expected.assert_eq(&hex);
        assert_eq!(from_bytes(&bytes).ok(), Some(transaction));
        for bad in [
            &[][..],
            &bytes[..bytes.len() - 1],
            &[&[9], &bytes[1..]].concat(),
        ] {
            assert!(from_bytes::<Transaction>(bad).is_err());
        }
    }

    /// The number of a step never changes.
    #[test]
    fn bytes_are_pinned() {
        let dir = InodeId::new(InodeKind::Directory, ShardId(1), 2);
        let entry = || EntryName::new(dir, Name::new("n").expect("a good name"));
        let attributes = NewAttributes::new(5, 6, 7);
        let make = CdcOperation::MakeDirectory {
            entry: entry(),
            attributes,
            shard: None,
            default_acl: Default::default(),
        };
        check(
            make,
            TransactionStep::Create { dir },
            expect![
                "01010203008184808080808004016e05060700000000000400818480808080800401808080808080800401000001000000"
            ],
        );
        let rename = CdcOperation::Rename {
            source: entry(),
            target: entry(),
            replace: Replace::Files,
        };
        let guess = InodeKind::File;
        check(
            rename,
            TransactionStep::LockTarget { guess },
            expect![
                "01010203028184808080808004016e8184808080808004016e0104040101808080808080800401000001000000"
            ],
        );
        let remove = CdcOperation::RemoveDirectory {
            entry: entry(),
            condition: None,
        };
        check(
            remove,
            TransactionStep::KeepSource,
            expect!["01010203018184808080808004016e00040d01808080808080800401000001000000"],
        );
    }
}
