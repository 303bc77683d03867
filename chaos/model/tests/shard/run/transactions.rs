//! What the coordinator does with a shard, step by step.

use super::{NEW, Outcome, Run};
use crate::cluster::SHARD;
use eggs_model::Entry;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AbandonDirectory, AttachDirectory, CreateDirectory, DetachDirectory, DirectoryOutcome,
    LockDentry, LockPurpose, LockedDentry, MakeSubdirectory, MoveFile, ReleaseAction,
    ReleaseDentry, RemoveSubdirectory, Replace, SettleDirectory, ShardChange, ShardReply,
};
use eggs_proto::{InodeId, InodeKind, Refusal, TransactionId};

fn entry_name(at: &Entry) -> EntryName {
    EntryName::new(at.dir, at.name.clone())
}

impl Run {
    /// Offers every second transaction to the shard as one command. `None` leaves it to the steps.
    fn try_locally(
        &mut self,
        change: impl Into<ShardChange>,
    ) -> Option<Result<ShardReply, Refusal>> {
        let answer = (self.transactions % 2 == 1).then(|| self.cluster.change(change.into()));
        answer.filter(|answer| *answer != Err(Refusal::NeedsCoordinator))
    }

    pub(super) fn transaction(&mut self) -> TransactionId {
        self.transactions += 1;
        TransactionId(self.transactions)
    }

    pub(super) fn lock(
        &mut self,
        at: &Entry,
        purpose: LockPurpose,
    ) -> Result<Option<InodeId>, Refusal> {
        let transaction = TransactionId(self.transactions);
        let lock = LockDentry {
            dir: at.dir,
            name: at.name.clone(),
            purpose,
            transaction,
        };
        match self.cluster.change(lock)? {
            ShardReply::DentryLocked(LockedDentry { inode }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    /// Twice: a repeat must be fine.
    pub(super) fn release(&mut self, at: &Entry, action: ReleaseAction) {
        for _ in 0..2 {
            let release = ReleaseDentry {
                dir: at.dir,
                name: at.name.clone(),
                action,
                transaction: TransactionId(self.transactions),
            };
            assert_eq!(self.change(release), Ok(()));
        }
    }

    /// As the coordinator moves a file, both directories being on this shard.
    pub(super) fn move_file(&mut self, source: Entry, target: Entry) -> (Outcome, Outcome) {
        let several = self.model.links(self.stands_for(&source)) > 1;
        if source == target || (several && source.dir == target.dir) {
            return (Ok(()), Ok(())); // no transaction is needed
        }
        self.transaction();
        let local = MoveFile {
            source: entry_name(&source),
            target: entry_name(&target),
            replace: Replace::Files,
        };
        if source.dir != target.dir
            && let Some(answer) = self.try_locally(local)
        {
            return (
                answer.map(drop),
                self.model.rename(&source, &target, Replace::Files),
            );
        }
        let moved = match self.lock(&source, LockPurpose::Source { expected: None }) {
            Ok(moved) => moved.unwrap(),
            Err(refusal) => {
                let expected = self.model.rename(&source, &target, Replace::Files);
                return (Err(refusal), expected);
            }
        };
        let purpose = LockPurpose::Target {
            replace: Replace::Files,
            kind: moved.kind(),
        };
        let locked = self.lock(&target, purpose);
        let replaced = match &locked {
            Ok(replaced) => *replaced,
            Err(_) => None,
        };
        // Moving directories needs the coordinator's parent map: given up here, as is what the
        // model refuses.
        if moved.is_directory() || replaced.is_some_and(InodeId::is_directory) {
            if locked.is_ok() {
                self.release(&target, ReleaseAction::Keep);
            }
            self.release(&source, ReleaseAction::Keep);
            return (Ok(()), Ok(()));
        }
        let expected = self.model.rename(&source, &target, Replace::Files);
        match locked {
            Err(refusal) => {
                self.release(&source, ReleaseAction::Keep);
                (Err(refusal), expected)
            }
            Ok(_) => {
                self.release(&target, ReleaseAction::Set { inode: moved });
                self.release(&source, ReleaseAction::RemoveMoved);
                (Ok(()), expected)
            }
        }
    }

    /// As the coordinator makes a directory.
    pub(super) fn make_directory(&mut self, at: Entry) -> (Outcome, Outcome) {
        let expected = self.model.may_enter(&at, Replace::Never);
        let transaction = self.transaction();
        let local = MakeSubdirectory {
            entry: entry_name(&at),
            attributes: NEW,
            reserved: None,
        };
        if let Some(answer) = self.try_locally(local) {
            if let Ok(ShardReply::Published(made)) = &answer {
                self.model.made_directory(&at, made.inode);
            }
            return (answer.map(drop), expected);
        }
        let dir = InodeId::new(InodeKind::Directory, SHARD, self.transactions);
        let create = CreateDirectory {
            dir,
            parent: at.dir,
            attributes: NEW,
            transaction,
            default_acl: Default::default(),
        };
        assert_eq!(self.change(create.clone()), Ok(()));
        assert_eq!(self.change(create), Ok(()));
        let published = self.change(AttachDirectory {
            parent: at.dir,
            name: at.name.clone(),
            dir,
            transaction,
        });
        match &published {
            Ok(()) => self.model.made_directory(&at, dir),
            Err(_) => {
                let abandon = AbandonDirectory { dir, transaction };
                assert_eq!(self.change(abandon), Ok(()));
            }
        }
        (published, expected)
    }

    /// As the coordinator removes a directory.
    pub(super) fn remove_directory(&mut self, at: Entry) -> (Outcome, Outcome) {
        let dir = self.stands_for(&at);
        let expected = self.model.remove_directory(&at);
        let transaction = self.transaction();
        let local = RemoveSubdirectory {
            entry: entry_name(&at),
            dir,
            condition: None,
        };
        if dir.is_directory()
            && let Some(answer) = self.try_locally(local)
        {
            return (answer.map(drop), expected);
        }
        let dir = match self.lock(&at, LockPurpose::Source { expected: None }) {
            Ok(inode) => inode.unwrap(),
            // Only files have several names: the coordinator says so.
            Err(Refusal::CrossDirectory) => return (Err(Refusal::NotDirectory), expected),
            Err(refusal) => return (Err(refusal), expected),
        };
        let detached = if dir.is_directory() {
            self.change(DetachDirectory {
                dir,
                transaction,
                condition: None,
            })
        } else {
            Err(Refusal::NotDirectory)
        };
        match &detached {
            Ok(()) => {
                let outcome = DirectoryOutcome::Removed;
                let settle = SettleDirectory {
                    dir,
                    outcome,
                    transaction,
                };
                assert_eq!(self.change(settle), Ok(()));
                self.release(&at, ReleaseAction::RemoveDeleted);
            }
            Err(_) => self.release(&at, ReleaseAction::Keep),
        }
        (detached, expected)
    }
}
