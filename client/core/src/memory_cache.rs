//! The eviction policy of the client's caches in memory.

use std::hash::Hash;

use quick_cache::unsync::Cache;
use quick_cache::{OptionsBuilder, Weighter};

/// Returns a cache for about `items` entries, whose weights add up to at most `capacity`.
///
/// Half of it is for the newest entries. The library would leave them 3 %, but a program uses the
/// entries of a listing only after all of them have arrived.
pub(crate) fn bounded_cache<K: Eq + Hash, V, W: Weighter<K, V>>(
    items: usize,
    capacity: usize,
    weighter: W,
) -> Cache<K, V, W> {
    let mut options = OptionsBuilder::new();
    options.estimated_items_capacity(items).hot_allocation(0.5);
    let options = options.weight_capacity(capacity as u64).build();
    let options = options.expect("both capacities are set");
    Cache::with_options(options, weighter, Default::default(), Default::default())
}
