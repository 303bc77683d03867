//! Records in the label of the data directory which level the cluster has reached.

use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_proto::FeatureLevel;
use eggs_rpc::next_tick;

use crate::DataDirectory;

/// Time between two looks at the cluster map.
const PERIOD: Duration = Duration::from_secs(2);
/// Timeout of a request for the map.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps the level in the label current.
pub(crate) async fn note_levels(cluster: ClusterClient, directory: DataDirectory) {
    let mut noted = FeatureLevel::FIRST;
    loop {
        next_tick(PERIOD).await;
        if cluster.refresh_unconfirmed(TIMEOUT).await.is_err() {
            continue; // an unreachable registry raises no level
        }
        let level = cluster.map().level;
        if level <= noted {
            continue;
        }
        let label = directory.clone();
        let done = tokio::task::spawn_blocking(move || label.note_level(level)).await;
        match done {
            Ok(Ok(())) => {
                tracing::info!(%level, "the cluster has a new feature level");
                noted = level;
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot write the feature level to the label of --dir")
            }
            Err(error) => {
                tracing::warn!(%error, "cannot write the feature level to the label of --dir")
            }
        }
    }
}
