//! Tests each operation alone: its effect and its refusals.

use eggs_cdc::{CdcAnswer, TransactionOutcome};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    AbortForeign, BeginCollect, CollectVersion, DropReference, Replace, ShardChange, ShardQuery,
    ShardReply, StatInode, TransientPage, VisitTransients,
};
use eggs_proto::{InodeId, REPLY_MS, Refusal};

use crate::world::model::Version;
use crate::world::{World, at, link, mkdir, rename, rmdir, set_aside, undelete};

const ROOT: InodeId = InodeId::ROOT;
const FILES: Replace = Replace::Files;
const EXCHANGE: Replace = Replace::Exchange;

/// /a/b, /a/file, /c
fn tree() -> (World, [InodeId; 3]) {
    let mut w = World::default();
    let a = w.run(mkdir(at(ROOT, "a"))).unwrap().unwrap();
    let b = w.run(mkdir(at(a, "b"))).unwrap().unwrap();
    let c = w.run(mkdir(at(ROOT, "c"))).unwrap().unwrap();
    w.create_file(&at(a, "file")).unwrap();
    (w, [a, b, c])
}

fn check(w: &World) {
    w.check_at_rest(&["a", "b", "c", "file", "x"].map(|name| at(ROOT, name)));
}

#[test]
fn directories_are_made_where_there_is_room() {
    let (mut w, [a, b, c]) = tree();
    assert_eq!(w.lookup(&at(a, "b")), Ok(b));
    assert_eq!(w.directory(b).unwrap().parent, a);
    assert_eq!(w.run(mkdir(at(a, "b"))), Err(Refusal::Exists));
    assert_eq!(w.run(mkdir(at(a, "file"))), Err(Refusal::Exists));
    let file = w.lookup(&at(a, "file")).unwrap();
    assert_eq!(w.run(mkdir(at(file, "x"))), Err(Refusal::NotDirectory));
    w.run(rmdir(at(ROOT, "c"))).unwrap();
    assert_eq!(w.run(mkdir(at(c, "x"))), Err(Refusal::NotFound));
    check(&w);
}

#[test]
fn mkdir_uses_the_shard_that_the_client_has_chosen() {
    let (mut w, [a, b, _]) = tree();
    let mut made = vec![a, b];
    for (name, chosen) in [("x", a), ("y", a), ("z", b), ("0", ROOT)] {
        let mut operation = mkdir(at(b, name));
        if let CdcOperation::MakeDirectory { shard, .. } = &mut operation {
            *shard = Some(chosen.shard());
        }
        let dir = w.run(operation).unwrap().unwrap();
        assert_eq!(
            (dir.shard(), w.lookup(&at(b, name))),
            (chosen.shard(), Ok(dir))
        );
        assert!(!made.contains(&dir));
        made.push(dir);
    }
    check(&w);
}

#[test]
fn read_only_inodes_are_refused_before_a_transaction_begins() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    let (named, free) = (at(a, "file"), at(c, "x"));
    w.run(rmdir(at(a, "b"))).unwrap();
    let removed = CdcOperation::UndeleteDirectory {
        entry: at(a, "b"),
        key: w.versions(a).remove(0).key,
        inode: b.to_frozen(),
    };
    let mut cases = vec![
        (removed, Refusal::ReadOnly),
        (set_aside(file.to_frozen(), free.clone()), Refusal::ReadOnly),
    ];
    for dir in [a.to_frozen(), a.to_catalog()] {
        let inside = || at(dir, "file");
        let changes = [
            mkdir(inside()),
            rmdir(inside()),
            rename(inside(), free.clone(), FILES),
            rename(named.clone(), inside(), FILES),
            link(file, named.clone(), inside()),
            link(file.to_frozen(), inside(), at(dir, "x")),
        ];
        cases.extend(changes.map(|change| (change, Refusal::ReadOnly)));
        let outwards = link(file.to_frozen(), inside(), free.clone());
        cases.push((outwards, Refusal::CrossDirectory));
    }
    for (operation, refusal) in cases {
        let (request, outcome) = (w.next_id(), TransactionOutcome::Refused(refusal));
        let answer = w.begin(request, operation.clone());
        assert_eq!(
            answer,
            CdcAnswer::Finished { request, outcome },
            "{operation:?}"
        );
    }
}

