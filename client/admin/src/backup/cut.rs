//! Reads the rows of a consistent cut of all groups.

use std::time::Duration;

use eggs_client::{Client, ClientError, ConsistentCut, CutPurpose};
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::meta::{MetaReply, MetaRequest, StatePiece};
use eggs_proto::{CallError, GroupId, Refusal};

use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};

/// The number of groups that are read or written concurrently.
pub(super) const GROUPS_AT_ONCE: usize = 6;
/// Attempts for each idempotent request.
pub(super) const ATTEMPTS: u32 = 5;
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Takes a cut, lets `read` use it, and releases it.
pub(super) async fn read_cut<T>(
    client: &Client,
    read: impl AsyncFnOnce(&ConsistentCut) -> AdminResult<T>,
) -> AdminResult<T> {
    let cut = match client.take_cut(CutPurpose::Backup).await {
        Err(ClientError::Refused(Refusal::Forbidden)) => Err(AdminError::NeedsClusterSecret),
        taken => taken.context("pin the metadata"),
    }?;
    let result = read(&cut).await;
    client.release_cut(&cut).await;
    result
}

/// Fetches the rows that follow `after`. The server omits them if their hash is `known`.
pub(super) async fn fetch_piece(
    client: &Client,
    cut: &ConsistentCut,
    group: GroupId,
    after: Option<StateKey>,
    known: Option<PieceId>,
) -> AdminResult<StatePiece> {
    let (node, _) = cut.groups[&group];
    let request = MetaRequest::Piece {
        pin: cut.pin,
        group,
        after,
        known,
    };
    let mut cause = String::new();
    for _ in 0..ATTEMPTS {
        cause = match client.call_meta(node, &request).await {
            Ok(Ok(MetaReply::Piece(piece))) => return Ok(piece),
            Ok(Ok(_) | Err(CallError::Malformed | CallError::Refused(Refusal::Unsupported))) => {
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
