//! Tests the driver of transactions with lost messages, and with a clock that is set back.

use std::time::Duration;

use eggs_cdc::{
    CdcAnswer, CdcCommand, DrivenTransactions, DriverAction, DriverClocks, DriverEnd, DriverEvent,
    LOCK_WAIT_MS, StepOutcome, TransactionDriver, TransactionOutcome,
};
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, Refusal, TransactionId};

use crate::world::{World, at, mkdir, rename};

const ROOT: InodeId = InodeId::ROOT;

fn begin(w: &mut World, operation: eggs_proto::cdc::CdcOperation) -> TransactionId {
    let id = w.next_id();
    match w.begin(id, operation) {
        CdcAnswer::Running(transaction) => transaction,
        other => panic!("{other:?}"),
    }
}

fn next(
    w: &World,
    driver: &mut TransactionDriver,
    event: DriverEvent,
    monotonic_ms: u64,
) -> DriverAction {
    let clocks = DriverClocks {
        group: eggs_machine::ClockReading {
            date: w.now,
            steady: w.now,
        },
        monotonic: Duration::from_millis(monotonic_ms),
    };
    driver.next_action(event, clocks, &w.cdc).unwrap()
}

fn apply(w: &mut World, command: &CdcCommand) -> DriverEvent {
    DriverEvent::Applied(eggs_proto::encode(&w.command(command)))
}

#[test]
fn every_reply_may_be_lost_once() {
    let mut w = World::default();
    let transaction = begin(&mut w, mkdir(at(ROOT, "a")));
    let mut driver = TransactionDriver::new(transaction);
    let mut event = DriverEvent::Resumed;
    let (mut lost, mut pauses, mut told) = (false, 0, None);
    let end = loop {
        event = match next(&w, &mut driver, event, 0) {
            DriverAction::Ask(call) => {
                let answer = w.send(&call);
                lost = !lost;
                match StepOutcome::from_answer(answer) {
                    Some(outcome) if !lost => DriverEvent::Answered(outcome),
                    _ => DriverEvent::NotAnswered,
                }
            }
            DriverAction::Pause(pause) => {
                assert!(!pause.is_zero());
                pauses += 1;
                DriverEvent::Resumed
            }
            DriverAction::Propose(_, command) => {
                let applied = apply(&mut w, &command);
                lost = !lost;
                if lost {
                    DriverEvent::NotApplied
                } else {
                    applied
                }
            }
            DriverAction::Tell(_, outcome) => {
                told = Some(outcome);
                DriverEvent::Resumed
            }
            DriverAction::End(end) => break end,
        };
    };
    let dir = w.lookup(&at(ROOT, "a")).unwrap();
    let DriverEnd::Finished { outcome, .. } = end else {
        panic!("{end:?}")
    };
    assert_eq!(outcome, TransactionOutcome::Made { dir });
    assert_eq!(told, Some(outcome));
    assert_eq!(pauses, 3, "two steps, and one report of both");
    w.check_at_rest(&[at(ROOT, "a")]);
}

#[test]
fn the_wait_for_a_locked_name_ends_though_the_clock_was_set_back() {
    let mut w = World::default();
    w.create_file(&at(ROOT, "a")).unwrap();
    w.tick(3_600_000);
    let operation = rename(at(ROOT, "a"), at(ROOT, "b"), Replace::Files);
    let mut driver = TransactionDriver::new(begin(&mut w, operation));
    w.now.0 -= 1_800_000;
    let first = next(&w, &mut driver, DriverEvent::Resumed, 0);
    assert!(matches!(first, DriverAction::Ask(_)), "{first:?}");
    let locked = DriverEvent::Answered(StepOutcome::Refused(Refusal::Locked));
    let action = next(&w, &mut driver, locked.clone(), 0);
    assert_eq!(action, DriverAction::Pause(Duration::from_millis(4)));
    let DriverAction::Propose(header, command) = next(&w, &mut driver, DriverEvent::Resumed, 4)
    else {
        panic!("no report")
    };
    assert_eq!(header.clock.steady, w.now);
    let event = apply(&mut w, &command);
    let again = next(&w, &mut driver, event, 4);
    assert!(matches!(again, DriverAction::Ask(_)), "{again:?}");
    let until = w.pending()[0].retry_deadline.unwrap();
    let DriverAction::Propose(header, _) = next(&w, &mut driver, locked, LOCK_WAIT_MS) else {
        panic!("the wait goes on")
    };
    assert_eq!(
        header.clock.steady, until,
        "steady time agrees that the wait is over"
    );
}

#[test]
fn a_new_leader_drives_each_pending_transaction_once() {
    let mut w = World::default();
    let one = begin(&mut w, mkdir(at(ROOT, "a")));
    let mut driven = DrivenTransactions::default();
    assert_eq!(driven.find_undriven(&w.cdc).unwrap(), [one]);
    let two = begin(&mut w, mkdir(at(ROOT, "b")));
    assert_eq!(driven.begin_driving(two), Some(two));
    assert_eq!(driven.begin_driving(two), None);
    assert_eq!(driven.find_undriven(&w.cdc).unwrap(), []);
    assert_eq!(driven.end_driving(one, &w.cdc).unwrap(), []);
    assert_eq!(driven.count(), 1);
    assert_eq!(
        driven.find_undriven(&w.cdc).unwrap(),
        [one],
        "its driver died"
    );
}
