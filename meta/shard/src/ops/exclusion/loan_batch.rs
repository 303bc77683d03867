//! Begins, renews or ends the loan of a directory, and applies the changes of its holder (ADR 85).
//!
//! All names of one command get the same time, and a time identifies a version of a name. So a
//! batch changes each name at most once.

use std::collections::BTreeSet;

use eggs_proto::shard::{AppliedBatch, LoanBatch, LoanStage};
use eggs_proto::{InvalidArgument, LOAN_CHANGES_MAX, LOAN_MS, Refusal};

use crate::LeaderDecision;
use crate::operation::{Growth, Operation, PeerRole, decide, perform};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{LoanRecord, ShardState, StateReader};

impl Operation for LoanBatch {
    type Decision = Vec<LeaderDecision>;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    /// Programs were told that the changes have succeeded. Full disks refuse the inodes for more.
    fn growth(&self) -> Growth {
        match self.stage {
            LoanStage::Begin => Growth::Grows,
            LoanStage::Continue | LoanStage::End => Growth::Finishes,
        }
    }

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<Self::Decision> {
        check_names(self)?;
        let requests = self.changes.iter().cloned();
        requests
            .map(|change| decide(&change.into_request(self.dir), read, context))
            .collect()
    }

    fn apply(self, state: &mut ShardState<'_>, decided: Self::Decision) -> OpResult<AppliedBatch> {
        check_names(&self)?;
        if decided.len() != self.changes.len() {
            return Err(InvalidArgument::Encoding.into());
        }
        check_loan(state, &self)?;
        let Self { dir, holder, .. } = self;
        let mut times = Vec::with_capacity(decided.len());
        for (change, decision) in self.changes.into_iter().zip(decided) {
            perform(state, change.into_request(dir), decision)?;
            times.push(state.name_time);
        }
        let deadline = state.steady.plus_ms(LOAN_MS);
        let goes_on = self.stage != LoanStage::End;
        state.put_loan(dir, goes_on.then_some(LoanRecord { holder, deadline }));
        let reserved = state.read().directory(dir)?.reserved;
        Ok(AppliedBatch { times, reserved })
    }
}

fn check_names(batch: &LoanBatch) -> Result<(), InvalidArgument> {
    let (mut seen, changes) = (BTreeSet::new(), &batch.changes);
    let mut names = changes.iter().flat_map(|change| change.names());
    let fits = changes.len() <= LOAN_CHANGES_MAX && names.all(|(name, _)| seen.insert(name));
    fits.then_some(()).ok_or(InvalidArgument::List)
}

fn check_loan(state: &ShardState<'_>, batch: &LoanBatch) -> OpResult<()> {
    let (read, dir) = (state.read(), batch.dir);
    if batch.stage != LoanStage::Begin {
        return match read.loan(dir)? {
            Some(loan) if loan.holder == batch.holder => Ok(()),
            Some(_) | None => Err(Refusal::Expired.into()),
        };
    }
    read.directory(dir)?.check_attached()?;
    let drafts = read.drafts(dir)?.into_iter().map(|draft| draft.owner);
    let mut users = drafts.chain(read.borrower(dir, state.steady)?);
    if users.any(|client| client != batch.holder) {
        return Err(Refusal::Changed.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{FinishedFile, LentChange, Replace};
    use eggs_proto::{FileTime, InodeId};

    use super::*;
    use crate::testing::{Answer, Bench, NEW, ROOT, name, place, terms};

    fn send(bench: &mut Bench, holder: u64, stage: LoanStage, changes: &[LentChange]) -> Answer {
        bench.change(LoanBatch {
            dir: ROOT,
            holder,
            stage,
            changes: changes.to_vec(),
        })
    }

    fn publish(bench: &mut Bench, text: &str) -> (LentChange, InodeId) {
        let file = FinishedFile {
            content: bench.inline_content(b"new"),
            attributes: NEW,
            ctime: FileTime(1),
        };
        let (name, inode) = (name(text), file.content.file);
        (LentChange::Publish { name, file }, inode)
    }

    fn unlink(text: &str) -> LentChange {
        LentChange::Unlink { name: name(text) }
    }

    #[test]
    fn a_batch_applies_all_its_changes_or_none() {
        let mut bench = Bench::new();
        bench.create_file("old");
        send(&mut bench, 1, LoanStage::Begin, &[]).unwrap();
        let (create, inode) = publish(&mut bench, "new");
        let mut apply = |second| send(&mut bench, 1, LoanStage::End, &[create.clone(), second]);
        assert_eq!(apply(unlink("missing")), Err(Refusal::NotFound));
        assert_eq!(
            apply(unlink("new")),
            Err(Refusal::Invalid(InvalidArgument::List))
        );
        apply(unlink("old")).unwrap();
        assert_eq!(bench.stat(inode).unwrap().size, 3);
        assert_eq!(bench.stat(ROOT).unwrap().size, 1);
        let late = send(&mut bench, 1, LoanStage::Continue, &[]);
        assert_eq!(late, Err(Refusal::Expired));
    }

    #[test]
    fn a_loan_outlasts_its_deadline_until_another_client_changes_the_directory() {
        let mut bench = Bench::new();
        send(&mut bench, 1, LoanStage::Begin, &[]).unwrap();
        for _ in 0..2 {
            let foreign = bench.create_file_as(ROOT, "a", Replace::Never);
            assert_eq!(foreign, Err(Refusal::Locked));
            let second = send(&mut bench, 2, LoanStage::Begin, &[]);
            assert_eq!(second, Err(Refusal::Changed));
            bench.wait_ms(LOAN_MS);
            send(&mut bench, 1, LoanStage::Continue, &[]).unwrap();
        }
        bench.wait_ms(LOAN_MS);
        bench.create_file("a");
        let late = send(&mut bench, 1, LoanStage::Continue, &[unlink("a")]);
        assert_eq!(late, Err(Refusal::Expired));
    }

    #[test]
    fn a_draft_of_another_client_prevents_a_loan() {
        let mut bench = Bench::new();
        let (draft, terms) = (bench.inline_content(b"new"), terms(place("f"), None));
        let owner = terms.owner;
        bench.save(&draft, terms).unwrap();
        let other = send(&mut bench, owner + 1, LoanStage::Begin, &[]);
        assert_eq!(other, Err(Refusal::Changed));
        send(&mut bench, owner, LoanStage::Begin, &[]).unwrap();
    }
}
