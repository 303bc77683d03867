//! Tests each rule by itself. `chaos/mount-sim` tests how the rules work together.

use std::time::Duration;

use eggs_proto::shard::{DraftEnding, KeepOld, LockKind, LockRange, LockSpace};
use eggs_proto::{ContentStamp, EditPolicy, InodeId};

use crate::{
    ByteSource, ChangedBytes, FileLocks, FileStep, HeldLock, LockRequest, NewFile, OpenFile,
    ProcessFacts, StepOutcome, TableOwner, WriteAccess, WriteMode, WritePosition,
};

const WRITE_ONCE: WriteAccess = WriteAccess::unrestricted(EditPolicy::Append, WriteMode::WriteOnly);
const IN_PLACE: WriteAccess = WriteAccess::unrestricted(EditPolicy::On, WriteMode::WriteOnly);
/// The close of a killed process that has only inherited the descriptor.
const KILLED: ProcessFacts = ProcessFacts {
    is_heir: true,
    is_killed: true,
    redirects: false,
};

const fn done(size: u64) -> StepOutcome {
    StepOutcome::Done(sized(size))
}

const fn record(first: u64, last: u64, kind: LockKind) -> LockRange {
    LockRange {
        space: LockSpace::Record,
        first,
        last,
        kind,
    }
}

const fn take(owner: u64, range: LockRange) -> LockRequest {
    LockRequest::Take(HeldLock {
        owner,
        handle: owner,
        process: 0,
        range,
    })
}

const fn sized(size: u64) -> ContentStamp {
    ContentStamp {
        version: InodeId::ROOT,
        size,
    }
}

/// Asserts that the file asks for these steps, and reports the given outcome for each.
fn run_steps(file: &mut OpenFile, steps: &[(FileStep, StepOutcome)]) {
    for (step, outcome) in steps {
        assert_eq!(file.next_step().as_ref(), Some(step));
        assert!(file.finish_step(step, *outcome));
    }
    assert_eq!(file.next_step(), None);
}

fn truncated(size: u64) -> OpenFile {
    let mut file = OpenFile::existing(sized(size));
    file.on_open(1, WRITE_ONCE);
    file.on_replace();
    file.make_durable();
    file
}

#[test]
fn unlock_and_conversion_split_a_lock() {
    use LockKind::{Exclusive, Shared};
    let after = |locks: &FileLocks, request| locks.after_request(request).unwrap();
    let whole = after(&FileLocks::default(), take(1, record(0, 99, Exclusive)));
    let split = after(&whole, LockRequest::End(1, record(10, 19, Shared)));
    let ends = [record(0, 9, Exclusive), record(20, 99, Exclusive)];
    assert_eq!(split.ranges(), ends);
    assert!(whole.releases_bytes(&split));
    assert!(!split.releases_bytes(&whole));

    let converted = after(&whole, take(1, record(50, 99, Shared)));
    let halves = [record(50, 99, Shared), record(0, 49, Exclusive)];
    assert_eq!(converted.ranges(), halves);
    assert!(whole.releases_bytes(&converted));
    let share = |first| converted.after_request(take(2, record(first, 50, Shared)));
    assert!(share(49).is_err() && share(50).is_ok());

    let filled = after(&split, take(2, record(10, 19, Exclusive)));
    assert_eq!(filled.ranges(), whole.ranges());
    assert_eq!(after(&filled, LockRequest::Release(2)), split);

    assert!(split.is_covered_by(&whole.ranges()) && converted.is_covered_by(&whole.ranges()));
    assert!(!whole.is_covered_by(&ends) && !whole.is_covered_by(&[record(0, 99, Shared)]));
    assert!(whole.is_covered_by(&split.ranges_with(&[record(5, 19, Exclusive)])));
}

#[test]
fn truncated_bytes_read_as_zeros() {
    use ByteSource::{Base, Hole, Written};
    let mut changes = ChangedBytes::default();
    changes.record_write(10..20);
    changes.record_write(40..60);
    changes.truncate(50);
    changes.record_write(70..80);
    assert_eq!(changes.size(100), 80);
    let piece = |start, base_size| changes.first_piece(&(start..80), base_size);
    let pieces = [0, 10, 20, 40, 50, 70].map(|start| piece(start, 100));
    let expected = [
        (0..10, Base),
        (10..20, Written),
        (20..40, Base),
        (40..50, Written),
        (50..70, Hole),
        (70..80, Written),
    ];
    assert_eq!(pieces, expected);
    assert_eq!(
        [piece(20, 30), piece(30, 30)],
        [(20..30, Base), (30..40, Hole)]
    );
}

