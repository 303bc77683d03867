//! Reads through the cache on a local disk.

use bytes::{Bytes, BytesMut};
use eggs_cluster::Deadline;
use eggs_proto::Extent;

use super::fetch::{ExtentPart, ReadFailure, ReadPages, read_part};
use crate::cache::ContentKey;
use crate::client::Inner;

/// Reads whole pages of an extent from the cache, or else from block services. Then it fills the
/// cache.
pub(super) async fn read_cached(
    inner: &Inner,
    extent: &Extent,
    part: ExtentPart<'_>,
    mut memory: BytesMut,
    deadline: Deadline,
) -> Result<ReadPages, ReadFailure> {
    let key = ContentKey::for_extent(part.place.file, extent);
    let (Some(cache), Some(key)) = (&inner.config.cache, key) else {
        return read_part(inner, part, memory, deadline).await;
    };
    let (from, to) = (part.from, part.to);
    // The cache stores the last page without its padding.
    let end = to.min(extent.stored_bytes()).max(from);
    if let Some(bytes) = cache.get(key, from..end).await {
        memory.extend_from_slice(&bytes);
        memory.resize((to - from) as usize, 0);
        return Ok(ReadPages {
            pages: memory,
            may_have_moved: false,
        });
    }
    let found = read_part(inner, part, memory, deadline).await?;
    let kept = found.pages.get(..(end - from) as usize).unwrap_or_default();
    cache.put(
        key,
        extent.stored_bytes(),
        from,
        &Bytes::copy_from_slice(kept),
    );
    Ok(found)
}
