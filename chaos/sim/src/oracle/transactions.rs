//! Transactions as the coordinator's log decides them.

use eggs_cdc::{CdcAnswer, CdcCommand, NextStep, TransactionOutcome, next_step};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::shard::{
    DirectoryOutcome, ReleaseAction, ReleaseDentry, SettleDirectory, ShardChange,
};
use eggs_proto::{GroupId, InodeId, RequestId, TransactionId, snapshot_change};

use super::watch::step_label;
use super::{Before, Known};
use crate::coverage::{STEP, label};
use crate::world::World;

impl World {
    /// A command of the coordinator was applied.
    pub(super) fn watch_transaction(
        &mut self,
        command: &CdcCommand,
        before: &Before,
        reply: &[u8],
    ) {
        let Some(answer) = CdcAnswer::decode(reply) else {
            return self.violate(|| "the coordinator replied nonsense".into());
        };
        if self.trace.is_verbose() {
            let text = format!("cdc: {command:?} -> {answer:?}");
            self.trace.say(self.now_us, &text);
        }
        let seen = match command {
            CdcCommand::Begin { id, operation } => self.see_begin(*id, operation, &answer),
            CdcCommand::StepDone { transaction, .. } => {
                self.see_step(*transaction, before.step.as_ref(), &answer)
            }
            CdcCommand::FixParent { .. } => Err("nobody fixes anything here".into()),
            CdcCommand::Refuse { .. } => Err("metadata has space here".into()),
        };
        if let Err(what) = seen {
            self.violate(|| format!("cdc: {what} ({command:?} -> {answer:?})"));
        }
    }

    fn see_begin(
        &mut self,
        request: RequestId,
        operation: &CdcOperation,
        answer: &CdcAnswer,
    ) -> Result<(), String> {
        match answer {
            CdcAnswer::Running(transaction) => {
                let known = *self.oracle.begun.entry(request).or_insert(*transaction);
                if known != *transaction {
                    return Err(format!("{request:?} began {known} and {transaction}"));
                }
                let new = || Known {
                    request,
                    operation: operation.clone(),
                    decided: false,
                    same: false,
                };
                if !self.oracle.outcomes.contains_key(&request) {
                    let known = self.oracle.transactions.entry(*transaction);
                    known.or_insert_with(new);
                }
                Ok(())
            }
            CdcAnswer::Finished { request, outcome } => self.see_outcome(*request, outcome),
            CdcAnswer::Overloaded | CdcAnswer::Ignored | CdcAnswer::Fixed(_) => Ok(()),
        }
    }

    fn see_step(
        &mut self,
        transaction: TransactionId,
        before: Option<&NextStep>,
        answer: &CdcAnswer,
    ) -> Result<(), String> {
        if *answer == CdcAnswer::Ignored {
            self.coverage.hit("cdc: an old step was reported again");
            return Ok(());
        }
        let after = next_step(&self.group(GroupId::CDC).state, transaction);
        let after = after.map_err(|fault| format!("the step is a fault: {fault}"))?;
        if let (Some(before), Some(after)) = (before, &after)
            && before.serial != after.serial
        {
            let (from, to) = (step_label(&before.change), step_label(&after.change));
            self.coverage.hit(format!("cdc: {from} then {to}"));
        }
        if let Some(step) = &after
            && let ShardChange::ReleaseDentry(release) = &step.change
            && let ReleaseAction::SetAside {
                successor: Some(file),
                ..
            } = release.action
        {
            self.oracle.created.remove(&file); // the old version takes the time of the name
        }
        let names = &self.oracle.names;
        if let Some(known) = self.oracle.transactions.get_mut(&transaction)
            && let CdcOperation::Rename { source, target, .. } = &known.operation
        {
            let inode = names.get(source);
            known.same |= inode.is_some() && inode == names.get(target);
        }
        let operation = self.oracle.transactions.get(&transaction);
        if let (Some(step), Some(known)) = (before, operation) {
            let (step, what) = (step_label(&step.change), label(&known.operation));
            self.coverage.hit(format!("{STEP}{what} at {step}"));
        }
        let undelete = operation
            .is_some_and(|known| matches!(known.operation, CdcOperation::UndeleteDirectory { .. }));
        let is_decided = operation.is_some_and(|known| {
            known.decided && matches!(known.operation, CdcOperation::Link { .. })
        });
        let is_forward = |step: &NextStep| carries_out(&step.change, undelete);
        if after.as_ref().is_some_and(is_forward) && !before.is_some_and(is_forward) && !is_decided
        {
            self.decide(transaction)?;
        }
        match answer {
            CdcAnswer::Finished { request, outcome } => {
                self.see_end(transaction, *request, outcome)
            }
            CdcAnswer::Running(_)
            | CdcAnswer::Overloaded
            | CdcAnswer::Ignored
            | CdcAnswer::Fixed(_) => Ok(()),
        }
    }

