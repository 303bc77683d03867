//! New trace ids.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_proto::TraceId;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// Random per process.
static SEED: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));
static NEXT: AtomicU64 = AtomicU64::new(0);
/// Separates the ids of files from others.
const FILES: u64 = 1 << 63;

/// Returns an id that no other request has.
pub fn new_id() -> TraceId {
    mix_bits(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Returns the id for all requests of one open file. So a slow close has the same id as the writes
/// that it waits for.
pub fn id_of_file(handle: u64) -> TraceId {
    mix_bits(handle | FILES)
}

/// [SplitMix64](https://prng.di.unimi.it/splitmix64.c): different numbers stay different.
fn mix_bits(number: u64) -> TraceId {
    TraceId(SplitMix64::seed_from_u64(SEED.wrapping_add(number)).next_u64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_and_each_file_has_its_own_id() {
        assert_ne!(new_id(), new_id());
        assert_eq!(id_of_file(1), id_of_file(1));
        assert_ne!(id_of_file(1), id_of_file(2));
    }
}
