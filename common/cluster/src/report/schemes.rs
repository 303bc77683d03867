//! Reports the erasure schemes in use to the registry.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::registry::{ReplaceSchemes, ReportSchemes, SCHEMES_MAX, SchemeInUse};
use eggs_rpc::next_tick;
use tokio_util::sync::CancellationToken;

use crate::{ClusterClient, GroupError};

/// Time between reports.
const PERIOD: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(3);

/// Schemes in use since the last report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemeNews {
    /// Schemes of the root directory's extent policy, if it was set. They replace earlier ones.
    pub root: Option<BTreeSet<SchemeInUse>>,
    /// Schemes used since then.
    pub used: BTreeSet<SchemeInUse>,
}

impl SchemeNews {
    /// The root directory's extent policy was set to these schemes.
    pub const fn of_root(schemes: BTreeSet<SchemeInUse>) -> Self {
        Self {
            root: Some(schemes),
            used: BTreeSet::new(),
        }
    }

    /// Adds a scheme, if there is room.
    pub fn add(&mut self, used: SchemeInUse) {
        if self.used.len() < SCHEMES_MAX {
            self.used.insert(used);
        }
    }

    fn extend(&mut self, later: Self) {
        if later.root.is_some() {
            *self = later;
        } else {
            later.used.into_iter().for_each(|used| self.add(used));
        }
    }
}

/// Reports the schemes from `take` until `stop`, and retries failed reports. `take` returns the
/// schemes used since its last call. It must not block.
pub async fn report_schemes(
    registry: ClusterClient,
    node: NodeId,
    mut take: impl FnMut() -> SchemeNews + Send,
    stop: CancellationToken,
) {
    let mut untold = SchemeNews::default();
    while stop.run_until_cancelled(next_tick(PERIOD)).await.is_some() {
        untold.extend(take());
        let Some(answer) = stop
            .run_until_cancelled(send_event(&registry, node, &mut untold))
            .await
        else {
            return;
        };
        if let Err(error) = answer {
            tracing::debug!(%error, "the registry was not told how blocks are stored");
        }
    }
}

/// Reports the news, and removes what the registry has accepted.
async fn send_event(
    registry: &ClusterClient,
    node: NodeId,
    untold: &mut SchemeNews,
) -> Result<(), GroupError> {
    if let Some(root) = &untold.root {
        let in_use = root.iter().copied().collect();
        let request = ReplaceSchemes(ReportSchemes { node, in_use });
        registry.call_registry(request, TIMEOUT).await?;
        untold.root = None;
    }
    if !untold.used.is_empty() {
        let in_use = untold.used.iter().copied().collect();
        let request = ReportSchemes { node, in_use };
        registry.call_registry(request, TIMEOUT).await?;
        untold.used.clear();
    }
    Ok(())
}
