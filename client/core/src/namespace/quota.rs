//! Quotas of directories.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::shards::shard_reply;
use eggs_cluster::{ExpiringMap, GroupCall};
use eggs_proto::registry::SetQuota;
use eggs_proto::shard::{ListEntry, ShardCall, ShardRequest};
use eggs_proto::snapshot::CATALOG_NAME;
use eggs_proto::{DEPTH_MAX, InodeId, Name, QuotaCharge, QuotaLimits, QuotaUse, Refusal};

use crate::client::Client;
use crate::error::ClientError;
use crate::shards::QUERY_ATTEMPT;
use crate::shards::QueueNeed;

/// For how long a writer uses the quotas that a shard has told.
const QUOTAS_LIFETIME: Duration = Duration::from_millis(500);
/// The longest time for which a writer waits for them.
const QUOTAS_TIMEOUT: Duration = Duration::from_secs(1);

/// The quotas that limit the directories in which a client writes.
pub(crate) type QuotaCache = ExpiringMap<InodeId, Vec<QuotaUse>>;

impl Client {
    /// Returns the quotas that limit a directory, with their use: its own one and those above it,
    /// the nearest first. New files below it count after a few seconds.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn quotas(&self, dir: InodeId) -> Result<Vec<QuotaUse>, ClientError> {
        // The map of an identity has only the quotas of its roots.
        if self.map().quotas.is_empty() && self.identity().is_none() {
            return Ok(Vec::new());
        }
        let dir = self.quota_source(dir);
        self.inner
            .shards
            .await_queue(QueueNeed::Existence(dir))
            .await;
        let (shard, request) = (dir.shard(), ShardRequest::Quotas(dir));
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        let reply = Box::pin(self.inner.cluster.call_group(&call, self.deadline()));
        let quotas: Vec<QuotaUse> = shard_reply(shard, reply.await?)?;
        self.inner
            .quotas
            .insert(dir, quotas.clone(), QUOTAS_LIFETIME);
        Ok(quotas)
    }

    /// Like [`Client::quotas`], for a check before each write. The answer may be half a second
    /// older. It is empty if the shard does not answer within a second.
    pub async fn recent_quotas(&self, dir: InodeId) -> Vec<QuotaUse> {
        let dir = self.quota_source(dir);
        if let Some(known) = self.inner.quotas.get(dir) {
            return known;
        }
        let told = self.with_timeout(QUOTAS_TIMEOUT).quotas(dir).await;
        told.unwrap_or_else(|error| {
            tracing::debug!(%error, %dir, "cannot check the quotas of a directory");
            self.inner.quotas.insert(dir, Vec::new(), QUOTAS_LIFETIME);
            Vec::new()
        })
    }

    /// A directory with the same quotas. The holder of a delegation asks for one further up,
    /// because its shard may not have this one yet.
    fn quota_source(&self, dir: InodeId) -> InodeId {
        let has_quota = |dir| self.map().quotas.iter().any(|quota| quota.dir == dir);
        let go_up = |at: &InodeId| {
            self.inner
                .shards
                .delegation_holder(at.shard())
                .filter(|_| at.is_subdirectory() && !has_quota(*at))?;
            self.inner.metadata.policies.recent_parent(*at)
        };
        std::iter::successors(Some(dir), go_up)
            .take(DEPTH_MAX)
            .last()
            .unwrap_or(dir)
    }

    /// Sets the quota of a directory; `None` removes it. When this returns, each server that the
    /// client can reach enforces it.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret, `NotDirectory`, `Invalid` if the cluster has too
    /// many quotas, `ReadOnly` in a snapshot. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn set_quota(
        &self,
        dir: InodeId,
        limits: Option<QuotaLimits>,
    ) -> Result<(), ClientError> {
        if dir.is_read_only() {
            return Err(Refusal::ReadOnly.into());
        }
        self.call_registry(SetQuota { dir, limits }).await?;
        self.announce_change().await;
        Ok(())
    }

    /// Checks that the quotas above a directory have room. Shards check each file again when it is
    /// published.
    ///
    /// # Errors
    /// `QuotaExceeded` without room. Also the [common errors](crate#errors). A retry is safe.
    pub async fn check_quota(&self, dir: InodeId, charge: QuotaCharge) -> Result<(), ClientError> {
        let fits = |quotas: Vec<QuotaUse>| quotas.iter().all(|quota| quota.has_room(charge));
        // An operator may just have raised the limit.
        if charge.is_empty() || fits(self.recent_quotas(dir).await) || fits(self.quotas(dir).await?)
        {
            return Ok(());
        }
        Err(Refusal::QuotaExceeded.into())
    }

    /// Finds the paths of directories. Removed directories are missing in the result, and so are
    /// those outside the roots of an identity.
    ///
    /// A directory does not know its name, so this lists the directories above it.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn directory_paths(
        &self,
        dirs: &[InodeId],
    ) -> Result<BTreeMap<InodeId, Vec<u8>>, ClientError> {
        let mut names: BTreeMap<InodeId, BTreeMap<InodeId, Name>> = BTreeMap::new();
        let mut paths = self.inner.start.paths();
        for dir in dirs {
            let (mut at, mut way) = (*dir, Vec::new());
            while !paths.contains_key(&at) && way.len() <= DEPTH_MAX {
                let parent = match self.directory_info(at).await {
                    Ok(info) if !info.removed && info.parent != at => info.parent,
                    Ok(_) | Err(ClientError::Refused(Refusal::Denied(_))) => break,
                    Err(error) if error.is_not_found() => break,
                    Err(error) => return Err(error),
                };
                if let std::collections::btree_map::Entry::Vacant(unknown) = names.entry(parent) {
                    let below = self.list_subdirectories(parent, usize::MAX).await?;
                    let named = |entry: ListEntry| (entry.dentry.inode, entry.name);
                    let below = unknown.insert(below.into_iter().map(named).collect());
                    if !parent.is_read_only() {
                        below.insert(parent.to_catalog(), Name::new(CATALOG_NAME)?);
                    }
                }
                way.push((parent, at));
                at = parent;
            }
            for (parent, child) in way.into_iter().rev() {
                let name = names.get(&parent).and_then(|names| names.get(&child));
                let (Some(above), Some(name)) = (paths.get(&parent), name) else {
                    break;
                };
                let separator: &[u8] = if above == b"/" { b"" } else { b"/" };
                let path = [above, separator, name.as_bytes()].concat();
                paths.insert(child, path);
            }
        }
        paths.retain(|dir, _| dirs.contains(dir));
        Ok(paths)
    }
}