#[test]
fn only_bytes_directly_after_the_base_are_growth() {
    let mut changes = ChangedBytes::default();
    changes.record_write(10..20);
    changes.record_write(20..30);
    assert_eq!(
        [9, 10, 11].map(|base| changes.growth(base)),
        [None, Some(10..30), None]
    );
    changes.extend(40);
    assert_eq!(changes.growth(10), None);
}

#[test]
fn policy_fixes_stored_bytes() {
    let fixed = |policy| {
        let modes = [
            WriteMode::Append,
            WriteMode::WriteOnly,
            WriteMode::ReadWrite,
        ];
        modes.map(|mode| Some(WriteAccess::by_policy(policy, mode, 7)?.fixed_bytes))
    };
    assert_eq!(fixed(EditPolicy::Off), [None, Some(u64::MAX), None]);
    assert_eq!(fixed(EditPolicy::Append), [Some(7); 3]);
    assert_eq!(fixed(EditPolicy::On), [Some(0); 3]);
}

#[test]
fn empty_replacement_ignores_writes_of_another_host() {
    let mut file = truncated(0);
    run_steps(&mut file, &[(FileStep::Touch, done(50))]);
    assert!(!file.follow_content(sized(60)));
    file.on_write(TableOwner(1), WritePosition::At(0), 5);
    assert_eq!(file.size(), 5);
}

#[test]
fn second_truncation_removes_writes_of_another_host() {
    let mut file = truncated(0);
    file.set_replaced(sized(50));
    file.on_replace();
    file.make_durable();
    assert_eq!(
        file.next_step(),
        Some(FileStep::SaveDraft(DraftEnding::SetAside))
    );
}

#[test]
fn draft_is_replaced_after_a_change_with_an_unknown_outcome() {
    let (mut file, ending) = (truncated(50), DraftEnding::SetAside);
    run_steps(&mut file, &[(FileStep::SaveDraft(ending), done(0))]);
    file.on_write(TableOwner(1), WritePosition::At(0), 5);
    file.make_durable();
    let append = FileStep::Append(0..5, Some(ending));
    assert_eq!(file.next_step().as_ref(), Some(&append));
    assert!(!file.finish_step(&append, StepOutcome::Failed));
    run_steps(&mut file, &[]);
    file.make_durable();
    run_steps(&mut file, &[(FileStep::ReplaceDraft(ending), done(5))]);
}

#[test]
fn truncation_survives_the_deadline_of_its_empty_draft() {
    use DraftEnding::{SetAside, Show};
    let (mut file, empty) = (truncated(50), done(0));
    run_steps(&mut file, &[(FileStep::SaveDraft(SetAside), empty)]);
    file.on_release(1);
    let steps = [
        (FileStep::EndDraft(Show), StepOutcome::DraftEnded),
        (FileStep::FindDraft, empty),
        (FileStep::SaveDraft(Show), empty),
        (FileStep::EndDraft(Show), empty),
    ];
    run_steps(&mut file, &steps);
}

#[test]
fn published_file_is_never_hidden_again() {
    for publish in [OpenFile::make_visible, OpenFile::prepare_lock] {
        let mut file = OpenFile::new(NewFile::Overwriting);
        file.on_open(1, WRITE_ONCE);
        publish(&mut file);
        let steps = [FileStep::SaveDraft, FileStep::EndDraft];
        run_steps(
            &mut file,
            &steps.map(|step| (step(DraftEnding::Show), done(0))),
        );
        file.on_write(TableOwner(2), WritePosition::At(0), 5);
        file.on_close(TableOwner(2), KILLED);
        run_steps(&mut file, &[(FileStep::Extend(0..5), done(5))]);
        file.on_release(1);
        run_steps(&mut file, &[]);
    }
}

fn edited(size: u64) -> OpenFile {
    let mut file = OpenFile::existing(sized(size));
    file.on_open(1, IN_PLACE);
    file
}

#[test]
fn growth_is_stored_before_it_fills_the_local_disk() {
    let (mut file, end) = (edited(50), 50 + crate::events::GROWTH_BYTES);
    file.on_write(TableOwner(1), WritePosition::At(50), end - 50);
    file.prepare_write(WritePosition::At(end));
    run_steps(&mut file, &[(FileStep::Extend(50..end), done(end))]);
}

#[test]
fn refused_size_does_not_hold_later_writes_up() {
    let (mut file, grow) = (edited(50), FileStep::Replace(KeepOld::Sometimes));
    file.on_resize(1, 1 << 40);
    assert_eq!(file.next_step().as_ref(), Some(&grow));
    assert!(!file.finish_step(&grow, StepOutcome::Failed));
    run_steps(&mut file, &[]);
    file.on_write(TableOwner(1), WritePosition::At(50), 5);
    file.make_visible();
    run_steps(&mut file, &[(FileStep::Extend(50..55), done(55))]);
}

