//! Random choices that depend only on the seed.

use std::cell::RefCell;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

pub(crate) struct Dice(RefCell<SplitMix64>);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(RefCell::new(SplitMix64::seed_from_u64(seed)))
    }

    pub fn below(&self, end: u64) -> u64 {
        self.0.borrow_mut().next_u64() % end
    }

    pub fn percent(&self, chance: u64) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Copy>(&self, list: &[T]) -> T {
        list[self.below(list.len() as u64) as usize]
    }
}
