//! Pins the stored form of a whole shard.
//!
//! A changed record gets a new form. Copy the newest one to the next number, pin that one, and read
//! all others here.

use eggs_machine::golden::{dump, load};
use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{RecountFrom, ShardFix};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AbortTransient, AddHole, AdvanceTime, BeginCollect, CreateSymlink, DetachDirectory,
    DirectoryOutcome, HardLink, JobProgress, KeepOld, LockDentry, LockKind, LockPurpose, LockRange,
    LockSpace, NewTransient, ReleaseAction, ReleaseDentry, RenameDentry, Replace, ReportTrees,
    ReserveName, SetLocks, SetPolicy, SetXattr, SettleDirectory, ShardChange, ShardReply,
    ShareExtents, UnlinkFile,
};
use eggs_proto::snapshot::{SnapshotSchedule, ThinnedSchedule};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{
    InlinePolicy, InodeId, InodeKind, Policy, REPLY_MS, ShardId, StripePolicy, Time, TransactionId,
    XattrMode, XattrName,
};
use expect_test::expect_file;

use crate::invariants::check;
use crate::testing::{Bench, NEW, ROOT, T1, T2, directory_id, name, place, replace, terms};
use crate::{LeaderDecision, ShardCommand};

const SHARD: ShardId = ShardId(0);
const FOREIGN: InodeId = InodeId::new(InodeKind::File, ShardId(9), 77);
const RECOUNT: ShardFix = ShardFix::Recount {
    shard: SHARD,
    from: RecountFrom::Beginning,
};
const RECOUNT_ON: ShardFix = ShardFix::Recount {
    shard: SHARD,
    from: RecountFrom::Here,
};

/// A state with records of each kind in each table.
fn everything() -> Bench {
    let mut bench = Bench::new();
    bench.allow_dangling_directories();
    bench.scripted_disks = &[
        [6, 8, 14, 9, 12, 4],
        [13, 12, 6, 8, 15, 9],
        [5, 1, 10, 2, 16, 9],
        [2, 15, 6, 13, 12, 16],
        [7, 12, 15, 9, 14, 3],
    ];
    snapshots(&mut bench);
    files(&mut bench);
    versions(&mut bench);
    directories(&mut bench);
    locks(&mut bench);
    queues_and_periods(&mut bench);
    let grain = eggs_proto::last_use::UseGrain::DAY;
    let events = vec![(ROOT, eggs_proto::shard::UseEvent::Tracked)];
    (bench.serve(eggs_proto::shard::RecordUses { grain, events })).unwrap();
    let fix = ShardChange::Fix(RECOUNT);
    let counting = Ok(ShardReply::Progress(JobProgress { finished: false }));
    assert_eq!(bench.serve(fix), counting);
    bench
}

fn snapshots(bench: &mut Bench) {
    bench.create_big_file("held");
    bench.snapshot("first");
    bench.purge("held");
    bench.snapshot("second");
}

fn queues_and_periods(bench: &mut Bench) {
    bench.serve(eggs_proto::shard::FillFlashQueues).unwrap();
    bench.create_big_file("queued");
    bench
        .serve(eggs_proto::shard::QueueVersions { dir: ROOT })
        .unwrap();
    let (every_ms, keep) = (60_000, 2);
    let mut schedule = ThinnedSchedule::from(SnapshotSchedule { every_ms, keep });
    schedule.periods.daily = 3;
    bench
        .serve(eggs_proto::shard::ScheduleThinned {
            tree: ROOT,
            schedule,
        })
        .unwrap();
}