#[test]
fn removed_empty_file_stores_nothing() {
    for (size, step) in [(0, None), (50, Some(FileStep::Extend(50..55)))] {
        let mut file = edited(size);
        file.on_last_unlink();
        file.on_write(TableOwner(1), WritePosition::At(size), 5);
        file.make_visible();
        assert_eq!(file.next_step(), step);
    }
}

#[test]
fn edit_on_commits_a_truncation_at_once_and_writes_at_any_close() {
    let mut file = edited(50);
    file.on_replace();
    run_steps(&mut file, &[(FileStep::Replace(KeepOld::Always), done(0))]);
    file.on_write(TableOwner(1), WritePosition::At(0), 5);
    run_steps(&mut file, &[]);
    file.on_close(TableOwner(2), KILLED);
    run_steps(&mut file, &[(FileStep::Extend(0..5), done(5))]);
}

#[test]
fn file_is_cut_to_its_old_size_after_another_host_has_appended() {
    let mut file = edited(50);
    file.prepare_resize(50);
    run_steps(&mut file, &[(FileStep::Reload, done(60))]);
    file.on_resize(1, 50);
    let cut = FileStep::Replace(KeepOld::Sometimes);
    run_steps(&mut file, &[(cut, done(50))]);
}

#[test]
fn exported_file_keeps_changes_that_its_last_close_could_not_store() {
    let (mut file, extend) = (edited(50), FileStep::Extend(50..55));
    file.export();
    file.on_write(TableOwner(1), WritePosition::At(50), 5);
    file.accept_write();
    file.on_release(1);
    assert_eq!(file.next_step().as_ref(), Some(&extend));
    assert!(!file.finish_step(&extend, StepOutcome::Failed));
    run_steps(&mut file, &[]);
    assert!(file.has_stranded_changes());
    file.on_open(2, IN_PLACE);
    file.make_visible();
    run_steps(&mut file, &[(extend, done(55))]);
}

#[test]
fn accepted_bytes_stay_on_the_host_and_refused_ones_do_not() {
    for is_accepted in [true, false] {
        let (mut file, extend) = (edited(50), FileStep::Extend(50..55));
        file.on_write(TableOwner(1), WritePosition::At(50), 5);
        if is_accepted {
            file.accept_write();
        }
        file.on_release(1);
        assert_eq!(file.next_step().as_ref(), Some(&extend));
        assert!(!file.finish_step(&extend, StepOutcome::Failed));
        let steps = [FileStep::KeepOnHost, FileStep::Reload].map(|step| (step, done(50)));
        run_steps(&mut file, &steps[usize::from(!is_accepted)..]);
    }
}

#[test]
fn split_append_keeps_the_turn_from_its_first_store_to_its_last() {
    let (mut file, now) = (edited(0), Duration::from_secs(1));
    file.on_write(TableOwner(1), WritePosition::End, 10);
    file.note_split(Some(now));
    file.make_durable();
    let first = [
        (FileStep::TakeTurn, done(0)),
        (FileStep::Append(0..10, None), done(10)),
    ];
    run_steps(&mut file, &first);
    assert!(file.keeps_turn() && file.start_timer());
    let mut paused = file.clone();
    file.on_write(TableOwner(1), WritePosition::End, 3);
    file.note_split(None);
    run_steps(&mut file, &[(FileStep::Append(10..13, None), done(13))]);
    paused.on_timer(3 * now);
    run_steps(&mut paused, &[]);
    assert!(!file.keeps_turn() && !paused.keeps_turn());
}

#[test]
fn mapping_replaces_a_file_whose_bytes_the_policy_protects() {
    let mut file = OpenFile::existing(sized(50));
    let access = WriteAccess::by_policy(EditPolicy::Append, WriteMode::ReadWrite, 50);
    file.on_open(1, access.unwrap());
    assert!(file.follow_content(sized(60)));
    file.prepare_writeback(60);
    assert!(!file.is_replacement());
    file.prepare_writeback(55);
    assert!(file.is_replacement());
}

#[test]
fn write_at_the_end_stays_guarded_after_a_takeover() {
    for (policy, guarded_count) in [(EditPolicy::Append, 1), (EditPolicy::On, 0)] {
        let mut file = OpenFile::existing(sized(5));
        let access = WriteAccess::by_policy(policy, WriteMode::ReadWrite, 5);
        file.on_open(1, access.unwrap());
        file.on_write(TableOwner(1), WritePosition::At(5), 3);
        file.on_takeover();
        assert_eq!(file.guarded_ranges(sized(9)).len(), guarded_count);
    }
}