#[test]
fn only_empty_directories_are_removed() {
    let (mut w, [a, b, _]) = tree();
    assert_eq!(w.run(rmdir(at(ROOT, "a"))), Err(Refusal::NotEmpty));
    assert_eq!(w.run(rmdir(at(a, "file"))), Err(Refusal::NotDirectory));
    assert_eq!(w.run(rmdir(at(a, "x"))), Err(Refusal::NotFound));
    assert_eq!(w.run(rmdir(at(a, "b"))), Ok(None));
    assert_eq!(w.lookup(&at(a, "b")), Err(Refusal::NotFound));
    assert!(w.directory(b).unwrap().removed);
    w.unlink(&at(a, "file")).unwrap();
    assert_eq!(w.run(rmdir(at(ROOT, "a"))), Ok(None));
    check(&w);
}

#[test]
fn files_and_directories_move() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    assert_eq!(w.run(rename(at(a, "file"), at(c, "x"), FILES)), Ok(None));
    assert_eq!(w.lookup(&at(c, "x")), Ok(file));
    assert_eq!(w.lookup(&at(a, "file")), Err(Refusal::NotFound));
    assert_eq!(w.run(rename(at(a, "b"), at(c, "b"), FILES)), Ok(None));
    assert_eq!(w.directory(b).unwrap().parent, c);
    assert_eq!(eggs_cdc::parent_of(&w.cdc, b).unwrap(), Some(c));
    // This rename locks the names in the reverse order.
    assert_eq!(w.run(rename(at(c, "x"), at(a, "file"), FILES)), Ok(None));
    assert_eq!(w.run(rename(at(c, "b"), at(a, "b"), FILES)), Ok(None));
    assert_eq!(w.lookup(&at(a, "file")), Ok(file));
    check(&w);
}

#[test]
fn rename_replaces_the_target_only_if_permitted() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    for (from, to) in [(a, c), (c, a)] {
        w.create_file(&at(to, if to == a { "x" } else { "file" }))
            .unwrap();
        let (source, target) = if to == a {
            ("file", "x")
        } else {
            ("file", "file")
        };
        let kept = rename(at(from, source), at(to, target), Replace::Never);
        assert_eq!(w.run(kept), Err(Refusal::Exists));
        let replaced = rename(at(from, source), at(to, target), FILES);
        assert_eq!(w.run(replaced), Ok(None));
        assert_eq!(w.lookup(&at(to, target)), Ok(file));
    }
    // A directory may replace an empty one, also within the same parent.
    assert_eq!(w.run(rename(at(a, "b"), at(ROOT, "c"), FILES)), Ok(None));
    assert_eq!(w.lookup(&at(ROOT, "c")), Ok(b));
    assert!(w.directory(c).unwrap().removed);
    let d = w.run(mkdir(at(ROOT, "x"))).unwrap().unwrap();
    assert_eq!(w.run(rename(at(ROOT, "c"), at(ROOT, "x"), FILES)), Ok(None));
    assert!(w.directory(d).unwrap().removed);
    check(&w);
}

