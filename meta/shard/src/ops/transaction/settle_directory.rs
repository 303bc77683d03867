//! Ends the bar of `DetachDirectory`: the directory stays, is removed, or gets another parent. A
//! repeat succeeds.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{DirectoryOutcome, SettleDirectory};
use eggs_proto::{FileTime, InodeId, InvalidArgument, Refusal, TransactionId};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DirectoryRecord, DirectoryStatus};
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

impl Operation for SettleDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.dir == InodeId::ROOT {
            return Err(InvalidArgument::Kind.into());
        }
        let mut record = match state.read().directory(self.dir) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        let before = record.clone();
        settle_status(&mut record, self.outcome, self.transaction)?;
        if record != before {
            if self.outcome == DirectoryOutcome::Removed
                && state.read().delegation(self.dir)?.is_some()
            {
                state.put_delegation(self.dir, None);
            }
            record.attributes.ctime = FileTime::from(state.now);
            state.put_directory(self.dir, record)?;
            if !planted(Bug::MovedTotalsForgotten) {
                state.mark_tree(self.dir); // the parent may have changed
            }
        }
        Ok(())
    }
}

fn settle_status(
    record: &mut DirectoryRecord,
    outcome: DirectoryOutcome,
    transaction: TransactionId,
) -> OpResult<()> {
    let held = record.status == DirectoryStatus::Detaching(transaction);
    match (outcome, record.status) {
        (DirectoryOutcome::Attached, _) if held => record.status = DirectoryStatus::Attached,
        (DirectoryOutcome::Attached, _) => {}
        (DirectoryOutcome::Removed, _) if held => {
            record.status = DirectoryStatus::Removed(transaction);
        }
        (DirectoryOutcome::Removed, DirectoryStatus::Removed(_)) => {}
        (DirectoryOutcome::Removed, DirectoryStatus::Attached | DirectoryStatus::Detaching(_)) => {
            return Err(Refusal::Changed.into()); // this transaction has never detached it
        }
        (DirectoryOutcome::Moved { .. }, DirectoryStatus::Removed(_)) => {
            return Err(Refusal::NotFound.into());
        }
        (
            DirectoryOutcome::Moved { parent },
            DirectoryStatus::Attached | DirectoryStatus::Detaching(_),
        ) => {
            if !parent.is_directory() {
                return Err(InvalidArgument::Kind.into());
            }
            (record.parent, record.is_coordinated) = (parent, true);
            if held {
                record.status = DirectoryStatus::Attached;
            }
        }
    }
    Ok(())
}
