//! Keeps the copy of a running process from starting its replicas. It would vote a second time.

use std::time::Duration;

use eggs_cluster::{ClaimOutcome, LocationClaimer, ProcessLocation, location_of};
use eggs_raft::lost_store::STORE;

use crate::{HostError, ReplicaHost};

/// Timeout of a claim. It delays each start of a whole cluster.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Time between claims.
const PAUSE: Duration = Duration::from_millis(500);

impl ReplicaHost {
    pub(crate) fn location(&self) -> ProcessLocation {
        ProcessLocation {
            // Without its directory, the process ends anyway.
            directory: location_of(&self.directory.path).unwrap_or_default(),
            listen: Some(self.listen),
            disks: None,
        }
    }

    /// Waits until the registry grants the name to this directory, or refuses it.
    ///
    /// Replicas also have to start without a registry. The process then claims its name as soon as
    /// the registry answers.
    pub(crate) async fn refuse_if_copy(&self) -> Result<(), HostError> {
        if self.is_alone || !self.directory.path.join(STORE).exists() {
            return Ok(());
        }
        let address = self.advertised.to_string();
        let mut claimer = LocationClaimer::new(self.incarnation.node, address, self.location());
        let mut timeout = TIMEOUT;
        while let ClaimOutcome::Waits = claimer.claim_location(&self.cluster, timeout).await? {
            // The process may be a copy, so one slow answer must not let it pass.
            timeout = TIMEOUT * 10;
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }
}
