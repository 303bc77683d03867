//! Quotas of directories.

use std::collections::BTreeMap;

use eggs_authorize::{QuotaDemand, QuotaVerdict};
use eggs_cluster::Deadline;
use eggs_proto::registry::SetQuota;
use eggs_proto::shard::ListEntry;
use eggs_proto::snapshot::CATALOG_NAME;
use eggs_proto::{
    DEPTH_MAX, InodeId, Name, QuotaCharge, QuotaLimits, QuotaRule, QuotaUse, Refusal,
};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the quotas that limit a directory, with their use: its own one and those above it,
    /// the nearest first. New files below it count after a few seconds.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn quotas(&self, dir: InodeId) -> Result<Vec<QuotaUse>, ClientError> {
        self.inner.cluster.refresh_if_stale();
        let deadline = Deadline::after(self.timeout);
        Ok(self.inner.quotas.quotas_above(dir, deadline).await?)
    }

    /// Returns true if any directory of the cluster has a quota. Sends no request.
    pub fn has_quotas(&self) -> bool {
        self.inner.quotas.has_quotas()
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
    /// `QuotaExceeded` if there is no room. A retry is safe.
    pub async fn check_quota(&self, dir: InodeId, charge: QuotaCharge) -> Result<(), ClientError> {
        if charge.is_empty() || !self.inner.quotas.has_quotas() {
            return Ok(());
        }
        self.inner.cluster.refresh_if_stale();
        let rule = QuotaRule::Strict;
        let demand = QuotaDemand::Adds { dir, charge, rule };
        match self.inner.quotas.check_demand(demand).await {
            QuotaVerdict::Fits => Ok(()),
            QuotaVerdict::Exceeds => Err(Refusal::QuotaExceeded.into()),
        }
    }

    /// Finds the paths of directories. Removed directories are missing in the result.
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
                    Ok(_) => break,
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
