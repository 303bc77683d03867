//! Reads the rows of a consistent cut of all groups.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_client::{Client, ClientError, ConsistentCut, CutPurpose};
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::meta::{MetaReply, MetaRequest, StatePiece};
use eggs_proto::{CallError, GroupId, Refusal};
use futures::future::join_all;
use tokio::task::JoinSet;

use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};

/// The number of groups that are read or written concurrently.
pub(super) const GROUPS_AT_ONCE: usize = 6;
/// Attempts for each idempotent request.
pub(super) const ATTEMPTS: u32 = 5;
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RENEW_PAUSE: Duration = Duration::from_secs(10);

/// Takes a cut, lets `read` use it, and releases it.
pub(super) async fn read_cut<T>(
    client: &Client,
    read: impl AsyncFnOnce(&ConsistentCut) -> AdminResult<T>,
) -> AdminResult<T> {
    let cut = match client.take_cut(CutPurpose::Backup).await {
        Err(ClientError::Refused(Refusal::Forbidden)) => Err(AdminError::NeedsClusterSecret),
        taken => taken.context("pin the metadata"),
    }?;
    // A task of its own, because `read` may wait for a slow file.
    let mut renewal = JoinSet::new();
    renewal.spawn(renew_pins(client.clone(), cut.clone()));
    let result = read(&cut).await;
    drop(renewal);
    client.release_cut(&cut).await;
    result
}

/// Reads from each server now and then, because it releases a pin that is unused for a minute.
async fn renew_pins(client: Client, cut: ConsistentCut) {
    let groups = BTreeMap::from_iter(cut.groups.values().map(|(node, it)| (*node, it.group)));
    let renew = |(node, group)| {
        let (client, table, key) = (client.clone(), u8::MAX, Vec::new());
        let after = Some(StateKey { table, key }); // no row follows
        let request = MetaRequest::Piece {
            pin: cut.pin,
            group,
            after,
            known: None,
        };
        async move {
            loop {
                tokio::time::sleep(RENEW_PAUSE).await;
                let _a_later_read_finds_out = client.call_meta(node, &request).await;
            }
        }
    };
    join_all(groups.into_iter().map(renew)).await;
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
    let what = format!("the pinned state on {node}");
    Err(ClientError::Unreachable { what, cause }).context(format!("read {group}"))
}
