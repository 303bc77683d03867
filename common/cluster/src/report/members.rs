//! Reports the voters of a process's groups to the registry, and learns newer memberships from it.
//!
//! A replica that was removed while it was offline no longer hears from its group. It learns of its
//! removal from the registry.

use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::meta::GroupMembers;
use eggs_proto::registry::ReportMembers;
use eggs_rpc::next_tick;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::ClusterClient;

/// Time between checks for changes.
const PERIOD: Duration = Duration::from_secs(1);
/// Least time between equal reports.
const AGAIN: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(3);

/// Reports the memberships from `known` when they change, or a repeat is due, until `stop`.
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
    let mut period = Duration::ZERO; // a new group is in no map until its first report
    while stop.run_until_cancelled(next_tick(period)).await.is_some() {
        period = PERIOD;
        now = known().unwrap_or(now);
        let recent = said
            .as_ref()
            .is_some_and(|(groups, at)| *groups == now && !registry.is_repeat_due(*at, AGAIN));
        if recent || now.is_empty() {
            continue;
        }
        let (groups, sent) = (now.clone(), Instant::now());
        let telling = registry.call_registry(ReportMembers { node, groups }, TIMEOUT);
        let Some(answer) = stop.run_until_cancelled(telling).await else {
            return;
        };
        match answer {
            Ok(newer) => {
                hear(&newer);
                said = Some((now.clone(), sent));
            }
            Err(error) => tracing::debug!(%error, "the registry was not told of the members"),
        }
    }
}
