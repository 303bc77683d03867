//! Heartbeats that the leader has received and not yet proposed.
//!
//! **Invariant:** at most one heartbeat per registered process is kept, the latest.

use std::collections::BTreeMap;

use eggs_proto::NodeId;
use eggs_proto::registry::Heartbeat;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Most items in one observation: about a megabyte, well within a log entry.
const ITEMS_MAX: usize = 16_000;

/// Heartbeats that wait for the next observation.
#[derive(Debug, Default)]
pub(crate) struct PendingHeartbeats {
    buffer: Mutex<HeartbeatBuffer>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct HeartbeatBuffer {
    waiting: BTreeMap<NodeId, Heartbeat>,
    /// The last heartbeat of each process, to recognize changes.
    last_sent: BTreeMap<NodeId, Heartbeat>,
}

impl PendingHeartbeats {
    /// Stores the heartbeat of a registered process.
    pub(crate) fn store_heartbeat(&self, heartbeat: Heartbeat) {
        let mut buffer = self.buffer.lock();
        let has_changed = buffer
            .last_sent
            .get(&heartbeat.node)
            .is_none_or(|last_sent| is_change(last_sent, &heartbeat));
        buffer.last_sent.insert(heartbeat.node, heartbeat.clone());
        buffer.waiting.insert(heartbeat.node, heartbeat);
        drop(buffer);
        if has_changed {
            self.changed.notify_one();
        }
    }

    /// Waits for a heartbeat with a change that clients act upon.
    pub(crate) async fn wait_for_change(&self) {
        self.changed.notified().await;
    }

    /// Takes the waiting heartbeats, in batches for one observation each. Returns at least one
    /// batch, which may be empty.
    pub(crate) fn take_batches(&self) -> Vec<Vec<Heartbeat>> {
        let waiting = std::mem::take(&mut self.buffer.lock().waiting);
        let mut portions = vec![Vec::new()];
        let mut weight = 0;
        for heartbeat in waiting.into_values() {
            let more = 1 + heartbeat.leads.len() + heartbeat.services.len();
            if weight + more > ITEMS_MAX && weight > 0 {
                portions.push(Vec::new());
                weight = 0;
            }
            weight += more;
            if let Some(last) = portions.last_mut() {
                last.push(heartbeat);
            }
        }
        portions
    }

    /// Returns heartbeats that were not proposed. Newer ones take precedence.
    pub(crate) fn requeue_heartbeats(&self, heartbeats: Vec<Heartbeat>) {
        let mut buffer = self.buffer.lock();
        for heartbeat in heartbeats {
            buffer.waiting.entry(heartbeat.node).or_insert(heartbeat);
        }
    }

    /// Drops all heartbeats, because another process leads.
    pub(crate) fn clear(&self) {
        *self.buffer.lock() = HeartbeatBuffer::default();
    }
}

/// Returns true if a heartbeat contains a change that clients act upon.
fn is_change(last_sent: &Heartbeat, new: &Heartbeat) -> bool {
    if last_sent.leads != new.leads || last_sent.services.len() != new.services.len() {
        return true;
    }
    last_sent
        .services
        .iter()
        .zip(&new.services)
        .any(|(old, new)| {
            let moved = old.available_bytes.abs_diff(new.available_bytes);
            old.service != new.service
                || old.fenced != new.fenced
                || (old.available_bytes == 0) != (new.available_bytes == 0)
                || moved > new.capacity_bytes / 100
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::registry::ServiceReport;
    use eggs_proto::{BlockServiceId, GroupId, ProcessRole};

    fn heartbeat(index: u32, available_bytes: u64) -> Heartbeat {
        Heartbeat {
            node: NodeId::new(ProcessRole::Blocks, index),
            leads: vec![],
            services: vec![ServiceReport {
                service: BlockServiceId(u64::from(index)),
                capacity_bytes: 1000,
                available_bytes,
                used_bytes: 0,
                blocks: 0,
                io_errors: 0,
                fenced: false,
            }],
        }
    }

    #[test]
    fn only_the_latest_heartbeat_is_kept() {
        let heartbeats = PendingHeartbeats::default();
        heartbeats.store_heartbeat(heartbeat(1, 500));
        heartbeats.store_heartbeat(heartbeat(1, 400));
        assert_eq!(heartbeats.take_batches(), [[heartbeat(1, 400)]]);
        assert_eq!(heartbeats.take_batches(), [Vec::new()]);
        heartbeats.store_heartbeat(heartbeat(1, 300));
        heartbeats.requeue_heartbeats(vec![heartbeat(1, 400), heartbeat(2, 1)]);
        assert_eq!(
            heartbeats.take_batches(),
            [[heartbeat(1, 300), heartbeat(2, 1)]]
        );
    }

    #[test]
    fn many_heartbeats_are_split_into_batches() {
        let heartbeats = PendingHeartbeats::default();
        let heavy = |index| {
            let mut heavy = heartbeat(index, 1);
            heavy.services = vec![heavy.services[0]; 255];
            heavy
        };
        (0..100).for_each(|index| heartbeats.store_heartbeat(heavy(index)));
        let portions = heartbeats.take_batches();
        assert_eq!(portions.len(), 2);
        assert_eq!(portions.iter().map(Vec::len).sum::<usize>(), 100);
    }

    #[test]
    fn routine_heartbeat_is_no_change() {
        assert!(!is_change(&heartbeat(1, 500), &heartbeat(1, 495)));
        assert!(is_change(&heartbeat(1, 500), &heartbeat(1, 400)));
        assert!(is_change(&heartbeat(1, 5), &heartbeat(1, 0)));
        let mut leader = heartbeat(1, 500);
        leader.leads = vec![GroupId(1)];
        assert!(is_change(&heartbeat(1, 500), &leader));
    }
}
