//! Violated histories, each next to a sound one with one difference.

use super::*;
use crate::check::HistoryOutcome;
use crate::history::{FORMAT, HistoryHeader};

/// Builds a history from (called, answered, operation, answer).
fn history(calls: Vec<(u64, u64, ClientOperation, CallAnswer)>) -> History {
    let header = HistoryHeader {
        format: FORMAT,
        workload: "test".into(),
        nemesis: "none".into(),
        seed: 0,
        seconds: 0,
    };
    let calls = calls.into_iter().enumerate();
    let calls = calls.map(|(id, (called, answered, operation, answer))| RecordedCall {
        id: id as u64,
        worker: 0,
        called,
        answered,
        operation,
        answer,
    });
    History {
        header,
        calls: calls.collect(),
        faults: Vec::new(),
        notes: Vec::new(),
        survey: None,
    }
}

fn outcome(calls: Vec<(u64, u64, ClientOperation, CallAnswer)>) -> HistoryOutcome {
    judge(&history(calls)).outcome()
}

const DONE: CallAnswer = CallAnswer::Done;

fn unknown() -> CallAnswer {
    CallAnswer::Unknown {
        why: "deadline".into(),
    }
}

const fn refused(why: RefusalKind) -> CallAnswer {
    CallAnswer::Refused { why }
}

const fn found(found: bool) -> CallAnswer {
    CallAnswer::Found { found }
}

const fn value(value: u64) -> CallAnswer {
    CallAnswer::Value { value: Some(value) }
}

fn elements(list: &[u64]) -> CallAnswer {
    CallAnswer::Elements {
        elements: list.to_vec(),
    }
}

const fn create(value: u64) -> ClientOperation {
    ClientOperation::Create { key: 1, value }
}

const fn replace(value: u64) -> ClientOperation {
    ClientOperation::Replace { key: 1, value }
}

const READ: ClientOperation = ClientOperation::Read { key: 1 };
const LIST: ClientOperation = ClientOperation::List { set: 1 };

const fn add(element: u64) -> ClientOperation {
    ClientOperation::Add { set: 1, element }
}

#[test]
fn a_register_never_goes_back() {
    let begin = || vec![(1, 2, create(1), DONE), (3, 4, replace(2), DONE)];
    let read_after = |value: CallAnswer| [begin(), vec![(5, 6, READ, value)]].concat();
    assert_eq!(outcome(read_after(value(2))), HistoryOutcome::Sound);
    assert_eq!(
        outcome(read_after(value(1))),
        HistoryOutcome::Violated,
        "a stale read"
    );
    assert_eq!(
        outcome(read_after(CallAnswer::Value { value: None })),
        HistoryOutcome::Violated,
        "lost"
    );
    assert_eq!(
        outcome(read_after(value(9))),
        HistoryOutcome::Violated,
        "from nowhere"
    );
    let flicker = [(5, 6, READ, value(2)), (7, 8, READ, value(1))];
    let two = [
        vec![(1, 2, create(1), DONE), (3, 90, replace(2), DONE)],
        flicker.to_vec(),
    ]
    .concat();
    assert_eq!(
        outcome(two),
        HistoryOutcome::Violated,
        "new and then old during a write"
    );
}

#[test]
fn exclusive_creation_has_one_winner() {
    let twice = |second| vec![(1, 4, create(1), DONE), (2, 5, create(2), second)];
    assert_eq!(
        outcome(twice(refused(RefusalKind::Exists))),
        HistoryOutcome::Sound
    );
    assert_eq!(outcome(twice(DONE)), HistoryOutcome::Violated);
    assert_eq!(
        outcome(vec![(1, 2, create(1), refused(RefusalKind::Exists))]),
        HistoryOutcome::Violated
    );
}

#[test]
fn an_acknowledged_name_is_in_every_later_listing() {
    let sound = vec![
        (1, 2, add(7), DONE),
        (1, 9, add(8), unknown()),
        (3, 4, LIST, elements(&[7])),
    ];
    assert_eq!(outcome(sound.clone()), HistoryOutcome::Sound);
    let late = [sound.clone(), vec![(10, 11, LIST, elements(&[7, 8]))]].concat();
    assert_eq!(
        outcome(late.clone()),
        HistoryOutcome::Sound,
        "an unknown change may happen late"
    );
    let lost = [late, vec![(12, 13, LIST, elements(&[7]))]].concat();
    assert_eq!(
        outcome(lost),
        HistoryOutcome::Violated,
        "but it does not go away again"
    );
    let missing = vec![(1, 2, add(7), DONE), (3, 4, LIST, elements(&[]))];
    assert_eq!(outcome(missing), HistoryOutcome::Violated, "lost");
    let phantom = vec![(1, 2, add(7), DONE), (3, 4, LIST, elements(&[7, 9]))];
    assert_eq!(outcome(phantom), HistoryOutcome::Violated, "nobody made it");
    let twice = vec![(1, 2, add(7), DONE), (3, 4, LIST, elements(&[7, 7]))];
    assert_eq!(outcome(twice), HistoryOutcome::Violated, "listed twice");
    let remove = ClientOperation::Remove { set: 1, element: 7 };
    let back = vec![
        (1, 2, add(7), DONE),
        (3, 4, remove, DONE),
        (5, 6, LIST, elements(&[7])),
    ];
    assert_eq!(
        outcome(back),
        HistoryOutcome::Violated,
        "back from the dead"
    );
}

