//! The part of a client that answers questions about names, attributes, extents and policies.
//!
//! It answers from a lease, or from its caches of snapshots and policies, where those are known to
//! be true. Otherwise it asks the shard, and keeps what it may of the reply.

mod extents;
mod frozen;
mod leased;
mod names;
mod policies;
mod recalls;

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use crate::config::ClientConfig;
use crate::shards::ShardClient;
pub(crate) use extents::ExtentSource;
use frozen::FrozenCache;
pub use policies::POLICY_LIFETIME;
use policies::PolicyCache;

pub(crate) struct MetadataCache {
    shards: Arc<ShardClient>,
    frozen: FrozenCache,
    pub(crate) policies: PolicyCache,
    runtime: Handle,
    /// Of the requests that no caller has given a deadline.
    timeout: Duration,
    accepts_long_leases: bool,
    /// A cache on a local disk keeps a frozen file under the file of which it is a copy.
    wants_sources: bool,
}

impl MetadataCache {
    /// Background tasks run on the current runtime.
    pub(crate) fn new(shards: Arc<ShardClient>, config: &ClientConfig) -> Self {
        Self {
            shards,
            frozen: FrozenCache::default(),
            policies: PolicyCache::default(),
            runtime: Handle::current(),
            timeout: config.timeout,
            accepts_long_leases: config.accepts_long_leases,
            wants_sources: config.cache.is_some(),
        }
    }
}
