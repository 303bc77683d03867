//! The client handle and the state that all operations share.

use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline};
use eggs_proto::{ClusterMap, QuotaRule, RequestId};
use eggs_rpc::{ClientLimits, HostAddress};
use futures::future::BoxFuture;
use tokio::runtime::Handle;

use crate::cache::ReadCache;
use crate::config::ClientConfig;
use crate::disks::DiskClient;
use crate::error::ClientError;
use crate::last_use::ReadReports;
use crate::memory_pool::MemoryPool;
use crate::metadata::MetadataCache;
use crate::namespace::{DirectoryPlacement, QuotaCache, StatisticsCache};
use crate::path::PathStart;
use crate::read::BufferPool;
use crate::shards::ShardClient;
use crate::write::{BlockQueues, ChunkPool, InodePools, PreallocationPools};

/// A connection to one EggsFS cluster. Clones share connections, caches and memory limits.
///
/// Create and use it within a tokio runtime. Background tasks run on the runtime of
/// [`Client::connect`].
///
/// Every call ends after [`ClientConfig::timeout`] without progress. The crate documentation
/// describes cancellation.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    pub(crate) timeout: Duration,
    pub(crate) quota_rule: QuotaRule,
}

/// The parts that the clones of a client share. Each has its own state, and none knows the others
/// unless it holds them.
pub(crate) struct Inner {
    pub(crate) config: ClientConfig,
    pub(crate) cluster: ClusterClient,
    pub(crate) runtime: Handle,

    pub(crate) shards: Arc<ShardClient>,
    pub(crate) metadata: Arc<MetadataCache>,
    pub(crate) quotas: QuotaCache,
    pub(crate) statistics: StatisticsCache,
    pub(crate) placement: DirectoryPlacement,
    pub(crate) start: PathStart,

    pub(crate) disks: Arc<DiskClient>,
    pub(crate) block_queues: Arc<BlockQueues>,
    pub(crate) read_reports: Arc<ReadReports>,
    pub(crate) inode_pools: InodePools,
    pub(crate) preallocation_pools: PreallocationPools,

    pub(crate) memory: MemoryPool,
    pub(crate) chunks: Arc<ChunkPool>,
    pub(crate) buffers: BufferPool,
}

