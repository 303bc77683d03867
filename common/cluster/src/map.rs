//! The cached cluster map.
//!
//! A client refreshes the map in the background: after two seconds of use, after a connection
//! error, and when it meets an unknown disk. Requests do not wait for that, because most of an
//! old map is still correct. Servers keep it at most a second old with
//! [`ClusterClient::keep_fresh`].
//!
//! A refresh brings only what has changed (ADR 88). Fill levels reach only shards and collectors,
//! and clients that ask for them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use eggs_proto::redundancy::Topology;
use eggs_proto::registry::{GetMap, RegistryReply};
use eggs_proto::{
    ClusterMap, DiskId, DiskInfo, DiskKey, DiskState, Epoch, GroupId, MapPart, NAMED_ENTRIES_MAX,
    ProcessRole,
};
use futures::future::BoxFuture;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::confirmation::Confirmation;
use crate::{ClusterClient, GroupError};

/// Maximum age of a map in use, in milliseconds.
const MAP_MS_MAX: u64 = 2000;
/// Minimum time between two refreshes, in milliseconds.
const MAP_MS_MIN: u64 = 200;
/// Time between refreshes by servers. An unchanged map costs a few bytes.
const REFRESH: Duration = Duration::from_millis(1000);
/// A disk with so much silence has missed a heartbeat, in milliseconds.
const SILENT_MS: u64 = 3000;
/// Time-out of a refresh in the background.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The cluster map at one epoch, with what servers need besides.
#[derive(Clone, Debug, Default)]
pub struct KnownCluster {
    pub map: Arc<ClusterMap>,
    /// Keys of the disks; empty unless the client fetches them.
    pub keys: Arc<BTreeMap<DiskId, DiskKey>>,
    /// Computed at its first use, because a client that only reads does not need it.
    topology: Arc<std::sync::OnceLock<Topology>>,
}

impl KnownCluster {
    /// The disks of the map by failure domain.
    pub fn topology(&self) -> &Topology {
        self.topology.get_or_init(|| Topology::from_map(&self.map))
    }

    /// The disks in `map` whose keys the view lacks.
    fn missing_keys(&self, map: &ClusterMap) -> Vec<DiskId> {
        let disks = map.disks.iter().map(|info| info.disk_id);
        disks.filter(|it| !self.keys.contains_key(it)).collect()
    }
}

/// Whether a client fetches the keys of disks. Only servers may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyFetching {
    Enabled,
    Disabled,
}

/// Whether a refresh brings the fill levels of disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FillInterest {
    All,
    /// Only of disks that become full, nearly full or roomy.
    None,
}

pub(crate) struct MapCache {
    current: ArcSwap<KnownCluster>,
    keys: KeyFetching,
    started: Instant,
    /// Time of the last refresh, in milliseconds since `started`.
    attempted: AtomicU64,
    fetching: AtomicBool,
    pub(crate) confirmation: Confirmation,
}

/// Why the client refreshes the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RefreshReason {
    /// The map is in use and may be old.
    MapAge,
    /// The map seems to be wrong, or the caller needs the current one.
    MapWrong,
}

impl MapCache {
    pub(crate) fn new(keys: KeyFetching) -> Self {
        Self {
            current: ArcSwap::default(),
            keys,
            started: Instant::now(),
            attempted: AtomicU64::new(0),
            fetching: AtomicBool::new(false),
            confirmation: Confirmation::default(),
        }
    }

    /// Returns true if the caller must refresh the map now and call [`MapCache::end_refresh`]
    /// afterwards.
    fn begin_refresh(&self, reason: RefreshReason) -> bool {
        let age = self
            .now_ms()
            .saturating_sub(self.attempted.load(Ordering::Relaxed));
        let due = match reason {
            RefreshReason::MapAge => age >= MAP_MS_MAX && !self.confirmation.is_recent(),
            RefreshReason::MapWrong => age >= MAP_MS_MIN,
        };
        due && !self.fetching.swap(true, Ordering::AcqRel)
    }

    fn end_refresh(&self) {
        self.attempted.store(self.now_ms(), Ordering::Relaxed);
        self.fetching.store(false, Ordering::Release);
    }

    /// Replaces the map, unless the cached one has a newer epoch.
    fn store_map(&self, map: ClusterMap) {
        let map = Arc::new(map);
        self.current.rcu(|known| {
            if known.map.epoch > map.epoch {
                return known.clone();
            }
            Arc::new(KnownCluster {
                map: map.clone(),
                keys: known.keys.clone(),
                topology: Arc::default(),
            })
        });
    }

