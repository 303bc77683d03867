//! The effective policies of directories, which a client caches for a second.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::shard::{DescribeAtLevel, DirectoryInfo};
use eggs_proto::{DEPTH_MAX, InodeId, Policy, PolicySet, Refusal};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::ClientError;

use super::MetadataCache;

/// How long clients use the policies of a directory without asking again.
pub const POLICY_LIFETIME: Duration = Duration::from_secs(1);

const CACHE_MAX: usize = 8192;

/// What the client needs of one directory to compute effective policies.
#[derive(Clone, Debug)]
pub(crate) struct OwnPolicies {
    parent: InodeId,
    pub(crate) policies: Vec<Policy>,
    pub(crate) has_retention_lock: bool,
    /// When the client has learned this.
    taken: Instant,
}

#[derive(Clone, Debug)]
struct CachedValue<T> {
    value: T,
    taken: Instant,
}

/// Cached policies, per directory.
#[derive(Debug, Default)]
pub(crate) struct PolicyCache {
    own: Mutex<HashMap<InodeId, CachedValue<OwnPolicies>>>,
    effective: Mutex<HashMap<InodeId, CachedValue<Arc<PolicySet>>>>,
    /// Held during a query, so that concurrent callers share its answer.
    asking: Mutex<HashMap<InodeId, Arc<tokio::sync::Mutex<()>>>>,
}

impl PolicyCache {
    /// Notes a directory without a policy or retention lock of its own.
    pub(crate) fn note_inheritance(&self, dir: InodeId, parent: InodeId) {
        let own = OwnPolicies {
            parent,
            policies: Vec::new(),
            has_retention_lock: false,
            taken: Instant::now(),
        };
        cache_value(&self.own, dir, own.taken, own);
    }

    /// Empties the cache, because this client has changed a policy that any directory may inherit.
    pub(crate) fn forget_all(&self) {
        self.own.lock().clear();
        self.effective.lock().clear();
    }

    /// Frees the memory of the policies that are too old to be used.
    pub(crate) fn drop_expired(&self) {
        drop_expired(&mut self.own.lock());
        drop_expired(&mut self.effective.lock());
    }

    /// The parent that a directory has had within the last second.
    pub(crate) fn recent_parent(&self, dir: InodeId) -> Option<InodeId> {
        Some(get_fresh(&self.own, dir)?.parent)
    }
}

impl MetadataCache {
    pub(crate) async fn policies(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<Arc<PolicySet>, ClientError> {
        if let Some(known) = get_fresh(&self.policies.effective, dir) {
            return Ok(known);
        }
        if self.shards.cluster.map().disks.is_empty() {
            // The cluster is new, and the schemes depend on the disks that it has got since.
            let _keeps_the_old_map = self.shards.cluster.refresh_map(POLICY_LIFETIME).await;
        }
        let chain = self.policy_chain(dir, deadline).await?;
        let oldest = chain
            .iter()
            .fold(Instant::now(), |at, (_, own)| at.min(own.taken));
        self.shards.cluster.refresh_if_stale();
        let all = chain.into_iter().rev().flat_map(|(_, own)| own.policies);
        let known = self.shards.cluster.known_cluster();
        let set = Arc::new(PolicySet::resolve(all, known.map.level, known.topology()));
        cache_value(&self.policies.effective, dir, oldest, set.clone());
        Ok(set)
    }

    /// Returns a directory and its ancestors up to the root, as they were within the last second.
    pub(crate) async fn ancestors(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<impl Iterator<Item = InodeId> + use<>, ClientError> {
        let chain = self.policy_chain(dir, deadline).await?;
        Ok(chain.into_iter().map(|(dir, _)| dir))
    }

    /// Returns a directory and its ancestors up to the root, with the policies set on each.
    pub(crate) async fn policy_chain(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<Vec<(InodeId, OwnPolicies)>, ClientError> {
        let mut chain = Vec::new();
        let mut at = dir;
        loop {
            let own = self.own_policies(at, deadline).await?;
            let parent = own.parent;
            chain.push((at, own));
            if parent == at || at == InodeId::ROOT {
                return Ok(chain);
            }
            if chain.len() > DEPTH_MAX {
                return Err(Refusal::Loop.into());
            }
            at = parent;
        }
    }

    pub(crate) async fn fetch_directory(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<DirectoryInfo, ClientError> {
        let level = self.shards.cluster.map().level;
        let query = DescribeAtLevel { dir, level };
        self.shards.query(dir.shard(), query, deadline).await
    }

    async fn own_policies(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<OwnPolicies, ClientError> {
        if let Some(known) = get_fresh(&self.policies.own, dir) {
            return Ok(known);
        }
        let turn = {
            let mut all = self.policies.asking.lock();
            all.retain(|_, turn| Arc::strong_count(turn) > 1);
            all.entry(dir).or_default().clone()
        };
        let _turn = tokio::time::timeout(
            deadline
                .attempt_timeout(POLICY_LIFETIME)
                .unwrap_or_default(),
            turn.lock(),
        )
        .await;
        if let Some(known) = get_fresh(&self.policies.own, dir) {
            return Ok(known);
        }
        let taken = Instant::now();
        let info = self.fetch_directory(dir, deadline).await?;
        let own = OwnPolicies {
            parent: info.parent,
            policies: info.policies,
            has_retention_lock: info.has_retention_lock,
            taken,
        };
        cache_value(&self.policies.own, dir, taken, own.clone());
        Ok(own)
    }
}

fn get_fresh<T: Clone>(cache: &Mutex<HashMap<InodeId, CachedValue<T>>>, dir: InodeId) -> Option<T> {
    let cache = cache.lock();
    let known = cache.get(&dir)?;
    (known.taken.elapsed() < POLICY_LIFETIME).then(|| known.value.clone())
}

fn drop_expired<T>(cache: &mut HashMap<InodeId, CachedValue<T>>) {
    cache.retain(|_, known| known.taken.elapsed() < POLICY_LIFETIME);
    cache.shrink_to_fit();
}

fn cache_value<T>(
    cache: &Mutex<HashMap<InodeId, CachedValue<T>>>,
    dir: InodeId,
    taken: Instant,
    value: T,
) {
    let mut cache = cache.lock();
    if cache.len() >= CACHE_MAX {
        drop_expired(&mut cache);
    }
    if cache.len() < CACHE_MAX {
        cache.insert(dir, CachedValue { value, taken });
    }
}
