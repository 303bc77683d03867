//! Storage policies: reading the effective ones, setting and clearing.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::redundancy::UsableSpace;
use eggs_proto::shard::{ChangeRequest, ClearPolicy, SetPolicy};
use eggs_proto::{DEPTH_MAX, InodeId, Policy, PolicyKind, PolicySet, Refusal};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::{Client, Inner};
use crate::error::ClientError;

/// How long clients use the policies of a directory without asking again.
pub const POLICY_LIFETIME: Duration = Duration::from_secs(1);
const CACHE_MAX: usize = 8192;

/// What the client needs of one directory to compute effective policies.
#[derive(Clone, Debug)]
struct OwnPolicies {
    parent: InodeId,
    policies: Vec<Policy>,
    has_retention_lock: bool,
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

    /// Frees the memory of the policies that are too old to be used.
    pub(crate) fn drop_expired(&self) {
        drop_expired(&mut self.own.lock());
        drop_expired(&mut self.effective.lock());
    }

    /// The parent that a directory has had within the last second.
    pub(super) fn recent_parent(&self, dir: InodeId) -> Option<InodeId> {
        Some(get_fresh(&self.own, dir)?.parent)
    }
}

impl Client {
    /// Returns the effective policies for new files in a directory. They may be one second old.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn policies(&self, dir: InodeId) -> Result<Arc<PolicySet>, ClientError> {
        self.inner.policies(dir, self.deadline()).await
    }

    /// Returns how much more content fits below a directory, with the redundancy of its policy.
    /// Quotas do not count. The free space is as old as that of [`Client::statistics`].
    ///
    /// # Errors
    /// As [`Client::policies`]. A retry is safe.
    pub async fn usable_space(&self, dir: InodeId) -> Result<UsableSpace, ClientError> {
        self.refresh_fills().await;
        let policies = self.policies(dir).await?;
        Ok(policies.usable_space(self.inner.cluster.known_cluster().topology()))
    }

    /// Returns the directory that each effective policy comes from.
    ///
    /// For each kind, this is the nearest directory towards the root that sets it. Kinds that no
    /// directory sets have their default and are missing here. The answer may be one second old.
    ///
    /// # Errors
    /// As [`Client::policies`]. A retry is safe.
    pub async fn policy_origins(
        &self,
        dir: InodeId,
    ) -> Result<BTreeMap<PolicyKind, InodeId>, ClientError> {
        let chain = self.inner.policy_chain(dir, self.deadline()).await?;
        let mut origins = BTreeMap::new();
        for (at, own) in chain.into_iter().rev() {
            origins.extend(own.policies.iter().map(|policy| (policy.kind(), at)));
        }
        Ok(origins)
    }

    /// Returns true if a directory or one above it has a retention lock. The shards then refuse to
    /// change the content of its files. The answer may be one second old.
    ///
    /// # Errors
    /// As [`Client::policies`]. A retry is safe.
    pub async fn is_retention_locked(&self, dir: InodeId) -> Result<bool, ClientError> {
        let chain = self.inner.policy_chain(dir, self.deadline()).await?;
        Ok(chain.iter().any(|(_, own)| own.has_retention_lock))
    }

    /// Sets a policy for a directory and everything below it. Existing files keep their layout.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, `BadPolicy`, `ShortensRetention` if a caller without the cluster
    /// secret would keep fewer old versions. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn set_policy(&self, dir: InodeId, policy: Policy) -> Result<(), ClientError> {
        let change = SetPolicy { dir, policy };
        self.change_policy(dir, change).await
    }

    /// Removes a policy from a directory, which then inherits it again.
    ///
    /// # Errors
    /// As [`Client::set_policy`] with the inherited policy. A retry is safe.
    pub async fn clear_policy(&self, dir: InodeId, kind: PolicyKind) -> Result<(), ClientError> {
        let change = ClearPolicy { dir, kind };
        self.change_policy(dir, change).await
    }

    async fn change_policy(
        &self,
        dir: InodeId,
        change: impl ChangeRequest<Reply = ()>,
    ) -> Result<(), ClientError> {
        let reply = self.shard_change(dir.shard(), change).await;
        self.inner.policies.own.lock().clear();
        self.inner.policies.effective.lock().clear();
        reply
    }
}

impl Inner {
    pub(crate) async fn policies(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<Arc<PolicySet>, ClientError> {
        if let Some(known) = get_fresh(&self.policies.effective, dir) {
            return Ok(known);
        }
        if self.cluster.map().disks.is_empty() {
            // The cluster is new, and the schemes depend on the disks that it has got since.
            let _keeps_the_old_map = self.cluster.refresh_map(POLICY_LIFETIME).await;
        }
        let chain = self.policy_chain(dir, deadline).await?;
        let oldest = chain
            .iter()
            .fold(Instant::now(), |at, (_, own)| at.min(own.taken));
        self.cluster.refresh_if_stale();
        let all = chain.into_iter().rev().flat_map(|(_, own)| own.policies);
        let known = self.cluster.known_cluster();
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
    async fn policy_chain(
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
