//! Single rules. `chaos/mount-sim` tests how they work together.

use eggs_proto::shard::{DraftFate, KeepOld, LockKind, LockRange, LockSpace};
use eggs_proto::{ContentStamp, EditPolicy, InodeId};

use crate::{
    ByteSource, ChangedBytes, FileLocks, FileStep, HeldLock, LockRequest, OpenFile, StepOutcome,
    TableOwner, WriteAccess, WriteMode, WritePosition,
};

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

/// Demands these steps, and answers each.
fn run_steps(file: &mut OpenFile, steps: &[(FileStep, StepOutcome)]) {
    for (step, outcome) in steps {
        assert_eq!(file.next_step().as_ref(), Some(step));
        assert!(file.finish_step(step, *outcome));
    }
    assert_eq!(file.next_step(), None);
}

fn truncated(size: u64) -> OpenFile {
    let mut file = OpenFile::existing(sized(size));
    file.on_open(1, WriteAccess::unrestricted(WriteMode::WriteOnly));
    file.on_replace();
    file.on_fsync();
    file
}

#[test]
fn unlock_and_conversion_split_a_lock() {
    use LockKind::{Exclusive, Shared};
    let whole = FileLocks::default()
        .after_request(take(1, record(0, 99, Exclusive)))
        .unwrap();
    let split = whole
        .after_request(LockRequest::End(1, record(10, 19, Shared)))
        .unwrap();
    assert_eq!(
        split.ranges(),
        [record(0, 9, Exclusive), record(20, 99, Exclusive)]
    );
    assert!(whole.releases_bytes(&split));
    assert!(!split.releases_bytes(&whole));

    let converted = whole
        .after_request(take(1, record(50, 99, Shared)))
        .unwrap();
    assert_eq!(
        converted.ranges(),
        [record(50, 99, Shared), record(0, 49, Exclusive)]
    );
    assert!(whole.releases_bytes(&converted));
    assert!(
        converted
            .after_request(take(2, record(49, 50, Shared)))
            .is_err()
    );
    assert!(
        converted
            .after_request(take(2, record(50, 50, Shared)))
            .is_ok()
    );

    let filled = split
        .after_request(take(2, record(10, 19, Exclusive)))
        .unwrap();
    assert_eq!(filled.ranges(), whole.ranges());
    assert_eq!(filled.after_request(LockRequest::Release(2)), Ok(split));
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
    assert_eq!(fixed(EditPolicy::Append), [Some(7), Some(7), None]);
    assert_eq!(fixed(EditPolicy::On), [Some(0); 3]);
}

#[test]
fn empty_replacement_ignores_writes_of_another_host() {
    let mut file = truncated(0);
    run_steps(
        &mut file,
        &[(FileStep::Touch, StepOutcome::Done(sized(50)))],
    );
    assert!(!file.follow_growth(sized(60)));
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
        Some(FileStep::SaveDraft(DraftFate::SetAside))
    );
}

#[test]
fn draft_is_replaced_after_a_change_with_an_unknown_outcome() {
    let (mut file, fate) = (truncated(50), DraftFate::SetAside);
    let done = |size| StepOutcome::Done(sized(size));
    run_steps(&mut file, &[(FileStep::SaveDraft(fate), done(0))]);
    file.on_write(TableOwner(1), WritePosition::At(0), 5);
    file.on_fsync();
    let append = FileStep::Append(0..5, Some(fate));
    assert_eq!(file.next_step().as_ref(), Some(&append));
    assert!(!file.finish_step(&append, StepOutcome::Failed));
    run_steps(&mut file, &[]);
    file.on_fsync();
    run_steps(&mut file, &[(FileStep::ReplaceDraft(fate), done(5))]);
}

#[test]
fn truncation_survives_the_deadline_of_its_empty_draft() {
    use DraftFate::{SetAside, Show};
    let (mut file, empty) = (truncated(50), StepOutcome::Done(sized(0)));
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

fn exported(size: u64) -> OpenFile {
    let mut file = OpenFile::existing(sized(size));
    file.export();
    file.on_open(1, WriteAccess::unrestricted(WriteMode::WriteOnly));
    file
}

#[test]
fn exported_file_commits_a_truncation_at_once_and_writes_at_fsync() {
    let (mut file, done) = (exported(50), |size| StepOutcome::Done(sized(size)));
    file.on_replace();
    run_steps(&mut file, &[(FileStep::Replace(KeepOld::Always), done(0))]);
    file.on_write(TableOwner(1), WritePosition::At(0), 5);
    run_steps(&mut file, &[]);
    file.on_fsync();
    run_steps(&mut file, &[(FileStep::Extend(0..5), done(5))]);
}

#[test]
fn exported_file_is_cut_to_its_old_size_after_another_host_has_appended() {
    let (mut file, done) = (exported(50), |size| StepOutcome::Done(sized(size)));
    file.prepare_resize(50);
    run_steps(&mut file, &[(FileStep::Reload, done(60))]);
    file.on_resize(1, 50);
    let cut = FileStep::Replace(KeepOld::Sometimes);
    run_steps(&mut file, &[(cut, done(50))]);
}

#[test]
fn exported_file_keeps_changes_that_its_last_close_could_not_store() {
    let (mut file, extend) = (exported(50), FileStep::Extend(50..55));
    file.on_write(TableOwner(1), WritePosition::At(50), 5);
    file.on_release(1);
    assert_eq!(file.next_step().as_ref(), Some(&extend));
    assert!(!file.finish_step(&extend, StepOutcome::Failed));
    run_steps(&mut file, &[]);
    assert!(file.has_stranded_changes());
    file.on_open(2, WriteAccess::unrestricted(WriteMode::WriteOnly));
    file.on_fsync();
    run_steps(&mut file, &[(extend, StepOutcome::Done(sized(55)))]);
}
