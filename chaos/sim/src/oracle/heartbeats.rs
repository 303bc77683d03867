//! What the registry may conclude from the heartbeats that were committed.
//!
//! A second account of silence, kept by process and disk in the simplest way: it grows while a
//! leader listens, and ends with a heartbeat from where the disk is, with a registration, or with a
//! new leader. Whoever was silent for too long is stale, nobody else.

use std::collections::BTreeMap;

use eggs_proto::registry::RegisterNode;
use eggs_proto::{BlockServiceId, NodeId, ServiceState};
use eggs_registry_state::{ELAPSED_MS_MAX, Observation};

/// A disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownDisk {
    pub home: NodeId,
    pub silent_ms: u64,
    pub stale: bool,
    pub by_hand: ServiceState,
}

/// Who was heard of when.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    pub term: u64,
    pub processes: BTreeMap<NodeId, u64>,
    pub disks: BTreeMap<BlockServiceId, KnownDisk>,
}

impl Heard {
    pub fn register(&mut self, registration: &RegisterNode) {
        self.processes.insert(registration.node, 0);
        for service in &registration.services {
            let known = self.disks.get(&service.service);
            let by_hand = known.map_or(ServiceState::Active, |disk| disk.by_hand);
            let disk = KnownDisk {
                home: registration.node,
                silent_ms: 0,
                stale: false,
                by_hand,
            };
            self.disks.insert(service.service, disk);
        }
    }

    /// Says how many heartbeats came from where a disk is not any more.
    pub fn observe(&mut self, observation: &Observation) -> u64 {
        let silence = self.processes.values_mut();
        let silence = silence.chain(self.disks.values_mut().map(|disk| &mut disk.silent_ms));
        for silent_ms in silence {
            if self.term != observation.term {
                *silent_ms = 0;
            } else if observation.elapsed_ms <= ELAPSED_MS_MAX {
                *silent_ms += observation.elapsed_ms;
            }
        }
        self.term = observation.term;
        let mut elsewhere = 0;
        for beat in &observation.heartbeats {
            if let Some(silent_ms) = self.processes.get_mut(&beat.node) {
                *silent_ms = 0;
            }
            for report in &beat.services {
                match self.disks.get_mut(&report.service) {
                    Some(disk) if disk.home == beat.node => disk.silent_ms = 0,
                    Some(_) | None => elsewhere += 1,
                }
            }
        }
        for disk in self.disks.values_mut() {
            disk.stale = disk.silent_ms > observation.stale_ms;
        }
        elsewhere
    }

    pub fn state(disk: &KnownDisk) -> ServiceState {
        match (disk.by_hand, disk.stale) {
            (ServiceState::Decommissioned, _) => ServiceState::Decommissioned,
            (_, true) => ServiceState::Stale,
            (by_hand, false) => by_hand,
        }
    }
}
