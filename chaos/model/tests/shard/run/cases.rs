//! Sequences of operations that chance seldom draws.

use eggs_proto::shard::{DiscardVersion, Replace};
use eggs_proto::{InodeId, Name, Time};

use super::committing::ContentWay;
use super::writing::Becomes;
use super::{Outcome, Run};

const ROOT: InodeId = InodeId::ROOT;

type Step = fn(&mut Run) -> (Outcome, Outcome);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// Publishes the newest transient file in the root.
fn publish(run: &mut Run, text: &str) -> (Outcome, Outcome) {
    let at = run.entry(0, &name(text));
    run.prove_and_publish(run.file(0), at, Becomes::File(Replace::Never))
}

fn check_steps(steps: &[Step]) {
    let mut run = Run::new();
    for step in steps {
        assert_eq!(run.perform("step", step), Ok(()));
    }
    run.delete_everything();
}

/// A new snapshot takes over the entries that the release of a deleted one has not reached yet.
#[test]
fn snapshot_begins_during_a_release() {
    let steps: [(Step, usize); _] = [
        (|run| run.take_snapshot(ROOT, &name("a")), 0),
        (|run| run.delete_some_snapshot(0), 1),
        (|run| run.release_part(0), 1),
        (|run| run.begin_snapshot(ROOT, &name("b")), 1),
        (|run| run.record(0, 3), 1),
        (|run| run.release_part(0), 0),
        (|run| run.finish_snapshot(0), 0),
        (|run| run.take_snapshot(ROOT, &name("c")), 0),
        (|run| run.delete_some_snapshot(0), 1),
        // The other copy shares all entries, so one request is enough.
        (|run| run.release_part(0), 0),
    ];
    let mut run = Run::new();
    run.fill_root();
    for (step, unreleased) in steps {
        assert_eq!(run.perform("step", step), Ok(()));
        assert_eq!(run.deleted_snapshots().len(), unreleased);
    }
    run.release_all_snapshots();
}

#[test]
fn snapshot_records_a_name_after_an_edit_and_a_discard() {
    check_steps(&[
        |run| run.make_directory(run.entry(0, &name("d"))),
        |run| run.start_with_extent(ROOT, 0),
        |run| publish(run, "c"),
        |run| run.take_snapshot(ROOT, &name("b")),
        |run| run.start(ROOT),
        |run| run.store_digest(0),
        |run| {
            let edit = ContentWay::Edit(0x02e0_007a_017a_00e0);
            run.commit(0, run.file(0), &run.entry(0, &name("c")), edit)
        },
        |run| run.make_directory(run.entry(0, &name("a"))),
        |run| {
            let discard = DiscardVersion {
                dir: ROOT,
                name: name("c"),
                inode: run.stands_for(&run.entry(0, &name("c"))),
                since: Time(0),
            };
            run.apply_simple(discard.into())
        },
        |run| run.take_snapshot(ROOT, &name("c")),
    ]);
}

#[test]
fn snapshot_keeps_a_file_that_is_edited_and_extended() {
    check_steps(&[
        |run| run.start(ROOT),
        |run| run.start(ROOT),
        |run| run.start_with_extent(ROOT, 34),
        |run| run.start_with_extent(ROOT, 0),
        |run| run.start_with_extent(ROOT, 0),
        |run| publish(run, "a"),
        |run| run.start_with_extent(ROOT, 0),
        |run| run.take_snapshot(ROOT, &name("a")),
        |run| run.start(ROOT),
        |run| {
            let edit = ContentWay::Edit(0x0257_0000_0100_0057);
            run.commit(0, run.file(0), &run.entry(0, &name("a")), edit)
        },
        |run| {
            let extend = ContentWay::Extend { pages: 0 };
            run.commit(125, run.file(3), &run.entry(0, &name("a")), extend)
        },
    ]);
}
