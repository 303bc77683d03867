//! Handles claims of names, and the reviews of disks.

use std::time::Instant;

use eggs_host::not_read;
use eggs_proto::RequestId;
use eggs_proto::location::{ClaimVerdicts, LocationClaim, LocationVerdict, REVIEWS_MAX};
use eggs_proto::registry::RegistryReply;
use eggs_registry_state::{RegistryCommand, RegistryOutcome, is_granted};

use crate::queries::unreadable;
use crate::replica::Replica;

/// Proposes a claim that has news. Most claims repeat an earlier one.
pub(crate) async fn claim(
    replica: &Replica,
    id: RequestId,
    claim: LocationClaim,
    deadline: Instant,
) -> RegistryOutcome {
    let known = replica
        .group
        .read(|store| is_granted(store, &claim), deadline);
    let known = known.await.map_err(not_read)?;
    if known.map_err(|fault| unreadable(&fault))? {
        return Ok(RegistryReply::Verdicts(ClaimVerdicts::granted(&claim)));
    }
    let (node, address) = (claim.node, claim.address.clone());
    let command = RegistryCommand::ClaimLocation(claim);
    let outcome = replica.propose(&command, Some(id), deadline).await;
    if let Ok(RegistryReply::Verdicts(verdicts)) = &outcome
        && let LocationVerdict::Copy(holder) = &verdicts.process
    {
        tracing::warn!(%node, address, original = holder.address, "a copy of a process is refused");
    }
    outcome
}

/// The first disks under review.
pub(crate) async fn reviews(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    let read = replica
        .group
        .read(|store| eggs_registry_state::reviews(store), deadline);
    let read = read.await.map_err(not_read)?;
    let mut reviews = read.map_err(|fault| unreadable(&fault))?;
    reviews.truncate(REVIEWS_MAX);
    Ok(RegistryReply::Reviews(reviews))
}
