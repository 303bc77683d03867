//! Reserves a free name for a transient file. If several clients create the same name exclusively,
//! only one succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::ReserveName;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DentryRecord, DentryTarget, ReservedName};
use crate::result::OpResult;
use crate::state::{OpenDirectory, OpenTransient, ShardState};

impl Operation for ReserveName {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        let wanted = ReservedName {
            dir: self.dir,
            name: self.name,
        };
        if file.transient.reserves.as_ref() == Some(&wanted) {
            let known = state.read().dentry(self.dir, &wanted.name)?;
            if known.is_some_and(|known| known.target == DentryTarget::Writer(file.id)) {
                file.close(state)?;
                return Ok(());
            }
        }
        state.free_reserved(file.id, &mut file.transient)?;
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        if dir.occupant(state, &wanted.name)?.is_some() {
            return Err(Refusal::Exists.into());
        }
        let dentry = DentryRecord {
            target: DentryTarget::Writer(file.id),
            created: state.now,
            lock: None,
            cached: None,
        };
        dir.set_dentry(state, &wanted.name, Some(dentry))?;
        dir.close_untouched(state)?;
        file.transient.reserves = Some(wanted);
        file.close(state)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::TRANSIENT_MS;
    use eggs_proto::shard::{
        AbortTransient, DetachDirectory, DirectoryOutcome, LockDentry, LockPurpose, LockedDentry,
        NewTransient, ReleaseAction, ReleaseDentry, RenameDentry, Replace, ReserveName,
        SettleDirectory, ShardChange, ShardReply,
    };

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, T1, name};

    const DONE: Answer = Ok(ShardReply::Done);

    fn reserve(
        bench: &mut Bench,
        NewTransient { file, cookie }: NewTransient,
        text: &str,
    ) -> Answer {
        bench.change(ReserveName {
            file,
            cookie,
            dir: ROOT,
            name: name(text),
        })
    }

    #[test]
    fn one_of_several_reservations_of_a_name_wins() {
        let mut bench = Bench::new();
        let (first, second) = (bench.create_transient(), bench.create_transient());
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
        assert_eq!(reserve(&mut bench, second, "a"), Err(Refusal::Exists));
        let created = bench.create_file_as(ROOT, "a", Replace::Never);
        assert_eq!(created, Err(Refusal::Exists));
        bench.create_file("b");
        let rename = RenameDentry {
            dir: ROOT,
            source: name("b"),
            target: name("a"),
            replace: Replace::Never,
        };
        assert_eq!(bench.change(rename), Err(Refusal::Exists));
        assert_eq!(reserve(&mut bench, second, "b"), Err(Refusal::Exists));
        assert_eq!(bench.publish(first, "a", Replace::Never), Ok(first.file));
        assert_eq!(reserve(&mut bench, second, "a"), Err(Refusal::Exists));
    }

    #[test]
    fn readers_do_not_see_a_reserved_name_and_its_directory_stays() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let dir = bench.create_directory("d", 1);
        let change = ReserveName {
            file: file.file,
            cookie: file.cookie,
            dir,
            name: name("a"),
        };
        assert_eq!(bench.change(change), DONE);
        assert_eq!(bench.lookup(dir, "a"), Err(Refusal::NotFound));
        assert_eq!(bench.names(dir), Ok(Vec::new()));
        assert_eq!(bench.stat(dir).unwrap().size, 0);
        let detach = DetachDirectory {
            dir,
            transaction: T1,
            condition: None,
        };
        assert_eq!(bench.serve(detach.clone()), Err(Refusal::NotEmpty));
        let abort = AbortTransient {
            file: file.file,
            cookie: file.cookie,
        };
        assert_eq!(bench.change(abort), DONE);
        assert_eq!(bench.serve(detach), DONE);
        let settle = SettleDirectory {
            dir,
            outcome: DirectoryOutcome::Attached,
            transaction: T1,
        };
        assert_eq!(bench.serve(settle), DONE);
    }

    #[test]
    fn a_name_is_free_again_when_its_writer_ends_or_takes_another() {
        let mut bench = Bench::new();
        let (first, second) = (bench.create_transient(), bench.create_transient());
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
        assert_eq!(reserve(&mut bench, first, "b"), DONE);
        assert_eq!(reserve(&mut bench, second, "a"), DONE);
        // The file is published under another name than the reserved one.
        assert_eq!(bench.publish(second, "c", Replace::Never), Ok(second.file));
        assert_eq!(bench.names(ROOT).unwrap(), ["c"]);
        let third = bench.create_transient();
        assert_eq!(reserve(&mut bench, third, "a"), DONE);
        bench.wait_ms(TRANSIENT_MS);
        let fourth = bench.create_transient();
        assert_eq!(
            reserve(&mut bench, fourth, "a"),
            DONE,
            "the writer has expired"
        );
        assert_eq!(bench.destroy(third.file), Ok(1));
        assert_eq!(bench.destroy(first.file), Ok(1));
        let fifth = bench.create_transient();
        assert_eq!(reserve(&mut bench, fifth, "a"), Err(Refusal::Exists));
        assert_eq!(reserve(&mut bench, fifth, "b"), DONE);
    }

    #[test]
    fn replacing_publish_overrides_a_reservation() {
        let mut bench = Bench::new();
        let (first, second) = (bench.create_transient(), bench.create_transient());
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
        assert_eq!(bench.publish(second, "a", Replace::Files), Ok(second.file));
        assert_eq!(bench.publish(first, "a", Replace::Files), Ok(first.file));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(first.file));
    }

    #[test]
    fn a_transaction_that_gives_up_leaves_the_name_reserved() {
        let mut bench = Bench::new();
        let (first, second) = (bench.create_transient(), bench.create_transient());
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
        let lock = |replace| {
            ShardChange::LockDentry(LockDentry {
                dir: ROOT,
                name: name("a"),
                purpose: LockPurpose::Target {
                    replace,
                    kind: eggs_proto::InodeKind::File,
                },
                transaction: T1,
            })
        };
        let never = bench.serve(lock(Replace::Never));
        assert_eq!(never, Err(Refusal::Exists));
        let locked = bench.serve(lock(Replace::Files));
        assert_eq!(
            locked,
            Ok(ShardReply::DentryLocked(LockedDentry {
                inode: Some(first.file)
            }))
        );
        assert_eq!(reserve(&mut bench, second, "a"), Err(Refusal::Locked));
        let keep = ReleaseDentry {
            dir: ROOT,
            name: name("a"),
            action: ReleaseAction::Keep,
            transaction: T1,
        };
        assert_eq!(bench.serve(keep), DONE);
        assert_eq!(reserve(&mut bench, second, "a"), Err(Refusal::Exists));
        assert_eq!(reserve(&mut bench, first, "a"), DONE);
    }
}
