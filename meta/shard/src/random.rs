//! Random choices of placement.
//!
//! The leader's entropy is the seed. The generator spreads load. It is not fit for secrets.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// A deterministic source of choices.
pub(crate) struct PlacementRandom(SplitMix64);

impl PlacementRandom {
    /// Mixes 256 bits of entropy into the 64 bits of state.
    pub(crate) fn new(entropy: &[u8; 32]) -> Self {
        let mix = |seed: u64, word: &[u8; 8]| {
            SplitMix64::seed_from_u64(seed ^ u64::from_le_bytes(*word)).next_u64()
        };
        Self(SplitMix64::seed_from_u64(
            entropy.as_chunks().0.iter().fold(0, mix),
        ))
    }

    /// Returns a number below `end`, which must not be 0.
    pub(crate) fn below(&mut self, end: u128) -> u128 {
        let wide = (u128::from(self.0.next_u64()) << 64) | u128::from(self.0.next_u64());
        wide % end
    }

    pub(crate) fn shuffle<T>(&mut self, list: &mut [T]) {
        for end in (1..list.len()).rev() {
            let other = self.below(end as u128 + 1) as usize;
            list.swap(end, other);
        }
    }
}
