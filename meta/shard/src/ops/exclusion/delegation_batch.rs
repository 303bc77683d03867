//! Applies the changes of the holder of delegations, and renews or ends these (ADR 85).
//!
//! All names of one command get the same time, and a time identifies a version of a name. So a
//! batch changes each name at most once.

use std::collections::BTreeSet;

use eggs_proto::shard::{DelegationBatch, DelegationStage};
use eggs_proto::{
    DELEGATION_CHANGES_MAX, DELEGATION_DIRECTORIES_MAX, DELEGATION_MS, InodeId, InvalidArgument,
    Refusal,
};

use crate::LeaderDecision;
use crate::operation::{Growth, Operation, PeerRole, decide, perform};
use crate::prepare::PrepareContext;
use crate::result::{OpResult, split_refusal};
use crate::state::{DelegationRecord, ShardState, StateReader};

impl Operation for DelegationBatch {
    type Decision = Vec<LeaderDecision>;
    const CALLER: PeerRole = PeerRole::Client;
    /// Programs were told that the changes have succeeded. Full disks refuse the inodes for more.
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<Self::Decision> {
        check_names(self)?;
        let requests = self.changes.iter().cloned();
        requests
            .map(|change| decide(&change.into_request(), read, context))
            .collect()
    }

    fn apply(self, state: &mut ShardState<'_>, decided: Self::Decision) -> OpResult<()> {
        check_names(&self)?;
        if decided.len() != self.changes.len() {
            return Err(InvalidArgument::Encoding.into());
        }
        let (holder, deadline) = (self.holder, state.steady.plus_ms(DELEGATION_MS));
        let delegation = Some(DelegationRecord { holder, deadline });
        let directories = self.directories;
        for dir in directories
            .iter()
            .filter(|_| self.stage == DelegationStage::Continue)
        {
            if state.read().is_in_tree(*dir)? {
                check_delegation(state, *dir, holder)?;
                state.put_delegation(*dir, delegation);
            }
        }
        for (change, decision) in self.changes.into_iter().zip(decided) {
            check_delegation(state, change.dir, holder)?;
            if let Some(removed) = change.removed_directory() {
                check_delegation(state, removed, holder)?;
            }
            let (made, dir, time) = (change.made_directory(), change.dir, change.time);
            let sets_mtime = change.names().next().is_some();
            perform(state, change.into_request(), decision)?;
            for dir in made.into_iter().chain([dir]) {
                let mut record = state.read().directory(dir)?;
                record.attributes.ctime = time;
                if sets_mtime {
                    record.attributes.mtime = time;
                }
                state.put_directory(dir, record)?;
            }
            if let Some(made) = made {
                state.put_delegation(made, delegation);
            }
        }
        for dir in directories
            .into_iter()
            .filter(|_| self.stage == DelegationStage::End)
        {
            if split_refusal(check_delegation(state, dir, holder))?.is_ok() {
                state.put_delegation(dir, None);
            }
        }
        Ok(())
    }
}

fn check_names(batch: &DelegationBatch) -> Result<(), InvalidArgument> {
    let (mut seen, changes) = (BTreeSet::new(), &batch.changes);
    let fits = changes.len() <= DELEGATION_CHANGES_MAX
        && batch.directories.len() <= DELEGATION_DIRECTORIES_MAX
        && changes
            .iter()
            .all(|it| it.names().all(|(name, _)| seen.insert((it.dir, name))));
    fits.then_some(()).ok_or(InvalidArgument::List)
}

