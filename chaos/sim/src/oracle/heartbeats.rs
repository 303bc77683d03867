//! What the registry may conclude from the heartbeats that were committed.
//!
//! A second account of silence, kept by process and disk in the simplest way: it grows while a
//! leader listens, and ends with a heartbeat from where the disk is, or with a registration. A new
//! leader ends a silence that is still short, and at the level of 0.3.0 any silence. Whoever was
//! silent for too long is stale, nobody else.

use std::collections::BTreeMap;

use eggs_proto::registry::RegisterNode;
use eggs_proto::{DiskId, DiskState, NodeId};
use eggs_registry_state::{ELAPSED_MS_MAX, Observation};

#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownDisk {
    pub home: NodeId,
    pub silent_ms: u64,
    pub stale: bool,
    /// The last report of its process names it.
    pub is_reported: bool,
    pub by_hand: DiskState,
}

/// Who was heard of when.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    pub term: u64,
    pub processes: BTreeMap<NodeId, u64>,
    pub disks: BTreeMap<DiskId, KnownDisk>,
}

impl Heard {
    fn forget_report(&mut self, node: NodeId) {
        for disk in self.disks.values_mut() {
            disk.is_reported &= disk.home != node;
        }
    }

    pub fn register(&mut self, registration: &RegisterNode) {
        self.forget_report(registration.node);
        self.processes.insert(registration.node, 0);
        for announced in &registration.disks {
            let known = self.disks.get(&announced.disk_id);
            let by_hand = known.map_or(DiskState::Active, |disk| disk.by_hand);
            let disk = KnownDisk {
                home: registration.node,
                silent_ms: 0,
                stale: false,
                is_reported: false,
                by_hand,
            };
            self.disks.insert(announced.disk_id, disk);
        }
    }

    /// Says how many heartbeats came from where a disk is not any more.
    pub fn observe(&mut self, observation: &Observation, is_first_level: bool) -> u64 {
        let silence = self.processes.values_mut();
        let silence = silence.chain(self.disks.values_mut().map(|disk| &mut disk.silent_ms));
        for silent_ms in silence {
            if self.term != observation.term {
                if is_first_level || *silent_ms <= observation.stale_ms {
                    *silent_ms = 0;
                }
            } else if observation.elapsed_ms <= ELAPSED_MS_MAX {
                *silent_ms += observation.elapsed_ms;
            }
        }
        self.term = observation.term;
        let mut elsewhere = 0;
        for beat in &observation.heartbeats {
            self.forget_report(beat.node);
            for report in &beat.disks {
                match self.disks.get_mut(&report.disk_id) {
                    Some(disk) if disk.home == beat.node => disk.is_reported = true,
                    Some(_) | None => elsewhere += 1,
                }
            }
        }
        let changed = observation.heartbeats.iter().map(|beat| &beat.node);
        for node in changed.chain(&observation.unchanged) {
            self.processes
                .entry(*node)
                .and_modify(|silent_ms| *silent_ms = 0);
            for disk in self
                .disks
                .values_mut()
                .filter(|it| it.home == *node && it.is_reported)
            {
                disk.silent_ms = 0;
            }
        }
        for disk in self.disks.values_mut() {
            disk.stale = disk.silent_ms > observation.stale_ms;
        }
        elsewhere
    }

    pub fn state(disk: &KnownDisk) -> DiskState {
        match (disk.by_hand, disk.stale) {
            (DiskState::Decommissioned, _) => DiskState::Decommissioned,
            (_, true) => DiskState::Stale,
            (by_hand, false) => by_hand,
        }
    }
}
