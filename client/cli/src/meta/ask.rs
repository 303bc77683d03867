//! Asks processes about their replicas, and leaders for changes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_cluster::{GroupError, MoveProgress};
use eggs_proto::meta::{MetaReply, MetaRequest, ReplicaInfo};
use eggs_proto::{CallError, CallResult, GroupId, NodeId};
use futures::StreamExt as _;
use futures::stream;

use super::view::{ClusterView, hosts};
use crate::failure::{ExitStatus, VerbFailure};

/// Processes asked at the same time.
const ASKED_AT_ONCE: usize = 32;
/// Time between two checks of a group that is not ready for the next step.
const PAUSE: Duration = Duration::from_millis(200);

/// Asks all processes about their replicas.
pub(crate) async fn look(client: &Client) -> Result<ClusterView, VerbFailure> {
    let failed = |error| VerbFailure::remote("ask", "the registry", &error);
    let map = client.refresh_map().await.map_err(failed)?;
    let nodes: Vec<NodeId> = hosts(&map).collect();
    let asked = stream::iter(nodes).map(|node| async move {
        let answer = client
            .meta(node, &MetaRequest::Replicas { group: None })
            .await;
        (node, replicas(answer))
    });
    let answers: Vec<_> = asked.buffer_unordered(ASKED_AT_ONCE).collect().await;
    let mut nodes = BTreeMap::new();
    for (node, answer) in answers {
        nodes.insert(node, answer?);
    }
    Ok(ClusterView::of(nodes))
}

/// The answer of one process. `None` if it cannot be reached.
fn replicas(
    answer: Result<CallResult<MetaReply>, ClientError>,
) -> Result<Option<Vec<ReplicaInfo>>, VerbFailure> {
    match answer {
        Ok(Ok(MetaReply::Replicas(replicas))) => Ok(Some(replicas)),
        Ok(Err(CallError::Forbidden)) => Err(needs_secret()),
        Ok(_) => Ok(None),
        Err(error @ ClientError::Unauthorized { .. }) => {
            Err(VerbFailure::remote("ask", "a process", &error))
        }
        Err(_) => Ok(None),
    }
}

pub(crate) fn needs_secret() -> VerbFailure {
    VerbFailure::new(
        ExitStatus::Failed,
        "this needs the cluster secret; give it with --cluster-secret-file",
    )
}

/// Finds the leader of a group. Returns it with its report on the group.
pub(crate) async fn leader_of(
    client: &Client,
    group: GroupId,
) -> Result<Option<(NodeId, ReplicaInfo)>, VerbFailure> {
    let found = client.cluster().find_leader(group, &[]).await;
    found.map_err(|_| needs_secret())
}

/// Result of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MoveResult {
    Done,
    Nothing,
}

/// Changes the members of a group step by step. Calls `tell` with the reason of each delay.
pub(crate) async fn carry_out(
    group: GroupId,
    advance: impl AsyncFn() -> Result<MoveProgress, GroupError>,
    patience: Duration,
    tell: &impl Fn(&str),
) -> Result<MoveResult, VerbFailure> {
    let begin = Instant::now();
    loop {
        let progress = advance().await;
        let waits = match progress.map_err(|_| needs_secret())? {
            MoveProgress::Done => return Ok(MoveResult::Done),
            MoveProgress::Nothing => return Ok(MoveResult::Nothing),
            MoveProgress::Advanced => continue,
            MoveProgress::Waits(why) => why,
        };
        tell(&waits);
        if begin.elapsed() > patience {
            let sentence =
                format!("{group} is not moved yet: {waits}; repeat the command to go on");
            return Err(VerbFailure::new(ExitStatus::Partly, sentence));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
