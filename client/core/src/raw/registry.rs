//! Requests to the registry.

use eggs_proto::registry::{GetHealth, HealthReport, TypedRequest};
use eggs_proto::settings::SettingChange;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sends a request to the leader of the registry, with retries, and returns its reply.
    pub async fn registry<R: TypedRequest>(&self, request: R) -> Result<R::Reply, ClientError> {
        Ok(self.inner.cluster.registry(request, self.timeout).await?)
    }

    /// Changes a setting of the cluster. It needs the cluster secret.
    pub async fn change_setting(&self, change: SettingChange) -> Result<(), ClientError> {
        self.registry(change).await
    }

    /// Returns the health report of the cluster.
    pub async fn health(&self) -> Result<HealthReport, ClientError> {
        self.registry(GetHealth).await
    }
}
