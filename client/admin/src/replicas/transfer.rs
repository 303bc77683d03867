//! Transfers the leadership of a Raft group.

use std::time::{Duration, Instant};

use eggs_client::Client;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{GroupId, NodeId};

use crate::error::{AdminResult, reject};
use crate::format::time::elapsed_ms;
use crate::outcome::ChangeReceipt;
use crate::requests::{ask_server, find_leader};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// A successor that misses its turn causes an ordinary election, so the request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Makes the voter `to` the leader of a group.
///
/// # Errors
/// `Rejected` if it does not lead after ten seconds. A retry is safe.
pub async fn transfer_leadership(
    client: &Client,
    group: GroupId,
    to: NodeId,
) -> AdminResult<ChangeReceipt> {
    let (begin, mut requested) = (Instant::now(), None::<Instant>);
    let mut obstacle = String::from("it has no leader");
    while begin.elapsed() < TRANSFER_TIMEOUT {
        match find_leader(client, group).await? {
            Some((leader, _)) if leader == to => {
                let ms = requested.map_or(0.0, elapsed_ms);
                let receipt = ChangeReceipt::new(format!("{to} leads {group}, after {ms:.0} ms"));
                let receipt = receipt.with_value("group", group.to_string());
                return Ok(receipt
                    .with_value("leader", to.to_string())
                    .with_value("ms", ms));
            }
            Some((leader, _)) if requested.is_none_or(|at| at.elapsed() > RETRY_INTERVAL) => {
                let sent = Instant::now();
                match ask_server(client, leader, &MetaRequest::Transfer { group, to }).await? {
                    Ok(MetaReply::Done) => requested = Some(sent),
                    Ok(MetaReply::Waits(reason)) => obstacle = reason.to_string(),
                    Ok(_) => {}
                    Err(reason) => obstacle = reason,
                }
            }
            Some(_) | None => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if requested.is_some() {
        obstacle = format!("{to} did not take over");
    }
    reject!("cannot make {to} the leader of {group}: {obstacle}")
}
