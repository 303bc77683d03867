//! What the cache on a local disk does, as metrics.

use std::time::Duration;

use eggs_client::{CacheStatistics, ReadCache};
use eggs_obs::{Counter, metric_table};

/// The interval between two updates of the metrics.
const LOOK: Duration = Duration::from_secs(2);

metric_table! {
    /// The metrics of a cache on a local disk.
    pub struct CacheMetrics {
        hits: Counter = "eggs_cache_hits_total", "Reads answered from the cache on disk";
        hit_bytes: Counter = "eggs_cache_hit_bytes_total", "Bytes answered from the cache on disk";
        misses: Counter = "eggs_cache_misses_total", "Reads of which something was not in the cache on disk";
        filled_bytes: Counter = "eggs_cache_filled_bytes_total", "Bytes put into the cache on disk";
        dropped_bytes: Counter = "eggs_cache_dropped_bytes_total",
            "Bytes not put into the cache because too much was waiting or its disk had failed";
        evicted: Counter = "eggs_cache_evicted_pieces_total", "Pieces of up to 1 MiB given up for others";
        damaged: Counter = "eggs_cache_damaged_pieces_total", "Pieces of up to 1 MiB that failed their checksums";
        failures: Counter = "eggs_cache_failures_total", "Reads and writes of the cache that failed or took too long";
        used: Gauge = "eggs_cache_used_bytes", "Bytes of pieces in use";
    }
}

/// Copies the counters of a cache into the metrics, for as long as the process lives.
pub async fn export_cache_metrics(metrics: CacheMetrics, cache: ReadCache) {
    loop {
        metrics.show_statistics(&cache.statistics());
        tokio::time::sleep(LOOK).await;
    }
}

impl CacheMetrics {
    fn show_statistics(&self, now: &CacheStatistics) {
        let raise = |counter: &Counter, total: u64| counter.inc_by(total - counter.get());
        raise(&self.hits, now.hits);
        raise(&self.hit_bytes, now.hit_bytes);
        raise(&self.misses, now.misses);
        raise(&self.filled_bytes, now.filled_bytes);
        raise(&self.dropped_bytes, now.dropped_bytes);
        raise(&self.evicted, now.evicted);
        raise(&self.damaged, now.damaged);
        raise(&self.failures, now.failures);
        self.used.set(now.used_bytes.try_into().unwrap_or(i64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_follow_the_cache() {
        let table = CacheMetrics::register(&eggs_obs::Metrics::new("test"));
        let mut now = CacheStatistics::default();
        for figures in [(3, 0, 10), (5, 1, 7)] {
            (now.hits, now.damaged, now.used_bytes) = figures;
            table.show_statistics(&now);
        }
        let shown = (table.hits.get(), table.damaged.get(), table.used.get());
        assert_eq!(shown, (5, 1, 7));
    }
}
