//! Random choices that depend only on the seed.

use std::cell::RefCell;
use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

thread_local! {
    static DICE: RefCell<SplitMix64> = RefCell::new(SplitMix64::seed_from_u64(0));
}

pub fn set_seed(seed: u64) {
    DICE.set(SplitMix64::seed_from_u64(seed));
}

pub fn below(end: u64) -> u64 {
    DICE.with_borrow_mut(|dice| dice.next_u64() % end)
}

pub fn percent(chance: u64) -> bool {
    below(100) < chance
}

pub fn pick<T: Copy>(list: &[T]) -> T {
    list[below(list.len() as u64) as usize]
}

pub async fn sleep_ms(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

/// Mostly a short delay, but sometimes one in which another host does several things.
pub async fn dawdle() {
    sleep_ms(below(pick(&[2, 2, 2, 2, 2, 2, 2, 8, 8, 40]))).await;
}