    fn add_keys(&self, new: &[(DiskId, DiskKey)]) {
        self.current.rcu(|known| {
            let mut view = (**known).clone();
            Arc::make_mut(&mut view.keys).extend(new.iter().cloned());
            view
        });
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl ClusterClient {
    /// Returns the cached cluster map. It is empty until the first refresh.
    pub fn map(&self) -> Arc<ClusterMap> {
        self.state.map.current.load().map.clone()
    }

    /// Returns the cached cluster map with the keys of disks.
    pub fn known_cluster(&self) -> Arc<KnownCluster> {
        self.state.map.current.load_full()
    }

    /// Refreshes the cluster map in the background if it is too old. Call this before using the
    /// map.
    pub fn refresh_if_stale(&self) {
        self.refresh_in_background(RefreshReason::MapAge);
    }

    /// Refreshes the cluster map in the background because it seems to be wrong.
    pub fn refresh_soon(&self) {
        self.refresh_in_background(RefreshReason::MapWrong);
    }

    fn refresh_in_background(&self, reason: RefreshReason) {
        if !self.state.map.begin_refresh(reason) {
            return;
        }
        let cluster = self.clone();
        self.state.runtime.spawn(async move {
            let refresh =
                cluster.fetch_newer(cluster.map(), cluster.fill_interest(), reason, TIMEOUT);
            if let Err(error) = Box::pin(refresh).await {
                tracing::debug!(%error, "cannot refresh the cluster map");
            }
            cluster.state.map.end_refresh();
        });
    }

    /// Fetches what has changed in the cluster map.
    ///
    /// Heartbeats are no changes. So the silence of processes in the cached map may be hours old.
    /// [`ClusterClient::reload_map`] fetches it.
    pub async fn refresh_map(&self, timeout: Duration) -> Result<(), GroupError> {
        self.fetch_newer(
            self.map(),
            self.fill_interest(),
            RefreshReason::MapWrong,
            timeout,
        )
        .await
    }

    /// Like [`ClusterClient::refresh_map`], and brings each fill level to within two percent.
    pub async fn refresh_with_fills(&self, timeout: Duration) -> Result<(), GroupError> {
        self.fetch_newer(
            self.map(),
            FillInterest::All,
            RefreshReason::MapWrong,
            timeout,
        )
        .await
    }

    /// Shards and collectors choose disks by their free space.
    pub(crate) fn fill_interest(&self) -> FillInterest {
        let role = self.rpc().credentials().subject().process_role();
        if self.state.map.keys == KeyFetching::Enabled || role == Some(ProcessRole::Gc) {
            FillInterest::All
        } else {
            FillInterest::None
        }
    }

    /// Like [`ClusterClient::refresh_map`], unless a heartbeat has just confirmed the map.
    pub async fn refresh_unconfirmed(&self, timeout: Duration) -> Result<(), GroupError> {
        let (cache, known) = (&self.state.map, self.known_cluster());
        let lacks_key =
            cache.keys == KeyFetching::Enabled && !known.missing_keys(&known.map).is_empty();
        if cache.confirmation.is_recent() && !lacks_key {
            return Ok(());
        }
        self.refresh_map(timeout).await
    }

    /// Fetches the whole cluster map, with the exact fill levels and silences.
    pub async fn reload_map(&self, timeout: Duration) -> Result<(), GroupError> {
        self.fetch_newer(
            Arc::default(),
            FillInterest::None,
            RefreshReason::MapWrong,
            timeout,
        )
        .await
    }

    /// Fetches what has changed, the date, and the silences that background work depends on: those
    /// of collectors, and of disks that are not active or were silent.
    pub async fn refresh_silences(&self, timeout: Duration) -> Result<(), GroupError> {
        self.refresh_with_fills(timeout).await?;
        let mut map = Arc::unwrap_or_clone(self.map());
        let nodes = map.nodes.iter().map(|info| info.node);
        let nodes = nodes.filter(|node| node.role() == ProcessRole::Gc);
        let mut nodes: Vec<_> = nodes.take(NAMED_ENTRIES_MAX).collect();
        let is_in_doubt = |info: &&DiskInfo| {
            info.state != DiskState::Active || map.time.ms_since(info.last_seen) >= SILENT_MS
        };
        let in_doubt = map.disks.iter().filter(is_in_doubt);
        let mut left: Vec<_> = in_doubt.map(|info| info.disk_id).collect();
        loop {
            let request = MapPart::Named {
                nodes: std::mem::take(&mut nodes),
                disks: left.split_off(left.len().saturating_sub(NAMED_ENTRIES_MAX)),
            };
            map.add_part(self.ask_any_replica(request, timeout).await?);
            if left.is_empty() {
                self.state.map.store_map(map);
                return Ok(());
            }
        }
    }

    /// Fetches the successor of `base`. That is the whole map if `base` is empty.
    fn fetch_newer(
        &self,
        base: Arc<ClusterMap>,
        fills: FillInterest,
        reason: RefreshReason,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(async move {
            let cache = &self.state.map;
            let known = (base.epoch != Epoch::default()).then_some(base.epoch);
            let known_fills = (fills == FillInterest::All).then_some(base.fill_epoch);
            let request = GetMap {
                known,
                known_fills,
                is_poll: matches!(reason, RefreshReason::MapAge),
            };
            let newer = match self.ask_any_replica(request, timeout).await? {
                RegistryReply::Unchanged => None,
                RegistryReply::Map(map) => Some(Box::pin(self.complete_map(map, timeout)).await?),
                // Each map has the version of its own content. So one that overwrites a concurrent
                // refresh only makes the next refresh repeat some changes.
                RegistryReply::MapChanges(changes) => {
                    self.map().is_older_than(&changes).then(|| {
                        let mut map = Arc::unwrap_or_clone(base);
                        map.apply_changes(changes);
                        map
                    })
                }
                _other => return Err(GroupError::protocol(GroupId::REGISTRY, "no cluster map")),
            };
            if cache.keys == KeyFetching::Enabled {
                let view = self.known_cluster();
                // The keys come first, so that a shard never sees a new disk without its key.
                let missing = view.missing_keys(newer.as_ref().unwrap_or(&view.map));
                match self.fetch_keys(&missing, timeout).await {
                    Ok(keys) if keys.is_empty() => {}
                    Ok(keys) => cache.add_keys(&keys),
                    Err(error) => tracing::warn!(%error, "cannot fetch the keys of disks"),
                }
            }
            if let Some(map) = newer {
                cache.store_map(map);
            }
            cache.attempted.store(cache.now_ms(), Ordering::Relaxed);
            Ok(())
        })
    }

    /// Fetches all that a server enforces: the map with its quotas, settings and identities.
    pub async fn refresh_rules(&self, timeout: Duration) -> Result<(), GroupError> {
        self.refresh_map(timeout).await?;
        self.refresh_identities(timeout).await
    }

    /// Keeps the map, and the list of revoked identities, about a second old until `stop`. For
    /// servers only.
    pub async fn keep_fresh(&self, stop: CancellationToken) {
        let mut reachable = true;
        let mut pause = Duration::ZERO;
        loop {
            let refresh = async {
                let pause = std::mem::replace(&mut pause, REFRESH);
                self.state.map.confirmation.sleep_while_agreed(pause).await;
                self.refresh_unconfirmed(TIMEOUT).await?;
                if let Err(error) = self.refresh_identities(TIMEOUT).await {
                    tracing::debug!(%error, "cannot refresh the list of client identities");
                }
                Ok::<(), GroupError>(())
            };
            let refreshed = stop.run_until_cancelled(refresh).await;
            match refreshed {
                Some(Ok(())) if !reachable => {
                    reachable = true;
                    tracing::info!("the registry answers again");
                }
                Some(Err(error)) if reachable => {
                    reachable = false;
                    tracing::warn!(%error, "the cluster map cannot be refreshed; the last one stays in use");
                }
                Some(Ok(()) | Err(_)) => {}
                None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache() -> MapCache {
        MapCache::new(KeyFetching::Disabled)
    }

    #[test]
    fn an_older_map_never_replaces_a_newer_one() {
        let cache = cache();
        let map = |epoch| ClusterMap {
            epoch: Epoch(epoch),
            ..ClusterMap::default()
        };
        let epoch = || cache.current.load().map.epoch;
        cache.store_map(map(5));
        cache.store_map(map(3));
        assert_eq!(epoch(), Epoch(5));
        cache.store_map(map(6));
        assert_eq!(epoch(), Epoch(6));
    }

    #[tokio::test]
    async fn only_one_caller_refreshes_the_map() {
        let cache = cache();
        assert!(
            !cache.begin_refresh(RefreshReason::MapWrong),
            "just started"
        );
        tokio::time::sleep(Duration::from_millis(MAP_MS_MIN + 20)).await;
        assert!(!cache.begin_refresh(RefreshReason::MapAge));
        assert!(cache.begin_refresh(RefreshReason::MapWrong));
        assert!(!cache.begin_refresh(RefreshReason::MapWrong));
        cache.end_refresh();
        assert!(
            !cache.begin_refresh(RefreshReason::MapWrong),
            "just attempted"
        );
    }
}
