//! Updates the gauges of Raft groups and the readiness of the process.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use eggs_obs::Health;
use eggs_raft::Node;
use eggs_rpc::next_tick;

use crate::metrics::NodeMetrics;

/// The time between two updates, while a group has no leader and otherwise.
const PERIOD_UNTIL_READY: Duration = Duration::from_millis(500);
const PERIOD: Duration = Duration::from_secs(1);

/// Updates the gauges and the readiness.
pub(crate) struct GroupGauges {
    pub metrics: NodeMetrics,
    pub health: Health,
    pub node: Arc<Node>,
}

impl GroupGauges {
    pub async fn run(self) -> Infallible {
        let mut leaderless = self.update_once();
        loop {
            if leaderless > 0 || !self.node.is_at_rest() {
                leaderless = self.update_once();
            }
            let period = match leaderless {
                0 => PERIOD,
                _ => PERIOD_UNTIL_READY,
            };
            next_tick(period).await;
        }
    }

    /// Returns the number of groups without a leader.
    fn update_once(&self) -> usize {
        let (mut led, mut leaderless) = (0, 0);
        for group in self.node.groups() {
            match group.leader() {
                Some(leader) => led += usize::from(leader == self.node.id() && group.is_leader()),
                None => leaderless += usize::from(group.is_member()),
            }
        }
        let gauge = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
        self.metrics.led.set(gauge(led));
        self.metrics.leaderless.set(gauge(leaderless));
        match leaderless {
            0 => self.health.set_ready(),
            n => self
                .health
                .set_not_ready(format!("{n} groups have no leader")),
        }
        leaderless
    }
}