#[test]
fn refusals_leave_the_state_unchanged() {
    let (mut w, [a, b, c]) = tree();
    let before: Vec<_> = [ROOT, a, b, c].map(|dir| w.list(dir)).into();
    let cases = [
        (at(a, "x"), at(c, "x"), FILES, Refusal::NotFound),
        (at(c, "x"), at(a, "x"), FILES, Refusal::NotFound),
        (at(c, "x"), at(a, "file"), Replace::Never, Refusal::NotFound),
        (at(c, "x"), at(ROOT, "a"), FILES, Refusal::NotFound),
        (at(a, "file"), at(ROOT, "c"), FILES, Refusal::IsDirectory),
        (at(a, "file"), at(a, "b"), FILES, Refusal::IsDirectory),
        (at(a, "file"), at(ROOT, "a"), FILES, Refusal::IsDirectory),
        (at(ROOT, "c"), at(a, "file"), FILES, Refusal::NotDirectory),
        (
            at(ROOT, "c"),
            at(a, "file"),
            Replace::Never,
            Refusal::Exists,
        ),
        (at(ROOT, "c"), at(ROOT, "a"), FILES, Refusal::NotEmpty),
        (at(a, "b"), at(ROOT, "a"), FILES, Refusal::NotEmpty),
        (at(ROOT, "a"), at(b, "x"), FILES, Refusal::Loop),
        (at(ROOT, "a"), at(a, "x"), FILES, Refusal::Loop),
        (at(ROOT, "a"), at(a, "b"), FILES, Refusal::Loop),
        (at(a, "b"), at(c, "x"), EXCHANGE, Refusal::NotFound),
        (at(c, "x"), at(a, "b"), EXCHANGE, Refusal::NotFound),
        (at(ROOT, "a"), at(a, "b"), EXCHANGE, Refusal::Loop),
        (at(a, "file"), at(ROOT, "a"), EXCHANGE, Refusal::Loop),
        (at(a, "x"), at(a, "x"), FILES, Refusal::NotFound),
        (at(a, "b"), at(a, "b"), Replace::Never, Refusal::Exists),
    ];
    for (source, target, replace, refusal) in cases {
        let operation = rename(source, target, replace);
        assert_eq!(w.run(operation.clone()), Err(refusal), "{operation:?}");
        let after: Vec<_> = [ROOT, a, b, c].map(|dir| w.list(dir)).into();
        assert_eq!(before, after, "{operation:?}");
    }
    assert_eq!(w.run(rename(at(a, "b"), at(a, "b"), FILES)), Ok(None));
    check(&w);
}

#[test]
fn exchange_swaps_files_and_directories() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    let other = w.create_file(&at(c, "x")).unwrap();
    let exchange = |one: &EntryName, two: &EntryName| rename(one.clone(), two.clone(), EXCHANGE);
    // Exchanges two files, a file and a directory, and two directories, in both directions.
    let d = w.run(mkdir(at(c, "b"))).unwrap().unwrap();
    let pairs = [
        ((at(a, "file"), file), (at(c, "x"), other)),
        ((at(a, "file"), file), (at(ROOT, "c"), c)),
        ((at(a, "b"), b), (at(c, "b"), d)),
    ];
    for ((one, at_one), (two, at_two)) in pairs {
        for (source, target) in [(&one, &two), (&two, &one)] {
            assert_eq!(w.run(exchange(source, target)), Ok(None));
            assert_eq!((w.lookup(&one), w.lookup(&two)), (Ok(at_two), Ok(at_one)));
            check(&w);
            for (moved, to) in [(at_one, two.dir), (at_two, one.dir)] {
                if moved.is_directory() {
                    assert_eq!(w.directory(moved).unwrap().parent, to);
                    assert_eq!(eggs_cdc::parent_of(&w.cdc, moved).unwrap(), Some(to));
                }
            }
            assert_eq!(w.run(exchange(source, target)), Ok(None));
            assert_eq!((w.lookup(&one), w.lookup(&two)), (Ok(at_one), Ok(at_two)));
        }
    }
    // An exchange replaces no inode, so the old versions that it leaves own none.
    for dir in [ROOT, a, b, c, d] {
        assert!(w.versions(dir).iter().all(|old| !old.owned));
    }
    check(&w);
}

#[test]
fn of_two_exchanges_that_would_make_a_loop_one_is_refused() {
    let (mut w, [a, _, c]) = tree();
    w.create_file(&at(c, "x")).unwrap();
    let one = w.next_id();
    let two = w.next_id();
    w.begin(one, rename(at(ROOT, "a"), at(c, "x"), EXCHANGE));
    w.begin(two, rename(at(ROOT, "c"), at(a, "file"), EXCHANGE));
    w.drain();
    let outcomes = [one, two].map(|id| eggs_cdc::recorded_answer(&w.cdc, id).unwrap().unwrap());
    let loops = eggs_cdc::TransactionOutcome::Refused(Refusal::Loop);
    let refused = outcomes.iter().filter(
        |answer| matches!(answer, CdcAnswer::Finished { outcome, .. } if *outcome == loops),
    );
    assert_eq!(refused.count(), 1, "{outcomes:?}");
    check(&w);
}

