//! Pins the stored form of the coordinator's state.

use eggs_cdc::StepOutcome;
use eggs_machine::MemoryStore;
use eggs_machine::golden::{dump, load};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::shard::{Replace, ShardChange};
use eggs_proto::{InodeId, REPLY_MS, Refusal};
use expect_test::expect_file;

use crate::world::{World, at, mkdir, rename, rmdir};

const ROOT: InodeId = InodeId::ROOT;
const FILES: Replace = Replace::Files;

/// A state with rows in each table: outcomes, expired ones, a stuck transaction, and running ones.
fn everything() -> World {
    let mut w = World::default();
    let a = w.run(mkdir(at(ROOT, "a"))).unwrap().unwrap();
    w.run(mkdir(at(a, "b"))).unwrap();
    let c = w.run(mkdir(at(ROOT, "c"))).unwrap().unwrap();
    assert_eq!(w.run(mkdir(at(ROOT, "c"))), Err(Refusal::Exists));
    w.create_file(&at(a, "file")).unwrap();
    w.tick(REPLY_MS + 1);
    w.run(mkdir(at(c, "d"))).unwrap();
    w.run(mkdir(at(c, "e"))).unwrap();

    begin(&mut w, rename(at(a, "file"), at(c, "file"), FILES));
    while let Some(step) = w.pending().pop() {
        let outcome = match &step.change {
            ShardChange::ReleaseDentry { .. } => StepOutcome::Refused(Refusal::Changed),
            _other => StepOutcome::from_answer(w.send(&step.shard_call())).unwrap(),
        };
        w.report(&step, outcome);
    }
    assert_eq!(eggs_cdc::stuck_transactions(&w.cdc).unwrap().len(), 1);

    let operations = [
        (rename(at(a, "b"), at(c, "b"), FILES), 3), // committed, and about to remove the old name
        (rename(at(c, "d"), at(a, "d"), Replace::Never), 1),
        (mkdir(at(a, "new")), 1),
        (rmdir(at(c, "e")), 2),
        (mkdir(at(a, "begun")), 0),
    ];
    for (operation, steps) in operations {
        begin(&mut w, operation);
        for _ in 0..steps {
            let step = w.pending().pop().unwrap(); // the newest
            let outcome = StepOutcome::from_answer(w.send(&step.shard_call())).unwrap();
            w.report(&step, outcome);
        }
    }
    w
}

fn begin(w: &mut World, operation: CdcOperation) {
    let id = w.next_id();
    w.tick(1);
    w.begin(id, operation);
}

#[test]
fn the_bytes_of_a_state_are_pinned() {
    let w = everything();
    expect_file!["../../../../golden/form-1/cdc.txt"].assert_eq(&dump(&w.cdc));
    assert_eq!(load(&dump(&w.cdc)), w.cdc);
    assert_eq!(eggs_cdc::check_state(&w.cdc).unwrap(), []);
}

/// Loads a stored state while transactions are running. All of them must end as expected.
#[test]
fn stored_state_loads_and_finishes_its_transactions() {
    let old = load(include_str!("../../../../golden/form-1/cdc.txt"));
    let mut w = everything();
    w.cdc = old.clone();
    w.drain();
    let a = w.lookup(&at(ROOT, "a")).unwrap();
    let c = w.lookup(&at(ROOT, "c")).unwrap();
    w.lookup(&at(c, "b")).unwrap();
    w.lookup(&at(a, "d")).unwrap();
    w.lookup(&at(a, "new")).unwrap();
    assert_eq!(w.lookup(&at(c, "e")), Err(Refusal::NotFound));
    assert_eq!(eggs_cdc::check_state(&w.cdc).unwrap(), []);
    // The coordinator deletes old outcomes.
    w.tick(REPLY_MS + 1);
    for n in 0..10 {
        w.run(mkdir(at(a, &format!("later-{n}")))).unwrap();
    }
    let requests = |store: &MemoryStore| {
        let requests = store.iter().filter(|(table, ..)| table.0 == 18);
        requests.map(|(_, key, _)| key.to_vec()).collect::<Vec<_>>()
    };
    let kept = requests(&w.cdc);
    assert!(requests(&old).iter().all(|key| !kept.contains(key)));
}
