//! `make bench WHAT=sim-durability`: how often an extent is lost, for Reed-Solomon codes and for
//! locally repairable codes ([Huang et al.,
//! 2012](https://www.usenix.org/conference/atc12/technical-sessions/presentation/huang)).
//!
//! Each trial begins with one lost block, and ends when the extent is whole or lost. Disks fail
//! independently. A repair restores one block, in a time proportional to the blocks that it reads.
//!
//! Losses are too rare to wait for. So half of the events are failures, and a weight corrects for
//! that ([importance sampling](https://en.wikipedia.org/wiki/Importance_sampling)).

use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{RngExt as _, SeedableRng as _};

const TRIALS: u32 = 2_000_000;
const FAILURES_PER_YEAR: f64 = 0.02;
/// From `make bench WHAT=sim-repair`: two hours if each block needs ten others.
const YEARS_PER_READ: f64 = 0.2 / 8766.0;
/// A file changes its disks every 64 MiB. The loss of any such run damages it.
const RUNS_PER_FILE: f64 = 100e9 / (64 << 20) as f64;
/// Data blocks, local groups with one parity block each, and global parity blocks.
const CODES: [(u32, u32, u32); 7] = [
    (10, 0, 4),
    (6, 0, 3),
    (6, 0, 4),
    (1, 0, 2),
    (12, 2, 2),
    (12, 2, 3),
    (10, 2, 4),
];

/// A set of blocks has a bit for each: first the groups, then the global parity.
struct CodeShape {
    data: u32,
    groups: u32,
    global: u32,
}

impl CodeShape {
    const fn blocks(&self) -> u32 {
        self.data + self.groups + self.global
    }

    /// The lost blocks of each group.
    fn by_group(&self, lost: u32) -> impl Iterator<Item = u32> {
        let size = self.data / self.groups.max(1) + 1;
        (0..self.groups).map(move |group| lost & (((1 << size) - 1) << (group * size)))
    }

    /// For the best code of this shape: each group makes up for one of its losses.
    fn survives(&self, lost: u32) -> bool {
        let local = self.by_group(lost).filter(|lost| *lost != 0).count() as u32;
        lost.count_ones() <= local + self.global
    }

    /// The lost block that is cheapest to restore, and the number of blocks to read for it.
    fn repair(&self, lost: u32) -> (u32, u32) {
        match self.by_group(lost).find(|lost| lost.is_power_of_two()) {
            Some(block) => (block, self.data / self.groups),
            None => (1 << lost.trailing_zeros(), self.data),
        }
    }

    /// Returns the weight of the trial if the extent is lost, and else 0.
    fn trial(&self, random: &mut StdRng) -> f64 {
        let (mut lost, mut weight) = (1u32 << random.random_range(0..self.blocks()), 1.0);
        while lost != 0 && self.survives(lost) {
            let (block, reads) = self.repair(lost);
            let failures = f64::from(self.blocks() - lost.count_ones()) * FAILURES_PER_YEAR;
            let chance = failures / (failures + 1.0 / (f64::from(reads) * YEARS_PER_READ));
            if random.random() {
                let whole = (0..self.blocks()).filter(|at| lost >> at & 1 == 0);
                lost |= 1 << whole.choose(random).expect("the extent survives");
                weight *= 2.0 * chance;
            } else {
                lost ^= block;
                weight *= 2.0 * (1.0 - chance);
            }
        }
        if lost == 0 { 0.0 } else { weight }
    }
}

fn main() {
    println!(
        "| scheme | space | bytes read for each one made | survives four losses | losses per extent and year | per file of 100 GB and year |"
    );
    println!("|---|---|---|---|---|---|");
    let mut random = StdRng::seed_from_u64(1);
    for (data, groups, global) in CODES {
        let code = CodeShape {
            data,
            groups,
            global,
        };
        let blocks = f64::from(code.blocks());
        let reads: u32 = (0..code.blocks()).map(|at| code.repair(1 << at).1).sum();
        let fours = (0..1u32 << code.blocks()).filter(|lost| lost.count_ones() == 4);
        let survived =
            100 * fours.clone().filter(|lost| code.survives(*lost)).count() / fours.count().max(1);
        let lost: f64 = (0..TRIALS).map(|_| code.trial(&mut random)).sum();
        let losses = blocks * FAILURES_PER_YEAR * lost / f64::from(TRIALS);
        let of_file = losses * RUNS_PER_FILE;
        let local = if groups > 0 {
            format!("+{groups}")
        } else {
            String::new()
        };
        let (space, reads) = (blocks / f64::from(data), f64::from(reads) / blocks);
        println!(
            "| {data}{local}+{global} | {space:.2} | {reads:.2} | {survived} % | {losses:.0e} | {of_file:.0e} |"
        );
    }
}