#[test]
fn undelete_restores_a_removed_directory() {
    let (mut w, [a, b, c]) = tree();
    let version = |w: &World, dir| {
        let found = w.versions(dir).into_iter().find(|one| one.owned).unwrap();
        Version {
            key: found.key,
            inode: found.inode,
        }
    };
    w.run(rmdir(at(a, "b"))).unwrap();
    let old = version(&w, a);
    assert_eq!(
        w.run(undelete(at(a, "file"), old.clone())),
        Err(Refusal::Exists)
    );
    assert_eq!(
        w.run(undelete(at(c, "b"), old.clone())),
        Err(Refusal::NoVersion)
    );
    check(&w);
    assert_eq!(w.run(undelete(at(a, "x"), old.clone())), Ok(None));
    assert_eq!(w.lookup(&at(a, "x")), Ok(b));
    assert_eq!(w.directory(b).unwrap().parent, a);
    assert_eq!(eggs_cdc::parent_of(&w.cdc, b).unwrap(), Some(a));
    w.create_file(&at(b, "x")).unwrap();
    check(&w);
    assert_eq!(
        w.run(undelete(at(a, "b"), old.clone())),
        Err(Refusal::NoVersion)
    );
    // After another removal, it is a new version.
    w.unlink(&at(b, "x")).unwrap();
    w.run(rmdir(at(a, "x"))).unwrap();
    assert_eq!(w.run(undelete(at(a, "b"), old)), Err(Refusal::NoVersion));
    // A removed directory must be restored before its entries.
    w.unlink(&at(a, "file")).unwrap();
    w.run(rmdir(at(ROOT, "a"))).unwrap();
    let (inner, outer) = (version(&w, a), version(&w, ROOT));
    assert!(w.run(undelete(at(a, "b"), inner)).is_err());
    assert_eq!(w.run(undelete(at(ROOT, "a"), outer)), Ok(None));
    let inner = w
        .versions(a)
        .into_iter()
        .find(|one| one.inode == b && one.owned)
        .unwrap();
    let inner = Version {
        key: inner.key,
        inode: b,
    };
    assert_eq!(w.run(undelete(at(a, "b"), inner)), Ok(None));
    check(&w);
}

#[test]
fn one_of_two_concurrent_undeletes_wins() {
    let (mut w, [_, _, c]) = tree();
    w.run(rmdir(at(ROOT, "c"))).unwrap();
    let found = w.versions(ROOT).remove(0);
    let version = Version {
        key: found.key,
        inode: c,
    };
    let ids = ["x", "c"].map(|name| {
        let id = w.next_id();
        w.begin(id, undelete(at(ROOT, name), version.clone()));
        id
    });
    w.drain();
    let outcomes = ids.map(|id| eggs_cdc::recorded_answer(&w.cdc, id).unwrap().unwrap());
    let done = outcomes.iter().filter(|answer| {
        matches!(answer, CdcAnswer::Finished { outcome, .. }
            if *outcome == eggs_cdc::TransactionOutcome::Done)
    });
    assert_eq!(done.count(), 1, "{outcomes:?}");
    check(&w);
}

#[test]
fn of_two_moves_that_would_make_a_loop_one_is_refused() {
    let (mut w, [a, _, c]) = tree();
    let one = w.next_id();
    let two = w.next_id();
    w.begin(one, rename(at(ROOT, "a"), at(c, "x"), FILES));
    w.begin(two, rename(at(ROOT, "c"), at(a, "x"), FILES));
    w.drain();
    let outcomes = [one, two].map(|id| eggs_cdc::recorded_answer(&w.cdc, id).unwrap().unwrap());
    let refused = outcomes.iter().filter(|answer| {
        matches!(answer, CdcAnswer::Finished { outcome, .. }
            if *outcome == eggs_cdc::TransactionOutcome::Refused(Refusal::Loop))
    });
    assert_eq!(refused.count(), 1, "{outcomes:?}");
    check(&w);
}

