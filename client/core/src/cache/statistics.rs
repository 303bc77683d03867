//! Counters of a cache.

/// Counters of a [`ReadCache`](super::ReadCache) since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheStatistics {
    /// Number of reads served from the cache.
    pub hits: u64,
    /// Bytes served from the cache.
    pub hit_bytes: u64,
    /// Number of reads that the cache could not serve completely.
    pub misses: u64,
    /// Bytes written to the cache.
    pub filled_bytes: u64,
    /// Bytes not written, because too many were waiting or the cache was paused after a failure.
    pub dropped_bytes: u64,
    /// Number of pieces of up to 1 MiB that were evicted.
    pub evicted: u64,
    /// Number of pieces with a wrong checksum.
    pub damaged: u64,
    /// Number of reads and writes that failed or timed out.
    pub failures: u64,
    /// The space of all pieces when this process last looked, in bytes.
    pub used_bytes: u64,
}
