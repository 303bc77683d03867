//! Drives the window over simulated links. All transfers on a link share it equally, as TCP does.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::window::{FlowWindow, Lateness, WindowTransfer};

const MIB: u64 = 1 << 20;
const LEAST: Duration = Duration::from_millis(150);
const MEGABITS: [f64; 6] = [5.0, 20.0, 100.0, 1e3, 1e4, 1e5];

/// A client that always has more to transfer, in pieces of one size.
struct SimulatedLink {
    window: FlowWindow,
    bytes_per_second: f64,
    /// From a request to its first byte, the time of the server included.
    delay: Duration,
    piece: u64,
    now: Instant,
    waiting: VecDeque<WindowTransfer>,
    /// Each with the value of `served` at which it ends.
    moving: VecDeque<(f64, WindowTransfer)>,
    /// The bytes that a transfer would have got if it had always been moving.
    served: f64,
}

#[derive(Debug, Default)]
struct LinkOutcome {
    /// The part of the time in which bytes moved.
    use_of_link: f64,
    longest_transfer: Duration,
    hedged_bytes: u64,
    delivered_bytes: u64,
}

impl SimulatedLink {
    fn new(megabits: f64, delay: Duration, piece: u64) -> Self {
        Self {
            window: FlowWindow::default(),
            bytes_per_second: megabits * 125e3,
            delay,
            piece,
            now: Instant::now(),
            waiting: VecDeque::new(),
            moving: VecDeque::new(),
            served: 0.0,
        }
    }

    /// Runs for at least ten seconds and 200 transfers.
    fn run(&mut self) -> LinkOutcome {
        let (began, mut busy, mut outcome) = (self.now, Duration::ZERO, LinkOutcome::default());
        while (self.now - began).as_secs() < 10 || outcome.delivered_bytes < 200 * self.piece {
            while self.window.has_room() {
                self.waiting
                    .push_back(self.window.begin(self.piece, self.now));
            }
            let share = self.bytes_per_second / self.moving.len() as f64;
            let until = |(end, _): &(f64, _)| (end - self.served).max(0.0) / share;
            let to_end = self.moving.front().map(until).map(Duration::from_secs_f64);
            let to_start = (self.waiting.front()).map(|it| it.began + self.delay - self.now);
            let step = to_end.into_iter().chain(to_start).min().unwrap();
            self.now += step;
            if !self.moving.is_empty() {
                self.served += share * step.as_secs_f64();
                busy += step;
            }
            if to_end == Some(step) {
                self.end_transfer(&mut outcome);
            } else {
                let mut transfer = self.waiting.pop_front().unwrap();
                let moved = transfer.began;
                let least = LEAST.max(self.delay * 3 / 2);
                self.window.observe(&mut transfer, moved, least, self.now);
                self.moving
                    .push_back((self.served + self.piece as f64, transfer));
            }
        }
        outcome.use_of_link = busy.div_duration_f64(self.now - began);
        outcome
    }

    fn end_transfer(&mut self, outcome: &mut LinkOutcome) {
        let (_, mut transfer) = self.moving.pop_front().unwrap();
        let least = LEAST.max(self.delay * 3 / 2);
        let lateness = self
            .window
            .observe(&mut transfer, self.now, least, self.now);
        if lateness != Lateness::OnTime && self.window.take_hedge(self.piece) {
            outcome.hedged_bytes += self.piece;
        }
        outcome.longest_transfer = outcome.longest_transfer.max(self.now - transfer.began);
        outcome.delivered_bytes += self.piece;
        self.window.finish(transfer, self.now);
    }
}