#[test]
fn outcome_of_a_transaction_is_stored_and_expires() {
    let mut w = World::default();
    let id = w.next_id();
    let operation = mkdir(at(ROOT, "a"));
    let first = w.begin(id, operation.clone());
    assert_eq!(w.begin(id, operation.clone()), first, "begun twice");
    w.drain();
    let known = w.begin(id, operation.clone());
    assert!(matches!(known, CdcAnswer::Finished { .. }), "{known:?}");
    w.tick(REPLY_MS - 1000);
    w.run(mkdir(at(ROOT, "b"))).unwrap();
    assert_eq!(w.begin(id, operation), known);
    w.tick(2000);
    w.run(mkdir(at(ROOT, "c"))).unwrap();
    assert_eq!(eggs_cdc::recorded_answer(&w.cdc, id).unwrap(), None);
    let status = eggs_cdc::status(&w.cdc).unwrap();
    assert_eq!((status.running.len(), status.finished), (0, 3));
    check(&w);
}

#[test]
fn lock_wait_times_out_with_a_refusal() {
    let (mut w, [a, _, c]) = tree();
    let holder = w.next_id();
    w.begin(holder, rename(at(a, "file"), at(c, "x"), FILES));
    // The first transaction locks its name and then stops.
    let step = w.pending().remove(0);
    let outcome = eggs_cdc::StepOutcome::from_answer(w.send(&step.shard_call())).unwrap();
    let answer = w.report(&step, outcome);
    let CdcAnswer::Running(holder) = answer else {
        panic!("{answer:?}")
    };
    let waiter = w.next_id();
    w.begin(waiter, rename(at(a, "file"), at(c, "x"), FILES));
    let step = |w: &World| w.pending().into_iter().find(|s| s.transaction != holder);
    for attempt in 0..3 {
        let step = step(&w).unwrap();
        let answer = w.send(&step.shard_call());
        let outcome = eggs_cdc::StepOutcome::from_answer(answer).unwrap();
        assert_eq!(outcome, eggs_cdc::StepOutcome::Refused(Refusal::Locked));
        let before = w.now;
        w.report(&step, outcome);
        assert_eq!(before < step.retry_deadline.unwrap(), attempt < 2);
        w.tick(eggs_cdc::LOCK_WAIT_MS / 2 + 10);
    }
    assert_eq!(step(&w), None);
    w.drain();
    let refused = eggs_cdc::recorded_answer(&w.cdc, waiter).unwrap().unwrap();
    let locked = eggs_cdc::TransactionOutcome::Refused(Refusal::Locked);
    assert!(matches!(refused, CdcAnswer::Finished { outcome, .. } if outcome == locked));
    check(&w);
}

/// Collects all old versions, like the collector.
fn collect(w: &mut World) {
    let dirs: Vec<_> = w.directories().into_iter().map(|(dir, _)| dir).collect();
    for dir in dirs {
        for old in w.versions(dir) {
            let (key, inode) = (old.key, old.inode);
            if old.owned && inode.shard() != dir.shard() {
                let begin = BeginCollect {
                    dir,
                    key: key.clone(),
                    inode,
                };
                w.change(dir.shard(), begin).unwrap();
                let abort = match old.reference {
                    Some(reference) => DropReference {
                        file: inode,
                        reference,
                    }
                    .into(),
                    None => ShardChange::AbortForeign(AbortForeign { inode }),
                };
                for _ in 0..2 {
                    w.change(inode.shard(), abort.clone()).unwrap();
                }
            }
            let collect = CollectVersion { dir, key, inode };
            w.change(dir.shard(), collect).unwrap();
        }
    }
}

