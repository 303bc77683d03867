//! Requests to the registry.

use eggs_proto::registry::{HealthReport, RegistryReply, RegistryRequest};
use eggs_proto::settings::SettingChange;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sends a request to the leader of the registry, with retries. Returns the reply that belongs
    /// to it, or any as a [`RegistryReply`].
    pub async fn registry<T: TryFrom<RegistryReply>>(
        &self,
        request: RegistryRequest,
    ) -> Result<T, ClientError> {
        Ok(self.inner.cluster.registry(&request, self.timeout).await?)
    }

    /// Changes a setting of the cluster. It needs the cluster secret.
    pub async fn change_setting(&self, change: SettingChange) -> Result<(), ClientError> {
        let id = self.next_request_id();
        self.registry(RegistryRequest::ChangeSetting { id, change })
            .await
    }

    /// Returns the health report of the cluster.
    pub async fn health(&self) -> Result<HealthReport, ClientError> {
        self.registry(RegistryRequest::Health).await
    }
}
