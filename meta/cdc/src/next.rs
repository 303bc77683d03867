//! Derives the requests to shards from the state.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    AbandonDirectory, AddReference, AttachDirectory, CreateDirectory, DetachDirectory,
    DirectoryOutcome, LockDentry, LockPurpose, LockVersion, ReleaseAction, ReleaseDentry, Replace,
    RestoreDentry, ReviveDirectory, SettleAbandoned, SettleDirectory, ShardCall, ShardChange,
    ShardRequest, TraceAncestors, Urgency,
};
use eggs_proto::{InodeId, RequestId, ShardId, Time, TransactionId};

use crate::state;
use crate::transaction::{Transaction, TransactionStep};

/// The shortest and longest pause before the next attempt for a locked name, in milliseconds.
const LOCKED_DELAY_MS_MIN: u64 = 4;
const LOCKED_DELAY_MS_MAX: u64 = 128;
/// The upper bits of the client number in request ids: "CDC" in ASCII.
const CLIENT_TAG: u64 = 0x43_4443 << 40;

/// A step that the leader sends to a shard until it gets a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    pub transaction: TransactionId,
    pub request: RequestId,
    pub serial: u32,
    pub shard: ShardId,
    pub change: ShardChange,
    /// Until this time, a `Locked` reply leads to another attempt. `None` if `Locked` is a final
    /// refusal.
    pub retry_deadline: Option<Time>,
}

impl NextStep {
    pub fn shard_call(&self) -> ShardCall {
        ShardCall {
            shard: self.shard,
            request: ShardRequest::Change {
                id: self.request_id(),
                client: Some(self.request.client),
                place: None,
                change: self.change.clone(),
                urgency: Urgency::Immediate,
            },
        }
    }

    /// The request id of the step. Serials stay far below 2^24, because a transaction has few steps
    /// and repeats them for at most [`crate::LOCK_WAIT_MS`].
    pub fn request_id(&self) -> RequestId {
        RequestId {
            client: CLIENT_TAG | u64::from(self.serial & 0xff_ffff) << 16,
            sequence: self.transaction.0,
        }
    }
}

/// The pause after a `Locked` reply, in milliseconds. `attempt` is the number of such replies
/// before it in a row.
pub(crate) fn locked_delay_ms(attempt: u16) -> u64 {
    (LOCKED_DELAY_MS_MIN << attempt.min(16)).min(LOCKED_DELAY_MS_MAX)
}

/// The current steps of the oldest transactions after `after`, at most `limit`.
pub fn pending_steps(
    store: &dyn StoreRead,
    after: Option<TransactionId>,
    limit: usize,
) -> Result<Vec<NextStep>, Fault> {
    let running = state::read_transactions(store, after, limit)?;
    running.iter().map(|(id, it)| step_of(*id, it)).collect()
}

/// The current step of a transaction, or `None` if it has ended.
pub fn next_step(store: &dyn StoreRead, id: TransactionId) -> Result<Option<NextStep>, Fault> {
    let transaction = state::load_transaction(store, id)?;
    transaction.map(|t| step_of(id, &t)).transpose()
}

/// The step with this number, if it is the current one, or follows its success without a report.
pub fn step_at(
    store: &dyn StoreRead,
    id: TransactionId,
    serial: u32,
) -> Result<Option<NextStep>, Fault> {
    let transaction = state::load_transaction(store, id)?;
    let reached = transaction.and_then(|mut it| it.skip_to(serial).then_some(it));
    reached.map(|it| step_of(id, &it)).transpose()
}

fn step_of(id: TransactionId, transaction: &Transaction) -> Result<NextStep, Fault> {
    let (shard, change) = step_change(id, transaction).ok_or_else(|| {
        Fault::Damaged(format!(
            "step {:?} does not belong to its transaction",
            transaction.step
        ))
    })?;
    Ok(NextStep {
        transaction: id,
        request: transaction.request,
        serial: transaction.serial,
        shard,
        change,
        retry_deadline: transaction.retry_deadline(),
    })
}

