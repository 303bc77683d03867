//! The block servers that know of damaged blocks (ADR 90). Only the leader has them, in memory:
//! they repeat their report with each heartbeat.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use parking_lot::Mutex;

/// A server that has not repeated its report for so long has no damage any more.
const KEPT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct DamageReporters(Mutex<BTreeMap<NodeId, Instant>>);

impl DamageReporters {
    pub(crate) fn record_report(&self, node: NodeId, now: Instant) {
        self.0.lock().insert(node, now);
    }

    /// The servers with a recent report, in order.
    pub(crate) fn recent_reporters(&self, now: Instant) -> Vec<NodeId> {
        let mut reporters = self.0.lock();
        reporters.retain(|_, at| now.duration_since(*at) < KEPT);
        reporters.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn report_expires_unless_repeated() {
        let (reporters, now) = (DamageReporters::default(), Instant::now());
        let [first, second] = [1, 2].map(|index| NodeId::new(ProcessRole::Blocks, index));
        reporters.record_report(first, now);
        reporters.record_report(second, now);
        reporters.record_report(second, now + KEPT / 2);
        assert_eq!(reporters.recent_reporters(now + KEPT / 2), [first, second]);
        assert_eq!(reporters.recent_reporters(now + KEPT), [second]);
    }
}
