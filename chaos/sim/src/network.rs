//! A model of a network that delays, drops, duplicates and reorders messages, and has partitions.
//!
//! The ending of a message depends only on the seed, the link and the number of the message on it.
//! So removing an operation from the plan changes little elsewhere.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::NodeId;

use crate::random::Random;

/// Probabilities of message faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weather {
    /// Dropped, per thousand.
    pub loss: u64,
    /// Duplicated, per thousand.
    pub twice: u64,
    /// Delayed by up to seconds, per thousand.
    pub late: u64,
    /// Longest normal delay, in microseconds.
    pub delay_us: u64,
}

/// A healthy network.
pub const FAIR: Weather = Weather {
    loss: 0,
    twice: 5,
    late: 1,
    delay_us: 2_000,
};

#[derive(Clone, Debug)]
struct Cut {
    side: BTreeSet<NodeId>,
    /// Only messages that leave `side` are dropped.
    one_way: bool,
}

#[derive(Debug)]
pub struct Network {
    seed: u64,
    weather: Weather,
    cuts: BTreeMap<u64, Cut>,
    sent: BTreeMap<(NodeId, NodeId), u64>,
}

const LATE_US_MAX: u64 = 4_000_000;

impl Network {
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            weather: FAIR,
            cuts: BTreeMap::new(),
            sent: BTreeMap::new(),
        }
    }

    /// Sets the probabilities of message faults.
    pub fn set_weather(&mut self, weather: Weather) {
        self.weather = weather;
    }

    pub fn cut(&mut self, number: u64, side: BTreeSet<NodeId>, one_way: bool) {
        self.cuts.insert(number, Cut { side, one_way });
    }

    pub fn mend(&mut self, number: u64) {
        self.cuts.remove(&number);
    }

    /// Ends all partitions and message faults.
    pub fn reconnect(&mut self) {
        self.cuts.clear();
        self.weather = FAIR;
    }

    /// Whether messages can pass.
    pub fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts.values().all(|cut| {
            let (out, into) = (cut.side.contains(&from), cut.side.contains(&to));
            out == into || (cut.one_way && into)
        })
    }

    /// Whether messages can pass in both directions.
    pub fn is_open_both_ways(&self, a: NodeId, b: NodeId) -> bool {
        self.is_open(a, b) && self.is_open(b, a)
    }

    /// Delays of all copies of a message, in microseconds. Empty if it is lost.
    pub fn ending(&mut self, from: NodeId, to: NodeId) -> Vec<u64> {
        let number = self.sent.entry((from, to)).or_default();
        *number += 1;
        let mixed = self.seed ^ from.get().rotate_left(17) ^ to.get().rotate_left(41);
        let mut random =
            Random::new(mixed.wrapping_add(number.wrapping_mul(0x2545_f491_4f6c_dd1d)));
        if !self.is_open(from, to) || random.permille(self.weather.loss) {
            return Vec::new();
        }
        let copies = 1 + usize::from(random.permille(self.weather.twice));
        let delay = |_| {
            if random.permille(self.weather.late) {
                random.between(10_000, LATE_US_MAX)
            } else {
                random.between(100, self.weather.delay_us)
            }
        };
        (0..copies).map(delay).collect()
    }
}
