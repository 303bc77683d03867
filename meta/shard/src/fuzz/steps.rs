//! Random steps of transactions.

use eggs_proto::shard::{
    AbandonDirectory, AttachDirectory, CreateDirectory, DetachDirectory, DirectoryOutcome,
    DropReference, LockDentry, LockPurpose, LockVersion, ReferenceReport, ReleaseAction,
    ReleaseDentry, ReportReferences, RestoreDentry, ReviveDirectory, SettleDirectory,
    SettleReferences, ShardChange as C,
};
use eggs_proto::{ReferenceId, Time};

use super::generator::{ChangeGenerator, dir_of};

impl ChangeGenerator {
    pub(super) fn step(&mut self) -> C {
        let (dir, name, transaction) = (self.dir(), self.name(), self.transaction());
        let (home, key, inode) = self.version();
        match self.below(12) {
            8 => C::ReviveDirectory(ReviveDirectory {
                dir: [self.dir(), dir_of(2)][self.below(2) as usize],
                transaction,
            }),
            9..=10 => C::LockVersion(LockVersion {
                dir: home,
                name,
                key,
                inode,
                transaction,
            }),
            11 => C::RestoreDentry(RestoreDentry {
                dir: home,
                name,
                key,
                inode,
                transaction,
            }),
            0 => C::CreateDirectory(CreateDirectory {
                dir,
                parent: self.dir(),
                attributes: self.attributes(),
                transaction,
                default_acl: Default::default(),
            }),
            1 => C::AbandonDirectory(AbandonDirectory { dir, transaction }),
            2 => C::AttachDirectory(AttachDirectory {
                parent: dir,
                name,
                dir: self.dir(),
                transaction,
            }),
            3..=4 => C::LockDentry(LockDentry {
                dir,
                name,
                purpose: self.purpose(),
                transaction,
            }),
            5 => C::ReleaseDentry(ReleaseDentry {
                dir,
                name,
                action: self.action(),
                transaction,
            }),
            6 => C::DetachDirectory(DetachDirectory {
                dir,
                transaction,
                condition: None,
            }),
            _ => C::SettleDirectory(SettleDirectory {
                dir,
                outcome: match self.below(3) {
                    0 => DirectoryOutcome::Attached,
                    1 => DirectoryOutcome::Removed,
                    _ => DirectoryOutcome::Moved { parent: self.dir() },
                },
                transaction,
            }),
        }
    }

    /// A change of a reference to a file with names in several directories.
    pub(super) fn reference(&mut self) -> C {
        let (file, transaction) = (self.inode(), self.transaction());
        let reference = ReferenceId::of_target(transaction);
        let report = ReferenceReport {
            file,
            reference,
            named: self.below(2) == 0,
            version: Time(self.number()),
        };
        match self.below(3) {
            0 => C::DropReference(DropReference { file, reference }),
            1 => C::ReportReferences(ReportReferences {
                reports: vec![report, report],
            }),
            _ => C::SettleReferences(SettleReferences {
                reported: vec![report],
            }),
        }
    }

    pub(super) fn purpose(&mut self) -> LockPurpose {
        match self.below(4) {
            0 => LockPurpose::Source { expected: None },
            1 => LockPurpose::Link { expected: None },
            _ => LockPurpose::Target {
                replace: self.replace(),
                kind: self.inode().kind(),
            },
        }
    }

    pub(super) fn action(&mut self) -> ReleaseAction {
        match self.below(7) {
            0 => ReleaseAction::Keep,
            1..=2 => ReleaseAction::Set {
                inode: self.inode(),
            },
            3 => ReleaseAction::RemoveMoved,
            4 => ReleaseAction::SetLink { file: self.inode() },
            5 => ReleaseAction::KeepLinked,
            _ => ReleaseAction::RemoveDeleted,
        }
    }
}
