//! Requests to the registry.

use eggs_proto::registry::{GetHealth, HealthReport, TypedRequest};
use eggs_proto::settings::SettingChange;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sends a request to the leader of the registry, with retries, and returns its reply.
    ///
    /// # Errors
    /// The refusals of the request. Also the [common errors](crate#errors). A retry is a new
    /// request, so it is safe only if the request is idempotent.
    pub async fn call_registry<R: TypedRequest>(
        &self,
        request: R,
    ) -> Result<R::Reply, ClientError> {
        Ok(self
            .inner
            .cluster
            .call_registry(request, self.timeout)
            .await?)
    }

    /// Changes a setting of the cluster.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret, or the refusal of the new value. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn change_setting(&self, change: SettingChange) -> Result<(), ClientError> {
        let is_lock = matches!(change, SettingChange::LockRetention { .. });
        let is_audit = matches!(change, SettingChange::Watch(..) | SettingChange::Unwatch(_));
        self.call_registry(change).await?;
        if is_lock || is_audit {
            self.announce_change().await;
        }
        if is_lock {
            // Mounts then refuse a write in its call, and not only when they save it.
            tokio::time::sleep(crate::POLICY_LIFETIME).await;
        }
        Ok(())
    }

    /// Returns the health report of the cluster.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn health(&self) -> Result<HealthReport, ClientError> {
        self.call_registry(GetHealth).await
    }
}
