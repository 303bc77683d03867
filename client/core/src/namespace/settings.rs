//! What people have attached to a directory itself (ADR 123).

use eggs_proto::shard::GetDirectorySettings;
use eggs_proto::{DirectorySetting, DirectorySettings, InodeId, KEPT_SETTINGS};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the settings of a directory itself, which may be removed. Until the cluster has
    /// finished its upgrade to 0.4.0, the result lacks audits and identities.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn directory_settings(&self, dir: InodeId) -> Result<DirectorySettings, ClientError> {
        if self.map().level.permits(&KEPT_SETTINGS) {
            return (self.shard_query(dir.shard(), GetDirectorySettings { dir })).await;
        }
        let (info, catalog) =
            futures::try_join!(self.directory_info(dir), self.snapshot_catalog(dir))?;
        let has_quota = self.map().quotas.iter().any(|quota| quota.dir == dir);
        Ok(DirectorySettings::of_shard(&info.policies, &catalog)
            .with(DirectorySetting::RetentionLock, info.has_retention_lock)
            .with(DirectorySetting::Quota, has_quota))
    }
}
