//! The settings of the cluster. Servers fetch them when the cluster map changes.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::registry::GetSettings;
use eggs_proto::settings::ClusterSettings;
use eggs_proto::{DirectorySetting, DirectorySettings, InodeId};

use crate::{ClusterClient, GroupError};

impl ClusterClient {
    /// Returns `None` until [`ClusterClient::keep_fresh`] has fetched the settings.
    pub fn fetched_settings(&self) -> Option<Arc<ClusterSettings>> {
        // The process fetches the settings before its first list of identities.
        let is_fetched = self.state.identities.load().is_some();
        is_fetched.then(|| self.state.settings.load_full())
    }

    /// Reads the cached settings, which are a second or two old. It needs
    /// [`ClusterClient::keep_fresh`].
    pub fn with_settings<T>(&self, read: impl FnOnce(&ClusterSettings) -> T) -> T {
        read(&self.state.settings.load())
    }

    /// Adds the settings that the registry has for a directory to those of its shard. Returns
    /// `None` until [`ClusterClient::keep_fresh`] has fetched them.
    pub fn complete_settings(
        &self,
        dir: InodeId,
        stored: DirectorySettings,
    ) -> Option<DirectorySettings> {
        let is_root = self.state.identities.load().as_ref()?.roots.contains(&dir);
        let has_quota = self.map().quotas.iter().any(|quota| quota.dir == dir);
        let all = self.state.settings.load();
        let is_locked = all.retention_locks.0.contains_key(&dir);
        let trees = self.state.tracked_trees.load();
        let is_tracked = trees.as_ref()?.iter().any(|tree| tree.dir == dir);
        let settings = stored
            .with(DirectorySetting::Policy, is_tracked)
            .with(DirectorySetting::RetentionLock, is_locked)
            .with(DirectorySetting::Audit, all.audited.contains_key(&dir))
            .with(DirectorySetting::IdentityRoot, is_root)
            .with(DirectorySetting::Quota, has_quota);
        Some(settings)
    }

    pub(crate) async fn refresh_settings(&self, timeout: Duration) -> Result<(), GroupError> {
        let settings = self.call_registry(GetSettings, timeout).await?;
        self.state.settings.store(Arc::new(settings));
        self.refresh_tracked_trees(timeout).await
    }
}
