//! Locks a dentry or a free name for a transaction. A repeat by the same transaction succeeds.
//!
//! For a reserved name, the reply contains the transient file that reserves it. So a transaction
//! that may not replace files treats the name as taken.

use eggs_proto::shard::{LockDentry, LockPurpose, LockedDentry, Replace};
use eggs_proto::{InodeId, InodeKind, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DentryLock, DentryRecord, DentryTarget, LockedFor};
use crate::result::OpResult;
use crate::state::{NameOccupant, OpenDirectory, ShardState};

impl Operation for LockDentry {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    /// The source of a rename goes away, and a draft that is set aside exists already.
    fn growth(&self) -> Growth {
        match self.purpose {
            LockPurpose::Source { .. } | LockPurpose::SetAside => Growth::Finishes,
            LockPurpose::Link { .. } | LockPurpose::Target { .. } => Self::GROWTH,
        }
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<LockedDentry> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let known = dir.get(state, &self.name)?;
        if let Some(lock) = known.and_then(|dentry| dentry.lock) {
            if lock.transaction != self.transaction {
                return Err(Refusal::Locked.into());
            }
            let inode = known.and_then(|dentry| dentry.inode_or_writer());
            return Ok(LockedDentry { inode });
        }
        let inode = known.and_then(|dentry| dentry.inode());
        let reserved = match dir.occupant(state, &self.name)? {
            Some(NameOccupant::Inode(catalog)) if catalog.is_read_only() => {
                return Err(Refusal::ReadOnly.into());
            }
            occupant => occupant == Some(NameOccupant::Writer),
        };
        let purpose = match self.purpose {
            LockPurpose::Source { expected } | LockPurpose::Link { expected } => {
                check_source(inode, expected)?
            }
            LockPurpose::SetAside => {
                if inode.is_none() {
                    dir.record.check_attached()?;
                }
                LockedFor::Target
            }
            LockPurpose::Target { replace, kind } => {
                if inode.is_none() {
                    dir.record.check_attached()?;
                }
                match (reserved, replace, kind) {
                    (true, Replace::Never, _) => return Err(Refusal::Exists.into()),
                    (true, Replace::Files, InodeKind::Directory) => {
                        return Err(Refusal::NotDirectory.into());
                    }
                    (_, _, _) => check_target(inode, replace, kind)?,
                }
            }
        };
        if let (Some(inode), Some(dentry)) = (inode, &known)
            && moves_away(self.purpose)
            && state.has_other_names(inode, dentry)?
        {
            return Err(Refusal::CrossDirectory.into());
        }
        let locked = DentryRecord {
            target: match (inode, known) {
                (None, Some(dentry)) if reserved => dentry.target,
                (None, _) => DentryTarget::Placeholder,
                (Some(inode), _) => {
                    known.map_or(DentryTarget::Inode(inode), |dentry| dentry.target)
                }
            },
            created: known.map_or(state.now, |dentry| dentry.created),
            lock: Some(DentryLock {
                transaction: self.transaction,
                purpose,
            }),
            cached: known.and_then(|dentry| dentry.cached),
        };
        dir.set_dentry(state, &self.name, Some(locked))?;
        dir.close_untouched(state)?;
        let inode = locked.inode_or_writer();
        Ok(LockedDentry { inode })
    }
}

/// Returns true if the inode gets another name elsewhere.
const fn moves_away(purpose: LockPurpose) -> bool {
    match purpose {
        LockPurpose::Source { .. }
        | LockPurpose::Target {
            replace: Replace::Exchange,
            ..
        } => true,
        LockPurpose::Link { .. }
        | LockPurpose::SetAside
        | LockPurpose::Target {
            replace: Replace::Never | Replace::Files,
            ..
        } => false,
    }
}

fn check_source(inode: Option<InodeId>, expected: Option<InodeId>) -> OpResult<LockedFor> {
    match (inode, expected) {
        (None, _) => Err(Refusal::NotFound.into()),
        (Some(inode), Some(expected)) if inode != expected => Err(Refusal::Changed.into()),
        (Some(_), _) => Ok(LockedFor::Source),
    }
}