#[test]
fn each_link_is_filled_without_a_long_queue_and_without_hedges() {
    for megabits in MEGABITS {
        for micros in [100, 2_000, 30_000, 100_000] {
            for piece in [MIB / 8, 2 * MIB, 20 * MIB] {
                let delay = Duration::from_micros(micros);
                let mut link = SimulatedLink::new(megabits, delay, piece.max(megabits as u64 * 20));
                let (first, later) = (link.run(), link.run());
                let case = format!("{megabits} Mbit/s, {delay:?}, {piece}: {first:?} {later:?}");
                let three_pieces = 3.0 * link.piece as f64 / link.bytes_per_second;
                assert!(later.use_of_link >= 0.8, "{case}");
                assert!(
                    later.longest_transfer.as_secs_f64() <= 1.0 + three_pieces,
                    "{case}"
                );
                assert_eq!((first.hedged_bytes, later.hedged_bytes), (0, 0), "{case}");
            }
        }
    }
}

#[test]
fn the_window_follows_a_link_that_changes_and_hedges_stay_within_their_budget() {
    let mut link = SimulatedLink::new(1e3, Duration::from_millis(1), MIB);
    for megabits in [1e3, 10.0, 1e4, 50.0] {
        link.bytes_per_second = megabits * 125e3;
        let change = link.run();
        assert!(
            change.hedged_bytes <= 5 * MIB + change.delivered_bytes / 20,
            "{change:?}"
        );
        link.run();
        let seconds = link.window.size_bytes() as f64 / link.bytes_per_second;
        assert!(
            (0.2..1.0).contains(&seconds),
            "{megabits} Mbit/s: {seconds} s"
        );
    }
}

#[test]
fn slow_servers_do_not_keep_the_window_small() {
    let mut link = SimulatedLink::new(20.0, Duration::from_millis(1), MIB);
    link.run();
    (link.bytes_per_second, link.delay) = (125e6, Duration::from_secs(1));
    link.run();
    assert!(link.run().delivered_bytes > 300 * MIB);
}

#[test]
fn a_silent_server_takes_no_room_and_a_slow_one_is_late_on_a_fast_link() {
    let (mut window, start) = (FlowWindow::default(), Instant::now());
    let at = |ms| start + Duration::from_millis(ms);
    let first = window.begin(MIB, at(0));
    window.finish(first, at(2));
    let mut slow = window.begin(MIB, at(2));
    assert_eq!(
        window.observe(&mut slow, at(99), LEAST, at(100)),
        Lateness::OnTime
    );
    assert_eq!(
        window.observe(&mut slow, at(199), LEAST, at(200)),
        Lateness::Slow
    );
    let mut dead = Vec::new();
    while window.has_room() {
        dead.push(window.begin(MIB, at(200)));
    }
    assert_eq!(
        window.observe(&mut dead[0], at(200), LEAST, at(2200)),
        Lateness::Silent
    );
    assert!(window.has_room());
}

#[test]
fn a_stream_gets_several_round_trips_of_its_link() {
    for (megabits, millis, expected) in [(1e4, 0, 32), (1e4, 100, 476), (20.0, 100, 1)] {
        let mut link = SimulatedLink::new(megabits, Duration::from_millis(millis), MIB / 4);
        link.window.round_trip = link.delay;
        link.run();
        let found = link.window.stream_bytes(32 * MIB) as f64 / MIB as f64;
        assert!(
            (0.7..1.4).contains(&(found / f64::from(expected))),
            "{megabits} Mbit/s: {found} MiB"
        );
    }
}

#[test]
fn a_connection_that_pauses_is_silent_only_after_the_full_link_has_drained() {
    let mut link = SimulatedLink::new(100.0, Duration::from_millis(1), MIB / 8);
    link.run();
    let (began, mut paused) = (link.now, link.window.begin(MIB / 8, link.now));
    link.run();
    let mut judge = |window: &mut FlowWindow| window.observe(&mut paused, began, LEAST, link.now);
    assert_eq!(judge(&mut link.window), Lateness::OnTime);
    for other in link
        .waiting
        .drain(..)
        .chain(link.moving.drain(..).map(|it| it.1))
    {
        link.window.abandon(other);
    }
    assert_eq!(judge(&mut link.window), Lateness::Silent);
}
