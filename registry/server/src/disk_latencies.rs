//! Disk latencies that the leader has received and not yet proposed.
//!
//! **Invariant:** at most one report per registered process is kept, the latest.

use std::collections::BTreeMap;

use eggs_proto::NodeId;
use eggs_proto::registry::{DiskLatencies, ProcessLatencies};
use parking_lot::Mutex;

/// Most disks in one command, well within a log entry. The others follow in the next command.
const DISKS_MAX: usize = 16_000;

/// Latencies that wait for the next evaluation.
#[derive(Debug, Default)]
pub(crate) struct PendingLatencies(Mutex<BTreeMap<NodeId, Vec<DiskLatencies>>>);

impl PendingLatencies {
    pub(crate) fn store_report(&self, node: NodeId, disks: Vec<DiskLatencies>) {
        self.0.lock().insert(node, disks);
    }

    /// Takes waiting reports, up to the size of one command.
    pub(crate) fn take_batch(&self) -> Vec<ProcessLatencies> {
        let mut waiting = self.0.lock();
        let (mut taken, mut weight) = (Vec::new(), 0);
        while weight < DISKS_MAX {
            let Some((node, disks)) = waiting.pop_first() else {
                break;
            };
            weight += 1 + disks.len();
            taken.push(ProcessLatencies { node, disks });
        }
        taken
    }

    /// Drops all reports, because another process leads.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::registry::Latency;
    use eggs_proto::{DiskId, ProcessRole};

    #[test]
    fn latest_report_of_every_process_is_kept() {
        let reports = PendingLatencies::default();
        let disk = DiskLatencies {
            disk_id: DiskId(1),
            reads: Latency::default(),
            writes: Latency::default(),
        };
        for index in 0..100 {
            let node = NodeId::new(ProcessRole::Blocks, index);
            reports.store_report(node, Vec::new());
            reports.store_report(node, vec![disk; 255]);
        }
        let first = reports.take_batch();
        assert!(first.len() < 100);
        assert!(first.iter().all(|timed| timed.disks.len() == 255));
        assert_eq!(first.len() + reports.take_batch().len(), 100);
        assert_eq!(reports.take_batch(), Vec::new());
    }
}