fn check_target(inode: Option<InodeId>, replace: Replace, kind: InodeKind) -> OpResult<LockedFor> {
    let directory = match kind {
        InodeKind::Directory => true,
        InodeKind::File | InodeKind::Symlink => false,
    };
    match (replace, inode) {
        (Replace::Exchange, None) => Err(Refusal::NotFound.into()),
        (Replace::Exchange, Some(_)) => Ok(LockedFor::Exchange),
        (Replace::Never | Replace::Files, None) => Ok(LockedFor::Target),
        (Replace::Never, Some(_)) => Err(Refusal::Exists.into()),
        (Replace::Files, Some(known)) => match (directory, known.is_directory()) {
            (true, true) | (false, false) => Ok(LockedFor::Target),
            (true, false) => Err(Refusal::NotDirectory.into()),
            (false, true) => Err(Refusal::IsDirectory.into()),
        },
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::TransactionId;
    use eggs_proto::shard::{
        ListDirectory, ListingPage, LockDentry, ReleaseAction, ReleaseDentry, RenameDentry,
        ShardReply, UnlinkFile,
    };

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, T1, T2, name};

    const SOURCE: LockPurpose = LockPurpose::Source { expected: None };

    const fn target(replace: Replace, kind: InodeKind) -> LockPurpose {
        LockPurpose::Target { replace, kind }
    }

    fn lock(bench: &mut Bench, text: &str, purpose: LockPurpose, by: TransactionId) -> Answer {
        bench.serve(LockDentry {
            dir: ROOT,
            name: name(text),
            purpose,
            transaction: by,
        })
    }

    #[test]
    fn locked_name_refuses_other_requests() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let held = Ok(ShardReply::DentryLocked(LockedDentry { inode: Some(file) }));
        assert_eq!(lock(&mut bench, "a", SOURCE, T1), held);
        assert_eq!(lock(&mut bench, "a", SOURCE, T1), held);
        assert_eq!(lock(&mut bench, "a", SOURCE, T2), Err(Refusal::Locked));
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::Locked));
        assert_eq!(bench.names(ROOT), Err(Refusal::Locked));
        let unlink = UnlinkFile::new(ROOT, name("a"));
        assert_eq!(bench.change(unlink), Err(Refusal::Locked));
        let over = bench.create_file_as(ROOT, "a", Replace::Files);
        assert_eq!(over, Err(Refusal::Locked));
        bench.create_file("b");
        for (source, target) in [("a", "c"), ("b", "a")] {
            let rename = RenameDentry {
                dir: ROOT,
                source: name(source),
                target: name(target),
                replace: Replace::Files,
            };
            assert_eq!(bench.change(rename), Err(Refusal::Locked));
        }
    }

    #[test]
    fn a_free_name_is_held_by_a_placeholder() {
        let mut bench = Bench::new();
        let purpose = target(Replace::Files, InodeKind::File);
        let held = Ok(ShardReply::DentryLocked(LockedDentry { inode: None }));
        assert_eq!(lock(&mut bench, "a", purpose, T1), held);
        assert_eq!(lock(&mut bench, "a", purpose, T1), held);
        assert_eq!(bench.stat(ROOT).unwrap().size, 0);
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::Locked));
        let keep = ReleaseDentry {
            dir: ROOT,
            name: name("a"),
            action: ReleaseAction::Keep,
            transaction: T1,
        };
        assert_eq!(bench.serve(keep), Ok(ShardReply::Done));
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
        assert_eq!(bench.versions(ROOT), []);
    }

    #[test]
    fn lock_checks_existence_and_kind_of_the_entry() {
        let mut bench = Bench::new();
        let file = bench.create_file("f");
        let dir = bench.create_directory("d", 1);
        let (a_file, a_dir) = (InodeKind::Symlink, InodeKind::Directory);
        let refused = [
            ("x", SOURCE, Refusal::NotFound),
            ("x", target(Replace::Exchange, a_file), Refusal::NotFound),
            ("f", target(Replace::Never, a_file), Refusal::Exists),
            ("f", target(Replace::Files, a_dir), Refusal::NotDirectory),
            ("d", target(Replace::Files, a_file), Refusal::IsDirectory),
        ];
        for (text, purpose, refusal) in refused {
            let answer = lock(&mut bench, text, purpose, T1);
            assert_eq!(answer, Err(refusal), "{text} {purpose:?}");
        }
        let expected = Some(dir);
        let changed = lock(&mut bench, "f", LockPurpose::Source { expected }, T1);
        assert_eq!(changed, Err(Refusal::Changed));
        let held = |inode| {
            Ok(ShardReply::DentryLocked(LockedDentry {
                inode: Some(inode),
            }))
        };
        let purpose = target(Replace::Files, a_dir);
        assert_eq!(lock(&mut bench, "d", purpose, T1), held(dir));
        let purpose = target(Replace::Files, a_file);
        assert_eq!(lock(&mut bench, "f", purpose, T1), held(file));
    }

    #[test]
    fn a_page_ends_before_a_locked_entry() {
        let mut bench = Bench::new();
        let texts = ["a", "b", "c", "d", "e"];
        for text in texts {
            bench.create_file(text);
        }
        let query = eggs_proto::shard::ShardQuery::List(ListDirectory {
            dir: ROOT,
            after: None,
            limit: 100,
        });
        let in_order = |bench: &Bench| match bench.query(&query) {
            Ok(ShardReply::Listing(ListingPage { entries, more })) => {
                let names: Vec<_> = entries.iter().map(|e| e.name.to_string()).collect();
                (names, more)
            }
            other => panic!("{other:?}"),
        };
        let (all, more) = in_order(&bench);
        assert!(!more && all.len() == 5);
        lock(&mut bench, &all[2], SOURCE, T1).unwrap();
        assert_eq!(in_order(&bench), (all[..2].to_vec(), true));
    }
}