fn files(bench: &mut Bench) {
    let small = bench.create_file("small");
    let big = bench.create_big_file("big");
    let NewTransient { file, cookie } = bench.create_transient();
    let share = ShardChange::ShareExtents(ShareExtents {
        file,
        cookie,
        offset: 0,
        from: big,
        version: big,
        from_cookie: None,
        start: 0,
        end: 4096,
    });
    bench.change(share).unwrap();
    bench
        .publish_over(NewTransient { file, cookie }, "cut")
        .unwrap();
    let NewTransient { file, cookie } = bench.create_transient();
    let (offset, size) = (0, 1 << 20);
    let hole = AddHole {
        file,
        cookie,
        offset,
        size,
    };
    bench.change(hole).unwrap();
    bench
        .add_inline(NewTransient { file, cookie }, size)
        .unwrap();
    bench
        .publish_over(NewTransient { file, cookie }, "sparse")
        .unwrap();
    for given_up in [false, true] {
        let NewTransient { file, cookie } = bench.create_transient();
        bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        if given_up {
            bench.change(AbortTransient { file, cookie }).unwrap();
            bench.destroy(file).unwrap(); // its blocks are garbage
        }
    }
    let symlink = CreateSymlink {
        dir: ROOT,
        name: name("symlink"),
        target: b"small".to_vec(),
        attributes: NEW,
    };
    bench.change(symlink).unwrap();
    let xattr = SetXattr {
        inode: small,
        name: XattrName::new("user.note").unwrap(),
        value: b"value".to_vec(),
        mode: XattrMode::Set,
    };
    bench.change(xattr).unwrap();
    bench.create_big_file("old");
    bench.create_file_as(ROOT, "old", Replace::Files).unwrap();
    bench.create_file("going");
    let going = UnlinkFile {
        dir: ROOT,
        name: name("going"),
        expected: None,
    };
    bench.change(going).unwrap();
    let versions = bench.versions(ROOT);
    let going = versions.iter().find(|s| s.key.name == name("going"));
    let going = going.expect("it was unlinked");
    let collect = BeginCollect {
        dir: ROOT,
        key: going.key.clone(),
        inode: going.inode,
    };
    bench.serve(collect).unwrap();
    bench.create_file("before");
    let rename = RenameDentry {
        dir: ROOT,
        source: name("before"),
        target: name("after"),
        replace: Replace::Never,
    };
    bench.change(rename).unwrap();
    let hard_link = HardLink {
        dir: ROOT,
        source: name("after"),
        name: name("second"),
        file: bench.lookup(ROOT, "after").unwrap(),
        over: None,
    };
    bench.change(hard_link).unwrap();
    let NewTransient { file, cookie } = bench.create_transient();
    let reserve = ReserveName {
        file,
        cookie,
        dir: ROOT,
        name: name("reserved"),
    };
    bench.change(reserve).unwrap();
}

fn versions(bench: &mut Bench) {
    let file = bench.create_file("edited");
    let away = EntryName {
        dir: directory_id(ShardId(9), 1),
        name: name("moved"),
    };
    for (place, keep) in [
        (place("edited"), KeepOld::Always),
        (place("edited"), KeepOld::Sometimes),
        (away, KeepOld::Always),
    ] {
        let content = bench.inline_content(b"version");
        bench.commit(file, replace(content, place, keep)).unwrap();
    }
    let draft = bench.inline_content(b"draft");
    bench
        .save(&draft, terms(place("edited"), Some(file)))
        .unwrap();
    let lock = SetLocks {
        file,
        client: 1,
        continues: false,
        locks: vec![LockRange::whole(LockSpace::Record, LockKind::Exclusive)],
    };
    bench.change(lock).unwrap();
}

