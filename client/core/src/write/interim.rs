//! Stores an extent anew if a failure domain fails while its blocks are on their way.
//!
//! If blocks share failure domains, those that are left would not survive a further domain. The
//! extent then takes the interim form of its plan, until the collector gives it its full form.
//!
//! **Invariant:** a writer acknowledges an extent with an interim plan only if it survives the loss
//! of a failure domain.

use eggs_proto::shard::{ExtentProofs, PlacedBlock, RestartExtent};
use eggs_proto::{ExtentPlan, Refusal};

use super::encode::{EncodedExtent, encode_aside};
use super::exclusions::avoided_disks;
use super::rope::ChunkRope;
use super::store_blocks::store_blocks;
use super::transient::TransientFile;
use crate::error::ClientError;

/// Returns true if storing an extent has failed in a way that its interim form may avoid.
pub(super) const fn needs_interim_form(plan: ExtentPlan, error: &ClientError) -> bool {
    plan.interim.is_some()
        && matches!(
            error,
            ClientError::TooFewBlocks { .. } | ClientError::Refused(Refusal::NoSpace { .. })
        )
}

/// Like [`store_blocks`], for the encoding of `bytes`.
pub(super) async fn store_safely(
    transient: &TransientFile,
    offset: u64,
    bytes: ChunkRope,
    encoded: EncodedExtent,
    placed: Vec<PlacedBlock>,
) -> Result<ExtentProofs, ClientError> {
    let plan = encoded.plan;
    let Some(interim) = plan.to_interim() else {
        drop(bytes); // each block frees its memory when it is stored
        return store_blocks(transient, offset, encoded, placed).await;
    };
    match store_blocks(transient, offset, encoded, placed).await {
        Err(error) if needs_interim_form(plan, &error) => {}
        stored => return stored,
    }
    let (file, inner) = (transient.file, &transient.client.inner);
    tracing::info!(%file, offset, scheme = %interim.scheme, "too many disks have failed; storing an extent in an interim form");
    let encoded = encode_aside(bytes, interim, &inner.chunks).await?;
    let restart = |exclude| {
        let change = RestartExtent {
            file,
            cookie: transient.cookie,
            offset,
            extent: encoded.to_request(exclude),
        };
        transient.client.shard_change(file.shard(), change)
    };
    let placed = match restart(avoided_disks(&inner.disks).failed).await {
        Err(ClientError::Refused(Refusal::NoSpace { .. })) => restart(Vec::new()).await?,
        placed => placed?,
    };
    store_blocks(transient, offset, encoded, placed).await
}
