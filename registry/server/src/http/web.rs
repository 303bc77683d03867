//! State shared by the HTTP handlers.

use std::sync::Arc;
use std::time::Instant;

use eggs_machine::{Fault, StoreRead};
use eggs_obs::{Health, Metrics};
use parking_lot::Mutex;

use super::metrics::RegistryMetrics;
use crate::replica::Replica;
use crate::samples::{HistoryJson, HistoryRange, SampleHistory};
use crate::status::AppliedState;

/// State shared by the HTTP handlers.
pub(crate) struct HttpContext {
    replica: Arc<Replica>,
    metrics: Metrics,
    /// Held while a request updates the gauges and reads them, so that none reads those of another
    /// half updated.
    table: Mutex<RegistryMetrics>,
    health: Health,
    samples: Arc<SampleHistory>,
}

impl HttpContext {
    pub(crate) fn new(
        replica: Arc<Replica>,
        metrics: Metrics,
        health: Health,
        samples: Arc<SampleHistory>,
    ) -> Self {
        metrics.register_collector(Box::new(eggs_host::LogMetrics));
        let table = Mutex::new(RegistryMetrics::register(&metrics));
        Self {
            replica,
            metrics,
            table,
            health,
            samples,
        }
    }

    /// The history behind the graphs.
    pub(super) fn samples(&self, range: HistoryRange) -> HistoryJson {
        self.samples.to_json(range)
    }

    /// Reads the state that this replica has applied. It blocks.
    pub(super) fn read_state(&self) -> Result<AppliedState, Fault> {
        let group = &self.replica.group;
        let shared = self.replica.shared_view()?;
        Ok(AppliedState {
            cluster_name: self.replica.cluster_name.clone(),
            node: self.replica.node,
            leader: group.leader(),
            is_leader: group.is_leader(),
            age: self
                .replica
                .state_age
                .update_age(shared.view.map.time, Instant::now()),
            shared,
        })
    }

    /// Reads the applied state, and lets `read` add what only it needs.
    pub(super) fn read_state_with<T>(
        &self,
        read: impl FnOnce(&dyn StoreRead, &AppliedState) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let seen = self.read_state()?;
        self.replica.group.read_local(|store| read(store, &seen))
    }

    /// Returns the reason if the process should be restarted.
    pub(super) fn check_live(&self) -> Result<(), String> {
        self.health.check_live()
    }

    /// Returns the reason if this replica knows no leader.
    pub(super) fn check_ready(&self) -> Result<(), String> {
        self.check_live()?;
        match self.replica.group.leader() {
            Some(_) => Ok(()),
            None => Err("the registry has no leader".into()),
        }
    }

    /// The metrics as OpenMetrics text, with current gauges.
    pub(super) fn encode_metrics(&self) -> Result<String, Fault> {
        let seen = self.read_state()?;
        let table = self.table.lock();
        table.update_gauges(&seen);
        Ok(self.metrics.encode())
    }
}