fn directories(bench: &mut Bench) {
    let dir = bench.create_directory("d", 1);
    bench.create_file_as(dir, "below", Replace::Never).unwrap();
    for policy in [
        Policy::Inline(InlinePolicy {
            inline_bytes_max: 100,
        }),
        Policy::Stripe(StripePolicy {
            stripe_bytes: 1 << 20,
        }),
    ] {
        bench.change(SetPolicy { dir, policy }).unwrap();
    }
    let barred = bench.create_directory("barred", 2);
    let (dir, transaction) = (barred, T2);
    bench
        .serve(DetachDirectory {
            dir,
            transaction,
            condition: None,
        })
        .unwrap();
    let (dir, transaction) = (bench.create_directory("removed", 3), T1);
    lock(bench, "removed", LockPurpose::Source { expected: None }, T1);
    bench
        .serve(DetachDirectory {
            dir,
            transaction,
            condition: None,
        })
        .unwrap();
    let settle = SettleDirectory {
        dir,
        outcome: DirectoryOutcome::Removed,
        transaction,
    };
    bench.serve(settle).unwrap();
    release(bench, "removed", ReleaseAction::RemoveDeleted, T1);
    let sums = |n| TreeSums {
        files: n,
        directories: n + 1,
        bytes: u128::from(n) << 20,
        physical_bytes: u128::from(n) << 21,
    };
    let report = TreeReport {
        parent: ROOT,
        child: directory_id(SHARD, 1),
        version: Time(5),
        totals: TreeTotals {
            current: sums(3),
            old: sums(4),
        },
    };
    let reports = vec![report];
    let taken = bench.serve(ReportTrees { reports });
    assert_eq!(taken, Ok(ShardReply::TreesTaken(vec![true])));
}

fn locks(bench: &mut Bench) {
    let kind = InodeKind::File;
    let target = |replace| LockPurpose::Target { replace, kind };
    lock(bench, "foreign", target(Replace::Never), T1);
    release(bench, "foreign", ReleaseAction::Set { inode: FOREIGN }, T1);
    lock(bench, "small", target(Replace::Files), T1);
    lock(bench, "big", target(Replace::Exchange), T1);
    lock(bench, "sparse", LockPurpose::Source { expected: None }, T2);
    lock(bench, "free", target(Replace::Never), T2);
}

fn lock(bench: &mut Bench, text: &str, purpose: LockPurpose, transaction: TransactionId) {
    let lock = LockDentry {
        dir: ROOT,
        name: name(text),
        purpose,
        transaction,
    };
    bench.serve(lock).unwrap();
}

fn release(bench: &mut Bench, text: &str, action: ReleaseAction, transaction: TransactionId) {
    let release = ReleaseDentry {
        dir: ROOT,
        name: name(text),
        action,
        transaction,
    };
    bench.serve(release).unwrap();
}

#[test]
fn the_bytes_of_a_state_are_pinned() {
    let state = everything().store;
    expect_file!["../../../golden/form-2/shard.txt"].assert_eq(&dump(&state));
    assert_eq!(load(&dump(&state)), state);
    assert_eq!(check(SHARD, &state).unwrap(), []);
}

/// A retry gets the first reply, the running recount continues, and all records can be changed.
#[test]
fn stored_state_loads_and_accepts_changes() {
    continue_from(include_str!("../../../golden/form-1/shard.txt"));
    continue_from(include_str!("../../../golden/form-2/shard.txt"));
}

fn continue_from(state: &str) {
    let mut bench = everything();
    bench.store = load(state);
    let (before, now) = (bench.store.clone(), bench.now);
    let again = ShardCommand {
        origin: PeerRole::Server,
        change: ShardChange::AdvanceTime(AdvanceTime),
        decision: LeaderDecision::Nothing,
    };
    let first = bench.apply(&again, 1); // a retry by its number
    assert!(
        matches!(first, Ok(ShardReply::Transient { .. })),
        "{first:?}"
    );
    assert_eq!((bench.now, &bench.store), (now, &before));
    release(&mut bench, "small", ReleaseAction::Keep, T1);
    release(&mut bench, "big", ReleaseAction::RemoveMoved, T1);
    release(&mut bench, "free", ReleaseAction::Keep, T2);
    bench.create_file_as(ROOT, "small", Replace::Files).unwrap();
    bench.wait_ms(REPLY_MS);
    bench.create_big_file("new");
    bench.fix(&RECOUNT_ON);
    assert_eq!(check(SHARD, &bench.store).unwrap(), []);
}
