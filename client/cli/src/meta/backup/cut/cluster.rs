//! Sends the requests for a consistent cut.

use std::time::Duration;

use eggs_client::Client;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{GroupId, NodeId};
use futures::future::join_all;

use super::{CutRequests, PinnedGroups, TransactionCount};
use crate::failure::VerbFailure;
use crate::meta::ask::leader_of;
use crate::meta::backup::{ask, nonsense};
use crate::meta::view::hosts;

/// Time between two checks.
const PAUSE: Duration = Duration::from_millis(10);

impl CutRequests for Client {
    async fn hold(&self, ms: u32) {
        if let Ok(Some((leader, _))) = leader_of(self, GroupId::CDC).await {
            // The count shows whether the request worked.
            let _ = self.meta(leader, &MetaRequest::Hold { ms }).await;
        }
    }

    async fn count(&self) -> Result<TransactionCount, VerbFailure> {
        let failed = |error| VerbFailure::remote("ask", "the coordinator", &error);
        let status = self.cdc_status().await.map_err(failed)?;
        Ok(TransactionCount {
            running: status.running.len(),
            finished: status.finished,
        })
    }

    async fn pin_all(&self, pin: u64) -> Result<PinnedGroups, VerbFailure> {
        let map = self.map();
        let asked = hosts(&map).map(|node| async move {
            let answer = self.meta(node, &MetaRequest::Pin { pin }).await;
            (node, answer)
        });
        let mut groups = PinnedGroups::new();
        for (node, answer) in join_all(asked).await {
            match answer {
                Ok(Ok(MetaReply::Pinned(pinned))) => {
                    groups.extend(pinned.into_iter().map(|group| (group.group, (node, group))));
                }
                Ok(Ok(_)) => return Err(nonsense(node)),
                Ok(Err(eggs_proto::CallError::Forbidden)) => {
                    return Err(crate::meta::ask::needs_secret());
                }
                // The groups of a process without an answer are missing, and another process may
                // lead them.
                Ok(Err(_)) | Err(_) => {}
            }
        }
        Ok(groups)
    }

    async fn unpin(&self, pin: u64) {
        unpin(self, pin).await;
    }

    async fn pause(&self) {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Releases the pinned groups. Without this request, they expire after a minute.
pub(in crate::meta::backup) async fn unpin(client: &Client, pin: u64) {
    let map = client.map();
    let asked = hosts(&map).map(|node| async move {
        let _ = client.meta(node, &MetaRequest::Unpin { pin }).await;
    });
    join_all(asked).await;
}

/// Fetches a piece of a pinned group.
pub(in crate::meta::backup) async fn piece(
    client: &Client,
    (pin, node, group): (u64, NodeId, GroupId),
    after: Option<eggs_proto::image::StateKey>,
    known: Option<eggs_proto::image::PieceId>,
) -> Result<eggs_proto::meta::StatePiece, VerbFailure> {
    let request = MetaRequest::Piece {
        pin,
        group,
        after,
        known,
    };
    match ask(client, node, &request).await? {
        MetaReply::Piece(piece) => Ok(piece),
        MetaReply::Done
        | MetaReply::Replicas(_)
        | MetaReply::Waits(_)
        | MetaReply::Standing(_)
        | MetaReply::Pinned(_)
        | MetaReply::Restoring(_)
        | MetaReply::Digest(_)
        | MetaReply::Survey(_)
        | MetaReply::Space(_) => Err(nonsense(node)),
    }
}
