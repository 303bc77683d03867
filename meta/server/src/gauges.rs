//! Updates the gauges of Raft groups and the readiness of the process.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use eggs_obs::Health;
use eggs_raft::{Group, Node};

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
        loop {
            let period = match self.update_once() {
                0 => PERIOD,
                _ => PERIOD_UNTIL_READY,
            };
            tokio::time::sleep(period).await;
        }
    }

    /// Returns the number of groups without a leader.
    fn update_once(&self) -> usize {
        let led = self.node.groups().filter(Group::is_leader).count();
        let leaderless = self.node.groups().filter(|group| group.leader().is_none());
        let leaderless = leaderless.filter(Group::is_member).count();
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
