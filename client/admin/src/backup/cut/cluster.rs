//! Sends the requests for a consistent cut.

use std::time::Duration;

use eggs_client::Client;
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::meta::{MetaReply, MetaRequest, StatePiece};
use eggs_proto::{CallError, GroupId, Refusal};
use futures::future::join_all;

use super::{ConsistentCut, CutRequests, PinnedGroups, TransactionCount};
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::replicas::placement::metadata_servers;
use crate::requests::{ask_server, find_leader, new_unique_id};

/// The number of groups that are read or written concurrently.
pub(crate) const GROUPS_AT_ONCE: usize = 6;
/// Attempts for each idempotent request.
pub(crate) const ATTEMPTS: u32 = 5;
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Time between two checks.
const PAUSE: Duration = Duration::from_millis(10);

impl CutRequests for Client {
    async fn pause_transactions(&self, ms: u32) {
        if let Ok(Some((leader, _))) = find_leader(self, GroupId::CDC).await {
            // The count shows whether the request worked.
            let _ = self.call_meta(leader, &MetaRequest::Hold { ms }).await;
        }
    }

    async fn count_transactions(&self) -> AdminResult<TransactionCount> {
        let status = self.cdc_status().await.context("ask the coordinator")?;
        Ok(TransactionCount {
            running: status.running.len(),
            finished: status.finished,
        })
    }

    async fn pin_all(&self, pin: u64) -> AdminResult<PinnedGroups> {
        let (map, request) = (self.map(), MetaRequest::Pin { pin });
        let asked = metadata_servers(&map).map(|server| ask_server(self, server.node, &request));
        let mut groups = PinnedGroups::new();
        for (server, answer) in metadata_servers(&map).zip(join_all(asked).await) {
            match answer? {
                Ok(MetaReply::Pinned(pinned)) => {
                    groups.extend(pinned.into_iter().map(|it| (it.group, (server.node, it))));
                }
                Ok(_) => reject!("{} sent an unexpected reply", server.node),
                // Another process may lead the groups of one that does not answer.
                Err(_) => {}
            }
        }
        Ok(groups)
    }

    async fn unpin(&self, pin: u64) {
        let (map, request) = (self.map(), MetaRequest::Unpin { pin });
        join_all(metadata_servers(&map).map(|server| self.call_meta(server.node, &request))).await;
    }

    async fn pause(&self) {
        tokio::time::sleep(PAUSE).await;
    }
}

impl ConsistentCut {
    /// Takes a cut, lets `read` use it, and releases it. An abandoned cut expires after a minute.
    pub(crate) async fn read_with<T>(
        client: &Client,
        read: impl AsyncFnOnce(&Self) -> AdminResult<T>,
    ) -> AdminResult<T> {
        let cut = Self::take_of(client, new_unique_id(client)).await?;
        let result = read(&cut).await;
        client.unpin(cut.pin).await;
        result
    }

    /// Fetches the rows that follow `after`. The server omits them if their hash is `known`.
    pub(crate) async fn fetch_piece(
        &self,
        client: &Client,
        group: GroupId,
        after: Option<StateKey>,
        known: Option<PieceId>,
    ) -> AdminResult<StatePiece> {
        let (node, _) = self.groups[&group];
        let request = MetaRequest::Piece {
            pin: self.pin,
            group,
            after,
            known,
        };
        let mut cause = String::new();
        for _ in 0..ATTEMPTS {
            cause = match client.call_meta(node, &request).await {
                Ok(Ok(MetaReply::Piece(piece))) => return Ok(piece),
                Ok(
                    Ok(_) | Err(CallError::Malformed | CallError::Refused(Refusal::Unsupported)),
                ) => {
                    reject!("{node} does not support this request; use the eggscli of its version")
                }
                Ok(Err(CallError::Forbidden)) => return Err(AdminError::NeedsClusterSecret),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        reject!("cannot read {group} from {node}: {cause}")
    }
}