impl Client {
    /// Connects to a cluster and fetches the cluster map, within [`ClientConfig::connect_timeout`].
    /// The client renews its credential by itself, and replaces its file.
    ///
    /// # Errors
    /// `NotFound` if the identity has no root named [`ClientConfig::root`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub fn connect(config: ClientConfig) -> BoxFuture<'static, Result<Self, ClientError>> {
        Box::pin(async move {
            if config
                .registry
                .iter()
                .all(|it| it.choose_address().is_none())
            {
                let names = config.registry.clone();
                let found = tokio::task::spawn_blocking(move || HostAddress::resolve_any(&names))
                    .await
                    .map_err(|_| ClientError::shutting_down())?;
                found.map_err(|error| ClientError::Unreachable {
                    what: "the registry".into(),
                    cause: error.to_string(),
                })?;
            }
            let client = Self::unconnected(config)?;
            let inner = &client.inner;
            let timeout = inner.config.connect_timeout;
            inner.cluster.refresh_map(timeout).await?;
            client.start_upkeep().await;
            Ok(client)
        })
    }

    /// Like [`Client::connect`], but also succeeds if the cluster does not answer. Later calls then
    /// fetch the cluster map. A mount that has programs waiting does this.
    ///
    /// # Errors
    /// `NotFound` if the identity has no root named [`ClientConfig::root`]. A retry does not help.
    pub fn connect_anyway(config: ClientConfig) -> BoxFuture<'static, Result<Self, ClientError>> {
        Box::pin(async move {
            let client = Self::unconnected(config)?;
            let inner = &client.inner;
            let timeout = inner.config.connect_timeout;
            if let Err(error) = inner.cluster.refresh_map(timeout).await {
                tracing::warn!(%error, "the cluster does not answer; each request tries again");
            }
            client.start_upkeep().await;
            Ok(client)
        })
    }

    fn unconnected(config: ClientConfig) -> Result<Self, ClientError> {
        let limits = ClientLimits::default();
        let rpc = eggs_rpc::Client::new(config.credentials.clone(), &config.program, limits)
            .with_network(config.network.clone());
        let timeout = config.timeout;
        let cluster = ClusterClient::new(rpc, config.registry.clone());
        let start = PathStart::new(&config.credentials, config.root.as_deref())?;
        let shards = Arc::new(ShardClient::new(cluster.clone(), &config));
        let disks = Arc::new(DiskClient::new(cluster.clone(), &config));
        let inner = Arc::new(Inner {
            runtime: Handle::current(),
            metadata: Arc::new(MetadataCache::new(shards.clone(), &config)),
            shards,
            quotas: QuotaCache::default(),
            statistics: StatisticsCache::default(),
            placement: DirectoryPlacement::default(),
            start,
            block_queues: Arc::new(BlockQueues::new(disks.clone())),
            disks,
            read_reports: Arc::new(ReadReports::new(cluster.clone(), &config)),
            inode_pools: InodePools::default(),
            preallocation_pools: PreallocationPools::default(),
            memory: MemoryPool::new(config.memory_bytes),
            chunks: ChunkPool::new(config.memory_bytes / 8),
            buffers: BufferPool::new(config.memory_bytes / 8),
            cluster,
            config,
        });
        Ok(Self {
            inner,
            timeout,
            quota_rule: QuotaRule::Strict,
        })
    }

    /// Starts the tasks that renew the credential and follow the limits of an identity.
    async fn start_upkeep(&self) {
        let inner = &self.inner;
        // A server process keeps its credential by itself.
        if inner.config.credentials.subject().process_role().is_none() {
            if let Err(error) = inner.cluster.check_in().await {
                tracing::debug!(%error, "cannot check the credential; the next check follows soon");
            }
            inner.cluster.keep_credentials();
        }
        if inner.config.credentials.identity().is_some() {
            inner.cluster.keep_to_limits().await;
        }
    }

    /// Returns a client with another time-out per call. It shares everything else with this one.
    ///
    /// ```no_run
    /// # async fn probe(client: eggs_client::Client) -> Result<(), eggs_client::ClientError> {
    /// use std::time::Duration;
    ///
    /// let quick = client.with_timeout(Duration::from_secs(2));
    /// quick.stat(eggs_client::InodeId::ROOT).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            timeout,
            ..self.clone()
        }
    }

    /// Returns a client whose commits and drafts follow this rule. With [`QuotaRule::Accepted`],
    /// its writers check no quota: the caller does so before it accepts bytes from a program.
    #[must_use]
    pub fn with_quota_rule(&self, quota_rule: QuotaRule) -> Self {
        Self {
            quota_rule,
            ..self.clone()
        }
    }

    /// Returns the cached cluster map. While the client is in use, it is a few seconds old at most.
    pub fn map(&self) -> Arc<ClusterMap> {
        self.inner.cluster.refresh_if_stale();
        self.inner.cluster.map()
    }

    /// Returns the cache on a local disk, if [`ClientConfig::cache`] set one.
    pub fn cache(&self) -> Option<&ReadCache> {
        self.inner.config.cache.as_ref()
    }

    /// Fetches the newest cluster map, with the fill levels of disks, and returns it.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn refresh_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        self.inner.cluster.refresh_with_fills(self.timeout).await?;
        Ok(self.inner.cluster.map())
    }

    /// Fetches the cluster map with the current time, and when each process and disk last reported.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn reload_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        self.inner.cluster.reload_map(self.timeout).await?;
        Ok(self.inner.cluster.map())
    }

    /// Like [`Client::reload_map`], but it fetches only the
    /// changes, and the silences of collectors and of disks that are silent or not active.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn refresh_silences(&self) -> Result<Arc<ClusterMap>, ClientError> {
        self.inner.cluster.refresh_silences(self.timeout).await?;
        Ok(self.inner.cluster.map())
    }

    /// Fetches the latencies and errors of all disks, in the order of their ids.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn disk_conditions(
        &self,
    ) -> Result<Vec<eggs_proto::registry::DiskCondition>, ClientError> {
        Ok(self.inner.cluster.fetch_disks(self.timeout).await?)
    }

    /// Number of requests that this client and its clones sent to any server. Failed attempts
    /// count.
    pub fn request_count(&self) -> u64 {
        self.inner.cluster.rpc().calls()
    }

    /// Requests to the groups of the cluster that are no file system operations.
    pub fn cluster(&self) -> &ClusterClient {
        &self.inner.cluster
    }

    /// Returns a new unique request id, for messages that carry one in their body.
    pub fn next_request_id(&self) -> RequestId {
        self.inner.shards.next_request_id()
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(crate) fn deadline(&self) -> Deadline {
        Deadline::after(self.timeout)
    }

    /// Returns true if both are clones of one client, so that their inode numbers mean the same.
    pub fn is_clone_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner)
    }
}
