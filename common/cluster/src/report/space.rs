//! Reports the free space for metadata to the registry.

use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use eggs_proto::registry::{ReportSpace, SpaceLevel, SpaceReport};
use eggs_rpc::next_tick;
use tokio_util::sync::CancellationToken;

use crate::ClusterClient;

/// Time between checks for changes.
const PERIOD: Duration = Duration::from_millis(500);
/// Time between reports while space is low.
const AGAIN: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(3);

/// Reports the space from `look` when its level changes, and repeats reports of low space, until
/// `stop`. `look` must not block.
pub async fn report_space(
    registry: ClusterClient,
    node: NodeId,
    mut look: impl FnMut() -> SpaceReport + Send,
    stop: CancellationToken,
) {
    let mut said: Option<(SpaceLevel, Instant)> = None;
    while stop.run_until_cancelled(next_tick(PERIOD)).await.is_some() {
        let report = look();
        let is_known = said.is_some_and(|(level, at)| {
            level == report.level && (level == SpaceLevel::Ample || at.elapsed() < AGAIN)
        });
        // The first measurement is not there yet.
        if is_known || report.capacity_bytes == 0 {
            continue;
        }
        let telling = registry.call_registry(ReportSpace { node, report }, TIMEOUT);
        let Some(answer) = stop.run_until_cancelled(telling).await else {
            return;
        };
        match answer {
            Ok(()) => said = Some((report.level, Instant::now())),
            Err(error) => tracing::debug!(%error, "the registry was not told of the space"),
        }
    }
}
