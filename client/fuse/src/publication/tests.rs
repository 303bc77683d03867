use super::*;

const SHELL: TableOwner = TableOwner(1);
const CHILD: TableOwner = TableOwner(2);

fn open() -> PublicationState {
    let mut file = PublicationState::pending();
    file.opened(Access::Write);
    file
}

/// A close by a process that has written.
fn by(owner: TableOwner, finding: CloseFinding) -> DescriptorClose {
    DescriptorClose {
        owner,
        handle: 0,
        wrote: true,
        finding,
    }
}

/// A close by a process that has not written.
fn idle(owner: TableOwner, finding: CloseFinding) -> DescriptorClose {
    DescriptorClose {
        wrote: false,
        ..by(owner, finding)
    }
}

#[test]
fn the_last_close_publishes_also_what_was_never_written() {
    let mut file = open();
    let last = idle(SHELL, CloseFinding::NoneLeft);
    assert_eq!(file.flushed(last), OnFlush::Publish);
    file.published();
    assert_eq!(file.released(Access::Write), OnRelease::Nothing);
}

#[test]
fn an_unchanged_file_needs_no_publication() {
    let mut file = PublicationState::published_before();
    file.opened(Access::Write);
    assert_eq!(
        file.flushed(idle(SHELL, CloseFinding::NoneLeft)),
        OnFlush::Nothing
    );
    assert_eq!(file.released(Access::Write), OnRelease::Nothing);
}

#[test]
fn a_shell_closes_the_first_descriptor_before_its_command_writes() {
    let mut file = open();
    assert_eq!(
        file.flushed(idle(SHELL, CloseFinding::WriterLeft)),
        OnFlush::Nothing
    );
    file.changed();
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::NoneLeft)),
        OnFlush::Publish
    );
}

#[test]
fn a_killed_writer_leaves_nothing() {
    let mut file = open();
    file.changed();
    // `echo half >&3` closes a duplicate in peace, and the shell lives on.
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::DuplicateLeft)),
        OnFlush::Nothing
    );
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::Killed)),
        OnFlush::Nothing
    );
    assert_eq!(file.released(Access::Write), OnRelease::Discard);
}

#[test]
fn a_killed_writer_keeps_what_it_closed_through_another_open() {
    for (writes_on, expected) in [(false, OnRelease::Publish), (true, OnRelease::Discard)] {
        let mut file = open();
        file.opened(Access::Write);
        file.changed();
        file.flushed(DescriptorClose {
            handle: 1,
            ..by(SHELL, CloseFinding::DuplicateLeft)
        });
        assert_eq!(file.released(Access::Write), OnRelease::Nothing);
        if writes_on {
            file.changed();
        }
        file.flushed(by(SHELL, CloseFinding::Killed));
        assert_eq!(file.released(Access::Write), expected);
    }
}

#[test]
fn a_killed_worker_does_not_take_back_what_its_parent_closed() {
    for finding in [CloseFinding::WriterLeft, CloseFinding::Unknown] {
        let mut file = open();
        file.changed();
        assert_eq!(file.flushed(by(SHELL, finding)), OnFlush::Nothing);
        assert_eq!(
            file.flushed(idle(CHILD, CloseFinding::Killed)),
            OnFlush::Nothing
        );
        assert_eq!(
            file.released(Access::Write),
            OnRelease::Publish,
            "{finding:?}"
        );
    }
}

#[test]
fn a_killed_writer_does_not_take_back_what_another_one_closed() {
    let mut file = open();
    file.changed();
    file.flushed(by(SHELL, CloseFinding::WriterLeft));
    file.changed();
    file.flushed(by(CHILD, CloseFinding::DuplicateLeft));
    file.flushed(by(CHILD, CloseFinding::Killed));
    // A new process has got the owner of the first one.
    file.flushed(by(SHELL, CloseFinding::Killed));
    assert_eq!(file.released(Access::Write), OnRelease::Publish);
}

#[test]
fn a_writer_does_not_wait_for_bystanders_but_a_mere_opener_does() {
    let mut file = open();
    file.changed();
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::BystanderLeft)),
        OnFlush::Publish
    );
    let mut file = open();
    assert_eq!(
        file.flushed(idle(SHELL, CloseFinding::BystanderLeft)),
        OnFlush::Nothing
    );
}

#[test]
fn redirected_output_is_wanted_when_the_program_crashes() {
    let mut file = open();
    file.mark_as_log();
    file.changed();
    file.flushed(by(SHELL, CloseFinding::Killed));
    assert_eq!(file.released(Access::Write), OnRelease::Publish);
}

#[test]
fn several_openers_publish_once_at_the_end() {
    let mut file = open();
    file.opened(Access::Write);
    file.opened(Access::Read);
    file.changed();
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::WriterLeft)),
        OnFlush::Nothing
    );
    // Its RELEASE comes late.
    assert_eq!(
        file.flushed(by(CHILD, CloseFinding::NoneLeft)),
        OnFlush::Publish
    );
    assert_eq!(file.released(Access::Write), OnRelease::Nothing);
    file.published();
    assert_eq!(file.released(Access::Write), OnRelease::Nothing);
    assert!(file.is_open(), "a reader is left");
    assert_eq!(file.released(Access::Read), OnRelease::Nothing);
    assert!(!file.is_open());
}