    /// The shard of a file has counted a name in another directory. That decides about a link: the
    /// old name may change right after it. A rename may also add the new name like this.
    pub(super) fn see_reference(
        &mut self,
        file: InodeId,
        transaction: TransactionId,
    ) -> Result<(), String> {
        self.oracle.names.referred(file);
        match self.oracle.transactions.get(&transaction) {
            Some(known)
                if !known.decided && matches!(known.operation, CdcOperation::Link { .. }) =>
            {
                self.decide(transaction)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The commit point.
    fn decide(&mut self, transaction: TransactionId) -> Result<(), String> {
        let known = self.oracle.transactions.get_mut(&transaction);
        let known = known.ok_or_else(|| format!("{transaction} was never begun"))?;
        if std::mem::replace(&mut known.decided, true) {
            return Err(format!("{transaction} was decided twice"));
        }
        let names = &mut self.oracle.names;
        match &known.operation {
            CdcOperation::MakeDirectory { .. } => Err("making a directory needs no lock".into()),
            CdcOperation::SetAside { .. } => Err("an old version changes no name".into()),
            CdcOperation::RemoveDirectory { entry, .. } => names.remove_directory(entry),
            CdcOperation::UndeleteDirectory { entry, inode, .. } => {
                self.oracle.created.remove(inode);
                names.moved.insert(*inode);
                names.undelete_directory(entry, *inode)
            }
            CdcOperation::Rename {
                source,
                target,
                replace,
            } => {
                for inode in [names.get(source), names.get(target)].iter().flatten() {
                    self.oracle.created.remove(inode); // the shard of the name decides that later
                }
                names
                    .moved
                    .extend([names.get(source), names.get(target)].iter().flatten());
                names.rename(source, target, *replace)
            }
            CdcOperation::Link {
                file,
                source,
                target,
            } => {
                self.oracle.created.remove(file); // each name has a time of its own
                names.hard_link(source, target, *file)
            }
        }
    }

    fn see_end(
        &mut self,
        transaction: TransactionId,
        request: RequestId,
        outcome: &TransactionOutcome,
    ) -> Result<(), String> {
        let known = self.oracle.transactions.remove(&transaction);
        let known = known.ok_or_else(|| format!("{transaction} ended twice"))?;
        if known.request != request {
            return Err(format!("{transaction} was begun by {:?}", known.request));
        }
        let (what, how) = (label(&known.operation), label(outcome));
        let why = match outcome {
            TransactionOutcome::Refused(refusal) => label(refusal),
            TransactionOutcome::Done
            | TransactionOutcome::Made { .. }
            | TransactionOutcome::Stuck => String::new(),
        };
        self.coverage
            .hit(format!("cdc: {what} {how} {why}").trim_end());
        let contradiction = match outcome {
            TransactionOutcome::Stuck => {
                let stuck = eggs_cdc::stuck_transactions(&self.group(GroupId::CDC).state);
                return Err(format!("{transaction} is stuck: {stuck:?}"));
            }
            TransactionOutcome::Refused(_) => known.decided,
            TransactionOutcome::Done => {
                !known.same && known.decided != needs_decision(&known.operation)
            }
            TransactionOutcome::Made { dir } => {
                // Others may have renamed it since.
                if !self.oracle.names.directories.contains_key(dir) {
                    return Err(format!("{dir} was made and never had a name"));
                }
                known.decided || !matches!(known.operation, CdcOperation::MakeDirectory { .. })
            }
        };
        if contradiction {
            return Err(format!(
                "{transaction} ended in spite of decided={}",
                known.decided
            ));
        }
        self.see_outcome(request, outcome)
    }

    pub(crate) fn see_outcome(
        &mut self,
        request: RequestId,
        outcome: &TransactionOutcome,
    ) -> Result<(), String> {
        let known = self.oracle.outcomes.entry(request);
        let known = known.or_insert_with(|| outcome.clone());
        if known != outcome {
            return Err(format!("{request:?} came to {known:?} and to {outcome:?}"));
        }
        Ok(())
    }
}

/// Whether an operation that is done has passed a commit point. A directory is made by one step
/// alone and answered otherwise; nothing happens where source and target are the same.
fn needs_decision(operation: &CdcOperation) -> bool {
    match operation {
        CdcOperation::MakeDirectory { .. }
        | CdcOperation::RemoveDirectory { .. }
        | CdcOperation::UndeleteDirectory { .. } => true,
        CdcOperation::Link { .. } => true,
        CdcOperation::SetAside { .. } => false,
        CdcOperation::Rename { source, target, .. } => source != target,
    }
}

/// Whether a step carries out what is decided, as opposed to preparing or undoing it.
fn carries_out(change: &ShardChange, undelete: bool) -> bool {
    match change {
        ShardChange::ReleaseDentry(ReleaseDentry { action, .. }) => match action {
            ReleaseAction::Set { .. }
            | ReleaseAction::SetLink { .. }
            | ReleaseAction::KeepLinked
            | ReleaseAction::RemoveMoved
            | ReleaseAction::RemoveDeleted => true,
            ReleaseAction::Keep | ReleaseAction::SetAside { .. } => false,
        },
        ShardChange::SettleDirectory(SettleDirectory { outcome, .. }) => match outcome {
            DirectoryOutcome::Removed => !undelete,
            DirectoryOutcome::Moved { .. } => true,
            DirectoryOutcome::Attached => false,
        },
        ShardChange::RestoreDentry { .. } => true,
        // Steps that prepare or undo.
        ShardChange::CreateDirectory { .. }
        | ShardChange::AbandonDirectory { .. }
        | ShardChange::AttachDirectory { .. }
        | ShardChange::LockDentry { .. }
        | ShardChange::DetachDirectory { .. }
        | ShardChange::ReviveDirectory { .. }
        | ShardChange::AddReference(_)
        | ShardChange::SettleAbandoned(_)
        | ShardChange::TraceAncestors(_)
        | ShardChange::LockVersion { .. } => false,
        // No steps.
        ShardChange::CreateTransient { .. }
        | ShardChange::AddInline { .. }
        | ShardChange::AddHole { .. }
        | ShardChange::AddExtent(_)
        | ShardChange::ShareExtents(_)
        | ShardChange::ReplaceBlocks { .. }
        | ShardChange::RestartExtent { .. }
        | ShardChange::CertifyExtent { .. }
        | ShardChange::Publish(_)
        | ShardChange::CreateFile { .. }
        | ShardChange::Symlink { .. }
        | ShardChange::KeepAlive { .. }
        | ShardChange::Abort { .. }
        | ShardChange::Unlink { .. }
        | ShardChange::HardLink { .. }
        | ShardChange::Rename { .. }
        | ShardChange::SetAttributes { .. }
        | ShardChange::SetPolicy { .. }
        | ShardChange::ClearPolicy { .. }
        | ShardChange::DestroyTransient { .. }
        | ShardChange::CollectVersion { .. }
        | ShardChange::BeginCollect { .. }
        | ShardChange::AbortForeign { .. }
        | ShardChange::RemoveDirectory { .. }
        | ShardChange::GarbageErased { .. }
        | ShardChange::CreateWithExtent { .. }
        | ShardChange::Undelete { .. }
        | ShardChange::MarkDeleted(_)
        | ShardChange::DiscardVersion(_)
        | ShardChange::Delegation(_)
        | ShardChange::Delegate(_)
        | ShardChange::Preallocate(_)
        | eggs_proto::local_transaction!()
        | ShardChange::Reserve { .. }
        | ShardChange::ReserveName { .. }
        | ShardChange::SetXattr { .. }
        | ShardChange::RemoveXattr { .. }
        | ShardChange::Fix(_)
        | ShardChange::ReportTrees { .. }
        | ShardChange::SettleTrees { .. }
        | ShardChange::AdvanceTime(_)
        | ShardChange::BeginRepair { .. }
        | ShardChange::DropReference(_)
        | ShardChange::ReportReferences(_)
        | ShardChange::AssignToHdd(_)
        | ShardChange::QueueVersions(_)
        | ShardChange::RecordUses(_)
        | ShardChange::FillFlashQueues(_)
        | ShardChange::SettleFlashQueues(_)
        | ShardChange::ExpireFile(_)
        | ShardChange::RelinkExtent(_)
        | ShardChange::DiscardUnnamed(_)
        | ShardChange::MarkBlocks(_)
        | ShardChange::ConvertExtent(_)
        | ShardChange::SetLocks(_)
        | ShardChange::Commit(_)
        | ShardChange::SaveDraft(_)
        | ShardChange::RenewDraft(_)
        | ShardChange::EndDraft(_)
        | ShardChange::WatchFiles(_)
        | ShardChange::AllowLongLeases(_)
        | ShardChange::SettleReferences(_)
        | ShardChange::ReleaseSnapshot(_)
        | snapshot_change!()
        | ShardChange::FinishRepair { .. } => false,
    }
}
