//! A small concurrent map whose entries expire.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of entries.
const REMEMBERED_MAX: usize = 4096;

type ExpiringEntries<K, V> = HashMap<K, (Instant, V)>;

/// A concurrent map whose entries expire.
#[derive(Debug)]
pub struct ExpiringMap<K, V>(Mutex<ExpiringEntries<K, V>>);

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash + Copy, V: Clone> ExpiringMap<K, V> {
    /// Inserts or replaces an entry that expires after `lifetime`. Drops it if the map is full.
    pub fn insert(&self, key: K, value: V, lifetime: Duration) {
        let mut all = self.0.lock();
        let now = Instant::now();
        if all.len() >= REMEMBERED_MAX {
            all.retain(|_, (until, _)| *until > now);
        }
        if all.len() < REMEMBERED_MAX {
            all.insert(key, (now + lifetime, value));
        }
    }

    /// Returns the value of an entry that has not expired.
    pub fn get(&self, key: K) -> Option<V> {
        let all = self.0.lock();
        let (until, value) = all.get(&key)?;
        (*until > Instant::now()).then(|| value.clone())
    }
}
