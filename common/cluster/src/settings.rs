//! The settings of the cluster. Servers fetch them when the cluster map changes.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::registry::GetSettings;
use eggs_proto::settings::ClusterSettings;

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

    pub(crate) async fn refresh_settings(&self, timeout: Duration) -> Result<(), GroupError> {
        let settings = self.call_registry(GetSettings, timeout).await?;
        self.state.settings.store(Arc::new(settings));
        Ok(())
    }
}
