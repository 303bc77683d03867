//! Keeps a file until a locked name in another directory refers to it: the new name gets a
//! reference. A repeat succeeds.
//!
//! A name that was moved to another shard has no reference yet. It gets one too, because the file
//! is no longer destroyed with the first removed name.

use eggs_proto::shard::AddReference;
use eggs_proto::{FileTime, LINKS_MAX, ReferenceId, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::FileLifecycle;
use crate::result::OpResult;
use crate::state::{OpenDirectory, References, ShardState};

impl Operation for AddReference {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = state.read().file(self.file)?;
        let target = ReferenceId::of_target(self.transaction);
        if state.read().reference(self.file, target)?.is_some() {
            return Ok(());
        }
        let source_here = self.source.dir.shard() == state.shard;
        if source_here {
            let dir = OpenDirectory::open(state, self.source.dir)?;
            let dentry = dir.get(state, &self.source.name)?;
            let dentry = dentry.ok_or(Refusal::NotFound)?;
            if dentry
                .lock
                .is_some_and(|lock| lock.transaction != self.transaction)
            {
                return Err(Refusal::Locked.into());
            }
            if dentry.inode() != Some(self.file) {
                return Err(Refusal::Changed.into());
            }
        }
        let known = match file.lifecycle {
            FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => {
                return Err(Refusal::NotFound.into());
            }
            FileLifecycle::CrossLinked {
                owners,
                away,
                names,
            } => References {
                owners,
                away,
                names,
            },
            FileLifecycle::Published { owners, links } if source_here && owners == links => {
                References {
                    owners,
                    away: 0,
                    names: links,
                }
            }
            FileLifecycle::Published { owners: 0, .. } if !source_here => {
                state.put_reference(self.file, ReferenceId::of_source(self.transaction));
                References {
                    owners: 0,
                    away: 1,
                    names: 1,
                }
            }
            // A rename across directories has not ended on this shard.
            FileLifecycle::Published { .. } => return Err(Refusal::Locked.into()),
        };
        if known.owners.saturating_add(known.away) >= LINKS_MAX {
            return Err(Refusal::TooManyLinks.into());
        }
        state.put_reference(self.file, target);
        state.uncache_attributes(self.file, &mut file)?;
        file.lifecycle = FileLifecycle::CrossLinked {
            owners: known.owners,
            away: known.away + 1,
            names: known.names + 1,
        };
        file.attributes.ctime = FileTime::from(state.now);
        Ok(state.put_file(self.file, file)?)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::cdc::EntryName;
    use eggs_proto::shard::{
        DropReference, LockDentry, LockPurpose, ReferenceReport, ReleaseAction, ReleaseDentry,
        Replace, ReportReferences, ShardReply, UnlinkFile,
    };
    use eggs_proto::{InodeId, InodeKind, ShardId, Time, TransactionId};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, T1, T2, name};

    const DONE: Answer = Ok(ShardReply::Done);
    const ELSEWHERE: InodeId = InodeId::new(InodeKind::Directory, ShardId(9), 1);

    fn add(bench: &mut Bench, file: InodeId, dir: InodeId, text: &str, by: u64) -> Answer {
        bench.serve(AddReference {
            file,
            source: EntryName::new(dir, name(text)),
            transaction: TransactionId(by),
        })
    }

    fn links(bench: &Bench, file: InodeId) -> u32 {
        bench.stat(file).unwrap().links
    }

    #[test]
    fn the_names_in_two_directories_of_a_shard_need_no_reference() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let file = bench.create_file("a");
        let purpose = LockPurpose::Target {
            replace: Replace::Never,
            kind: InodeKind::File,
        };
        let lock = LockDentry {
            dir,
            name: name("b"),
            purpose,
            transaction: T1,
        };
        bench.serve(lock).unwrap();
        let release = ReleaseDentry {
            dir,
            name: name("b"),
            action: ReleaseAction::SetLink { file },
            transaction: T1,
        };
        assert_eq!(bench.serve(release.clone()), Err(Refusal::NotFound));
        for _ in 0..2 {
            assert_eq!(add(&mut bench, file, ROOT, "a", T1.0), DONE);
        }
        for _ in 0..2 {
            assert_eq!(bench.serve(release.clone()), DONE);
        }
        assert_eq!((bench.lookup(dir, "b"), links(&bench, file)), (Ok(file), 2));
        let drop = DropReference {
            file,
            reference: ReferenceId::of_target(T1),
        };
        assert_eq!(bench.serve(drop), DONE); // it has ended
        let unlink = UnlinkFile::new(ROOT, name("a"));
        bench.change(unlink).unwrap();
        assert!(bench.versions(ROOT)[0].owned);
        assert_eq!(links(&bench, file), 1);
    }

    #[test]
    fn a_file_expires_with_its_last_reference() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        for by in 1..=3 {
            assert_eq!(add(&mut bench, file, ROOT, "a", by), DONE);
        }
        let report = |by, named, version| {
            let report = ReferenceReport {
                file,
                reference: ReferenceId::of_target(TransactionId(by)),
                named,
                version: Time(version),
            };
            ReportReferences {
                reports: vec![report],
            }
        };
        // Of two reports, the one with the later version counts.
        let reports = [
            (2, false, 7, 3),
            (2, true, 6, 3),
            (1, false, 5, 2),
            (1, true, 6, 3),
        ];
        for (by, named, version, left) in reports {
            assert_eq!(bench.serve(report(by, named, version)), DONE);
            assert_eq!(links(&bench, file), left, "{by} {version}");
        }
        for (by, left) in [(2, 3), (3, 2), (1, 1)] {
            for _ in 0..2 {
                let reference = ReferenceId::of_target(TransactionId(by));
                assert_eq!(bench.serve(DropReference { file, reference }), DONE);
                assert_eq!(links(&bench, file), left, "{by}");
            }
        }
        assert_eq!(bench.destroy(file), Err(Refusal::NotTransient));
    }

    #[test]
    fn the_old_name_must_refer_to_the_file_and_stay() {
        let mut bench = Bench::new();
        let (file, other) = (bench.create_file("a"), bench.create_file("b"));
        let cases = [
            ((ROOT, "b"), Refusal::Changed),
            ((ROOT, "x"), Refusal::NotFound),
            // The file would have to be on the other shard already.
            ((ELSEWHERE, "a"), Refusal::Locked),
        ];
        for ((dir, text), refusal) in cases {
            assert_eq!(add(&mut bench, file, dir, text, 1), Err(refusal));
        }
        let lock = LockDentry {
            dir: ROOT,
            name: name("b"),
            purpose: LockPurpose::Source { expected: None },
            transaction: T2,
        };
        bench.serve(lock).unwrap();
        let locked = add(&mut bench, other, ROOT, "b", 1);
        assert_eq!(locked, Err(Refusal::Locked));
        assert_eq!(add(&mut bench, other, ROOT, "b", T2.0), DONE);
    }
}