fn check_delegation(state: &ShardState<'_>, dir: InodeId, holder: u64) -> OpResult<()> {
    match state.read().delegation(dir)? {
        Some(delegation) if delegation.holder == holder => Ok(()),
        Some(_) | None => Err(Refusal::Expired.into()),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        DelegateDirectories, DelegatedAction, DelegatedChange, FinishedFile, Replace, ShardReply,
    };
    use eggs_proto::{FileTime, InodeId};

    use super::*;
    use crate::testing::{Answer, Bench, NEW, ROOT, name, place, terms};

    fn send(
        bench: &mut Bench,
        holder: u64,
        stage: DelegationStage,
        changes: &[DelegatedChange],
    ) -> Answer {
        bench.change(DelegationBatch {
            directories: vec![ROOT],
            holder,
            stage,
            changes: changes.to_vec(),
        })
    }

    fn borrow(bench: &mut Bench, holder: u64) -> bool {
        let directories = vec![ROOT];
        bench
            .change(DelegateDirectories {
                holder,
                directories,
            })
            .unwrap()
            != ShardReply::Delegated(Vec::new())
    }

    const fn in_root(action: DelegatedAction) -> DelegatedChange {
        DelegatedChange {
            dir: ROOT,
            time: FileTime(7),
            action,
        }
    }

    fn publish(bench: &mut Bench, text: &str) -> (DelegatedChange, InodeId) {
        let file = FinishedFile {
            content: bench.inline_content(b"new"),
            attributes: NEW,
            ctime: FileTime(1),
        };
        let (name, inode) = (name(text), file.content.file);
        (
            in_root(DelegatedAction::Publish {
                name,
                file: file.into(),
            }),
            inode,
        )
    }

    fn unlink(text: &str) -> DelegatedChange {
        in_root(DelegatedAction::Unlink { name: name(text) })
    }

    #[test]
    fn a_batch_applies_all_its_changes_or_none() {
        let mut bench = Bench::new();
        bench.create_file("old");
        assert!(borrow(&mut bench, 1));
        let (create, inode) = publish(&mut bench, "new");
        let mut apply = |second| {
            send(
                &mut bench,
                1,
                DelegationStage::End,
                &[create.clone(), second],
            )
        };
        assert_eq!(apply(unlink("missing")), Err(Refusal::NotFound));
        assert_eq!(
            apply(unlink("new")),
            Err(Refusal::Invalid(InvalidArgument::List))
        );
        apply(unlink("old")).unwrap();
        assert_eq!(bench.stat(inode).unwrap().size, 3);
        assert_eq!(bench.stat(ROOT).unwrap().size, 1);
        let late = send(&mut bench, 1, DelegationStage::Continue, &[]);
        assert_eq!(late, Err(Refusal::Expired));
    }

    #[test]
    fn a_delegation_outlasts_its_deadline_until_another_client_changes_the_directory() {
        let mut bench = Bench::new();
        assert!(borrow(&mut bench, 1));
        for _ in 0..2 {
            let foreign = bench.create_file_as(ROOT, "a", Replace::Never);
            assert_eq!(foreign, Err(Refusal::Locked));
            assert!(!borrow(&mut bench, 2));
            bench.wait_ms(DELEGATION_MS);
            send(&mut bench, 1, DelegationStage::Continue, &[]).unwrap();
        }
        bench.wait_ms(DELEGATION_MS);
        bench.create_file("a");
        let late = send(&mut bench, 1, DelegationStage::Continue, &[unlink("a")]);
        assert_eq!(late, Err(Refusal::Expired));
    }

    #[test]
    fn a_batch_fills_a_directory_that_it_makes_and_its_parent_is_charged() {
        let mut bench = Bench::new();
        assert!(borrow(&mut bench, 1));
        let make = in_root(DelegatedAction::MakeDirectory {
            name: name("d"),
            reserved: bench.create_transient(),
            attributes: NEW,
        });
        let dir = make.made_directory().unwrap();
        let batch = DelegationBatch {
            holder: 1,
            changes: vec![
                make,
                DelegatedChange {
                    dir,
                    ..publish(&mut bench, "d").0
                },
            ],
            directories: vec![ROOT, dir],
            stage: DelegationStage::Continue,
        };
        let charges = crate::quota_charges(ROOT.shard(), &bench.store, &batch.clone().into());
        assert_eq!(charges.unwrap()[&ROOT].files, 2);
        bench.change(batch).unwrap();
        assert_eq!(bench.stat(dir).unwrap().mtime, FileTime(7));
        assert_eq!(bench.listed("d").unwrap().attributes, None);
        assert_eq!(
            bench.create_file_as(dir, "a", Replace::Never),
            Err(Refusal::Locked)
        );
    }

    #[test]
    fn a_draft_of_another_client_prevents_a_delegation() {
        let mut bench = Bench::new();
        let (draft, terms) = (bench.inline_content(b"new"), terms(place("f"), None));
        let owner = terms.owner;
        bench.save(&draft, terms).unwrap();
        assert!(!borrow(&mut bench, owner + 1));
        assert!(borrow(&mut bench, owner));
    }
}