#[test]
fn a_write_after_publication_publishes_again() {
    let mut file = open();
    file.flushed(by(SHELL, CloseFinding::NoneLeft));
    file.published();
    assert!(!file.is_pending());
    file.changed();
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::NoneLeft)),
        OnFlush::Publish
    );
    file.published();
    file.changed();
    assert_eq!(file.released(Access::Write), OnRelease::Publish);
}

#[test]
fn each_close_reports_a_failure_and_nothing_appears_later() {
    let mut file = open();
    file.flushed(by(SHELL, CloseFinding::NoneLeft));
    file.failed(Errno::IO);
    file.changed();
    assert!(
        !file.is_unchanged(),
        "readers would take it for the version before"
    );
    let again = by(SHELL, CloseFinding::NoneLeft);
    assert_eq!(file.flushed(again), OnFlush::Fail(Errno::IO));
    assert_eq!(file.released(Access::Write), OnRelease::Discard);
}

#[test]
fn a_removed_file_does_not_come_back() {
    let mut file = open();
    file.flushed(by(SHELL, CloseFinding::NoneLeft));
    file.published();
    file.removed();
    file.changed();
    assert_eq!(
        file.flushed(by(SHELL, CloseFinding::NoneLeft)),
        OnFlush::Nothing
    );
    assert_eq!(file.released(Access::Write), OnRelease::Discard);
}

/// Runs every history of up to six events of two processes against what the module promises.
#[test]
fn all_short_histories_keep_the_invariants() {
    const EVENTS: u32 = 9;
    for history in 0..EVENTS.pow(6) {
        let mut file = open();
        let (mut pending, mut removed, mut killed) = (true, false, false);
        let mut peaceful = false;
        let mut rest = history;
        for _ in 0..6 {
            match rest % EVENTS {
                0 => {
                    file.changed();
                    pending = true;
                }
                1 => {
                    file.removed();
                    removed = true;
                }
                2 => assert_eq!(file.is_pending(), pending && !removed),
                step => {
                    let owner = if step < 6 { SHELL } else { CHILD };
                    let finding = [
                        CloseFinding::Killed,
                        if owner == SHELL {
                            CloseFinding::DuplicateLeft
                        } else {
                            CloseFinding::WriterLeft
                        },
                        CloseFinding::NoneLeft,
                    ][step as usize % 3];
                    killed = finding == CloseFinding::Killed;
                    if !killed && finding != CloseFinding::DuplicateLeft && pending && !removed {
                        peaceful = true;
                    }
                    if file.flushed(by(owner, finding)) == OnFlush::Publish {
                        assert!(!killed && pending && !removed, "history {history}");
                        file.published();
                        pending = false;
                        peaceful = false;
                    }
                }
            }
            rest /= EVENTS;
        }
        let expected = match (pending, removed) {
            (false, _) => OnRelease::Nothing,
            (true, false) if !killed || peaceful => OnRelease::Publish,
            (true, _) => OnRelease::Discard,
        };
        assert_eq!(file.released(Access::Write), expected, "history {history}");
    }
}

#[test]
fn a_killed_program_out_of_sight_leaves_its_standard_output_and_no_other_file() {
    // `w` is a write, `c` a close by the program, and `p` one by its parent.
    for (events, expected) in [
        ("cw", OnRelease::Publish),  // program > log
        ("cwc", OnRelease::Publish), // it also closes a duplicate
        ("cpw", OnRelease::Publish), // Popen(stdout=log)
        ("wcw", OnRelease::Publish), // a header, then dup2
        ("w", OnRelease::Discard),
        ("pw", OnRelease::Discard),
        ("wcwc", OnRelease::Discard), // echo a >&3; echo b >&3
    ] {
        let mut file = open();
        for event in events.chars() {
            match event {
                'w' => file.changed(),
                'c' => drop(file.flushed(by(CHILD, CloseFinding::Unknown))),
                _ => drop(file.flushed(idle(SHELL, CloseFinding::Unknown))),
            }
        }
        file.flushed(by(CHILD, CloseFinding::Killed));
        assert_eq!(file.released(Access::Write), expected, "{events}");
    }
}

#[test]
fn a_killed_idle_process_out_of_sight_takes_back_nothing_that_was_closed() {
    // The kernel does not name the process behind `copy_file_range` and `ftruncate`.
    for (killed, expected) in [
        (idle as fn(_, _) -> _, OnRelease::Publish),
        (by, OnRelease::Discard),
    ] {
        let mut file = open();
        file.changed();
        file.flushed(idle(SHELL, CloseFinding::Unknown));
        file.flushed(killed(CHILD, CloseFinding::Killed));
        assert_eq!(file.released(Access::Write), expected);
    }
}