#[test]
fn a_number_is_taken_once() {
    let take = |number| ClientOperation::Take { counter: 1, number };
    let count = ClientOperation::Count { counter: 1 };
    let sound = vec![
        (1, 5, take(1), DONE),
        (2, 6, take(1), refused(RefusalKind::Exists)),
    ];
    assert_eq!(outcome(sound), HistoryOutcome::Sound);
    let twice = vec![(1, 5, take(1), DONE), (2, 6, take(1), DONE)];
    assert_eq!(outcome(twice), HistoryOutcome::Violated);
    let gap = vec![
        (1, 2, take(1), DONE),
        (3, 4, take(2), DONE),
        (5, 6, count, elements(&[2])),
    ];
    assert_eq!(outcome(gap), HistoryOutcome::Violated);
}

#[test]
fn a_token_is_in_one_place() {
    let place = ClientOperation::Place { token: 1, at: 1 };
    let go = |from, to| ClientOperation::Move { token: 1, from, to };
    let look = |at| ClientOperation::Look { token: 1, at };
    let begin = |second: CallAnswer| vec![(1, 2, place.clone(), DONE), (3, 9, go(1, 2), second)];
    let then = |first: CallAnswer, more: Vec<(u64, u64, ClientOperation, CallAnswer)>| {
        outcome([begin(first), more].concat())
    };
    let sound = vec![(4, 5, look(1), found(true)), (6, 7, look(2), found(true))];
    assert_eq!(then(DONE, sound), HistoryOutcome::Sound);
    let doubled = vec![(4, 5, look(2), found(true)), (6, 7, look(1), found(true))];
    assert_eq!(then(DONE, doubled), HistoryOutcome::Violated, "in both");
    let gone = || (10, 11, look(2), found(false));
    let lost = vec![gone(), (12, 13, look(1), found(false))];
    assert_eq!(
        then(DONE, lost.clone()),
        HistoryOutcome::Violated,
        "in none"
    );
    assert_eq!(
        then(unknown(), lost.clone()),
        HistoryOutcome::Sound,
        "it moved in between"
    );
    let still = [lost, vec![(14, 15, look(2), found(false))]].concat();
    assert_eq!(
        then(unknown(), still),
        HistoryOutcome::Violated,
        "it moved nowhere"
    );
    let twice = vec![(4, 8, go(1, 3), DONE)];
    assert_eq!(
        then(DONE, twice),
        HistoryOutcome::Violated,
        "both movers succeeded"
    );
    let refused_wrongly = vec![(10, 12, go(2, 3), refused(RefusalKind::NotFound))];
    assert_eq!(then(DONE, refused_wrongly), HistoryOutcome::Violated);
}

#[test]
fn a_tree_stays_a_tree() {
    let plant = ClientOperation::Plant {
        tree: 1,
        parents: vec![0, 0, 0],
    };
    let graft = |dir, from, to| ClientOperation::Graft {
        tree: 1,
        dir,
        from,
        to,
    };
    let both = |second: CallAnswer| {
        outcome(vec![
            (1, 2, plant.clone(), DONE),
            (3, 9, graft(1, 0, 2), DONE),
            (4, 8, graft(2, 0, 1), second),
        ])
    };
    assert_eq!(both(refused(RefusalKind::Loop)), HistoryOutcome::Sound);
    assert_eq!(both(DONE), HistoryOutcome::Violated, "each below the other");
    let survey = |parents: Vec<Option<u8>>| {
        outcome(vec![
            (1, 2, plant.clone(), DONE),
            (3, 4, graft(1, 0, 2), DONE),
            (
                5,
                6,
                ClientOperation::Survey { tree: 1 },
                CallAnswer::Parents { parents },
            ),
        ])
    };
    assert_eq!(
        survey(vec![Some(0), Some(2), Some(0)]),
        HistoryOutcome::Sound
    );
    assert_eq!(
        survey(vec![Some(0), None, Some(0)]),
        HistoryOutcome::Violated,
        "cut off"
    );
}

#[test]
fn wrong_content_is_always_a_violation() {
    let wrong = CallAnswer::Wrong {
        why: "the first difference is at byte 9".into(),
    };
    let verdict = judge(&history(vec![(1, 2, READ, wrong)]));
    assert_eq!(verdict.outcome(), HistoryOutcome::Violated);
    assert!(verdict.findings[0].what.contains("byte 9"));
}

#[test]
fn failed_reads_are_no_violation() {
    let why = "deadline".to_owned();
    let failed = CallAnswer::Failed { why };
    let calls = vec![
        (1, 2, create(1), DONE),
        (3, 4, READ, failed),
        (5, 6, READ, value(1)),
    ];
    assert_eq!(outcome(calls), HistoryOutcome::Sound);
}

#[test]
fn health_must_report_an_unreadable_file() {
    let outcome = |unreadable: &[&str], findings: &[&str]| {
        let survey = crate::history::FileSurvey {
            unreadable: unreadable.iter().map(ToString::to_string).collect(),
            findings: findings.iter().map(ToString::to_string).collect(),
        };
        let mut history = history(Vec::new());
        history.survey = Some(survey);
        judge(&history).outcome()
    };
    let (loss, other) = ("FILES_UNREADABLE", "GROUP_WITHOUT_LEADER");
    assert_eq!(outcome(&[], &[]), HistoryOutcome::Sound);
    assert_eq!(outcome(&["/a"], &[other, loss]), HistoryOutcome::Sound);
    assert_eq!(outcome(&["/a"], &[]), HistoryOutcome::Violated);
    assert_eq!(outcome(&["/a"], &[other]), HistoryOutcome::Violated);
}