fn step_change(transaction: TransactionId, record: &Transaction) -> Option<(ShardId, ShardChange)> {
    let source = record.source_entry();
    let target = record.target_entry();
    let release = |entry: &EntryName, action| {
        let change = ShardChange::ReleaseDentry(ReleaseDentry {
            dir: entry.dir,
            name: entry.name.clone(),
            action,
            transaction,
        });
        (entry.dir.shard(), change)
    };
    let lock = |entry: &EntryName, purpose| {
        let change = ShardChange::LockDentry(LockDentry {
            dir: entry.dir,
            name: entry.name.clone(),
            purpose,
            transaction,
        });
        (entry.dir.shard(), change)
    };
    let settle = |dir: InodeId, outcome| {
        let change = ShardChange::SettleDirectory(SettleDirectory {
            dir,
            outcome,
            transaction,
        });
        (dir.shard(), change)
    };
    Some(match record.step {
        TransactionStep::Create { dir } => {
            let CdcOperation::MakeDirectory {
                entry,
                attributes,
                default_acl,
                ..
            } = &record.operation
            else {
                return None;
            };
            let change = ShardChange::CreateDirectory(CreateDirectory {
                dir,
                parent: entry.dir,
                attributes: *attributes,
                default_acl: default_acl.clone(),
                transaction,
            });
            (dir.shard(), change)
        }
        TransactionStep::Attach { dir } => {
            let entry = target?;
            let change = ShardChange::AttachDirectory(AttachDirectory {
                parent: entry.dir,
                name: entry.name.clone(),
                dir,
                transaction,
            });
            (entry.dir.shard(), change)
        }
        TransactionStep::Abandon { dir } => (
            dir.shard(),
            ShardChange::AbandonDirectory(AbandonDirectory { dir, transaction }),
        ),
        TransactionStep::LockSource => {
            let expected = record.requested_inode();
            let purpose = match expected.is_some() || record.linked {
                true => LockPurpose::Link { expected },
                false => LockPurpose::Source { expected },
            };
            lock(source?, purpose)
        }
        TransactionStep::LockTarget { guess: kind } => {
            // The coordinator itself checks whether the target may be replaced, with both names
            // locked.
            let replace = match &record.operation {
                CdcOperation::Rename {
                    replace: Replace::Exchange,
                    ..
                } => Replace::Exchange,
                CdcOperation::Link { .. } => Replace::Never,
                CdcOperation::Rename { .. }
                | CdcOperation::MakeDirectory { .. }
                | CdcOperation::RemoveDirectory { .. }
                | CdcOperation::UndeleteDirectory { .. }
                | CdcOperation::SetAside { .. } => Replace::Files,
            };
            lock(target?, LockPurpose::Target { replace, kind })
        }
        TransactionStep::Detach { dir, .. } => {
            let condition = match &record.operation {
                CdcOperation::RemoveDirectory { condition, .. } => condition.clone(),
                CdcOperation::Rename { .. }
                | CdcOperation::MakeDirectory { .. }
                | CdcOperation::UndeleteDirectory { .. }
                | CdcOperation::Link { .. }
                | CdcOperation::SetAside { .. } => None,
            };
            let detach = DetachDirectory {
                dir,
                transaction,
                condition,
            };
            (dir.shard(), ShardChange::DetachDirectory(detach))
        }
        TransactionStep::SetTarget { inode } => release(target?, ReleaseAction::Set { inode }),
        TransactionStep::SettleMoved { dir } => {
            let parent = target?.dir;
            settle(dir, DirectoryOutcome::Moved { parent })
        }
        TransactionStep::SettleRemoved { dir } => settle(dir, DirectoryOutcome::Removed),
        TransactionStep::ReleaseMoved => release(source?, ReleaseAction::RemoveMoved),
        TransactionStep::ReleaseDeleted => release(source?, ReleaseAction::RemoveDeleted),
        TransactionStep::Reattach { dir } => settle(dir, DirectoryOutcome::Attached),
        TransactionStep::KeepTarget => release(target?, ReleaseAction::Keep),
        TransactionStep::KeepSource => release(source?, ReleaseAction::Keep),
        TransactionStep::Revive { dir } => (
            dir.shard(),
            ShardChange::ReviveDirectory(ReviveDirectory { dir, transaction }),
        ),
        TransactionStep::LockVersion => {
            let CdcOperation::UndeleteDirectory { entry, key, inode } = record.operation.clone()
            else {
                return None;
            };
            let change = ShardChange::LockVersion(LockVersion {
                dir: entry.dir,
                name: entry.name,
                key,
                inode,
                transaction,
            });
            (entry.dir.shard(), change)
        }
        TransactionStep::RestoreName { .. } => {
            let CdcOperation::UndeleteDirectory { entry, key, inode } = record.operation.clone()
            else {
                return None;
            };
            let change = ShardChange::RestoreDentry(RestoreDentry {
                dir: entry.dir,
                name: entry.name,
                key,
                inode,
                transaction,
            });
            (entry.dir.shard(), change)
        }
        TransactionStep::Rebury { dir } => settle(dir, DirectoryOutcome::Removed),
        TransactionStep::SettleBack { dir } => {
            let parent = source?.dir;
            settle(dir, DirectoryOutcome::Moved { parent })
        }
        TransactionStep::SetSource { inode } => release(source?, ReleaseAction::Set { inode }),
        TransactionStep::AddReference { file } => {
            let change = ShardChange::AddReference(AddReference {
                file,
                source: source?.clone(),
                transaction,
            });
            (file.shard(), change)
        }
        TransactionStep::SetLink { file } => release(target?, ReleaseAction::SetLink { file }),
        TransactionStep::KeepLinked => release(source?, ReleaseAction::KeepLinked),
        TransactionStep::Trace { dir } => (dir.shard(), TraceAncestors { dir }.into()),
        TransactionStep::LockPlace => lock(target?, LockPurpose::SetAside),
        TransactionStep::SettleDraft(step) => {
            let (file, place) = (record.requested_inode()?, target?.clone());
            (file.shard(), SettleAbandoned { file, place, step }.into())
        }
        TransactionStep::EnterDraft { successor } => {
            let file = record.requested_inode()?;
            release(target?, ReleaseAction::SetAside { file, successor })
        }
    })
}
