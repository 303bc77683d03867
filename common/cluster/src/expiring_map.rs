//! A small concurrent map whose entries expire.

use std::hash::Hash;
use std::time::Duration;

use parking_lot::Mutex;
use quick_cache::unsync::Cache;
use tokio::time::Instant;

const REMEMBERED_MAX: usize = 4096;

type ExpiringEntries<K, V> = Cache<K, (Instant, V)>;

/// A concurrent map whose entries expire.
#[derive(Debug)]
pub struct ExpiringMap<K, V>(Mutex<ExpiringEntries<K, V>>);

impl<K: Eq + Hash, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        Self(Cache::new(REMEMBERED_MAX).into())
    }
}

impl<K: Eq + Hash + Copy, V: Clone> ExpiringMap<K, V> {
    /// Inserts or replaces an entry that expires after `lifetime`. A full map evicts another one.
    pub fn insert(&self, key: K, value: V, lifetime: Duration) {
        self.0
            .lock()
            .insert(key, (Instant::now() + lifetime, value));
    }

    /// Returns the value of an entry that has not expired.
    pub fn get(&self, key: K) -> Option<V> {
        let all = self.0.lock();
        let (until, value) = all.get(&key)?;
        (*until > Instant::now()).then(|| value.clone())
    }
}
