//! Restores the replicas of a process that lost them.
//!
//! The process has a new incarnation. It joins each group in which an earlier incarnation still
//! votes, and then removes that incarnation. The leader of each group reports the group's state,
//! and [`eggs_cluster::moves`] derives the next step from it. So a restart needs no stored
//! progress, and an operator may intervene at any time.
//!
//! The leader checks each step. It makes the replica a voter only when the replica has nearly the
//! whole log and a majority answers.
//!
//! **Invariant:** an old incarnation leaves the map only after it votes in no group.

use std::time::{Duration, Instant};

use eggs_cluster::moves::Move;
use eggs_cluster::{ClusterClient, GroupError, MoveProgress};
use eggs_proto::registry::RetireNode;
use eggs_proto::{GroupId, NodeId, Refusal};
use futures::{StreamExt as _, stream};

/// Groups that are copied at the same time. The limit leaves bandwidth to clients.
const CONCURRENT_GROUPS_MAX: usize = 4;
/// Time between checks of the remaining groups.
const PAUSE: Duration = Duration::from_millis(500);
/// Time between attempts at a group that is not ready for its next step.
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// Longest time for one group before others get their turn.
const GROUP_TURN_MAX: Duration = Duration::from_secs(30);
/// Shortest time between two log messages about progress.
const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of a call to the registry.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Restores the replicas of one process.
pub(crate) struct Rebuild {
    /// Asks the registry and the leaders of groups.
    pub cluster: ClusterClient,
    /// The present incarnation of the process.
    pub node: NodeId,
    /// Its earlier incarnations that have not retired.
    pub places: Vec<NodeId>,
}

impl Rebuild {
    /// Runs until the process has replaced all its earlier incarnations. May be cancelled and run
    /// again.
    pub(crate) async fn run(&self) {
        let mut logged: Option<(usize, Instant)> = None;
        loop {
            let remaining_groups = match self.cluster.refresh_map(TIMEOUT).await {
                Ok(()) => self.remaining_groups(),
                Err(error) => {
                    tracing::debug!(%error, "the map is not known");
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            };
            if logged.is_none_or(|(count, at)| {
                count != remaining_groups.len() && at.elapsed() > PROGRESS_LOG_INTERVAL
            }) {
                let node = self.node;
                tracing::info!(%node, groups = remaining_groups.len(), "this process is being rebuilt");
                logged = Some((remaining_groups.len(), Instant::now()));
            }
            if remaining_groups.is_empty() && self.retire_predecessors().await {
                tracing::info!(node = %self.node, "rebuilt: all its replicas are in place");
                return;
            }
            let advancing: Vec<_> = remaining_groups
                .iter()
                .map(|group| self.advance_group(*group))
                .collect();
            stream::iter(advancing)
                .buffer_unordered(CONCURRENT_GROUPS_MAX)
                .collect::<()>()
                .await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Groups in which an earlier incarnation still votes, by the cluster map.
    fn remaining_groups(&self) -> Vec<GroupId> {
        let map = self.cluster.map();
        let places = &self.places;
        let groups = (0u16..).map(GroupId).zip(&map.groups);
        groups
            .filter(|(_, info)| info.replicas.iter().any(|node| places.contains(node)))
            .map(|(group, _)| group)
            .collect()
    }

    /// Advances one group until its replica is in place or its turn is over.
    async fn advance_group(&self, group: GroupId) {
        let begin = Instant::now();
        for place in &self.places {
            let wanted = Move {
                group,
                from: *place,
                to: self.node,
            };
            while begin.elapsed() < GROUP_TURN_MAX {
                // The earlier incarnations never answer, even if the map names them.
                let why = match self.cluster.advance_move(wanted, &self.places).await {
                    Ok(MoveProgress::Done | MoveProgress::Nothing) => break,
                    Ok(MoveProgress::Advanced) => continue,
                    Ok(MoveProgress::Waits(why)) => why,
                    Err(error) => error.to_string(),
                };
                tracing::debug!(%group, why, "waits to be rebuilt");
                tokio::time::sleep(STEP_PAUSE).await;
            }
        }
    }

    /// Removes the earlier incarnations from the map. Returns true if none is left.
    async fn retire_predecessors(&self) -> bool {
        for place in &self.places {
            let request = RetireNode { node: *place };
            match self.cluster.call_registry(request, TIMEOUT).await {
                Ok(()) | Err(GroupError::Refused(Refusal::NotFound)) => {}
                Err(error) => {
                    tracing::debug!(%place, %error, "not retired yet");
                    return false;
                }
            }
        }
        true
    }
}