fn links(w: &World, inode: InodeId) -> Result<u32, Refusal> {
    match w.query(inode.shard(), &ShardQuery::Stat(StatInode { inode }))? {
        ShardReply::Attributes(found) => Ok(found.links),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_file_lives_until_its_last_name_in_any_directory_is_collected() {
    // The file is where it was made, or it was moved to another shard first.
    for moved in [false, true] {
        for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 3, 0, 2]] {
            let (mut w, [a, b, c]) = tree();
            let file = w.lookup(&at(a, "file")).unwrap();
            let mut names = [at(a, "file"), at(b, "x"), at(c, "x"), at(a, "x")];
            if moved {
                let to = at(ROOT, "file");
                w.run(rename(names[0].clone(), to.clone(), FILES)).unwrap();
                names[0] = to;
            }
            for n in 1..names.len() {
                let made = w.run(link(file, names[n - 1].clone(), names[n].clone()));
                assert_eq!(made, Ok(None), "{n}");
                assert_eq!(links(&w, file), Ok(n as u32 + 1));
                check(&w);
            }
            for (gone, n) in order.into_iter().enumerate() {
                assert_eq!(w.lookup(&names[n]), Ok(file));
                w.unlink(&names[n]).unwrap();
                check(&w);
                collect(&mut w);
                check(&w);
                let left = names.len() - 1 - gone;
                if left > 0 {
                    assert_eq!(links(&w, file), Ok(left as u32));
                }
            }
            let limit = 9;
            let transient = ShardQuery::VisitTransients(VisitTransients { after: None, limit });
            match w.query(file.shard(), &transient) {
                Ok(ShardReply::Transients(TransientPage { transients, .. })) => {
                    assert_eq!(transients.len(), 1, "the file expires");
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn undelete_restores_removed_hard_links() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    for dir in [b, c] {
        w.run(link(file, at(a, "file"), at(dir, "x"))).unwrap();
    }
    for (dir, name) in [(a, "file"), (b, "x"), (c, "x")] {
        w.unlink(&at(dir, name)).unwrap();
    }
    for (dir, name) in [(c, "x"), (a, "file"), (b, "x")] {
        let old = w.versions(dir).into_iter().find(|old| old.owned).unwrap();
        let version = Version {
            key: old.key,
            inode: old.inode,
        };
        w.undelete_file(&at(dir, name), &version).unwrap();
        collect(&mut w);
        assert_eq!(w.lookup(&at(dir, name)), Ok(file));
        check(&w);
        if dir == c {
            break; // the collector has taken the other versions
        }
    }
}

#[test]
fn rename_of_a_hard_linked_file_keeps_both_names() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    w.run(link(file, at(a, "file"), at(b, "x"))).unwrap();
    // Onto another name of the same file: nothing happens.
    w.run(rename(at(a, "file"), at(b, "x"), FILES)).unwrap();
    assert_eq!(w.lookup(&at(a, "file")), Ok(file));
    for (source, target) in [(at(a, "file"), at(c, "y")), (at(b, "x"), at(ROOT, "y"))] {
        w.create_file(&target).unwrap();
        w.run(rename(source.clone(), target.clone(), FILES))
            .unwrap();
        assert_eq!(w.lookup(&source), Err(Refusal::NotFound));
        assert_eq!(w.lookup(&target), Ok(file));
        check(&w);
    }
    collect(&mut w);
    assert_eq!(links(&w, file), Ok(2));
    check(&w);
}

#[test]
fn a_link_needs_a_free_name_and_the_right_file() {
    let (mut w, [a, b, c]) = tree();
    let file = w.lookup(&at(a, "file")).unwrap();
    let other = w.create_file(&at(c, "x")).unwrap();
    let cases = [
        (file, at(a, "file"), at(c, "x"), Refusal::Exists),
        (other, at(a, "file"), at(b, "x"), Refusal::Changed),
        (file, at(a, "y"), at(b, "x"), Refusal::NotFound),
        (b, at(a, "b"), at(c, "y"), Refusal::IsDirectory),
    ];
    for (file, source, target, refusal) in cases {
        assert_eq!(w.run(link(file, source, target)), Err(refusal));
        check(&w);
    }
}
