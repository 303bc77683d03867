//! Cluster usage: space from the cluster map, file counts from the shards.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::shard::{GetUsage, Usage};
use eggs_proto::{ClusterMap, DiskState, SHARD_COUNT, ShardId, StorageClass};
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::Client;
use crate::error::ClientError;

/// How long cached counters of the shards are valid.
const FRESH: Duration = Duration::from_secs(10);
/// Time-out for the counters of one shard. After that, its last known counters count.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Number of shards to ask concurrently.
const SHARDS_IN_FLIGHT: usize = 32;

/// Space of one storage class, in bytes on disk, redundancy included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ClassStatistics {
    /// The storage class.
    #[serde(serialize_with = "serialize_name")]
    pub class: StorageClass,
    /// Capacity of all disks, in bytes.
    pub capacity_bytes: u64,
    /// Bytes that blocks use.
    pub used_bytes: u64,
    /// Bytes that can still be written.
    pub available_bytes: u64,
}

/// Usage of the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Statistics {
    /// Usage per storage class, without classes that have no disk.
    pub classes: Vec<ClassStatistics>,
    /// Number of published files and symlinks, old versions included.
    pub files: u64,
    /// Number of directories.
    pub directories: u64,
    /// Number of transient files.
    pub transients: u64,
    /// Logical size of all files, in bytes.
    pub bytes: u64,
    /// Size of all files on disk, in bytes, parity included.
    pub physical_bytes: u64,
    /// Shards that have never answered. The numbers of files and bytes lack theirs.
    pub unknown_shards: usize,
}

/// The last known counters of each shard, and when they were read.
#[derive(Debug, Default)]
pub(crate) struct StatisticsCache {
    usages: Mutex<(BTreeMap<ShardId, Usage>, Option<Instant>)>,
    /// When the client last asked for the fill levels of disks.
    fills_asked: Mutex<Option<Instant>>,
}

/// The client asks for fill levels at most this often. It waits half as long for them.
const FILLS_FRESH: Duration = Duration::from_secs(2);

fn serialize_name<S: serde::Serializer>(class: &StorageClass, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(class)
}

impl Client {
    /// Returns the usage of the cluster. File counts may be 10 seconds old.
    ///
    /// # Errors
    /// None at present: [`Statistics::unknown_shards`] counts the shards that do not answer.
    pub async fn statistics(&self) -> Result<Statistics, ClientError> {
        self.refresh_fills().await;
        let usages = match self.inner.statistics.fresh_usages() {
            Some(usages) => usages,
            None if self.inner.shards.places.is_some() => BTreeMap::new(), // not for restricted clients
            None => self.ask_shards().await,
        };
        let mut sum = Statistics {
            classes: by_class(&self.map()),
            unknown_shards: SHARD_COUNT.saturating_sub(usages.len()),
            ..Statistics::default()
        };
        for usage in usages.values() {
            sum.files += usage.files;
            sum.directories += usage.directories;
            sum.transients += usage.transients;
            sum.bytes += usage.bytes;
            sum.physical_bytes += usage.physical_bytes;
        }
        Ok(sum)
    }

    pub(super) async fn refresh_fills(&self) {
        if self.inner.statistics.is_refresh_due() {
            let refreshed = self.inner.cluster.refresh_with_fills(FILLS_FRESH / 2).await;
            if let Err(error) = refreshed {
                tracing::debug!(%error, "the free space may be outdated");
            }
        }
    }

    async fn ask_shards(&self) -> BTreeMap<ShardId, Usage> {
        let deadline = Deadline::after(self.timeout.min(TIMEOUT));
        let answers = stream::iter(ShardId::all().map(|shard| async move {
            let usage = self.inner.shards.query(shard, GetUsage, deadline).await;
            Some((shard, usage.ok()?))
        }));
        let answers: Vec<_> = answers.buffer_unordered(SHARDS_IN_FLIGHT).collect().await;
        self.inner
            .statistics
            .update_usages(answers.into_iter().flatten())
    }
}

impl StatisticsCache {
    /// Returns true if the caller has to ask for the fill levels.
    fn is_refresh_due(&self) -> bool {
        let mut asked = self.fills_asked.lock();
        let is_due = asked.is_none_or(|at| at.elapsed() >= FILLS_FRESH);
        if is_due {
            *asked = Some(Instant::now());
        }
        is_due
    }

    fn fresh_usages(&self) -> Option<BTreeMap<ShardId, Usage>> {
        let cache = self.usages.lock();
        let taken = cache.1?;
        (taken.elapsed() < FRESH).then(|| cache.0.clone())
    }

    fn update_usages(
        &self,
        answers: impl Iterator<Item = (ShardId, Usage)>,
    ) -> BTreeMap<ShardId, Usage> {
        let mut cache = self.usages.lock();
        cache.0.extend(answers);
        cache.1 = Some(Instant::now());
        cache.0.clone()
    }
}

fn by_class(map: &ClusterMap) -> Vec<ClassStatistics> {
    let mut classes: BTreeMap<StorageClass, ClassStatistics> = BTreeMap::new();
    let present = |info: &&eggs_proto::DiskInfo| match info.state {
        DiskState::Active | DiskState::NoRead | DiskState::NoWrite => true,
        DiskState::Stale | DiskState::Decommissioned => false,
    };
    for info in map.disks.iter().filter(present) {
        let sum = classes.entry(info.class).or_insert(ClassStatistics {
            class: info.class,
            capacity_bytes: 0,
            used_bytes: 0,
            available_bytes: 0,
        });
        sum.capacity_bytes += info.capacity_bytes;
        sum.used_bytes += info.used_bytes;
        if info.state.takes_writes() {
            sum.available_bytes += info.available_bytes;
        }
    }
    classes.into_values().collect()
}
