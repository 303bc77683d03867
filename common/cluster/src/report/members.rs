//! Reports the voters of a process's groups to the registry, and learns newer memberships from it.
//!
//! A replica that was removed while it was offline no longer hears from its group. It learns of its
//! removal from the registry.

use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use eggs_proto::meta::GroupMembers;
use eggs_proto::registry::ReportMembers;
use tokio_util::sync::CancellationToken;

use crate::ClusterClient;

/// Time between checks for changes.
const PERIOD: Duration = Duration::from_secs(1);
/// Time between reports without changes.
const AGAIN: Duration = Duration::from_secs(5);
/// Timeout of a report.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Reports the memberships from `known` when they change, and every few seconds, until `stop`.
/// Passes newer memberships from the registry to `hear`. `known` may return `None` if nothing has
/// changed since its last call. Neither function may block.
pub async fn report_members(
    registry: ClusterClient,
    node: NodeId,
    mut known: impl FnMut() -> Option<Vec<GroupMembers>> + Send,
    mut hear: impl FnMut(&[GroupMembers]) + Send,
    stop: CancellationToken,
) {
    let mut said: Option<(Vec<GroupMembers>, Instant)> = None;
    let mut now = Vec::new();
    let mut ticks = tokio::time::interval(PERIOD);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        now = known().unwrap_or(now);
        let recent = said
            .as_ref()
            .is_some_and(|(groups, at)| *groups == now && at.elapsed() < AGAIN);
        if recent || now.is_empty() {
            continue;
        }
        let groups = now.clone();
        let telling = registry.call_registry(ReportMembers { node, groups }, TIMEOUT);
        let Some(answer) = stop.run_until_cancelled(telling).await else {
            return;
        };
        match answer {
            Ok(newer) => {
                hear(&newer);
                said = Some((now.clone(), Instant::now()));
            }
            Err(error) => tracing::debug!(%error, "the registry was not told of the members"),
        }
    }
}
