//! Storage policies: reading the effective ones, setting and clearing.

use eggs_proto::redundancy::UsableSpace;
use eggs_proto::shard::{ChangeRequest, ClearPolicy, SetPolicy};
use eggs_proto::{InodeId, Policy, PolicyKind, PolicySet};
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the effective policies for new files in a directory. They may be one second old.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn policies(&self, dir: InodeId) -> Result<Arc<PolicySet>, ClientError> {
        self.inner.metadata.policies(dir, self.deadline()).await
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
        let chain = self
            .inner
            .metadata
            .policy_chain(dir, self.deadline())
            .await?;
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
        let chain = self
            .inner
            .metadata
            .policy_chain(dir, self.deadline())
            .await?;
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
        self.inner.metadata.policies.forget_all();
        reply
    }
}
