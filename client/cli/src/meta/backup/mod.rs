//! `meta backup`, `meta restore`, `meta relink`, `meta sweep` and `meta verify`.
//!
//! A backup is a directory of pieces, named by their content, and images, which list the pieces of
//! each group. The image is written last and atomically, so an interrupted backup leaves earlier
//! images intact. Removal works in the opposite order.
//!
//! **Invariant:** when an image is written, all its pieces are durable and match their names.

mod compare;
mod cut;
mod image;
mod prune;
mod relink;
mod restore;
mod search;
mod space;
mod store;
mod sweep;
mod take;
mod taken;
mod verify;

pub(crate) use compare::compare;
pub(crate) use relink::{hold_collection, relink, run as run_relink};
pub(crate) use restore::{OtherCluster, restore};
pub(crate) use space::TightDisks;
pub(super) use sweep::sweep;
pub(crate) use take::take;
pub(crate) use verify::verify;

use std::time::Duration;

use eggs_client::Client;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{CallError, NodeId, Refusal};

use super::ask::needs_secret;
use crate::failure::{ExitStatus, VerbFailure};

/// Groups processed in parallel.
const GROUPS_AT_ONCE: usize = 6;
/// Attempts for each idempotent request.
const ATTEMPTS: u32 = 5;
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Draws a random name.
fn draw(client: &Client) -> u64 {
    let id = client.next_request_id();
    id.client.wrapping_add(id.sequence)
}

/// Repeats an idempotent request; returns the last error.
async fn ask(
    client: &Client,
    node: NodeId,
    request: &MetaRequest,
) -> Result<MetaReply, VerbFailure> {
    let mut last = String::new();
    for _ in 0..ATTEMPTS {
        match client.meta(node, request).await {
            Ok(Ok(reply)) => return Ok(reply),
            Ok(Err(CallError::Forbidden)) => return Err(needs_secret()),
            Ok(Err(CallError::Malformed | CallError::Refused(Refusal::Unsupported))) => {
                let sentence = format!("{node} runs a version of the program that cannot do this");
                return Err(VerbFailure::new(ExitStatus::Failed, sentence));
            }
            Ok(Err(error)) => last = error.to_string(),
            Err(error) => last = error.to_string(),
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(VerbFailure::new(
        ExitStatus::Failed,
        format!("{node}: {last}"),
    ))
}

/// The answer does not match the request.
fn nonsense(node: NodeId) -> VerbFailure {
    VerbFailure::new(ExitStatus::Failed, format!("{node} answers something else"))
}
